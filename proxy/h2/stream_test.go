package h2

import (
	"context"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/net/http2"

	"etcdops/proxy/director/state"
	"etcdops/scripts/testkit/wait"
)

func TestCancelReachesTheMember(t *testing.T) {
	for _, tc := range []struct {
		name  string
		leave func(c *testClient, id uint32)
	}{
		{"reset", func(c *testClient, id uint32) { c.reset(id, http2.ErrCodeCancel) }},
		{"connection closed", func(c *testClient, _ uint32) { c.nc.Close() }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			resets := make(chan http2.ErrCode, 1)
			m := startMember(t, func(m *fakeMember, p *peer) {
				for f := p.next(); f != nil; f = p.next() {
					switch f := f.(type) {
					case *http2.MetaHeadersFrame:
						m.saw(f)
					case *http2.RSTStreamFrame:
						resets <- f.ErrCode
					}
				}
			})
			c := dialRig(t, startRig(t, m.url).addr)
			id := c.open(pathWatch, true)
			wait.Until(t, "the watch has arrived", func() bool { return m.count(pathWatch) == 1 })
			tc.leave(c, id)
			if code := wait.Receive(t, "the member gets RST_STREAM", resets); code != http2.ErrCodeCancel {
				t.Fatalf("the member got %v", code)
			}
		})
	}
}

// takeDown does what the director does when a member can no longer serve.
func (g *rig) takeDown(m *fakeMember) {
	for _, e := range g.director.Endpoints() {
		if e.URL == m.url {
			g.director.Report(state.LoopDetected{Endpoint: e.Status().ID}) // so that it isn't chosen
			g.relay.DrainCalls(e, state.Pinned, state.ErrTimeout)
		}
	}
}

// When a member goes down, reads without a response are sent to another member.
func TestEndpointDown(t *testing.T) {
	bad := startMember(t, behave(func(*peer, uint32) {}))
	good := startMember(t, behave(nil))
	r := startRig(t, bad.url)
	c := stickTo(t, r, bad, good)
	bad.armed.Store(true)
	id := c.open(pathRange, false)
	wait.Until(t, "the request has arrived", func() bool { return bad.count(pathRange) == 1 })
	r.takeDown(bad)
	if o := c.wait(id); o.fields["grpc-status"] != "0" {
		t.Fatalf("got %+v", o)
	}
}

// Clients that don't read must not delay other clients on the same member connection.
func TestStalledReadersDelayNobody(t *testing.T) {
	t.Parallel()
	m := startMember(t, bigResponse(24<<20))
	r := startRig(t, m.url)
	held := func(cc *clientConn) int {
		cc.mu.Lock()
		defer cc.mu.Unlock()
		return cc.queued + len(cc.out) + cc.sock.Pending()
	}
	var stalled []*clientConn
	// There are two kinds of stall: open windows with unread TCP data, and closed windows.
	for _, windows := range []bool{true, false} {
		c := dialRig(t, r.addr)
		cc := r.clientOf(c)
		r.stopChecking(cc) // this client must stay connected while another one is served
		if windows {
			_ = c.fr.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: maxWindow})
			c.window(0, maxWindow-initWindow)
		}
		for range 3 {
			c.open(pathRange, false)
		}
		wait.Until(t, "its responses wait", func() bool { return held(cc) > 0 })
		stalled = append(stalled, cc)
	}
	good := dialRig(t, r.addr)
	for range 300 {
		if o := good.wait(good.open(pathPut, false)); o.fields["grpc-status"] != "0" {
			t.Fatalf("another client got %+v", o)
		}
	}
	// The memory for stalled clients is limited by their windows, not by the size of the responses.
	for _, cc := range stalled {
		if n := held(cc); n == 0 || n > 16<<20 {
			t.Errorf("%d bytes are buffered for a client that doesn't read", n)
		}
	}
}

func TestReadonlyRefuses(t *testing.T) {
	m := startMember(t, behave(nil))
	r := startRig(t, m.url)
	r.relay.ReadOnly = true
	c := dialRig(t, r.addr)
	const keepAlive = "/etcdserverpb.Lease/LeaseKeepAlive"
	lease := c.open(keepAlive, true) // the client's side stays open
	if o := c.wait(lease); o.fields["grpc-status"] != "12" || !strings.Contains(o.fields["grpc-message"], keepAlive) {
		t.Fatalf("got %+v", o)
	}
	if o := c.wait(c.open(pathPut, false)); o.fields["grpc-status"] != "12" || o.blocks != 1 {
		t.Fatalf("the next request got %+v", o)
	}
	if o := c.wait(c.open(pathRange, false)); o.fields["grpc-status"] != "0" || m.count(pathRange) != 1 {
		t.Fatalf("a read did not pass: %+v", o)
	}
	if m.count(pathPut)+m.count(keepAlive) != 0 {
		t.Fatal("a refused call has reached a member")
	}
}

// During a drain, clients get GOAWAY, and open requests continue. Those that are still open at the
// end of the drain get UNAVAILABLE, once.
func TestDrainAndAbort(t *testing.T) {
	m := startMember(t, behave(nil))
	r := startRig(t, m.url)
	idle, busy := dialRig(t, r.addr), dialRig(t, r.addr)
	if o := idle.wait(idle.open(pathPut, false)); o.fields["grpc-status"] != "0" {
		t.Fatal(o)
	}
	watch := busy.open(pathWatch, true)
	wait.Until(t, "the watch has arrived", func() bool { return m.count(pathWatch) == 1 })
	r.relay.Drain()
	var goaways []uint32
	for f := idle.next(); f != nil; f = idle.next() {
		if g, ok := f.(*http2.GoAwayFrame); ok {
			goaways = append(goaways, g.LastStreamID)
		}
	}
	if len(goaways) != 2 || goaways[0] != maxStreamID || goaways[1] != 1 {
		t.Fatalf("the idle client got GOAWAY %v", goaways)
	}
	if f, ok := busy.next().(*http2.GoAwayFrame); !ok || f.LastStreamID != maxStreamID {
		t.Fatalf("the busy client got %v", f)
	}
	if open := r.relay.Open(); len(open) != 1 || open["watch"] != 1 {
		t.Fatalf("open requests: %v", open)
	}
	go r.relay.Abort("stopping")
	o := busy.wait(watch)
	if o.fields["grpc-status"] != "14" || o.fields["grpc-message"] != "stopping" || o.blocks != 1 {
		t.Fatalf("got %+v", o)
	}
}

func TestHTTPRequests(t *testing.T) {
	c := dialRig(t, startRig(t).addr)
	get := func(path string) outcome {
		id := c.nextID
		c.nextID += 2
		c.Headers(id, false, ":method", "POST", ":scheme", "http", ":path", path, ":authority", "x", "content-type", "application/json")
		c.Data(id, true, []byte("{}"))
		return c.wait(id)
	}
	if o := get("/v3/kv/range"); o.fields[":status"] != "200" || !strings.HasPrefix(o.text, "POST /v3/kv/range HTTP/1.1\r\nHost: x\r\n") || !strings.HasSuffix(o.text, "\r\n\r\n{}") {
		t.Errorf("got %+v", o)
	}
	if o := get(TestPath); o.fields[":status"] != "200" || o.text != testResponse {
		t.Errorf("got %+v", o)
	}
}

func TestManyClientsLeaveNothing(t *testing.T) {
	t.Parallel()
	r := startRig(t, startMember(t, behave(nil)).url)
	var wg sync.WaitGroup
	for i := range 20 {
		wg.Go(func() {
			for j := range 10 {
				c, err := clientv3.New(clientv3.Config{Endpoints: []string{r.addr}, DialTimeout: testTimeout, Logger: zap.NewNop()})
				if err != nil {
					t.Error(err)
					return
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(1+(i*j)%7)*10*time.Millisecond)
				_ = c.Watch(ctx, "x")
				_, _ = c.Get(ctx, "x")
				cancel()
				_ = c.Close()
			}
		})
	}
	wg.Wait()
	wait.Until(t, "no client connection is left", func() bool { return r.relay.Stats.Connections.Load() == 0 })
	wait.Until(t, "no stream is left at the member", func() bool { return memberStreams(r.relay) == 0 })
	wait.Until(t, "no window is granted, and no request is buffered", func() bool { return r.relay.Memory.Used() == 0 })
}

// Streams have no goroutines of their own, not even a thousand watches. Only connections do.
func TestNoGoroutinePerStream(t *testing.T) {
	const watches, connections = 1000, 10
	m := startMember(t, behave(nil))
	c := dialRig(t, startRig(t, m.url).addr)
	c.wait(c.open(pathRange, false))
	before := runtime.NumGoroutine()
	for range watches {
		c.open(pathWatch, true)
	}
	wait.Until(t, "all watches have arrived", func() bool { return m.count(pathWatch) == watches })
	wait.Until(t, "there are few more goroutines", func() bool { return runtime.NumGoroutine() <= before+connections })
}
