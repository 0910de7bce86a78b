package sim

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"

	"etcdops/scripts/testkit/sim/model"
)

// inlineReads returns a client whose next write gets an inline check, and counts those at m2. All of the proxy's reads
// there are passed to f, which may be nil.
func inlineReads(w *World, f func(isInline bool) error) (*Client, *atomic.Int64) {
	c, count := w.Client(GRPC), new(atomic.Int64)
	w.Sleep(50 * ms)
	c.Put("k").At(w.M2)
	w.Sleep(50 * ms)
	w.M2.Intercept(func(ctx context.Context, call model.Call) error {
		if !call.IsProbe || call.Method != "KV.Range" {
			return nil
		}
		isInline := metadata.ValueFromIncomingContext(ctx, "user-agent") == nil // probes use grpc-go
		if isInline {
			count.Add(1)
		}
		if f == nil {
			return nil
		}
		return f(isInline)
	})
	return c, count
}

// With auth, the answer is a refusal.
func TestLoneWriteNeedsNoProbe(t *testing.T) {
	t.Parallel()
	for name, auth := range map[string]bool{"without auth": false, "with auth": true} {
		t.Run(name, func(t *testing.T) {
			Run(t, Config{Prefer: "m2", Auth: auth}, func(w *World) {
				c, inline := inlineReads(w, nil)
				reads := readsFor(c, 150*ms)
				w.Expect(reads == 20 && inline.Load() == 20, "%d reads, %d of them inline", reads, inline.Load())
			})
		})
	}
}

// The client that has begun the check leaves while the others wait for it.
func TestClientsShareInlineCheck(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		c, inline := inlineReads(w, func(bool) error { time.Sleep(5 * ms); return nil })
		others := []*Client{w.Client(GRPC), w.Client(GRPC)}
		for _, other := range others {
			other.Watch("k") // so that they use different member connections
			w.Sleep(50 * ms)
		}
		reads, puts := w.Probes("KV.Range"), w.Received("KV.Put")
		first := c.Put("k")
		w.Sleep(ms)
		writes := []*Call{others[0].Put("k"), others[1].Put("k")}
		first.Cancel()
		for _, write := range writes {
			write.Succeeds()
		}
		reads, puts = w.Probes("KV.Range")-reads, w.Received("KV.Put")-puts
		w.Expect(reads == 1 && inline.Load() == 1 && puts == 2, "%d reads, %d of them inline, for %d puts", reads, inline.Load(), puts)
	})
}

// The leader is dead, and the inline check has a fault of its own. The write still waits for the election.
func TestFailedInlineCheckProvesNothing(t *testing.T) {
	faults := map[string]error{"lost connection": nil, "no leader": rpctypes.ErrGRPCNoLeader, "new refusal": rpctypes.ErrGRPCPermissionDenied}
	runEach(t, Config{Prefer: "m2"}, faults, func(w *World, fault error) {
		c, inline := inlineReads(w, func(isInline bool) error {
			if isInline {
				return fault
			}
			return nil
		})
		w.PowerOff(w.M1)
		write := c.Put("k")
		w.Sleep(3 * ms)
		if fault == nil {
			w.ResetConnections(w.M2)
		}
		election := w.Election(w.M1)
		write.Succeeds().Within(election + 400*ms)
		w.Expect(inline.Load() == 1, "%d inline reads", inline.Load())
	})
}

// The read finds that out, and the write isn't lost.
func TestInlineCheckOnLostConnection(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		c, _ := inlineReads(w, nil)
		w.LoseConnections(w.M2)
		c.Put("k").Succeeds().Within(second)
	})
}

// A read that outlasts the inline check would be made twice for each write.
func TestInlineCheckIsOnlyForPromptReads(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		var isSlow atomic.Bool
		c, inline := inlineReads(w, func(bool) error {
			if isSlow.Load() {
				time.Sleep(12 * ms)
			}
			return nil
		})
		w.SlowDisks(15 * ms) // a read that is slower than the writes would end all checks
		readsFor(c, 200*ms)
		inline.Store(0)
		isSlow.Store(true)
		readsFor(c, 200*ms)
		w.Expect(inline.Load() <= 3, "%d slow reads were inline", inline.Load())

		isSlow.Store(false)
		readsFor(c, 200*ms)
		inline.Store(0)
		w.Expect(readsFor(c, 200*ms) == 20 && inline.Load() == 20, "%d prompt reads were inline", inline.Load())
	})
}

func TestSerializableTxnGetsNoInlineCheck(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		c, inline := inlineReads(w, nil)
		_, err := c.etcd.Txn(c.ctx).Then(clientv3.OpGet("k", clientv3.WithSerializable())).Commit()
		w.Expect(err == nil && inline.Load() == 0, "got %v after %d inline reads", err, inline.Load())
	})
}
