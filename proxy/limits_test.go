package proxy

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"

	"etcdops/proxy/h2"
	"etcdops/proxy/stats"
	"etcdops/scripts/testkit/frames"
	"etcdops/scripts/testkit/wait"
)

func (p *running) refusedFor(reason stats.Reason) int64 {
	return p.counters.Refusals.Counts[reason].Load()
}

// startLimited runs a proxy with a member that reads bodies and answers "ok".
func startLimited(t testing.TB, change func(s *Server)) *running {
	t.Helper()
	member := startMember(t, func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		fmt.Fprintf(w, "ok, %d bytes, a field of %d", len(body), len(req.Header.Get("X")))
	})
	return startFor(t, member.URL, change)
}

type rawClient struct {
	t testing.TB
	net.Conn
	in *bufio.Reader
}

func (p *running) dial(t testing.TB) *rawClient {
	t.Helper()
	return p.dialFrom(t, 1)
}

// dialFrom connects from the address 127.0.0.host.
func (p *running) dialFrom(t testing.TB, host byte) *rawClient {
	t.Helper()
	c, err := dialerOf(t, host)(t.Context(), "tcp", p.addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(testTimeout))
	return &rawClient{t, c, bufio.NewReader(c)}
}

func (c *rawClient) send(text string) {
	c.t.Helper()
	if _, err := io.WriteString(c.Conn, text); err != nil {
		c.t.Fatal(err)
	}
}

func (c *rawClient) answered(status int, text string) {
	c.t.Helper()
	res, err := http.ReadResponse(c.in, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	body, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != status || !strings.Contains(string(body), text) {
		c.t.Fatalf("got %d %s, %v; want %d %s", res.StatusCode, body, err, status, text)
	}
}

// ends waits until the proxy has closed the connection, and checks that it sent no more data.
func (c *rawClient) ends() {
	c.t.Helper()
	rest, err := io.ReadAll(c.in)
	if errors.Is(err, os.ErrDeadlineExceeded) || len(rest) > 0 {
		c.t.Fatalf("got %q, %v", rest, err)
	}
}

const goodRequest = "GET /version HTTP/1.1\r\nHost: x\r\n\r\n"

// busyRequest stays open, because its body is missing.
const busyRequest = "POST /version HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\n"

// served sends a request, and waits until the proxy knows that this many clients are idle.
func (p *running) served(c *rawClient, idle int) *rawClient {
	c.t.Helper()
	c.send(goodRequest)
	c.answered(200, "ok")
	p.waitForIdle(c.t, idle)
	return c
}

func (p *running) waitForIdle(t testing.TB, want int) {
	t.Helper()
	wait.Until(t, fmt.Sprint(want, " clients are idle"), func() bool {
		p.conns.mu.Lock()
		defer p.conns.mu.Unlock()
		n := 0
		for _, place := range p.conns.places {
			if place.relayed == nil {
				continue
			}
			if since, idle := place.relayed.IdleSince(); idle && !place.isBetweenCalls(since, time.Now()) {
				n++
			}
		}
		return n == want
	})
}

// At the limit, a connection without a request is evicted, or else an idle one. If all are busy, the new
// connection is refused.
func TestMaxConnections(t *testing.T) {
	p := startLimited(t, func(s *Server) { s.MaxConnections = 2 })
	first, silent := p.served(p.dial(t), 1), p.dial(t)
	second := p.served(p.dial(t), 2)
	silent.ends()
	third := p.served(p.dial(t), 2)
	first.ends()
	second.send(busyRequest)
	third.send(busyRequest)
	p.waitForIdle(t, 0)
	p.dial(t).ends()
	for _, c := range []*rawClient{second, third} {
		c.send("x")
		c.answered(200, "ok")
	}
	for _, reason := range []stats.Reason{stats.Silent, stats.Idle, stats.Connections} {
		line := "msg=refused reason=" + reason.String() + " "
		wait.Until(t, "the refusal is counted and logged", func() bool { return p.refusedFor(reason) > 0 && p.log.count(line) > 0 })
		if n := p.refusedFor(reason); n != 1 || p.log.count(line) != 1 {
			t.Errorf("%v is counted %d times, with this log:\n%s", reason, n, p.log)
		}
	}
}

func TestHostWithMostConnectionsLosesOne(t *testing.T) {
	p := startLimited(t, func(s *Server) { s.MaxConnections = 4 })
	modest := p.served(p.dialFrom(t, 2), 1)
	greedy := []*rawClient{p.served(p.dial(t), 2), p.served(p.dial(t), 3), p.served(p.dial(t), 4)}
	p.served(p.dialFrom(t, 3), 4)
	greedy[0].ends()
	greedy[1].send(busyRequest)
	greedy[2].send(busyRequest)
	p.waitForIdle(t, 2)
	p.dial(t).ends() // it can't take the place of a host with fewer connections
	p.served(modest, 2)
}

// keepBusy makes calls with pauses, and runs between in the middle of each pause.
func keepBusy(call func(), pause time.Duration, between func()) {
	for range 10 {
		call()
		time.Sleep(pause / 2)
		between()
		time.Sleep(pause / 2)
	}
}

// Law 11: a new connection doesn't evict a client between two calls, but does once that client has stopped calling.
func TestBusyClientKeepsItsConnection(t *testing.T) {
	const pause = 700 * time.Millisecond
	http1 := func(request string) func(*rawClient) func() {
		return func(c *rawClient) func() {
			return func() {
				c.send(request)
				c.answered(200, "ok")
			}
		}
	}
	for name, connect := range map[string]func(*rawClient) (call func()){
		"HTTP/1.1":   http1(goodRequest),
		"long polls": http1("GET /v2/keys/k?wait=true HTTP/1.1\r\nHost: x\r\n\r\n"),
		"HTTP/2":     (*rawClient).startHTTP2,
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t testing.TB) {
				member := startMember(t, func(w http.ResponseWriter, req *http.Request) {
					if req.URL.Query().Has("wait") {
						time.Sleep(2 * callGap)
					}
					_, _ = io.WriteString(w, "ok")
				})
				p := startFor(t, member.URL, func(s *Server) { s.MaxConnections, s.IdleTimeout = 1, time.Hour })
				busy := p.dial(t)
				_ = busy.SetDeadline(time.Time{})
				call := connect(busy)
				keepBusy(call, pause, func() {})
				keepBusy(call, pause, func() { p.dial(t).ends() })

				time.Sleep(2 * callGap)
				p.served(p.dial(t), 1)
			})
		})
	}
}

// startHTTP2 returns a function that makes a call, which the proxy answers itself.
func (c *rawClient) startHTTP2() (call func()) {
	f, err := frames.NewClient(c.Conn)
	if err != nil {
		c.t.Fatal(err)
	}
	next := uint32(1)
	return func() {
		_ = f.Headers(next, true, ":method", "GET", ":scheme", "http", ":path", h2.TestPath, ":authority", "x")
		for isAnswered := false; !isAnswered; {
			frame, err := f.Next()
			if err != nil {
				c.t.Fatal(err)
			}
			isAnswered = frame.Header().StreamID == next
		}
		next += 2
	}
}

// A program that leaks a connection with each request only loses those connections.
func TestLeakedConnectionsAreReplaced(t *testing.T) {
	simulate(t, func(t testing.TB) {
		p := startLimited(t, func(s *Server) { s.MaxConnections = 5 })
		for range 100 {
			c := p.dial(t)
			c.send(goodRequest)
			c.answered(200, "ok")
			time.Sleep(10 * time.Millisecond)
		}
	})
}

// A gRPC client needs one file, and an HTTP/1.1 client two. An evicted gRPC client gets GOAWAY.
func TestFilesOfClients(t *testing.T) {
	member := startMember(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") })
	p := startFor(t, member.URL, nil)
	if limit := p.Stats().ConnectionLimit; limit != filesForConns() {
		t.Errorf("%d places for %d files", limit, filesForConns())
	}
	p.conns.mu.Lock()
	p.conns.files = 2
	p.conns.mu.Unlock()
	var clients []*frames.Conn
	for i := range 2 {
		f, err := frames.NewClient(p.dial(t).Conn)
		if err != nil {
			t.Fatal(err)
		}
		_ = f.Headers(1, true, ":method", "GET", ":scheme", "http", ":path", h2.TestPath, ":authority", "x")
		p.waitForIdle(t, i+1)
		clients = append(clients, f)
	}
	p.served(p.dial(t), 1)
	for _, f := range clients {
		for frame, _ := f.Next(); ; frame, _ = f.Next() {
			if frame == nil {
				t.Fatal("closed without GOAWAY")
			}
			if g, ok := frame.(*http2.GoAwayFrame); ok && g.LastStreamID == 1 {
				break
			}
		}
	}
}

// MaxConnections includes member connections that serve a single client.
func TestMaxConnectionsWithPrivateOnes(t *testing.T) {
	member := startMember(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") })
	p := startFor(t, member.URL, func(s *Server) { s.MaxConnections = 2 })
	c := p.dial(t)
	f, err := frames.NewClient(c.Conn)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Headers(1, false, ":method", "POST", ":scheme", "http", ":path", etcdserverpb.Watch_Watch_FullMethodName, ":authority", "x",
		"content-type", "application/grpc", "te", "trailers", "token", strings.Repeat("t", 9000)); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the request has its own member connection", func() bool { return p.h2.Stats.Private.Load() == 1 })
	p.dial(t).ends()
	c.Close()
	wait.Until(t, "both connections are closed", func() bool { return p.h2.Stats.Private.Load() == 0 && p.conns.count() == 0 })
	c = p.dial(t)
	c.send(goodRequest)
	c.answered(200, "ok")
}

func TestHeadLimits(t *testing.T) {
	head := func(n int) string {
		return "GET /version HTTP/1.1\r\nHost: x\r\nX: " + strings.Repeat("v", n) + "\r\n\r\n"
	}
	for _, tc := range []struct {
		name          string
		limit, length int
		status        int
		text          string
	}{
		{"within the limit", 64 << 10, 63 << 10, 200, "a field of 64512"},
		{"too long", 64 << 10, 64 << 10, 431, "longer than 65536 bytes"},
		{"within 256 KiB", 256 << 10, 200 << 10, 200, "a field of 204800"},
		{"over 256 KiB", 256 << 10, 256 << 10, 431, "longer than 262144 bytes"},
		{"a small limit", 1 << 10, 1 << 10, 431, "longer than 1024 bytes"},
		{"within a small limit", 1 << 10, 900, 200, "a field of 900"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p := startLimited(t, func(s *Server) { s.MaxHeaderBytes = tc.limit })
			c := p.dial(t)
			c.send(head(tc.length))
			c.answered(tc.status, tc.text)
			if tc.status == 200 {
				c.send(goodRequest) // the buffer of the long head must not affect the next request
				c.answered(200, "a field of 0")
				return
			}
			c.ends()
			if p.refusedFor(stats.HeaderTooLong) != 1 || p.log.count("reason=header_too_long") != 1 {
				t.Errorf("%d counted, log %s", p.refusedFor(stats.HeaderTooLong), p.log)
			}
		})
	}
}

// shortTime is a timeout that the tests let expire.
const shortTime = 100 * time.Millisecond

func TestHeaderTimeout(t *testing.T) {
	for _, tc := range []struct {
		name, sent string
		status     int // 0 if the connection is closed without a response
	}{
		{"half a head", "GET /version HTTP/1.1\r\nHos", 408},
		{"the beginning of a preface", h2.Preface[:12], 0},
		{"half a client hello", "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", 0},
		{"no client hello", "", 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			simulate(t, func(t testing.TB) {
				p := startLimited(t, func(s *Server) {
					s.HeaderTimeout = shortTime
					if strings.HasSuffix(tc.name, "hello") {
						s.useTLS(t)
					}
				})
				c := p.dial(t)
				c.send(tc.sent)
				if tc.status != 0 {
					c.answered(tc.status, "took too long")
				}
				c.ends()
				wait.Until(t, "the timeout is counted and logged", func() bool {
					return p.refusedFor(stats.HeaderTimeout) == 1 && p.log.count("reason=header_timeout") == 1
				})
			})
		})
	}
}

func (s *Server) useTLS(t testing.TB) {
	t.Helper()
	s.ListenClientURLs[0].Scheme = "https"
	s.SetTLS(&tls.Config{Certificates: []tls.Certificate{newAuthority(t).issue(time.Hour, x509.ExtKeyUsageServerAuth)}}, nil)
}

func TestIdleTimeout(t *testing.T) {
	simulate(t, func(t testing.TB) {
		p := startLimited(t, func(s *Server) { s.IdleTimeout = shortTime })
		p.dial(t).ends()
		for i := range p.counters.Refusals.Counts {
			if reason := stats.Reason(i); p.refusedFor(reason) != 0 {
				t.Errorf("refused as %v: an idle connection must not count as a refusal", reason)
			}
		}
	})
}

// If ALPN has selected HTTP/2, a connection without the preface is closed without a response.
func TestNoPrefaceAfterALPN(t *testing.T) {
	p := startLimited(t, func(s *Server) { s.useTLS(t) })
	for name, tc := range map[string]struct {
		offer  []string
		answer string // the expected prefix
	}{
		"HTTP/2 by ALPN":   {[]string{"h2"}, ""},
		"HTTP/1.1 by ALPN": {[]string{"http/1.1"}, "HTTP/1.1 400"},
		"without ALPN":     {nil, "HTTP/1.1 400"},
	} {
		t.Run(name, func(t *testing.T) {
			c := tls.Client(p.dial(t).Conn, &tls.Config{InsecureSkipVerify: true, NextProtos: tc.offer})
			if _, err := io.WriteString(c, "INVALID CONNECTION PREFACE\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
			got, err := io.ReadAll(c)
			if err != nil || !strings.HasPrefix(string(got), tc.answer) || (len(got) > 0) != (tc.answer != "") {
				t.Errorf("got %q, %v", got, err)
			}
		})
	}
	if n := p.refusedFor(stats.Malformed); n < 1 {
		t.Errorf("%d refusals were counted", n)
	}
}
