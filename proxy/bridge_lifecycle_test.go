package proxy

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"

	"etcdops/proxy/admin"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
	"etcdops/scripts/testkit/wait"
)

// watchedMember echoes the lines of a request below /v3, holds long polls until they get a value from
// event, and counts both while they are open.
func watchedMember(t testing.TB, open *atomic.Int64, event <-chan string) string {
	t.Helper()
	return startMember(t, func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, "/v3/") && r.URL.RawQuery != "wait=true" {
			_, _ = io.WriteString(w, "ok")
			return
		}
		open.Add(1)
		defer open.Add(-1)
		control := http.NewResponseController(w)
		_ = control.EnableFullDuplex()
		for lines := bufio.NewScanner(r.Body); lines.Scan(); _ = control.Flush() {
			_, _ = w.Write(lines.Bytes())
		}
		select {
		case <-r.Context().Done():
		case text := <-event:
			_, _ = io.WriteString(w, text)
		}
	}).URL
}

func TestBridgedWatches(t *testing.T) {
	var open atomic.Int64
	p := startFor(t, watchedMember(t, &open, nil), nil)
	c := speakHTTP2(p.dial(t))
	watch := c.open("POST", "/v3/watch", false)
	for _, line := range []string{"first", "second"} {
		_ = c.Data(watch, false, []byte(line+"\n"))
		c.gets(watch, line)
	}
	poll := c.open("GET", "/v2/keys/a?wait=true", true)
	c.open("GET", "/v2/keys/b?wait=true", true)
	wait.Until(t, "the member has all requests", func() bool { return open.Load() == 3 })

	st := p.Stats()
	if want := []admin.Count{{Reason: "http1", Count: 3}, {Reason: "http2", Count: 1}, {Reason: "none"}}; !slices.Equal(st.Connections, want) {
		t.Errorf("connections: %v", st.Connections)
	}
	if got := slices.DeleteFunc(st.Open, func(c admin.Count) bool { return c.Count == 0 }); !slices.Equal(got, []admin.Count{{Reason: "http_wait", Count: 3}}) {
		t.Errorf("open requests: %v", got)
	}
	if st.ConnectionLimit != filesForConns() {
		t.Errorf("%d places for %d files", st.ConnectionLimit, filesForConns())
	}
	c.gets(c.post(etcdserverpb.KV_Range_FullMethodName, "\x00\x00\x00\x00\x00", "content-type", "application/grpc"), "[grpc-status 0]", "<end>")

	for i, stream := range []uint32{watch, poll} {
		_ = c.WriteFrame(func(w *http2.Framer) error { return w.WriteRSTStream(stream, http2.ErrCodeCancel) })
		wait.Until(t, "the reset has reached the member", func() bool { return open.Load() == int64(2-i) })
	}
	c.Close()
	wait.Until(t, "nothing is open", func() bool { return open.Load() == 0 && p.Connections() == 0 })
	if n := p.Stats().Failed; n != 0 {
		t.Errorf("%d requests count as failed", n)
	}
}

// Bodies that are much longer than all windows arrive in both directions.
func TestBridgedLongBodies(t *testing.T) {
	m := startMember(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.ContentLength > 0 {
			w.Header().Set("Content-Length", fmt.Sprint(len(body)))
		}
		_, _ = w.Write(body)
	})
	p := startFor(t, m.URL, nil)
	transport := &http.Transport{Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 10000}}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	sent := bytes.Repeat([]byte("0123456"), 300000)
	var clients sync.WaitGroup
	for _, body := range []io.Reader{bytes.NewReader(sent), io.MultiReader(bytes.NewReader(sent))} { // with and without a length
		clients.Go(func() {
			res, err := (&http.Client{Transport: transport, Timeout: testTimeout}).Post("http://"+p.addr+"/v3/kv/put", "text/plain", body)
			if err != nil {
				t.Error(err)
				return
			}
			defer res.Body.Close()
			if got, err := io.ReadAll(res.Body); err != nil || !bytes.Equal(got, sent) {
				t.Errorf("got %d bytes, %v", len(got), err)
			}
		})
	}
	clients.Wait()
}

// If a client doesn't take a response, or a member doesn't take a request, the sender has to wait, and the
// connection's other requests don't.
func TestBridgeSlowsOnlyItsStream(t *testing.T) {
	t.Parallel()
	blocked := make(chan struct{})
	m := startMember(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v3/maintenance/snapshot" {
			return
		}
		c := takeOver(w)
		defer c.Close()
		_, err := io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
		for i := 0; err == nil && i < 1000; i++ {
			_ = c.SetWriteDeadline(time.Now().Add(shortTime))
			_, err = c.Write(make([]byte, 64<<10))
		}
		if err != nil {
			close(blocked)
		}
		<-t.Context().Done()
	})
	p := startFor(t, m.URL, nil)
	c := speakHTTP2(p.dial(t), http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0})
	stalled := c.open("POST", "/v3/maintenance/snapshot", false)
	wait.Receive(t, "the member can't write any more", blocked)
	c.gets(c.open("GET", "/version", true), "[:status 200]", "<end>")
	for range 1000 { // more than the kernel buffers for the member
		_ = c.Data(stalled, false, make([]byte, 16<<10))
	}
	c.gets(stalled, "<FLOW_CONTROL_ERROR>")
}

func TestBridgedRequestsTakePlaces(t *testing.T) {
	var open atomic.Int64
	event := make(chan string)
	p := startFor(t, watchedMember(t, &open, event), func(s *Server) { s.MaxConnections = 4 })
	modest, idle := p.served(p.dialFrom(t, 2), 1), p.served(p.dial(t), 2)
	c := speakHTTP2(p.dial(t))
	for i := range int64(2) {
		c.open("GET", "/v2/keys/a?wait=true", true)
		wait.Until(t, "the member has the request", func() bool { return open.Load() == i+1 })
	}
	idle.ends()
	c.gets(c.open("GET", "/version", true), "<REFUSED_STREAM>") // it can't take the place of a host with fewer connections
	p.dial(t).ends()
	p.served(modest, 1)
	wait.Until(t, "the refusals are counted", func() bool { return p.refusedFor(stats.Idle) >= 1 && p.refusedFor(stats.Connections) >= 2 })
	if p.refusedFor(stats.Idle) != 1 || p.refusedFor(stats.Connections) != 2 {
		t.Errorf("log:\n%s", p.log)
	}

	close(event)
	p.waitForIdle(t, 2)
	other := speakHTTP2(p.dialFrom(t, 3))
	for range 100 { // one place is enough for one request after another
		other.gets(other.open("GET", "/version", true), "ok<end>")
	}
	if p.refusedFor(stats.Idle) != 1 {
		t.Errorf("log:\n%s", p.log)
	}
}

func TestBridgeDrains(t *testing.T) {
	simulate(t, func(t testing.TB) {
		var open atomic.Int64
		event := make(chan string, 1)
		p := startFor(t, watchedMember(t, &open, event), func(s *Server) { s.DrainTimeout = time.Hour })
		unattended, c := speakHTTP2(p.dial(t)), speakHTTP2(p.dial(t))
		unattended.gets(unattended.open("GET", "/version", true), "<end>")
		first := c.post("/v3/maintenance/snapshot", "created\n")
		c.gets(first, "created")

		limit, reachLimit := context.WithCancel(t.Context())
		defer reachLimit()
		failed := make(chan int, 1)
		go func() { failed <- p.drain(limit) }()
		wait.Until(t, "the idle connection is closed", func() bool { return p.h2.Stats.Connections.Load() == 1 })
		late := c.open("POST", "/v3/maintenance/snapshot", false) // the client hasn't read the GOAWAY yet
		_ = c.Data(late, false, []byte("created\n"))
		c.gets(late, "created")
		event <- "event"
		c.gets(first, "event<end>")

		reachLimit()
		c.gets(late, "<INTERNAL_ERROR>")
		if n := wait.Receive(t, "the drain ends", failed); n != 1 {
			t.Errorf("%d requests failed", n)
		}
	})
}

// Each of these bodies would fit the share of a connection, but all of them are from one client.
func TestBridgedRequestsShareMemory(t *testing.T) {
	p := startLimited(t, nil)
	p.Memory.Replay.Add(policy.ReplayLimit - 1<<20)
	c := speakHTTP2(p.dial(t))
	for range 40 {
		_ = c.Data(c.open("POST", "/v3/kv/put", false, "content-length", "60000"), false, make([]byte, 16<<10))
	}
	wait.Until(t, "a request is refused", func() bool { return p.refusedFor(stats.Memory) > 0 })
}
