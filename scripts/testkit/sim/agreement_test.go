package sim

import (
	"testing"
	"time"
)

// These scenarios compare the model with times that were measured on real etcd.

// Twelve ordinary programs use the proxy and twelve don't, when the leader's machine loses power. On real etcd, a write
// at a follower takes 7 s to fail. One at the leader takes 3 s directly, and 13 s through the proxy.
func TestDeadMachineStallsAsOnRealEtcd(t *testing.T) {
	t.Parallel()
	for prefer, want := range map[string][2]time.Duration{"m1": {13 * second, 15 * second}, "m2": {7 * second, 7500 * ms}} {
		t.Run(prefer, func(t *testing.T) {
			Run(t, Config{Prefer: prefer}, func(w *World) {
				w.Programs(12, 10*second, 100*ms, GRPC, Direct)

				w.PowerOff(w.M1)
				election := w.Election(w.M1)
				w.Sleep(14 * second)

				proxied, direct := w.Figures(GRPC), w.Figures(Direct)
				w.Logf("election: %.1f s\nproxy:  %v\ndirect: %v", election.Seconds(), proxied, direct)
				w.Expect(isBetween(proxied.MedianStall(), want[0], want[1]), "the median stall isn't within %v", want)
				w.Expect(direct.Stalls[0] > 3*second && isBetween(direct.LongestStall(), 7*second, 11*second), "direct stalls: %v", direct.Stalls)
			})
		})
	}
}

// A stopping leader hands over as soon as its clients have left. A direct client's watch delays that by 7 s.
func TestHandOverTimeAsOnRealEtcd(t *testing.T) {
	Run(t, Config{}, func(w *World) {
		stop := w.Stop(w.M1)
		took := w.Election(w.M1)
		w.Expect(took < 100*ms, "without clients, the hand-over took %v", took)
		stop.End()

		watchAllMembers(w)
		w.Stop(w.M2)
		took = w.Election(w.M2)
		w.Expect(isBetween(took, 7*second, 7300*ms), "with a watch, the hand-over took %v", took)
	})
}
