package h2

import (
	"context"
	"strings"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"etcdops/proxy/director"
	"etcdops/proxy/policy"
	"etcdops/scripts/testkit/wait"
)

func TestLoopIsRefused(t *testing.T) {
	r := startRig(t)
	r.director.Update(members(&fakeMember{url: "http://" + r.addr}))
	c := dialRig(t, r.addr)
	for n := int64(1); n <= 3; n++ {
		o := c.wait(c.open(pathPut, false))
		if o.fields["grpc-status"] != "9" || !strings.Contains(o.fields["grpc-message"], "came back") {
			t.Fatalf("got %+v", o)
		}
		if got := r.relay.Stats.Requests.Load(); got != 2*n {
			t.Fatalf("%d requests caused %d", n, got)
		}
	}
}

func TestLoopThroughAnotherProxy(t *testing.T) {
	one, two := startRig(t), startRig(t)
	one.director.Update(members(&fakeMember{url: "http://" + two.addr}))
	two.director.Update(members(&fakeMember{url: "http://" + one.addr}))
	c := dialRig(t, one.addr)
	for n := int64(1); n <= 3; n++ {
		if o := c.wait(c.open(pathPut, false)); o.fields["grpc-status"] != "9" || !strings.Contains(o.fields["grpc-message"], "came back") {
			t.Fatalf("got %+v", o)
		}
		if a, b := one.relay.Stats.Requests.Load(), two.relay.Stats.Requests.Load(); a != 2*n || b != n {
			t.Fatalf("%d requests caused %d at the first proxy and %d at the second", n, a, b)
		}
	}
}

// TestLoopTriesNextMember tests the rows about loops in doc.go. After the first refusal, the next
// requests are sent to the other member immediately.
func TestLoopTriesNextMember(t *testing.T) {
	var instance policy.Instance
	refuse := func(p *peer, id uint32) {
		p.Headers(id, true, ":status", "200", "content-type", "application/grpc", "grpc-status", "9", "proxy-status", instance.Refusal())
	}
	for name, path := range map[string]string{"read": pathRange, "write": pathPut} {
		t.Run(name, func(t *testing.T) {
			bad, good := startMember(t, behave(refuse)), startMember(t, behave(nil))
			r := startRig(t, bad.url)
			c := stickTo(t, r, bad, good)
			instance = r.relay.Instance
			bad.armed.Store(true)
			for range 3 {
				if o := c.wait(c.open(path, false)); o.fields["grpc-status"] != "0" || o.fields["proxy-status"] != "" {
					t.Fatalf("got %+v", o)
				}
			}
			if bad.count(path) != 1 || good.count(path) != 3 {
				t.Fatalf("members saw %d and %d requests", bad.count(path), good.count(path))
			}
		})
	}
	t.Run("a watch whose request is incomplete", func(t *testing.T) {
		bad, good := startMember(t, behave(refuse)), startMember(t, func(_ *fakeMember, p *peer) {
			for fr := p.next(); fr != nil; fr = p.next() {
				if d, ok := fr.(*http2.DataFrame); ok && d.StreamEnded() {
					p.respond(d.StreamID)
				}
			}
		})
		r := startRig(t, bad.url)
		c := stickTo(t, r, bad, good)
		instance = r.relay.Instance
		bad.armed.Store(true)
		id := c.open(pathWatch, true)
		wait.Until(t, "the watch is retried", func() bool { return total(r.relay.Retries[:]) == 1 })
		c.Data(id, true, []byte{0, 0, 0, 0, 0})
		if o := c.wait(id); o.fields["grpc-status"] != "0" {
			t.Fatalf("got %+v", o)
		}
	})
	t.Run("another proxy's refusal is relayed", func(t *testing.T) {
		m := startMember(t, behave(refuse))
		r := startRig(t, m.url)
		instance = policy.NewInstance()
		m.armed.Store(true)
		c := dialRig(t, r.addr)
		if o := c.wait(c.open(pathPut, false)); o.fields["proxy-status"] != instance.Refusal() || !r.director.Snapshot().AnyUsable {
			t.Fatalf("got %+v", o)
		}
	})
	t.Run("after the start of the response, it is not a loop", func(t *testing.T) {
		m := startMember(t, behave(func(p *peer, id uint32) {
			p.Headers(id, false, ":status", "200", "content-type", "application/grpc")
			p.Headers(id, true, "grpc-status", "9", "proxy-status", instance.Refusal())
		}))
		r := startRig(t, m.url)
		instance = r.relay.Instance
		m.armed.Store(true)
		c := dialRig(t, r.addr)
		if o := c.wait(c.open(pathPut, false)); o.fields["grpc-status"] != "9" || o.blocks != 2 || !r.director.Snapshot().AnyUsable {
			t.Fatalf("got %+v", o)
		}
	})
}

// The proxy doesn't retry a request that is too long for the buffer. clientv3 retries it if there
// is another member.
func TestLoopOfALongRequest(t *testing.T) {
	t.Parallel()
	value := strings.Repeat("x", 300<<10)
	put := func(r *rig) error {
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		_, err := newClient(t, r.addr).Put(ctx, "foo", value)
		return err
	}
	r := startRig(t)
	self := &fakeMember{url: "http://" + r.addr}
	r.director.Update(members(self))
	if err := put(r); status.Code(err) != codes.FailedPrecondition {
		t.Fatalf("got %v", err)
	}
	r, good := startRig(t), startKeeper(t)
	self.url = "http://" + r.addr
	r.director.Update(members(self, good.fakeMember))
	for n := range 4 {
		if err := put(r); err != nil {
			t.Fatalf("put %d: %v", n, err)
		}
		if got := wait.Receive(t, "the request", good.got); len(got.data) < len(value) {
			t.Errorf("%d bytes have arrived", len(got.data))
		}
	}
	if n := good.count(pathPut); n != 4 {
		t.Errorf("%d requests have arrived", n)
	}
}

// Another proxy can only ask for the cluster's ID with a watch.
func TestOnlyWatchAsksForClusterID(t *testing.T) {
	for path, asks := range map[string]bool{
		"/etcdserverpb.Watch/Watch": true, "/etcdserverpb.KV/Put": false, "/etcdserverpb.KV/Range": false,
	} {
		h, ok := parseRequest([]hpack.HeaderField{
			{Name: ":method", Value: "POST"},
			{Name: ":scheme", Value: "http"},
			{Name: ":path", Value: path},
			{Name: "content-type", Value: "application/grpc"},
			{Name: director.ClusterIDField, Value: "?"},
		}, "")
		if !ok || h.asksCluster() != asks {
			t.Errorf("%s: %v, asks %v", path, ok, h.asksCluster())
		}
	}
}
