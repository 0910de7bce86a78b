package h1

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

const get = "GET / HTTP/1.1\r\nHost: a\r\n\r\n"

// silent never responds. It sends a value to ended when the relay closes the connection.
func silent(ended chan<- struct{}) turn {
	return func(c net.Conn, _ *http.Request) bool {
		_, _ = io.Copy(io.Discard, c)
		ended <- struct{}{}
		return false
	}
}

func TestDisconnectIsNotAFailure(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first string // what the member sends before it stops responding
		leave func(*net.TCPConn) error
	}{
		"closes before the head":      {"", (*net.TCPConn).Close},
		"half-closes before the head": {"", (*net.TCPConn).CloseWrite},
		"closes in the body":          {"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n", (*net.TCPConn).Close},
		"resets": {"", func(c *net.TCPConn) error {
			_ = c.SetLinger(0)
			return c.Close()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			ended := make(chan struct{}, 1)
			p := newPeer(t, func(conn net.Conn, req *http.Request) bool {
				_, _ = io.WriteString(conn, c.first)
				return silent(ended)(conn, req)
			})
			g := newRig(t, nil, p.url)
			conn := g.dial(t)
			conn.send(get + get) // the pipelined request must not hide the disconnect
			wait.Until(t, "the request arrives", func() bool { return p.hits.Load() == 1 })
			if err := c.leave(conn.Conn.(*net.TCPConn)); err != nil {
				t.Fatal(err)
			}
			wait.Receive(t, "the member connection is closed", ended)
			g.left(t, p, 1)
		})
	}
}

func TestHeldRequestOfDisconnectedClient(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		p := newPeer(t, respond(ok("a")))
		g := newRig(t, func(r *Relay) { r.Director.NoMemberWait = time.Hour })
		conn := g.dial(t)
		conn.send(get)
		wait.Until(t, "the request is held", func() bool { return g.relay.Stats.Inflight.Load() == 1 })
		_ = conn.Close()
		g.left(t, p, 0)
	})
}

// left checks that a disconnected client isn't a failure, and how many requests the member got.
func (g *rig) left(t *testing.T, p *peer, hits int64) {
	t.Helper()
	wait.Until(t, "the connection is closed", func() bool { return g.relay.Stats.Connections.Load() == 0 })
	if s := &g.relay.Stats; s.Left.Load() != 1 || s.Failed.Load() != 0 || s.Inflight.Load() != 0 || p.hits.Load() != hits {
		t.Errorf("left %d, failed %d, inflight %d, hits %d", s.Left.Load(), s.Failed.Load(), s.Inflight.Load(), p.hits.Load())
	}
}

func TestTunnel(t *testing.T) {
	const upgrade = "GET /v3/watch HTTP/1.1\r\nHost: a\r\nConnection: keep-alive, Upgrade\r\nUpgrade: WebSocket\r\nSec-WebSocket-Key: k\r\n\r\n"
	p := newPeer(t, func(c net.Conn, req *http.Request) bool {
		if req.Header.Get("Upgrade") == "" || req.Header.Get("Connection") != "Upgrade" {
			return respond(ok("no upgrade"))(c, req)
		}
		if req.URL.Path == "/refused" {
			return respond("HTTP/1.1 403 Forbidden\r\nContent-Length: 2\r\n\r\nno")(c, req)
		}
		_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: k\r\n\r\nhello")
		all, _ := io.ReadAll(c)
		fmt.Fprintf(c, "got %s", all)
		return false
	})
	g := newRig(t, nil, p.url)
	c := g.dial(t)
	c.send(upgrade + "early ")
	res := c.head("GET")
	if res.StatusCode != 101 || res.Header.Get("Upgrade") != "websocket" || res.Header.Get("Connection") != "Upgrade" || res.Header.Get("Sec-WebSocket-Accept") != "k" {
		t.Fatalf("%v", res)
	}
	buf := make([]byte, 5)
	if _, err := io.ReadFull(c.br, buf); err != nil || string(buf) != "hello" {
		t.Fatalf("%q %v", buf, err)
	}
	c.send("late")
	if err := c.Conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if rest, err := io.ReadAll(c.br); err != nil || string(rest) != "got early late" {
		t.Errorf("%q %v", rest, err)
	}
	wait.Until(t, "the connection is closed", func() bool { return g.relay.Stats.Connections.Load() == 0 && g.noMemberConnections() })

	c = g.dial(t)
	c.expect(strings.Replace(upgrade, "/v3/watch", "/refused", 1), 403, "no")
	c.expect(strings.Replace(upgrade, "WebSocket", "h2c", 1), 200, "no upgrade")
	c.expect(strings.Replace(upgrade, "GET", "DELETE", 1), 200, "no upgrade")
	g = newRig(t, func(r *Relay) { r.ReadOnly = true }, p.url)
	c = g.dial(t)
	c.expect(strings.Replace(upgrade, "/v3/watch", "/v3/lease/keepalive", 1), 501, `{"message":"a WebSocket at /v3/lease/keepalive is refused: this endpoint is read-only"}`)
	for _, offer := range []string{"h2c", "TLS/1.0, HTTP/1.1"} { // from Java's HttpClient and curl --http2, and from RFC 2817
		c.expect(strings.Replace(upgrade, "WebSocket", offer, 1), 200, "no upgrade")
	}
	c.send(upgrade)
	if res := c.head("GET"); res.StatusCode != 101 {
		t.Errorf("readonly: %v", res)
	}
}

// newWaitingPeer returns a peer that answers requests for /wait once release is closed, and others at once.
func newWaitingPeer(t *testing.T) (p *peer, release chan struct{}) {
	release = make(chan struct{})
	return newPeer(t, func(c net.Conn, req *http.Request) bool {
		if req.URL.Path == "/wait" {
			<-release
		}
		return respond(ok("x"))(c, req)
	}), release
}

func TestDrain(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		p, release := newWaitingPeer(t)
		g := newRig(t, nil, p.url)
		idle, busy := g.dial(t), g.dial(t)
		idle.expect(get, 200, "x")
		busy.send("GET /wait HTTP/1.1\r\nHost: a\r\n\r\n")
		wait.Until(t, "the request arrives", func() bool { return p.hits.Load() == 2 })
		g.relay.Drain()
		idle.ended()
		g.dial(t).ended() // a new connection without a request
		close(release)
		if res, body := busy.whole("GET"); body != "x" || !res.Close {
			t.Errorf("%q close %v", body, res.Close)
		}
		busy.ended()
		wait.Until(t, "all connections are closed", func() bool { return g.relay.Stats.Connections.Load() == 0 })
	})
}

func TestEverythingStops(t *testing.T) {
	before := runtime.NumGoroutine()
	t.Run("with all kinds of open requests", func(t *testing.T) {
		ended := make(chan struct{}, 100)
		p := newPeer(t, func(c net.Conn, req *http.Request) bool {
			switch req.URL.Path {
			case "/silent":
				return silent(ended)(c, req)
			case "/flood":
				_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
				for {
					if _, err := c.Write(make([]byte, 1<<16)); err != nil {
						return false
					}
				}
			}
			return respond(ok("x"))(c, req)
		})
		g := newRig(t, nil, p.url)
		var clients []*conversation
		for _, raw := range []string{
			"",
			"GET / HT",
			get,
			"GET /silent HTTP/1.1\r\nHost: a\r\n\r\n",
			"GET /flood HTTP/1.1\r\nHost: a\r\n\r\n",
			"PUT /silent HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n",
			"PUT /silent HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3\r\n",
			"GET /silent HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n",
		} {
			c := g.dial(t)
			c.send(raw)
			clients = append(clients, c)
		}
		wait.Until(t, "the requests arrive", func() bool { return p.hits.Load() == 5 && g.relay.Stats.Inflight.Load() >= 5 })
		g.cancel()
		wait.Receive(t, "the relay stops", g.done)
		for _, c := range clients {
			_, _ = io.Copy(io.Discard, c.br)
		}
	})
	wait.Until(t, "no goroutine is left", func() bool { return runtime.NumGoroutine() <= before })
}

func TestSlowReaderDelaysNobody(t *testing.T) {
	t.Parallel()
	p := newPeer(t, func(c net.Conn, req *http.Request) bool {
		if req.URL.Path != "/big" {
			return respond(ok("x"))(c, req)
		}
		fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n", 64<<20)
		w := bufio.NewWriter(c)
		for range 1024 {
			if _, err := w.Write(make([]byte, 64<<10)); err != nil {
				return false
			}
		}
		return w.Flush() == nil
	})
	g := newRig(t, nil, p.url)
	slow, quick := g.dial(t), g.dial(t)
	slow.send("GET /big HTTP/1.1\r\nHost: a\r\n\r\n")
	res := slow.head("GET")
	for range 50 {
		quick.expect(get, 200, "x")
	}
	if n, err := io.Copy(io.Discard, res.Body); err != nil || n != 64<<20 {
		t.Errorf("%d bytes, %v", n, err)
	}
}

// All clients use the same member, so that each reads what the others have written.
func TestClientsShareOneMember(t *testing.T) {
	who := func(c net.Conn, req *http.Request) bool { return respond(ok(c.LocalAddr().String()))(c, req) }
	a, b := newPeer(t, who), newPeer(t, who)
	g := startAt(t, a, b)
	for range 20 {
		g.follow(a, b)
		g.dial(t).expect(get, 200, strings.TrimPrefix(a.url, "http://"))
	}
}
