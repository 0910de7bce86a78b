package h1

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	cluster "etcdops/discover/member"
	"etcdops/proxy/director"
	"etcdops/proxy/director/probe"
	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
	"etcdops/proxy/traffic"
	"etcdops/scripts/testkit/testnet"
)

// testTimeout is how long the tests wait for a condition.
const testTimeout = time.Minute

// peer is a member with scripted faults.
type peer struct {
	url  string
	hits atomic.Int64 // requests
	l    net.Listener

	mu    sync.Mutex
	conns []net.Conn
}

// turn serves one request on a peer and reports whether the connection stays open.
type turn func(c net.Conn, req *http.Request) bool

func newPeer(t *testing.T, serve turn) *peer {
	t.Helper()
	return servePeer(t, testnet.Listen(t), serve)
}

func servePeer(t *testing.T, l net.Listener, serve turn) *peer {
	t.Helper()
	p := &peer{url: "http://" + l.Addr().String(), l: l}
	var wg sync.WaitGroup
	wg.Add(1)
	go func() {
		defer wg.Done()
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			p.mu.Lock()
			p.conns = append(p.conns, c)
			p.mu.Unlock()
			wg.Add(1)
			go func() {
				defer wg.Done()
				defer c.Close()
				p.converse(c, serve)
			}()
		}
	}()
	t.Cleanup(func() {
		p.stop()
		wg.Wait()
	})
	return p
}

func (p *peer) converse(c net.Conn, serve turn) {
	br := bufio.NewReader(c)
	for {
		req, err := http.ReadRequest(br)
		if err != nil {
			return
		}
		p.hits.Add(1)
		if !serve(c, req) {
			return
		}
	}
}

func (p *peer) stop() {
	_ = p.l.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		_ = c.Close()
	}
}

// respond returns a turn that reads the body and responds with raw.
func respond(raw string) turn {
	return func(c net.Conn, req *http.Request) bool {
		if _, err := io.Copy(io.Discard, req.Body); err != nil {
			return false
		}
		_, err := io.WriteString(c, raw)
		return err == nil
	}
}

func ok(body string) string {
	return fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
}

// rig is a relay on the test's network. Its director assumes that the given members are healthy.
type rig struct {
	relay  *Relay
	addr   string
	cancel context.CancelFunc
	done   chan struct{} // closed when everything has ended
}

func newRig(t *testing.T, set func(*Relay), urls ...string) *rig {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	d := &director.Director{Options: probe.Options{TLS: new(atomic.Pointer[tls.Config]), DialTimeout: testTimeout}, Logger: slog.New(slog.DiscardHandler)}
	r := &Relay{RelayOptions: director.RelayOptions{
		Tap: &traffic.Tap{}, Memory: &policy.Memory{},
		Director: d, Instance: policy.NewInstance(), Limits: director.Limits{HeaderTimeout: testTimeout, IdleTimeout: testTimeout, MaxHeaderBytes: headLimit},
		Owner: readyOwner{}, Logger: d.Logger, Counters: &stats.Counters{Refusals: stats.Refusals{Logger: d.Logger}},
	}}
	if set != nil {
		set(r)
	}
	var wg sync.WaitGroup
	var watcher *socket.Watcher
	if host := testnet.HostOf(t); host != nil {
		d.Network = host
	} else {
		var err error
		if watcher, err = socket.NewWatcher(); err != nil {
			t.Fatal(err)
		}
		wg.Go(func() { watcher.Run(ctx) })
	}
	l := testnet.Listen(t)
	var members []cluster.Member
	for i, u := range urls {
		members = append(members, cluster.Member{ID: cluster.MemberID(i + 1), Name: fmt.Sprintf("m%d", i+1), ClientURLs: []string{u}})
	}
	d.Update(members)
	wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			s := socket.New(c, watcher)
			wg.Go(func() { r.Serve(ctx, s, nil) })
		}
	})
	g := &rig{relay: r, addr: l.Addr().String(), cancel: cancel, done: make(chan struct{})}
	go func() {
		<-ctx.Done()
		_ = l.Close()
		wg.Wait()
		close(g.done)
	}()
	t.Cleanup(func() {
		cancel()
		select {
		case <-g.done:
		case <-time.After(testTimeout):
			t.Error("the relay does not stop")
		}
	})
	return g
}

type readyOwner struct{}

func (readyOwner) Unavailable() error { return nil }

func (readyOwner) ClusterID() cluster.ClusterID { return 0 }

func (readyOwner) FirstRequest(net.Conn, director.ClientConn) {}

func (g *rig) follow(peers ...*peer) {
	var members []cluster.Member
	for i, p := range peers {
		members = append(members, cluster.Member{ID: cluster.MemberID(i + 1), Name: fmt.Sprintf("m%d", i+1), ClientURLs: []string{p.url}})
	}
	g.relay.Director.Update(members)
}

// startAt returns a rig. All of its clients use the first peer.
func startAt(t *testing.T, first *peer, others ...*peer) *rig {
	t.Helper()
	g := newRig(t, nil, first.url)
	g.relay.setUp.Do(func() { g.relay.session = g.relay.Director.NewSession() })
	var call director.Call
	call.Begin(&g.relay.RelayOptions, director.Request{Session: g.relay.session}, 0)
	if call.TryPick() == nil {
		t.Fatal("the session has no member")
	}
	g.follow(append([]*peer{first}, others...)...)
	return g
}

// pool returns the pool of the only member.
func (g *rig) pool() *pool { return g.relay.pool(g.relay.Director.Endpoints()[0]) }

func (g *rig) noMemberConnections() bool {
	return len(g.relay.MemberConnections()) == 0
}

type conversation struct {
	t *testing.T
	net.Conn
	br *bufio.Reader
}

func (g *rig) dial(t *testing.T) *conversation {
	t.Helper()
	return talk(t, testnet.Dial(t, g.addr))
}

func talk(t *testing.T, c net.Conn) *conversation {
	t.Helper()
	if err := c.SetDeadline(time.Now().Add(testTimeout)); err != nil {
		t.Fatal(err)
	}
	return &conversation{t, c, bufio.NewReader(c)}
}

func (c *conversation) send(raw string) {
	c.t.Helper()
	_ = c.SetDeadline(time.Now().Add(testTimeout)) // extended for each request; if c is closed, the write fails
	if _, err := io.WriteString(c.Conn, raw); err != nil {
		c.t.Fatalf("send: %v", err)
	}
}

// head reads the header of a response; method is the request's method.
func (c *conversation) head(method string) *http.Response {
	c.t.Helper()
	res, err := http.ReadResponse(c.br, &http.Request{Method: method})
	if err != nil {
		c.t.Fatalf("read response: %v", err)
	}
	return res
}

func (c *conversation) whole(method string) (*http.Response, string) {
	c.t.Helper()
	res := c.head(method)
	body, err := io.ReadAll(res.Body)
	if err != nil {
		c.t.Fatalf("read body: %v", err)
	}
	return res, string(body)
}

func (c *conversation) expect(raw string, status int, body string) *http.Response {
	c.t.Helper()
	c.send(raw)
	method, _, _ := strings.Cut(raw, " ")
	res, got := c.whole(method)
	if res.StatusCode != status || !strings.Contains(got, body) {
		c.t.Fatalf("got %d %q, want %d with %q", res.StatusCode, got, status, body)
	}
	return res
}

// ended checks that the other side has closed the connection.
func (c *conversation) ended() {
	c.t.Helper()
	if n, err := c.br.Read(make([]byte, 1)); n > 0 || err == nil || isTimeout(err) {
		c.t.Fatalf("the connection is still open: %d bytes, %v", n, err)
	}
}

func isTimeout(err error) bool {
	ne, ok := err.(net.Error)
	return ok && ne.Timeout()
}

// total returns the sum of some counters.
func total(counters []atomic.Int64) (n int64) {
	for i := range counters {
		n += counters[i].Load()
	}
	return n
}
