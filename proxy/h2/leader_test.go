package h2

import (
	"sync/atomic"
	"testing"

	"etcdops/scripts/testkit/testnet"
)

// A stream that is resumed during a hand-over doesn't fail. After its first response, it is never sent again.
func TestStreamWithoutLeader(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		for _, path := range []string{pathWatch, "/etcdserverpb.Lease/LeaseKeepAlive"} {
			var attempts atomic.Int64
			m := startMember(t, behave(func(p *peer, id uint32) {
				noLeader := []string{"grpc-status", "14", "grpc-message", "etcdserver: no leader"}
				if attempts.Add(1) == 1 {
					p.Headers(id, true, append([]string{":status", "200"}, noLeader...)...)
					return
				}
				p.Headers(id, false, ":status", "200")
				p.Data(id, false, make([]byte, 5))
				p.Headers(id, true, noLeader...)
			}))
			m.armed.Store(true)
			c := dialRig(t, startRig(t, m.url).addr)
			if o := c.wait(c.open(path, true)); o.data != 5 || o.fields["grpc-status"] != "14" || attempts.Load() != 2 {
				t.Errorf("%s: got %+v after %d attempts", path, o, attempts.Load())
			}
		}
	})
}
