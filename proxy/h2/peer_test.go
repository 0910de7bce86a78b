package h2

import (
	"bufio"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"etcdops/scripts/testkit/frames"
	"etcdops/scripts/testkit/testnet"
)

// peer is a member or a client that can send any frame.
type peer struct {
	*frames.Conn
	t  *testing.T
	nc net.Conn
	fr *http2.Framer // of Conn, for tests that write in one goroutine
}

func newPeer(t *testing.T, nc net.Conn, r io.Reader) *peer {
	p := &peer{Conn: frames.New(nc, r), t: t, nc: nc}
	_ = p.WriteFrame(func(w *http2.Framer) error { p.fr = w; return nil })
	return p
}

// next returns the next frame that matters to the tests, or nil once the connection is closed.
func (p *peer) next() http2.Frame {
	for {
		f, _ := p.Next()
		switch f.(type) {
		case *http2.SettingsFrame, *http2.PingFrame, *http2.WindowUpdateFrame:
		default:
			return f
		}
	}
}

// pong reads until the acknowledgement of a PING and returns its data. After that, the relay has
// handled everything that was sent before the PING. If onFrame isn't nil, it gets all other frames.
func (p *peer) pong(onFrame func(http2.Frame)) [8]byte {
	p.t.Helper()
	for {
		f, err := p.Next()
		if err != nil {
			p.t.Fatal(err)
		}
		if ping, ok := f.(*http2.PingFrame); ok && ping.IsAck() {
			return ping.Data
		}
		if onFrame != nil {
			onFrame(f)
		}
	}
}

func (p *peer) reset(id uint32, code http2.ErrCode) {
	_ = p.WriteFrame(func(w *http2.Framer) error { return w.WriteRSTStream(id, code) })
}

func (p *peer) window(id, n uint32) {
	if n > 0 {
		_ = p.WriteFrame(func(w *http2.Framer) error { return w.WriteWindowUpdate(id, n) })
	}
}

// fakeMember is a member. Each test defines how it behaves.
type fakeMember struct {
	url   string
	first []http2.Setting // sent in its first SETTINGS
	hold  func()          // called before the first SETTINGS
	armed atomic.Bool     // once this is set, the member misbehaves
	conns sync.Map
	l     net.Listener

	mu   sync.Mutex
	seen map[string]int // requests that arrived, by path
}

func (m *fakeMember) saw(h *http2.MetaHeadersFrame) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.seen[h.PseudoValue("path")]++
}

func (m *fakeMember) count(path string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.seen[path]
}

// first returns an option for startMember that sets the member's first SETTINGS.
func first(settings ...http2.Setting) func(m *fakeMember) {
	return func(m *fakeMember) { m.first = settings }
}

// startMember starts a member. After the SETTINGS of each HTTP/2 connection, it calls serve.
func startMember(t *testing.T, serve func(m *fakeMember, p *peer), change ...func(m *fakeMember)) *fakeMember {
	t.Helper()
	l := testnet.Listen(t)
	m := &fakeMember{url: "http://" + l.Addr().String(), l: l, seen: map[string]int{}}
	for _, f := range change {
		f(m)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			nc, err := m.l.Accept()
			if err != nil {
				return
			}
			m.conns.Store(nc, true)
			wg.Go(func() {
				defer nc.Close()
				m.accept(t, nc, serve)
			})
		}
	})
	t.Cleanup(func() { m.close(); wg.Wait() })
	return m
}

func (m *fakeMember) accept(t *testing.T, nc net.Conn, serve func(m *fakeMember, p *peer)) {
	br := bufio.NewReader(nc)
	if _, err := br.Discard(len(Preface)); err != nil {
		return
	}
	p := newPeer(t, nc, br)
	if m.hold != nil {
		m.hold()
	}
	_ = p.fr.WriteSettings(m.first...)
	serve(m, p)
}

func (m *fakeMember) close() {
	m.l.Close()
	m.hangUp()
}

func (m *fakeMember) hangUp() {
	m.conns.Range(func(k, _ any) bool { k.(net.Conn).Close(); return true })
}

// behave leaves watches unanswered, and responds to all other requests with an empty gRPC message
// and status 0. Once the member is armed, behave calls f for each request instead.
func behave(f func(p *peer, id uint32)) func(m *fakeMember, p *peer) {
	return func(m *fakeMember, p *peer) {
		for fr := p.next(); fr != nil; fr = p.next() {
			h, ok := fr.(*http2.MetaHeadersFrame)
			if !ok {
				continue
			}
			armed := m.armed.Load() // before saw, because tests may arm the member once saw has counted the request
			m.saw(h)
			switch {
			case armed && f != nil:
				f(p, h.StreamID)
			case h.PseudoValue("path") != pathWatch:
				p.respond(h.StreamID)
			}
		}
	}
}

func (p *peer) respond(id uint32) {
	p.Headers(id, false, ":status", "200", "content-type", "application/grpc")
	p.Data(id, false, []byte{0, 0, 0, 0, 0})
	p.Headers(id, true, "grpc-status", "0")
}

type testClient struct {
	*peer
	nextID  uint32
	windows map[uint32]int64 // what untilOpen has counted
}

type deadlineConn struct{ testnet.Conn }

func (c deadlineConn) Read(p []byte) (int, error) {
	_ = c.SetReadDeadline(time.Now().Add(testTimeout))
	return c.Conn.Read(p)
}

func (c deadlineConn) Write(p []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(testTimeout))
	return c.Conn.Write(p)
}

func dialRig(t *testing.T, addr string) *testClient {
	t.Helper()
	nc := deadlineConn{testnet.Dial(t, addr)}
	if _, err := io.WriteString(nc, Preface); err != nil {
		t.Fatal(err)
	}
	c := &testClient{peer: newPeer(t, nc, nc), nextID: 1}
	_ = c.fr.WriteSettings()
	return c
}

const (
	pathRange = "/etcdserverpb.KV/Range"
	pathPut   = "/etcdserverpb.KV/Put"
	pathWatch = "/etcdserverpb.Watch/Watch"
)

// open sends a request with an empty message. If stay is set, the request stays open.
func (c *testClient) open(path string, stay bool, more ...string) uint32 {
	id := c.nextID
	c.nextID += 2
	c.Headers(id, false, append([]string{
		":method", "POST", ":scheme", "http", ":path", path, ":authority", "x",
		"content-type", "application/grpc", "te", "trailers",
	}, more...)...)
	c.Data(id, !stay, []byte{0, 0, 0, 0, 0})
	return id
}

// outcome describes how a stream ended for the client.
type outcome struct {
	fields map[string]string // of all header blocks
	blocks int
	data   int
	text   string
	reset  http2.ErrCode
	wasRST bool
	gone   bool // the connection was closed before the stream ended
}

func (c *testClient) wait(id uint32) outcome {
	o := outcome{fields: map[string]string{}}
	for {
		f := c.next()
		switch f := f.(type) {
		case nil:
			o.gone = true
			return o
		case *http2.MetaHeadersFrame:
			if f.StreamID != id {
				continue
			}
			o.blocks++
			for _, h := range f.Fields {
				o.fields[h.Name] = h.Value
			}
			if f.StreamEnded() {
				return o
			}
		case *http2.DataFrame:
			if f.StreamID != id {
				continue
			}
			o.data += len(f.Data())
			o.text += string(f.Data())
			if f.StreamEnded() {
				return o
			}
		case *http2.RSTStreamFrame:
			if f.StreamID == id {
				o.reset, o.wasRST = f.ErrCode, true
				return o
			}
		}
	}
}

// startMute accepts connections, but never sends anything.
func startMute(t *testing.T) string {
	t.Helper()
	return "http://" + testnet.Listen(t).Addr().String()
}
