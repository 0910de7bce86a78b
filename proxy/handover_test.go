package proxy

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"etcdops/discover/member"
	"etcdops/scripts/testkit/loopback"
	"etcdops/scripts/testkit/wait"
)

// startEtcd starts a fake etcd on the proxy's port.
func (p *running) startEtcd(t *testing.T) (stop func()) {
	l := loopback.ListenShared(t, p.addr)
	go http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "etcd") }))
	return func() { l.Close() }
}

// hold and handOver retry, because the proxy's probes may time out on a busy machine.
func (p *running) hold(t *testing.T) {
	wait.Until(t, "the ports are held", func() bool { return p.Ports.Hold(t.Context()) == nil })
}

func (p *running) handOver(t *testing.T) {
	wait.Until(t, "the ports are handed over", func() bool { return p.Ports.HandOver(t.Context()) == nil })
}

// handOverInVain hands the port over to an etcd that exits, so new connections still reach the proxy.
func (p *running) handOverInVain(t *testing.T) {
	defer p.startEtcd(t)()
	p.hold(t)
	p.handOver(t)
}

// waitingMember starts a member that answers immediately, except for paths below /wait and /v3.
func waitingMember(t testing.TB, leave <-chan struct{}) string {
	t.Helper()
	return startMember(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/wait") || strings.HasPrefix(r.URL.Path, "/v3") {
			select {
			case <-leave:
			case <-r.Context().Done():
			}
		}
		_, _ = io.WriteString(w, "proxied")
	}).URL
}

// startRequest sends a request that waitingMember answers later.
func (p *running) startRequest(t *testing.T) (answer <-chan string) {
	t.Helper()
	got := make(chan string, 1)
	go func() {
		c := http.Client{Timeout: testTimeout, Transport: &http.Transport{}}
		defer c.CloseIdleConnections()
		res, err := c.Get("http://" + p.addr + "/wait")
		if err != nil {
			got <- err.Error()
			return
		}
		defer res.Body.Close()
		body, _ := io.ReadAll(res.Body)
		got <- string(body)
	}()
	wait.Until(t, "the request is in flight", func() bool { return p.h1.Stats.Inflight.Load() == 1 })
	return got
}

func isDraining(p *running) func() bool { return func() bool { return p.draining.Err() != nil } }

// A hand-over needs the real kernel, and takes handoverGrace. So these tests all run at once, even on few cores.
func TestHandOver(t *testing.T) {
	t.Parallel()
	var tests sync.WaitGroup
	tests.Go(func() { t.Run("drain by request", testDrainByRequest) })
	tests.Go(func() { t.Run("drain ends early", testDrainEndsEarly) })
	tests.Go(func() { t.Run("loses no client", testHandOverLosesNoClient) })
	tests.Go(func() { t.Run("signal afterwards", testSignalAfterTheHandOver) })
	tests.Go(func() { t.Run("waits continue", testWaitsContinueAfterHandOver) })
	tests.Wait()
}

// During a drain, new clients are still served, with one request each.
func testDrainByRequest(t *testing.T) {
	leave := make(chan struct{})
	p := startFor(t, waitingMember(t, leave), func(s *Server) { s.DrainTimeout = testTimeout })
	p.handOverInVain(t)
	slow := p.startRequest(t)
	mute, err := net.Dial("tcp", p.addr) // never sends anything
	if err != nil {
		t.Fatal(err)
	}
	defer mute.Close()
	failed := make(chan int, 1)
	go func() { failed <- p.stop() }()
	wait.Until(t, "the proxy is draining", isDraining(p))
	for range 3 {
		c := http.Client{Timeout: testTimeout}
		began := time.Now()
		res, err := c.Get("http://" + p.addr + "/version")
		if err != nil && time.Since(began) > drainFirstByte {
			continue // the machine was busy: the proxy closes connections that are silent for longer
		}
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if res.StatusCode != 200 || !res.Close {
			t.Fatalf("status %d, close %v", res.StatusCode, res.Close)
		}
	}
	close(leave)
	if got := <-slow; got != "proxied" {
		t.Errorf("the open request got %q", got)
	}
	if n := <-failed; n != 0 {
		t.Errorf("%d requests failed", n)
	}
	if c, err := net.Dial("tcp", p.addr); err == nil {
		c.Close()
		t.Error("a drained proxy still listens")
	}
}

// If etcd exits after the hand-over, open requests are only aborted after handoverGrace.
func testDrainEndsEarly(t *testing.T) {
	p := startFor(t, waitingMember(t, nil), nil)
	answer := p.startRequest(t)
	p.handOverInVain(t)
	handed := p.Ports.HandedOver()
	ended, end := context.WithCancel(t.Context())
	end()
	go func() { p.Stop(ended) }()
	got := <-answer
	took := time.Since(handed)
	wait.Until(t, "the abort is logged", func() bool { return p.log.count("drain limit reached") > 0 })
	if got == "proxied" || took < handoverGrace || p.log.count("drain limit reached") != 1 {
		t.Errorf("got %q after %v", got, took)
	}
}

func TestDrainCounts(t *testing.T) {
	simulate(t, func(t testing.TB) {
		leave := make(chan struct{})
		defer close(leave)
		p := startFor(t, waitingMember(t, leave), func(s *Server) { s.DrainTimeout = 20 * time.Millisecond })
		var clients sync.WaitGroup
		c := http.Client{Transport: &http.Transport{DialContext: dialerOf(t, 1)}}
		for _, path := range []string{"/wait", "/v3/lock/lock", "/v3/election/campaign"} {
			clients.Go(func() {
				if res, err := c.Get("http://" + p.addr + path); err == nil {
					res.Body.Close()
					t.Errorf("%s got status %d", path, res.StatusCode)
				}
			})
		}
		wait.Until(t, "the requests are in flight", func() bool {
			all, waits := p.h1.Stats.Inflight.Load(), p.h1.Stats.Waits.Load()
			return all == 3 && waits == 2
		})
		if failed := p.stop(); failed != 3 {
			t.Errorf("%d requests failed", failed)
		}
		clients.Wait()
		if p.log.count("aborted=3 streams=0 waits=2") != 1 {
			t.Error("the counts are not in the log")
		}
	})
}

// During a hand-over, the new member may advertise our port.
func TestOwnAddressDuringAPromotion(t *testing.T) {
	url := httpMember(t, "ok")
	p := startServer(t, func(s *Server) {
		own := s.ListenClientURLs[0].String()
		s.followMembers(func() []member.Member {
			return append(one(url)(), member.Member{ID: 2, Name: "new", ClientURLs: []string{own}})
		})
	})
	const warning, news = `level=WARN msg="member advertises this proxy`, `level=INFO msg="a member that joins or leaves shares this port`
	wait.Until(t, "the proxy logs a warning", func() bool { return p.log.count(warning) > 0 })
	p.hold(t)
	wait.Until(t, "the proxy logs the new member", func() bool { return p.log.count(news) > 0 })
	p.refreshed(t)
	if told, warned := p.log.count(news), p.log.count(warning); told != 1 || warned != 1 {
		t.Errorf("%d lines about the new member and %d warnings, want 1 and 1", told, warned)
	}
	if e := p.Members.Status().Endpoints; len(e) != 2 || e[1].Used {
		t.Errorf("endpoints %+v", e)
	}
}

func testHandOverLosesNoClient(t *testing.T) {
	p := startFor(t, httpMember(t, "proxied"), nil)
	p.startEtcd(t)
	p.hold(t)
	var mu sync.Mutex
	counts := map[string]int{}
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	for range 20 {
		clients.Go(func() {
			c := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: testTimeout}
			for ctx.Err() == nil {
				body := "failed"
				res, err := c.Get("http://" + p.addr + "/version")
				if err == nil {
					var all []byte
					all, err = io.ReadAll(res.Body)
					res.Body.Close()
					body = string(all)
				}
				if err != nil {
					t.Error(err)
				}
				mu.Lock()
				counts[body]++
				mu.Unlock()
			}
		})
	}
	seen := func(who string, n int) func() bool {
		return func() bool {
			mu.Lock()
			defer mu.Unlock()
			return counts[who] > n
		}
	}
	wait.Until(t, "clients are served by the proxy", seen("proxied", 200))
	p.handOver(t)
	wait.Until(t, "clients are served by etcd", seen("etcd", 200))
	failed := p.stop()
	mu.Lock()
	n := counts["etcd"]
	mu.Unlock()
	wait.Until(t, "clients are still served by etcd", seen("etcd", n+200))
	cancel()
	clients.Wait()
	if len(counts) != 2 || failed != 0 {
		t.Errorf("answers %v, %d failed", counts, failed)
	}
	t.Logf("answers %v", counts)
}

// A client that started to connect before the hand-over is still served, even if a signal follows.
func testSignalAfterTheHandOver(t *testing.T) {
	for limit := time.Now().Add(testTimeout); !signalAfterTheHandOver(t); {
		if time.Now().After(limit) {
			t.Fatal("the machine was too busy to connect in time")
		}
	}
}

// signalAfterTheHandOver returns false if its client connected too late.
func signalAfterTheHandOver(t *testing.T) bool {
	p := startFor(t, httpMember(t, "proxied"), nil)
	p.handOverInVain(t)
	handed := p.Ports.HandedOver()
	ended := make(chan struct{})
	go func() { defer close(ended); p.stop() }()
	wait.Until(t, "the proxy is draining", isDraining(p))
	c, err := net.Dial("tcp", p.addr) // like a client whose TCP handshake was in progress
	if err != nil {
		if time.Since(handed) < handoverGrace {
			t.Error(err)
		}
		return false
	}
	defer c.Close()
	_, err = io.WriteString(c, "GET /version HTTP/1.1\r\nHost: x\r\n\r\n")
	inTime := time.Since(handed) < min(handoverGrace, drainFirstByte)
	answer, readErr := io.ReadAll(c)
	if err := errors.Join(err, readErr); inTime && (err != nil || !strings.HasSuffix(string(answer), "proxied")) {
		t.Errorf("got %q, %v", answer, err)
	}
	<-ended
	return inTime
}
