package h2

import (
	"bytes"
	"testing"
	"testing/synctest"

	"golang.org/x/net/http2"

	"etcdops/proxy/director/timers"
	"etcdops/proxy/stats"
	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

// stopChecking turns off the relay's check of a client, which disconnects stalled clients.
func (g *rig) stopChecking(cc *clientConn) {
	g.relay.mu.Lock()
	defer g.relay.mu.Unlock()
	delete(g.relay.clientConns, cc)
}

// openGreedy opens n streams with small windows, and waits until long responses are queued.
func openGreedy(t *testing.T, r *rig, n int, window uint32) (*testClient, *clientConn) {
	t.Helper()
	c := dialRig(t, r.addr)
	_ = c.fr.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: window})
	cc := r.clientOf(c)
	for range n {
		c.open(pathRange, false)
	}
	wait.Until(t, "the responses are queued", func() bool {
		cc.mu.Lock()
		defer cc.mu.Unlock()
		return cc.queued > 3*outLimit
	})
	return c, cc
}

// isCutOff reports whether the relay has begun to close the connection.
func (cc *clientConn) isCutOff() bool {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	return cc.finishing || cc.closed
}

// cutOff checks that the connection is closed, and that the last GOAWAY is ENHANCE_YOUR_CALM.
func (c *testClient) cutOff() {
	c.t.Helper()
	code := http2.ErrCodeNo
	for f := c.next(); f != nil; f = c.next() {
		if g, ok := f.(*http2.GoAwayFrame); ok {
			code = g.ErrCode
		}
	}
	if code != http2.ErrCodeEnhanceYourCalm {
		c.t.Fatalf("the last GOAWAY has the code %v", code)
	}
}

// A client that keeps its streams' windows closed, or sometimes opens them for a few bytes, is
// disconnected, even if it sends PINGs. A client that reads slowly, or reads its other streams,
// isn't disconnected until all queues together exceed waitingCap.
func TestClosedWindows(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		open uint32 // by how much each window is opened from time to time
		call bool   // another stream gets a response from time to time
		cut  bool
	}{
		{"closed", 0, false, true},
		{"a byte at a time", 1, false, true},
		{"slowly", 1000, false, false},
		{"with another active stream", 0, true, false},
	} {
		testnet.SimulateCase(t, tc.name, func(t *testing.T) {
			m := startMember(t, bigResponse(60<<10))
			r := startRig(t, m.url)
			c, cc := openGreedy(t, r, 60, 0)
			other := dialRig(t, r.addr)
			for range 4 {
				for id := uint32(1); id < c.nextID && tc.open > 0; id += 2 {
					c.window(id, tc.open)
					c.window(0, tc.open)
				}
				if tc.call {
					id := c.open(pathRange, false)
					c.window(id, 64<<10)
					c.window(0, 64<<10)
					if o := c.wait(id); o.data != 60<<10 {
						t.Fatalf("got %+v", o)
					}
				}
				_ = c.fr.WritePing(false, [8]byte{1})
				c.pong(nil)
				testnet.Advance(timers.StalledClient / 2)
				if cc.isCutOff() {
					break
				}
			}
			if cut := cc.isCutOff(); cut != tc.cut {
				t.Fatalf("disconnected: %v", cut)
			}
			if !tc.cut {
				return
			}
			c.cutOff()
			wait.Until(t, "the refusal is counted", func() bool { return r.refused(stats.Abuse) == 1 })
			wait.Until(t, "its queues are freed", func() bool {
				cc.mu.Lock()
				defer cc.mu.Unlock()
				return cc.queued == 0 && len(cc.streams) == 0
			})
			other.window(0, 1<<20)
			if o := other.wait(other.open(pathRange, false)); o.fields["grpc-status"] != "0" || o.data != 60<<10 {
				t.Errorf("another client got %+v", o)
			}
		})
	}
}

// If all queues together are too long, the connection with the longest queue is closed.
func TestWaitingCap(t *testing.T) {
	t.Parallel()
	testnet.Simulate(t, func(t *testing.T) {
		m := startMember(t, bigResponse(60<<10))
		r := startRig(t, m.url)
		small, _ := openGreedy(t, r, 55, 0)
		big, cc := openGreedy(t, r, 100, 0)
		wait.Until(t, "all responses are queued", func() bool { return r.relay.Memory.Waiting.Load() >= 155*60<<10-2*outLimit })
		r.relay.Memory.Waiting.Store(waitingCap)
		id := small.open(pathRange, false)
		big.cutOff()
		wait.Until(t, "its queues are freed", func() bool {
			cc.mu.Lock()
			defer cc.mu.Unlock()
			return cc.queued == 0 && len(cc.streams) == 0
		})
		small.window(0, 1<<20)
		small.window(id, 1<<20)
		if o := small.wait(id); o.fields["grpc-status"] != "0" || o.data != 60<<10 {
			t.Fatalf("the client with less data got %+v", o)
		}
	})
}

// A member that sends but never reads is disconnected before a lot of data is queued for it.
func TestMemberThatNeverReads(t *testing.T) {
	t.Parallel()
	testnet.Simulate(t, func(t *testing.T) {
		l := testnet.Listen(t)
		left := make(chan int, 1)
		go func() {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			defer nc.Close()
			fr := http2.NewFramer(nc, nil)
			_ = fr.WriteSettings()
			synctest.Wait() // for the request: otherwise, the relay might open another connection for it
			pings := bytes.Repeat(appendFrame(nil, http2.FramePing, 0, 0, make([]byte, 8)), 1000)
			for n := 0; ; n++ {
				if _, err := nc.Write(pings); err != nil {
					left <- n
					return
				}
			}
		}()
		r := startRig(t, "http://"+l.Addr().String())
		c := dialRig(t, r.addr)
		if o := c.wait(c.open(pathRange, false)); o.fields["grpc-status"] != "14" {
			t.Errorf("got %+v", o)
		}
		wait.Receive(t, "the member is disconnected", left)
	})
}
