package h2

import (
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"

	"etcdops/proxy/director/state"
	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

func (r *rig) countConnections() (n int) {
	for _, k := range r.relay.MemberConnections() {
		n += k
	}
	return n
}

// Clients share one connection for each core, but at most four, unless those have no free slot.
func TestPoolSize(t *testing.T) {
	const clients = 12
	for _, tc := range []struct{ cores, slots, want int }{{1, 100, 1}, {2, 100, 2}, {64, 100, 4}, {64, 2, 6}} {
		t.Run(fmt.Sprintf("%d cores, %d slots", tc.cores, tc.slots), func(t *testing.T) {
			defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(tc.cores))
			slots := http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: uint32(tc.slots)}
			r := startRig(t, startMember(t, behave(nil), first(slots)).url)
			for before := range clients {
				dialRig(t, r.addr).open(pathWatch, true)
				wait.Until(t, "the watch is open", func() bool { return memberStreams(r.relay) == before+1 })
				wait.Until(t, "no dial is in progress", func() bool {
					p := r.relay.poolList()[0]
					p.mu.Lock()
					defer p.mu.Unlock()
					return p.dial == nil
				})
			}
			if n := r.countConnections(); n != tc.want {
				t.Errorf("%d connections, want %d", n, tc.want)
			}
		})
	}
}

// A request that can't use a shared connection is sent on a connection that only its client uses.
// This private connection is closed when the client disconnects. After a GOAWAY, a new connection
// replaces it, while the old streams continue.
func TestPrivateConnection(t *testing.T) {
	var away atomic.Bool
	m := startMember(t, func(_ *fakeMember, p *peer) {
		for fr := p.next(); fr != nil; fr = p.next() {
			h, ok := fr.(*http2.MetaHeadersFrame)
			switch {
			case !ok || h.PseudoValue("path") == pathWatch:
			case away.CompareAndSwap(false, true):
				_ = p.fr.WriteGoAway(h.StreamID-1, http2.ErrCodeNo, nil)
			default:
				p.respond(h.StreamID)
			}
		}
	})
	r := startRig(t, m.url)
	token := strings.Repeat("t", sharedLimit)
	c := dialRig(t, r.addr)
	c.open(pathWatch, true, "token", token)
	wait.Until(t, "the watch has a connection", func() bool { return memberStreams(r.relay) == 1 })
	for range 2 {
		if o := c.wait(c.open(pathPut, false, "token", token)); o.fields["grpc-status"] != "0" {
			t.Fatalf("got %+v", o)
		}
	}
	if n := r.countConnections(); n != 2 {
		t.Errorf("%d connections, want the old one and the new one", n)
	}
	c.nc.Close()
	wait.Until(t, "the connections close with the client", func() bool { return r.countConnections() == 0 })
}

// A request that has waited, as a write does for a leader check, uses the same connection as its client's other ones.
func TestClientKeepsConnectionAfterWait(t *testing.T) {
	for name, waits := range map[string][]bool{"the first waits": {true, false}, "the second waits": {false, true}} {
		t.Run(name, func(t *testing.T) {
			testnet.Simulate(t, func(t *testing.T) {
				r := startRig(t, startMember(t, behave(nil)).url)
				other := dialRig(t, r.addr)
				other.wait(other.open(pathRange, false))
				c := dialRig(t, r.addr)
				for before, isPaused := range waits {
					r.director.Report(state.Pause{IsOn: isPaused})
					c.open(pathWatch, true)
					testnet.Advance(10 * time.Millisecond)
					r.director.Report(state.Pause{})
					wait.Until(t, "the watch is open", func() bool { return memberStreams(r.relay) == before+1 })
				}
				testnet.Advance(100 * time.Millisecond)
				if n := r.countConnections(); n != 1 {
					t.Errorf("%d connections, want 1", n)
				}
			})
		})
	}
}

// A request that makes members close their connections affects other clients only once.
func TestRequestThatClosesConnections(t *testing.T) {
	for name, last := range map[string]int{"without GOAWAY": -1, "with the request in GOAWAY": 0, "with a GOAWAY below it": 1} {
		t.Run(name, func(t *testing.T) {
			var harmed atomic.Int64
			serve := func(_ *fakeMember, p *peer) {
				watches := int64(0)
				for fr := p.next(); fr != nil; fr = p.next() {
					h, ok := fr.(*http2.MetaHeadersFrame)
					switch {
					case !ok:
					case h.PseudoValue("path") == pathWatch:
						watches = 1
						p.Headers(h.StreamID, false, ":status", "200", "content-type", "application/grpc")
					default:
						harmed.Add(watches)
						if last >= 0 {
							_ = p.fr.WriteGoAway(h.StreamID-uint32(last), http2.ErrCodeProtocol, nil)
						}
						return
					}
				}
			}
			r := startRig(t, startMember(t, serve).url, startMember(t, serve).url, startMember(t, serve).url)
			for range 12 {
				watcher := dialRig(t, r.addr)
				watcher.open(pathWatch, true)
				watcher.next() // SETTINGS
			}
			wait.Until(t, "all watches are open", func() bool { return memberStreams(r.relay) == 12 })
			c := dialRig(t, r.addr)
			if o := c.wait(c.open(pathRange, false)); o.fields["grpc-status"] != "14" || harmed.Load() > 1 {
				t.Errorf("%d connections with watches were closed; got %+v", harmed.Load(), o)
			}
		})
	}
}

const clusterID = 7

// startWithoutQuorum starts a member that only answers the watches with which a director asks for its cluster.
func startWithoutQuorum(t *testing.T) *fakeMember {
	t.Helper()
	answer := framed(&pb.WatchResponse{Header: &pb.ResponseHeader{ClusterId: clusterID}, Created: true, Canceled: true})
	return startMember(t, func(_ *fakeMember, p *peer) {
		for f := p.next(); f != nil; f = p.next() {
			if h, ok := f.(*http2.MetaHeadersFrame); ok && h.PseudoValue("path") == pathWatch {
				p.begin(h.StreamID)
				p.Data(h.StreamID, false, answer)
			}
		}
	})
}

// After a member is killed, the reads that waited for it share the connections to another member.
func TestReadsOfKilledMember(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		killed, other := startWithoutQuorum(t), startWithoutQuorum(t)
		r := startRig(t)
		r.runDirector(t)
		list := members(killed, other)
		for i := range list {
			list[i].ClusterID = clusterID
		}
		r.director.Update(list)
		const clients = 20
		for range clients {
			dialRig(t, r.addr).open(pathRange, false)
		}
		wait.Until(t, "all reads wait", func() bool { return memberStreams(r.relay) == clients })
		killed.close()
		wait.Until(t, "all reads wait for the other member", func() bool {
			for e, n := range r.relay.MemberConnections() {
				if e.URL == killed.url && n > 0 {
					return false
				}
			}
			return memberStreams(r.relay) == clients
		})
		if n := r.countConnections(); n > runtime.GOMAXPROCS(0) {
			t.Errorf("%d connections", n)
		}
	})
}
