package h2

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"etcdops/proxy/director"
	"etcdops/proxy/policy"
	"etcdops/scripts/testkit/wait"
)

// startShut starts a member whose stream windows stay 0, so that data waits in our queues.
func startShut(t *testing.T, f func(p *peer, id uint32)) *fakeMember {
	return startMember(t, func(m *fakeMember, p *peer) {
		for fr := p.next(); fr != nil; fr = p.next() {
			if h, ok := fr.(*http2.MetaHeadersFrame); ok {
				m.saw(h)
				f(p, h.StreamID)
			}
		}
	}, first(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0}))
}

// checkWindows checks that the clients' connection windows have exactly their original size.
func checkWindows(t *testing.T, r *rig) {
	t.Helper()
	wait.Until(t, "the client has its whole window back", func() bool {
		missing := int64(0)
		for _, cc := range r.relay.clientConnList() {
			cc.mu.Lock()
			missing = clientWindow - cc.recvLeft - cc.recvOwed
			cc.mu.Unlock()
		}
		return missing == 0
	})
}

// If a request is lost with data in the queue, the client gets its window back.
func TestWindowAfterUnplacedRequests(t *testing.T) {
	cut := make(chan *peer, 1)
	m := startShut(t, func(p *peer, _ uint32) { cut <- p })
	r := startRig(t, m.url)
	c := dialRig(t, r.addr)
	for range 25 { // more than the whole window
		id := c.nextID
		c.nextID += 2
		c.Headers(id, false, ":method", "POST", ":scheme", "http", ":path", pathRange, ":authority", "x", "content-type", "application/grpc")
		for range 4 {
			c.Data(id, false, make([]byte, 15000))
		}
		c.Data(id, true, nil)
		p := wait.Receive(t, "the request", cut)
		wait.Until(t, "the data is queued", func() bool {
			cc := r.relay.clientConnList()[0]
			cc.mu.Lock()
			defer cc.mu.Unlock()
			return cc.streams[id].held == 60000
		})
		p.nc.Close()
		if o := c.wait(id); o.fields["grpc-status"] != "14" {
			t.Fatalf("got %+v", o)
		}
		checkWindows(t, r)
	}
}

// If the second member resets a retried request, the client gets its window back only once.
func TestWindowAfterReplayAndReset(t *testing.T) {
	bad := startMember(t, behave(func(p *peer, id uint32) {
		for n := 0; n < 30005; {
			d, ok := p.next().(*http2.DataFrame)
			if !ok {
				return
			}
			n += len(d.Data())
		}
		p.reset(id, http2.ErrCodeRefusedStream)
	}))
	release := make(chan struct{})
	second := startShut(t, func(p *peer, id uint32) {
		<-release
		p.reset(id, http2.ErrCodeEnhanceYourCalm)
	})
	r := startRig(t, bad.url)
	c := stickTo(t, r, bad, second)
	bad.armed.Store(true)
	id := c.open(pathPut, true)
	c.Data(id, false, make([]byte, 15000))
	c.Data(id, true, make([]byte, 15000))
	wait.Until(t, "the second member has the request", func() bool { return second.count(pathPut) == 1 })
	close(release)
	if o := c.wait(id); !o.wasRST {
		t.Fatalf("got %+v", o)
	}
	checkWindows(t, r)
}

// The client gets its window back even if it cancels while the member connection is closing.
func TestWindowAfterCancelOnADeadConnection(t *testing.T) {
	m := startShut(t, func(*peer, uint32) {})
	r := startRig(t, m.url)
	c := dialRig(t, r.addr)
	id := c.open(pathPut, true)
	wait.Until(t, "the request has arrived", func() bool { return m.count(pathPut) == 1 })
	c.Data(id, false, make([]byte, 15000))
	cc := r.relay.clientConnList()[0]
	wait.Until(t, "the data is queued", func() bool {
		cc.mu.Lock()
		defer cc.mu.Unlock()
		return cc.streams[id].held == 15005
	})
	cc.mu.Lock()
	s := cc.streams[id].s
	cc.mu.Unlock()
	mc := r.relay.poolList()[0].list()[0]
	mc.mu.Lock()
	mc.closed = true // as closeLocked does, but the reader hasn't noticed yet
	mc.mu.Unlock()
	var b batch
	s.cancel(&b)
	b.flush()
	_ = mc.nc.Close()
	checkWindows(t, r)
}

// While a request moves to a second member, none of its data is lost.
func TestRequestBetweenTwoMembers(t *testing.T) {
	bad := startMember(t, behave(func(p *peer, id uint32) {
		for n := 0; n < 40000; {
			d, ok := p.next().(*http2.DataFrame)
			if !ok {
				return
			}
			n += len(d.Data())
		}
		p.reset(id, http2.ErrCodeRefusedStream)
	}))
	var slow atomic.Bool
	slow.Store(true)
	got := make(chan string, 1)
	second := startMember(t, func(m *fakeMember, p *peer) {
		p.window(0, 1<<20)
		n, path := 0, ""
		for fr := p.next(); fr != nil; fr = p.next() {
			switch f := fr.(type) {
			case *http2.MetaHeadersFrame:
				m.saw(f)
				path = f.PseudoValue("path")
			case *http2.DataFrame:
				if n += len(f.Data()); f.StreamEnded() {
					got <- fmt.Sprint(path, " ", n)
					p.respond(f.StreamID)
				}
			}
		}
	}, first(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 20}), func(m *fakeMember) {
		m.hold = func() { wait.Until(t, "the test releases the member", func() bool { return !slow.Load() }) }
	})
	r := startRig(t, bad.url)
	c := stickTo(t, r, bad, second)
	bad.armed.Store(true)
	id := c.open(pathPut, true)
	for range 4 {
		c.Data(id, false, make([]byte, 10000))
	}
	wait.Until(t, "the request was refused", func() bool { return bad.count(pathPut) == 1 && r.clientOf(c).searching.Load() == 1 })
	for range 3 {
		c.Data(id, false, make([]byte, 10000))
	}
	c.Data(id, true, nil)
	slow.Store(false)
	if o := c.wait(id); o.fields["grpc-status"] != "0" {
		t.Fatalf("got %+v", o)
	}
	if text := wait.Receive(t, "the request", got); text != pathPut+" 70005" {
		t.Fatalf("the second member got %s", text)
	}
	checkWindows(t, r)
}

func TestFewStreamsPerConnection(t *testing.T) {
	m := startMember(t, func(m *fakeMember, p *peer) {
		for fr := p.next(); fr != nil; fr = p.next() {
			if h, ok := fr.(*http2.MetaHeadersFrame); ok {
				m.saw(h)
				p.Headers(h.StreamID, false, ":status", "200", "content-type", "application/grpc")
			}
		}
	}, first(http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: 10}))
	c := dialRig(t, startRig(t, m.url).addr)
	const n = 200
	for range n {
		c.open(pathWatch, true)
	}
	for begun := 0; begun < n; {
		switch f := c.next().(type) {
		case *http2.MetaHeadersFrame:
			if f.StreamEnded() {
				t.Fatalf("a watch failed after %d of %d: %v", begun, n, f.Fields)
			}
			begun++
		case nil:
			t.Fatalf("the connection was closed after %d watches", begun)
		}
	}
}

// When a member goes down, even its connections that have received GOAWAY are closed.
func TestGoAwayThenDown(t *testing.T) {
	m := startMember(t, behave(func(p *peer, id uint32) {
		p.Headers(id, false, ":status", "200", "content-type", "application/grpc")
		_ = p.fr.WriteGoAway(maxStreamID, http2.ErrCodeNo, nil)
	}))
	m.armed.Store(true)
	other := startMember(t, behave(nil))
	r := startRig(t, m.url)
	c := stickTo(t, r, m, other)
	conn := r.relay.poolList()[0].list()[0]
	wait.Until(t, "the GOAWAY has arrived", func() bool { return !conn.usable() })
	r.takeDown(m)
	if o := c.wait(1); o.fields["grpc-status"] != "14" {
		t.Fatalf("got %+v", o)
	}
}

// A stream's window grows only if the round trip is long and no data is queued.
func TestWindowGrows(t *testing.T) {
	for _, tc := range []struct {
		name  string
		trip  time.Duration
		dry   bool
		pause time.Duration // how long the sender pauses
		want  int64
	}{
		{"long round trip", time.Hour, true, 0, maxStreamWindow},
		{"long round trip, slow reader", time.Hour, false, 0, streamWindow},
		{"long round trip, slow sender", time.Second, true, time.Minute, streamWindow},
		{"short round trip", time.Nanosecond, true, 0, streamWindow},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newConn(&Relay{RelayOptions: director.RelayOptions{Memory: &policy.Memory{}}}, nil, memberWindow)
			var hs halfStream
			c.mu.Lock()
			defer c.mu.Unlock()
			hs.start(&stream{client: halfStream{c: c}}, c, 1)
			for range 100 {
				n := hs.left
				hs.use.given = hs.use.given.Add(-tc.pause)
				if err := hs.received(n); err != nil {
					t.Fatal(err)
				}
				c.trip.min = tc.trip // regardless of what was measured
				hs.consumed(n, tc.dry)
			}
			if hs.window != tc.want || c.r.Memory.Windows.Load() != tc.want-streamWindow {
				t.Errorf("the window is %d, %d are granted", hs.window, c.r.Memory.Windows.Load())
			}
			if hs.detach(); c.r.Memory.Windows.Load() != 0 {
				t.Errorf("%d are still granted", c.r.Memory.Windows.Load())
			}
		})
	}
}
