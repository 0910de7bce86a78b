package sim

import (
	"testing"
)

// These scenarios compare the model with times that were measured on real etcd.

// The leader's machine loses power. On real etcd, a direct write at a follower takes 7 s to fail, and one at the leader 3 s.
func TestDeadMachineStallsAsOnRealEtcd(t *testing.T) {
	Run(t, Config{}, func(w *World) {
		w.Programs(12, 10*second, 100*ms, Direct)

		w.PowerOff(w.M1)
		w.Sleep(12 * second)

		f := w.Figures(Direct)
		w.Expect(f.Stalls[0] > 3*second && isBetween(f.MaxStall(), 7*second, 11*second), "stalls: %v", f.Stalls)
	})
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
