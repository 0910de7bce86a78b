package proxy

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"etcdops/scripts/testkit/wait"
)

// drainTime is the DrainTimeout of these tests.
const drainTime = 800 * time.Millisecond

// startForEvents runs a proxy for a member that completes no response. It begins one if the query contains "begun".
func startForEvents(t testing.TB) *running {
	t.Helper()
	m := startMember(t, func(w http.ResponseWriter, r *http.Request) {
		c := takeOver(w)
		defer c.Close()
		if r.Header.Get("Upgrade") != "" {
			_, _ = io.WriteString(c, "HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nevent\r\n")
		} else if r.URL.Query().Has("begun") {
			_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nevent\r\n")
		}
		_, _ = io.Copy(io.Discard, c)
	})
	return startFor(t, m.URL, func(s *Server) { s.DrainTimeout = drainTime })
}

// stopsAfter stops the proxy while client runs, and checks how much simulated time that takes.
func (p *running) stopsAfter(t testing.TB, want time.Duration, client func()) {
	t.Helper()
	time.Sleep(200 * time.Millisecond)
	began := time.Now()
	go p.stop()
	client()
	<-p.draining.Done()
	p.conns.wait(t.Context())
	if took := time.Since(began); took < want || took > want+sweepInterval && want != drainTime {
		t.Errorf("the drain took %v, want %v", took, want)
	}
	time.Sleep(time.Minute) // simulated time would stop while the test's cleanup waits for p.stop
	if f := p.Stats().Failures; want != drainTime && f.Errors+f.Timeouts+f.Lost > 0 {
		t.Errorf("failures: %+v", f)
	}
}

const (
	withNoBody    = " HTTP/1.1\r\nHost: x\r\n\r\n"
	withBody      = " HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n{}"
	withOpenBody  = " HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n"
	withWebSocket = " HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
)

func TestDrainHTTP1(t *testing.T) {
	for name, tc := range map[string]struct {
		request string
		after   time.Duration
	}{
		"watch":                {"POST /v3/watch?begun" + withBody, 0},
		"unanswered watch":     {"POST /v3/watch" + withOpenBody, 0},
		"WebSocket watch":      {"GET /v3/watch?begun" + withWebSocket, 0},
		"long poll":            {"GET /v2/keys/a?wait=true" + withNoBody, 0},
		"v2 stream":            {"GET /v2/keys/a?wait=true&stream=true&begun" + withNoBody, 0},
		"observe":              {"POST /v3/election/observe" + withBody, 0},
		"keep-alive stream":    {"POST /v3/lease/keepalive?begun" + withOpenBody, 0},
		"WebSocket keep-alive": {"GET /v3/lease/keepalive?begun" + withWebSocket, 0},
		"lock":                 {"POST /v3/lock/lock" + withBody, lockGrace},
		"campaign":             {"POST /v3/election/campaign" + withBody, lockGrace},
		"renewal":              {"POST /v3/lease/keepalive?begun" + withBody, drainTime},
		"chunked renewal":      {"POST /v3/lease/keepalive?begun" + withOpenBody + "0\r\n\r\n", drainTime},
		"v2 write with wait":   {"PUT /v2/keys/a?wait=true&begun" + withBody, drainTime},
		"snapshot":             {"POST /v3/maintenance/snapshot?begun" + withBody, drainTime},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t testing.TB) {
				p := startForEvents(t)
				c := p.dial(t)
				c.send(tc.request)
				p.stopsAfter(t, tc.after, func() {
					if !strings.Contains(tc.request, "begun") {
						c.ends()
					} else if got, _ := io.ReadAll(c.in); !strings.HasSuffix(string(got), "event\r\n") {
						t.Errorf("got %q", got)
					}
				})
			})
		})
	}
}

func TestDrainHTTP2(t *testing.T) {
	const reset, unavailable, unknown = "<INTERNAL_ERROR>", "[grpc-status 14]", "[grpc-retry-pushback-ms -1][grpc-status 14]"
	for path, tc := range map[string]struct {
		end   string
		after time.Duration
	}{
		"/v3/watch?begun":                    {"event" + reset, 0},
		"/v3/election/observe":               {reset, 0},
		"/v3/lease/keepalive?begun":          {"event" + reset, 0},
		"/v3/lock/lock":                      {reset, lockGrace},
		"/etcdserverpb.Watch/Watch":          {unavailable, 0},
		"/v3electionpb.Election/Observe":     {unavailable, 0},
		"/grpc.health.v1.Health/Watch":       {unavailable, 0},
		"/etcdserverpb.Lease/LeaseKeepAlive": {unavailable, 0},
		"/v3lockpb.Lock/Lock":                {unknown, lockGrace},
		"/v3electionpb.Election/Campaign":    {unknown, lockGrace},
		"/etcdserverpb.KV/Put":               {unknown, drainTime},
		"/etcdserverpb.Maintenance/Snapshot": {unavailable, drainTime},
	} {
		t.Run(path, func(t *testing.T) {
			simulate(t, func(t testing.TB) {
				p := startForEvents(t)
				c := speakHTTP2(p.dial(t))
				stream := c.openCall(path)
				p.stopsAfter(t, tc.after, func() { c.gets(stream, tc.end); c.Close() })
			})
		})
	}
}

// openCall begins a call of the JSON gateway or of gRPC, depending on the path.
func (c *frameClient) openCall(path string) (stream uint32) {
	if strings.HasPrefix(path, "/v3/") {
		return c.open("POST", path, false)
	}
	return c.open("POST", path, false, "content-type", "application/grpc")
}

// A client may open a call before it has read the GOAWAY.
func TestDrainEndsLateCalls(t *testing.T) {
	for path, end := range map[string]string{"/v3/watch": "<INTERNAL_ERROR>", "/v3electionpb.Election/Observe": "[grpc-status 14]"} {
		simulate(t, func(t testing.TB) {
			const late = 120 * time.Millisecond
			p := startForEvents(t)
			c := speakHTTP2(p.dial(t))
			p.stopsAfter(t, late, func() { time.Sleep(late); c.gets(c.openCall(path), end); c.Close() })
		})
	}
}

func TestDrainEndsCallsWithoutAMember(t *testing.T) {
	simulate(t, func(t testing.TB) {
		p := startFor(t, "http://"+reserve(t), nil)
		one, two := p.dial(t), speakHTTP2(p.dial(t))
		one.send("POST /v3/watch" + withBody)
		stream := two.openCall("/v3electionpb.Election/Observe")
		p.stopsAfter(t, 0, func() { one.ends(); two.gets(stream, stoppingMessage); two.Close() })
	})
}

// Another proxy always has a Health/Watch open.
func TestDrainEndsAnotherProxysLink(t *testing.T) {
	simulate(t, func(t testing.TB) {
		p := startFor(t, httpMember(t, "ok"), nil)
		get(t, "http://"+startFor(t, "http://"+p.addr, nil).addr+"/version")
		wait.Until(t, "the link is open", func() bool { return p.h2.Open()["stream"] > 0 })
		go p.stop()
		time.Sleep(time.Second)
		if n := p.Connections(); n > 0 {
			t.Errorf("%d connections are open", n)
		}
		time.Sleep(2 * testTimeout)
	})
}

func TestDrainLetsAFreeLockBeTaken(t *testing.T) {
	simulate(t, func(t testing.TB) {
		free := make(chan struct{})
		p := startFor(t, waitingMember(t, free), nil)
		c := p.dial(t)
		c.send("POST /v3/lock/lock" + withBody)
		p.stopsAfter(t, lockGrace/2, func() {
			time.Sleep(lockGrace / 2)
			close(free)
			c.answered(http.StatusOK, "proxied")
			c.Close()
		})
	})
}

// HTTP/1.0 has no chunks, so only a reset shows that the response is incomplete.
func TestDrainResetsHTTP10(t *testing.T) {
	p := startForEvents(t)
	p.DrainTimeout = testTimeout
	c := p.dial(t)
	c.send("GET /v2/keys/a?wait=true&begun HTTP/1.0\r\n\r\n")
	_, _ = c.in.Peek(1)
	p.stop()
	if got, err := io.ReadAll(c.in); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %q, %v", got, err)
	}
}

func testWaitsContinueAfterHandOver(t *testing.T) {
	event := make(chan struct{})
	p := startFor(t, waitingMember(t, event), nil)
	observe, lock, calls := p.dial(t), p.dial(t), speakHTTP2(p.dial(t))
	observe.send("POST /v3/election/observe" + withBody)
	lock.send("POST /v3/lock/lock" + withBody)
	calls.openCall("/v3electionpb.Election/Observe")
	defer calls.Close()
	areOpen := func() bool { return p.h1.Stats.Waits.Load() == 2 && p.h2.Open()["stream"] == 1 }
	wait.Until(t, "the requests are open", areOpen)
	p.handOverInVain(t)
	go p.stop()
	wait.Until(t, "the proxy is draining", isDraining(p))
	time.Sleep(handoverGrace + lockGrace)
	if !areOpen() {
		t.Error("the drain has ended a request")
	}
	close(event)
	observe.answered(http.StatusOK, "proxied")
	lock.answered(http.StatusOK, "proxied")
}
