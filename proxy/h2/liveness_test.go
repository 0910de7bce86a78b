package h2

import (
	"io"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"

	"etcdops/proxy/director/state"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

func TestPing(t *testing.T) {
	t.Run("from a client", func(t *testing.T) {
		c := dialRig(t, startRig(t).addr)
		_ = c.fr.WritePing(false, [8]byte{1, 2, 3})
		if data := c.pong(nil); data != [8]byte{1, 2, 3} {
			t.Errorf("got %v", data)
		}
	})
	t.Run("from a member", func(t *testing.T) {
		acked := make(chan [8]byte, 10)
		m := startMember(t, func(_ *fakeMember, p *peer) {
			_ = p.fr.WritePing(false, [8]byte{4, 5, 6})
			acked <- p.pong(nil)
		})
		dialRig(t, startRig(t, m.url).addr).open(pathWatch, true)
		if data := wait.Receive(t, "the acknowledgement", acked); data != [8]byte{4, 5, 6} {
			t.Errorf("got %v", data)
		}
	})
}

const (
	pathKeepAlive = "/etcdserverpb.Lease/LeaseKeepAlive"
	pathSnapshot  = "/etcdserverpb.Maintenance/Snapshot"
)

func defaultPings(r *Relay) { r.Pings = DefaultPings }

// startForgetful starts a member whose first connection is lost once a request has arrived on it.
func startForgetful(t *testing.T) *fakeMember {
	t.Helper()
	var lost atomic.Bool
	return startMember(t, func(m *fakeMember, p *peer) {
		if lost.Swap(true) {
			behave(nil)(m, p)
		} else if h, ok := p.next().(*http2.MetaHeadersFrame); ok {
			m.saw(h)
			_, _ = io.Copy(io.Discard, p.nc)
		}
	})
}

func TestLostConnection(t *testing.T) {
	for _, test := range []struct {
		path, status, message string
		arrives               int
	}{
		{pathRange, "0", "", 2},
		{pathPut, "14", "outcome unknown: no answer to a PING", 1},
	} {
		testnet.SimulateCase(t, test.path, func(t *testing.T) {
			m := startForgetful(t)
			r := startRigWith(t, defaultPings, m.url)
			c := dialRig(t, r.addr)
			o := c.wait(c.open(test.path, false))
			if o.fields["grpc-status"] != test.status || !strings.HasSuffix(o.fields["grpc-message"], test.message) || m.count(test.path) != test.arrives {
				t.Errorf("got %+v; the call arrived %d times", o, m.count(test.path))
			}
		})
	}
}

// On a connection that doesn't answer a PING, each call ends after its stay, but no later than a direct client's.
func TestStaysOnASilentConnection(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		for name, test := range map[string]struct {
			quiet         time.Duration // before the PING
			isAsked       bool          // a request is unanswered
			watch, pinned time.Duration // from the PING to their ends
		}{
			"after a request":   {7 * time.Second, true, 5 * time.Second, 13 * time.Second},
			"within a response": {2 * time.Second, false, 5 * time.Second, 11 * time.Second},
			"quiet":             {DefaultPings.Quiet, false, 5 * time.Second, 5 * time.Second},
		} {
			member := startMember(t, func(_ *fakeMember, p *peer) {
				for f := p.next(); f != nil; f = p.next() {
					if h, ok := f.(*http2.MetaHeadersFrame); ok {
						p.Headers(h.StreamID, false, ":status", "200")
					}
				}
			})
			r := startRigWith(t, defaultPings, member.url)
			c := dialRig(t, r.addr)
			for i, path := range []string{pathWatch, pathPut} {
				c.open(path, true)
				wait.Until(t, "the response has begun", func() bool { list := r.relay.memberList(); return len(list) > 0 && list[0].replies() > i })
			}
			m, ends := r.relay.memberList()[0], map[string]time.Duration{}
			m.mu.Lock()
			m.pinged, m.asked = time.Now().Add(time.Hour), time.Time{}
			if m.heard = m.pinged.Add(-test.quiet); test.isAsked {
				m.asked = m.pinged
			}
			for after := time.Second; !m.closed; after += time.Second {
				for _, hs := range m.streams {
					ends[hs.s.path] = after
				}
				m.step(m.pinged.Add(after))
			}
			m.mu.Unlock()
			if ends[pathWatch] != test.watch || ends[pathPut] != test.pinned {
				t.Errorf("%s: the calls end after %v", name, ends)
			}
		}
	})
}

// A watch leaves a failed member at once if its client has got nothing. Over TLS, the header alone is kept.
func TestWatchMovesWhileItsHeaderIsKept(t *testing.T) {
	for _, isTLS := range []bool{false, true} {
		testnet.Simulate(t, func(t *testing.T) {
			sendHeader := make(chan func(), 1)
			member := startMember(t, func(_ *fakeMember, p *peer) {
				for f := p.next(); f != nil; f = p.next() {
					if h, ok := f.(*http2.MetaHeadersFrame); ok {
						sendHeader <- func() { p.Headers(h.StreamID, false, ":status", "200") }
					}
				}
			})
			r := startRig(t, member.url)
			dialRig(t, r.addr).open(pathWatch, true)
			send := wait.Receive(t, "the watch has arrived", sendHeader)
			m := r.relay.memberList()[0]
			m.ep.TLS = isTLS // only while nobody connects
			send()
			wait.Until(t, "the header has arrived", func() bool { return m.replies() == 1 })
			m.ep.TLS = false

			m.mu.Lock()
			defer m.mu.Unlock()
			if m.drainCalls(state.Retryable, io.EOF); m.closed != isTLS {
				t.Errorf("TLS: %t, the watch has left: %t", isTLS, m.closed)
			}
		})
	}
}

// replies counts the streams whose responses have begun.
func (m *memberConn) replies() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(slices.DeleteFunc(slices.Collect(maps.Values(m.streams)), func(hs *halfStream) bool { return !hs.replied }))
}

// New calls don't wait until the connection is closed, and it is noticed even if clients give up at once.
func TestSilentConnectionGetsNoCalls(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		for _, givesUp := range []bool{false, true} {
			m := startForgetful(t)
			r := startRigWith(t, defaultPings, m.url)
			c := dialRig(t, r.addr)
			id, began := c.open(pathPut, false), time.Now()
			wait.Until(t, "the call has arrived", func() bool { return m.count(pathPut) == 1 })
			conn := r.relay.memberList()[0]
			wait.Until(t, "the connection is out of use", func() bool {
				if givesUp {
					c.reset(id, http2.ErrCodeCancel)
					id = c.open(pathPut, false)
				}
				return !conn.usable()
			})
			if o := c.wait(c.open(pathPut, false)); o.fields["grpc-status"] != "0" || time.Since(began) >= DefaultPings.Timeout {
				t.Errorf("got %+v after %v", o, time.Since(began))
			}
		}
	})
}

func TestNoPingWithoutStreams(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		r := startRigWith(t, defaultPings, startMember(t, func(_ *fakeMember, p *peer) {
			for f, err := p.Next(); err == nil; f, err = p.Next() {
				switch f := f.(type) {
				case *http2.DataFrame:
					p.respond(f.StreamID)
				case *http2.PingFrame:
					t.Error("the member got a PING")
				}
			}
		}).url)
		c := dialRig(t, r.addr)
		c.wait(c.open(pathRange, false))
		testnet.Advance(3 * DefaultPings.Quiet)
		if n := r.countConnections(); n != 1 {
			t.Errorf("%d connections", n)
		}
	})
}

// grpc-go's server accepts one PING in five minutes by default, unless it sends responses in between.
func TestPingsNeverCloseAQuietStream(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		l := testnet.Listen(t)
		var calls atomic.Int64
		server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
			if method, _ := grpc.MethodFromServerStream(s); method == pathWatch {
				calls.Add(1)
				<-s.Context().Done()
			}
			return nil
		}))
		go server.Serve(l)
		defer server.Stop()
		r := startRigWith(t, defaultPings, "http://"+l.Addr().String())
		dialRig(t, r.addr).open(pathWatch, true)
		wait.Until(t, "the watch has arrived", func() bool { return calls.Load() == 1 })
		m := r.relay.memberList()[0]
		for range 5 * freePings {
			testnet.Advance(DefaultPings.Quiet)
			m.mu.Lock()
			silent := time.Since(m.heard)
			m.mu.Unlock()
			if silent >= DefaultPings.Quiet {
				t.Fatalf("no PING was answered for %v", silent)
			}
		}
		if n := r.relay.memberList()[0].pingBackoff.Load(); n != 0 || r.relay.Open()["watch"] != 1 {
			t.Errorf("too_many_pings %d times; open: %v", n, r.relay.Open())
		}
	})
}

// A connection with a stream gets a PING after Pings.Quiet, and twice as late after each too_many_pings.
func TestTooManyPings(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		m := startMember(t, func(_ *fakeMember, p *peer) {
			for f, err := p.Next(); err == nil; f, err = p.Next() {
				switch f := f.(type) {
				case *http2.DataFrame:
					p.Headers(f.StreamID, false, ":status", "200")
					p.Data(f.StreamID, false, make([]byte, 5)) // the watch is created, so no answer is overdue
				case *http2.PingFrame:
					_ = p.fr.WriteGoAway(1, http2.ErrCodeEnhanceYourCalm, []byte("too_many_pings"))
					return
				}
			}
		})
		r := startRigWith(t, defaultPings, m.url)
		c := dialRig(t, r.addr)
		for i := range 3 {
			id := c.open(pathWatch, true)
			for c.next().Header().StreamID != id {
			}
			began, want := time.Now(), DefaultPings.Quiet<<i
			c.wait(id)
			if quiet := time.Since(began); quiet != want {
				t.Fatalf("the PING was sent after %v, want %v", quiet, want)
			}
		}
	})
}

func TestStreamWithoutTrailersIsCounted(t *testing.T) {
	for name, end := range map[string]func(p *peer, id uint32){
		"END_STREAM": func(p *peer, id uint32) { p.Data(id, true, nil) },
		"RST_STREAM": func(p *peer, id uint32) { p.reset(id, http2.ErrCodeInternal) },
	} {
		m := startMember(t, behave(func(p *peer, id uint32) { p.Headers(id, false, ":status", "200"); end(p, id) }))
		m.armed.Store(true)
		r := startRig(t, m.url)
		c := dialRig(t, r.addr)
		if o := c.wait(c.open(pathWatch, true)); o.blocks != 1 {
			t.Errorf("%s: got %+v", name, o)
		}
		wait.Until(t, name+" is counted", func() bool {
			return r.relay.Stats.Failed.Load() == 1 && total(r.director.Endpoints()[0].Answers[stats.GRPC][policy.CallOf(pathWatch)][:]) == 1
		})
	}
}

// Half-closed streams may stay open indefinitely, on both sides.
func TestHalfClosedForLong(t *testing.T) {
	watching := make(chan func(), 1)
	m := startMember(t, func(m *fakeMember, p *peer) {
		for fr := p.next(); fr != nil; fr = p.next() {
			h, ok := fr.(*http2.MetaHeadersFrame)
			if !ok {
				continue
			}
			m.saw(h)
			if h.PseudoValue("path") == pathPut { // the response is complete before the request
				p.respond(h.StreamID)
			} else {
				watching <- func() { p.respond(h.StreamID) }
			}
		}
	})
	r := startRig(t, m.url)
	c := dialRig(t, r.addr)
	put, watch := c.open(pathPut, true), c.open(pathWatch, false)
	if o := c.wait(put); o.fields["grpc-status"] != "0" || o.wasRST {
		t.Fatalf("got %+v", o)
	}
	respond := wait.Receive(t, "the watch", watching)
	each := func(so func(mc *memberConn) bool) bool {
		for _, mc := range r.relay.poolList()[0].list() {
			mc.mu.Lock()
			ok := so(mc)
			mc.mu.Unlock()
			if !ok {
				return false
			}
		}
		return true
	}
	for hour := range 10 {
		r.relay.check(time.Now().Add(time.Duration(hour) * time.Hour))
	}
	c.Data(put, true, []byte("the rest"))
	respond()
	if o := c.wait(watch); o.fields["grpc-status"] != "0" {
		t.Fatalf("got %+v", o)
	}
	wait.Until(t, "no stream is left", func() bool {
		cc := r.clientOf(c)
		cc.mu.Lock()
		defer cc.mu.Unlock()
		return len(cc.streams) == 0 && each(func(mc *memberConn) bool { return len(mc.streams) == 0 })
	})
}
