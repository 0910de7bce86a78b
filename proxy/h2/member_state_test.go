package h2

import (
	"strings"
	"testing"

	"golang.org/x/net/http2"

	"etcdops/discover/member"
	"etcdops/proxy/director/state"
	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

// Calls with a token stay at one member: after refreshes, after a lost connection, and when the client reconnects.
func TestTokenStaysAtItsMember(t *testing.T) {
	serve := func(m *fakeMember, p *peer) {
		behave(func(p *peer, _ uint32) { m.armed.Store(false); p.nc.Close() })(m, p)
	}
	own, other := startMember(t, serve), startMember(t, serve)
	r := startRig(t, own.url)
	call := func(c *testClient) {
		t.Helper()
		if o := c.wait(c.open(pathRange, false, "token", "a.1")); o.fields["grpc-status"] != "0" {
			t.Fatalf("got %+v", o)
		}
		r.director.Update([]member.Member{{ID: 1, Name: "m1", ClientURLs: []string{own.url}}, {ID: 2, Name: "m2", ClientURLs: []string{other.url}}})
	}
	c := dialRig(t, r.addr)
	for range 20 {
		call(c)
		call(dialRig(t, r.addr))
	}
	own.armed.Store(true)
	call(c)
	if n := other.count(pathRange); n != 0 {
		t.Fatalf("%d calls went to the other member", n)
	}
}

// A defragmentation outlasts its member's failed check, its deadline and its client. The next one waits for it.
func TestDefragment(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		const path = "/etcdserverpb.Maintenance/Defragment"
		began := make(chan func(), 10)
		serve := func(_ *fakeMember, p *peer) {
			for f := p.next(); f != nil; f = p.next() {
				if h, ok := f.(*http2.MetaHeadersFrame); ok {
					if timeout := valueOf(h.Fields, timeoutField); timeout != "" {
						t.Errorf("the member got the deadline %s", timeout)
					}
					id := h.StreamID
					began <- func() { p.respond(id) }
				}
			}
		}
		r := startRig(t, startMember(t, serve).url, startMember(t, serve).url)
		dialRig(t, r.addr).open(path, true) // an incomplete request blocks nobody
		first, second := dialRig(t, r.addr), dialRig(t, r.addr)
		first.open(path, false, timeoutField, "5S")
		finish := wait.Receive(t, "the first defragmentation", began)
		first.nc.Close()
		wait.Until(t, "its client has left", func() bool { return r.relay.Stats.Connections.Load() == 2 })

		o := second.wait(second.open(path, false, timeoutField, "300m"))
		if o.fields["grpc-status"] != "9" || !strings.Contains(o.fields["grpc-message"], "has not finished the defragmentation") || len(began) > 0 {
			t.Fatalf("got %+v; %d more have begun", o, len(began))
		}
		id := second.open(path, false)
		finish()
		finish = wait.Receive(t, "the second defragmentation", began)
		for _, e := range r.director.Endpoints() {
			r.relay.DrainCalls(e, state.Pinned, state.ErrTimeout)
		}
		finish()
		if o := second.wait(id); o.fields["grpc-status"] != "0" {
			t.Errorf("got %+v", o)
		}
	})
}
