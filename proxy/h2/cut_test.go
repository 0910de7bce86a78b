package h2

import (
	"sync/atomic"
	"testing"

	"golang.org/x/net/http2"

	"etcdops/scripts/testkit/wait"
)

// sendHalf sends the first half of a response's message.
func (p *peer) sendHalf(id uint32) {
	p.begin(id)
	p.Data(id, false, grpcMessage(1000)[:500])
}

// Only a unary read that is cut in its message ends with REFUSED_STREAM, after which libraries repeat a call.
func TestCutResponse(t *testing.T) {
	for name, cut := range map[string]func(r *rig, m *fakeMember){
		"the member is lost": func(_ *rig, m *fakeMember) { m.hangUp() },
		"the member is down": func(r *rig, m *fakeMember) { r.takeDown(m) },
		"the proxy stops":    func(r *rig, _ *fakeMember) { r.relay.Abort("end") },
	} {
		for path, isRefused := range map[string]bool{
			pathRange: true, "/etcdserverpb.Cluster/MemberList": true,
			pathPut: false, "/etcdserverpb.KV/Txn": false, "/etcdserverpb.KV/DeleteRange": false, "/v3lockpb.Lock/Lock": false, "/new.Service/Call": false,
			pathWatch: false, pathSnapshot: false, "/etcdserverpb.KV/RangeStream": false,
		} {
			t.Run(name+path, func(t *testing.T) {
				t.Parallel()
				bad, good := startMember(t, behave((*peer).sendHalf)), startMember(t, behave(nil))
				r := startRig(t, bad.url)
				c := stickTo(t, r, bad, good)
				bad.armed.Store(true)
				id := c.open(path, false)
				untilAnyData(c.peer)

				cut(r, bad)
				o := c.wait(id)
				if o.wasRST != isRefused || (isRefused && o.reset != http2.ErrCodeRefusedStream) || (!isRefused && o.fields["grpc-status"] != "14") {
					t.Errorf("got %+v", o)
				}
			})
		}
	}
}

func untilAnyData(p *peer) {
	for f := p.next(); f != nil; f = p.next() {
		if _, ok := f.(*http2.DataFrame); ok {
			return
		}
	}
}

// clientv3 repeats a read whose member dies in the middle of the message, as it does without a proxy.
func TestClientv3RepeatsCutRead(t *testing.T) {
	var reads atomic.Int64
	m := startMember(t, behave(func(p *peer, id uint32) {
		untilData(p, id)
		if reads.Add(1) > 1 {
			p.respond(id)
			return
		}
		p.sendHalf(id)
		p.nc.Close()
	}))
	m.armed.Store(true)
	r := startRig(t, m.url)
	if _, err := newClient(t, r.addr).Get(t.Context(), "k"); err != nil || reads.Load() != 2 {
		t.Fatalf("after %d reads: %v", reads.Load(), err)
	}
	wait.Until(t, "no memory is counted", func() bool { return r.relay.Memory.Used() == 0 })
}
