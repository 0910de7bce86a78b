package h2

import (
	"slices"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"etcdops/proxy/director/timers"
	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

// A member may reduce its stream limit at any time, even to 0. New streams then use another
// connection.
func TestMembersMaxStreams(t *testing.T) {
	limit := func(n uint32) http2.Setting { return http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: n} }
	for _, tc := range []struct {
		name   string
		before uint32
		after  uint32
	}{
		{"reduced to the open streams", 100, 1},
		{"reduced below the open streams", 100, 0},
	} {
		testnet.SimulateCase(t, tc.name, func(t *testing.T) {
			h := startHeld(t, first(limit(tc.before)))
			r := startRig(t, h.url)
			c := dialRig(t, r.addr)
			watch := c.open(pathWatch, true)
			old := wait.Receive(t, "the request", h.requests)
			mc := r.relay.poolList()[0].list()[0]
			_ = old.WriteFrame(func(w *http2.Framer) error { return w.WriteSettings(limit(tc.after)) })
			wait.Until(t, "the new limit has arrived", func() bool {
				mc.mu.Lock()
				defer mc.mu.Unlock()
				return mc.maxStreams == int64(tc.after)
			})
			for range 3 {
				put := c.open(pathPut, false)
				req := wait.Receive(t, "the request", h.requests)
				if req.peer == old.peer {
					t.Error("the old connection got another stream")
				}
				req.respond(req.id)
				if o := c.wait(put); o.fields["grpc-status"] != "0" {
					t.Fatalf("got %+v", o)
				}
			}
			old.respond(old.id)
			if o := c.wait(watch); o.fields["grpc-status"] != "0" {
				t.Fatalf("the open stream got %+v", o)
			}
		})
	}
	testnet.SimulateCase(t, "no streams from the start", func(t *testing.T) {
		none, good := startMember(t, behave(nil), first(limit(0))), startMember(t, behave(nil))
		r := startRig(t, none.url, good.url)
		for range 4 { // two of them try the first member first
			c := dialRig(t, r.addr)
			if o := c.wait(c.open(pathPut, false)); o.fields["grpc-status"] != "0" {
				t.Fatalf("got %+v", o)
			}
		}
		if none.count(pathPut) != 0 || good.count(pathPut) != 4 {
			t.Errorf("members saw %d and %d", none.count(pathPut), good.count(pathPut))
		}
	})
	testnet.SimulateCase(t, "no streams, and no other member", func(t *testing.T) {
		c := dialRig(t, startRig(t, startMember(t, behave(nil), first(limit(0))).url).addr)
		if o := c.wait(c.open(pathPut, false)); o.fields["grpc-status"] != "14" {
			t.Fatalf("got %+v", o)
		}
	})
}

// A connection that has used up its stream IDs accepts no new streams and closes after the last
// one. Another connection replaces it (RFC 9113 section 5.1.1).
func TestStreamIDsUsedUp(t *testing.T) {
	h := startHeld(t)
	r := startRig(t, h.url)
	c := dialRig(t, r.addr)
	watch := c.open(pathWatch, true)
	old := wait.Receive(t, "the request", h.requests)
	mc := r.relay.poolList()[0].list()[0]
	mc.mu.Lock()
	mc.nextID = maxStreamID - 4
	mc.mu.Unlock()
	var ids []uint32
	for range 4 {
		put := c.open(pathPut, false)
		req := wait.Receive(t, "the request", h.requests)
		if req.peer == old.peer {
			ids = append(ids, req.id)
		}
		req.respond(req.id)
		if o := c.wait(put); o.fields["grpc-status"] != "0" {
			t.Fatalf("got %+v", o)
		}
	}
	if !slices.Equal(ids, []uint32{maxStreamID - 4, maxStreamID - 2}) {
		t.Errorf("the old connection got %d", ids)
	}
	listed := func() bool { return slices.Contains(r.relay.poolList()[0].list(), mc) }
	if !listed() {
		t.Fatal("the old connection was closed before its last stream ended")
	}
	old.respond(old.id)
	c.Data(watch, true, nil)
	if o := c.wait(watch); o.fields["grpc-status"] != "0" {
		t.Fatalf("the watch got %+v", o)
	}
	wait.Until(t, "the old connection is closed", func() bool { return !listed() })
}

// A stream above the ID in the member's last GOAWAY was not processed. The request is sent to
// another member or, if there is none, on another connection to the same member. The streams below
// this ID finish on the old connection.
func TestAboveTheMembersGoAway(t *testing.T) {
	h := startHeld(t)
	r := startRig(t, h.url)
	c := dialRig(t, r.addr)
	watch := c.open(pathWatch, true)
	old := wait.Receive(t, "the request", h.requests)
	put := c.open(pathPut, false)
	req := wait.Receive(t, "the request", h.requests)
	if req.peer != old.peer {
		t.Fatal("two connections for two streams")
	}
	_ = old.WriteFrame(func(w *http2.Framer) error { return w.WriteGoAway(old.id, http2.ErrCodeNo, nil) })
	again := wait.Receive(t, "the retried request", h.requests)
	if again.path != pathPut || again.peer == old.peer {
		t.Fatalf("got %s", again.path)
	}
	again.respond(again.id)
	if o := c.wait(put); o.fields["grpc-status"] != "0" {
		t.Fatalf("got %+v", o)
	}
	old.respond(old.id)
	if o := c.wait(watch); o.fields["grpc-status"] != "0" {
		t.Fatalf("the watch got %+v", o)
	}
}

// On a busy machine, a write can fail before the reader has seen the last frames of a member that has closed the connection.
func TestResponseBeforeFailedWrite(t *testing.T) {
	h := startHeld(t)
	r := startRig(t, h.url)
	c := dialRig(t, r.addr)
	first := c.open(pathPut, false)
	one := wait.Receive(t, "the request", h.requests)
	second := c.open(pathPut, false)
	two := wait.Receive(t, "the request", h.requests)
	if two.peer != one.peer {
		t.Fatal("two connections for two streams")
	}
	m := r.relay.poolList()[0].list()[0]
	m.mu.Lock()
	s := m.streams[one.id].s
	m.mu.Unlock()
	s.mu.Lock() // stops the reader at the first response
	one.Headers(one.id, true, ":status", "200", "grpc-status", "0")
	wait.Until(t, "the reader has the first response", func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.answered
	})
	two.respond(two.id)
	wait.Until(t, "the second response has arrived", m.sock.IsReadable)
	_ = m.sock.CloseWrite()
	m.mu.Lock()
	m.ping(time.Now())
	m.mu.Unlock()
	m.onDrain()
	s.mu.Unlock()
	for _, id := range []uint32{first, second} {
		if o := c.wait(id); o.fields["grpc-status"] != "0" {
			t.Errorf("got %+v", o)
		}
	}
}

// A member that answers each request with a GOAWAY below it gets the request only twice in each round.
func TestRepeatedGoAway(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		m := startMember(t, behave(func(p *peer, id uint32) { _ = p.fr.WriteGoAway(id-1, http2.ErrCodeNo, nil) }))
		m.armed.Store(true)
		twoRounds := func(r *Relay) { r.Director.NoMemberWait = timers.RedialBackoff }
		c := dialRig(t, startRigWith(t, twoRounds, m.url).addr)
		if o := c.wait(c.open(pathPut, false)); o.fields["grpc-message"] != safeToRetry || m.count(pathPut) != 4 {
			t.Fatalf("after %d attempts, got %+v", m.count(pathPut), o)
		}
	})
}

// If a member violates the protocol, its connection is closed, and its requests count as lost.
func TestMemberViolatesTheProtocol(t *testing.T) {
	for _, tc := range []struct {
		name string
		send func(p *peer, id uint32)
		code http2.ErrCode // sent to the member
		only bool          // only the stream ends; the connection stays open
	}{
		{"PUSH_PROMISE", func(p *peer, id uint32) {
			_ = p.fr.WritePushPromise(http2.PushPromiseParam{StreamID: id, PromiseID: 2, EndHeaders: true})
		}, http2.ErrCodeProtocol, false},
		{"HEADERS on a new stream", func(p *peer, _ uint32) { p.Headers(2, true, ":status", "200") }, http2.ErrCodeProtocol, false},
		{"an oversized frame", func(p *peer, id uint32) { p.Data(id, false, make([]byte, maxFrame+1)) }, http2.ErrCodeFrameSize, false},
		{"DATA before HEADERS", func(p *peer, id uint32) { p.Data(id, false, []byte("x")) }, http2.ErrCodeProtocol, true},
		{"HEADERS without a status", func(p *peer, id uint32) { p.Headers(id, false, "x", "1") }, http2.ErrCodeProtocol, true},
		{"more than the stream's window", func(p *peer, id uint32) {
			p.Headers(id, false, ":status", "200", "content-type", "application/grpc")
			for range 5 {
				p.Data(id, false, make([]byte, maxFrame))
			}
		}, http2.ErrCodeFlowControl, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			told := make(chan http2.ErrCode, 10)
			m := startMember(t, func(m *fakeMember, p *peer) {
				for fr := p.next(); fr != nil; fr = p.next() {
					switch f := fr.(type) {
					case *http2.MetaHeadersFrame:
						m.saw(f)
						if f.PseudoValue("path") == pathPut {
							tc.send(p, f.StreamID)
						}
					case *http2.RSTStreamFrame:
						told <- f.ErrCode
					case *http2.GoAwayFrame:
						told <- f.ErrCode
					}
				}
			})
			r := startRig(t, m.url)
			c := dialRig(t, r.addr)
			_ = c.fr.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0})
			watch := c.open(pathWatch, true)
			wait.Until(t, "the watch has arrived", func() bool { return m.count(pathWatch) == 1 })
			put := c.open(pathPut, true)
			if code := wait.Receive(t, "an error code for the member", told); code != tc.code {
				t.Errorf("the member got %v", code)
			}
			c.window(put, 1<<20) // the client first gets the data that the member sent before the error
			c.window(0, 1<<20)
			ended := map[uint32]string{}
			for want := 1; len(ended) < want; {
				switch f := c.next().(type) {
				case *http2.MetaHeadersFrame:
					if f.StreamEnded() {
						ended[f.StreamID] = valueOf(f.Fields, "grpc-status")
					}
				case nil:
					t.Fatalf("the connection was closed after %v", ended)
				}
				if !tc.only {
					want = 2
				}
			}
			if ended[put] != "14" || (ended[watch] == "14") == tc.only {
				t.Errorf("put ended with %q, the watch with %q", ended[put], ended[watch])
			}
		})
	}
}

// If a member responds before it has read the request, and then never opens the window, the
// completed stream is removed, and the client gets its window back.
func TestResponseBeforeRequestIsRead(t *testing.T) {
	for _, respondFirst := range []bool{false, true} {
		h := startHeld(t, first(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 10}))
		r := startRig(t, h.url)
		c := dialRig(t, r.addr)
		put := c.open(pathPut, true)
		req := wait.Receive(t, "the request", h.requests)
		rest := func() { c.Data(put, true, make([]byte, 10000)) }
		cc := r.clientOf(c)
		if respondFirst {
			req.respond(req.id)
		} else {
			rest()
			wait.Until(t, "the client's END_STREAM has arrived", func() bool {
				cc.mu.Lock()
				defer cc.mu.Unlock()
				return cc.streams[put].gotEnd
			})
			req.respond(req.id)
		}
		if o := c.wait(put); o.fields["grpc-status"] != "0" || o.wasRST {
			t.Fatalf("got %+v", o)
		}
		if respondFirst {
			rest()
		}
		h.cancelled(t, req.id)
		wait.Until(t, "the client has its whole window back", func() bool {
			cc.mu.Lock()
			defer cc.mu.Unlock()
			return len(cc.streams) == 0 && cc.recvLeft+cc.recvOwed == clientWindow
		})
		if n := memberStreams(r.relay); n > 0 {
			t.Fatalf("%d streams are left at the member", n)
		}
		next := c.open(pathRange, false)
		req = wait.Receive(t, "the request", h.requests)
		req.respond(req.id)
		if o := c.wait(next); o.fields["grpc-status"] != "0" {
			t.Fatalf("the next request got %+v", o)
		}
	}
}

// If the response is complete before the request, the client gets RST_STREAM, as it would from
// etcd, so that we don't wait for an END_STREAM that may never come.
func TestResponseBeforeRequestIsComplete(t *testing.T) {
	const window = 10
	for name, respond := range map[string]func(p *peer, id uint32){
		"trailers":      (*peer).respond,
		"trailers only": func(p *peer, id uint32) { p.Headers(id, true, ":status", "200", "grpc-status", "0") },
		"data": func(p *peer, id uint32) {
			p.Headers(id, false, ":status", "200")
			p.Data(id, true, make([]byte, 5))
		},
		"trailers after queued data": func(p *peer, id uint32) {
			p.Headers(id, false, ":status", "200")
			p.Data(id, false, make([]byte, 3*window))
			p.Headers(id, true, "grpc-status", "0")
		},
		"queued data": func(p *peer, id uint32) {
			p.Headers(id, false, ":status", "200")
			p.Data(id, true, make([]byte, 3*window))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := startHeld(t)
			r := startRig(t, h.url)
			c := dialRig(t, r.addr)
			c.settle(http2.Setting{ID: http2.SettingInitialWindowSize, Val: window})
			early := c.open(pathPut, true)
			req := wait.Receive(t, "the request", h.requests)
			respond(req.peer, req.id)
			h.cancelled(t, req.id)
			if n := memberStreams(r.relay); n > 0 {
				t.Fatalf("%d streams are left at the member", n)
			}
			c.window(early, 3*window)
			if o := c.wait(early); o.wasRST || o.gone {
				t.Fatalf("got %+v", o)
			}
			if f, ok := c.next().(*http2.RSTStreamFrame); !ok || f.StreamID != early || f.ErrCode != http2.ErrCodeNo {
				t.Fatalf("after the response, got %v", f)
			}
			wait.Until(t, "the client has no stream left", func() bool {
				cc := r.clientOf(c)
				cc.mu.Lock()
				defer cc.mu.Unlock()
				return len(cc.streams) == 0
			})
			c.Data(early, true, make([]byte, 100)) // this was already in transit
			next := c.open(pathRange, false)
			req = wait.Receive(t, "the request", h.requests)
			req.respond(req.id)
			if o := c.wait(next); o.fields["grpc-status"] != "0" {
				t.Fatalf("the next request got %+v", o)
			}
		})
	}
}
