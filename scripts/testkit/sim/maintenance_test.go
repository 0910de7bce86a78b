package sim

import (
	"testing"
	"time"
)

// Each member gets SIGTERM while it leads. No call fails, and no member waits for the watches of the proxy's clients.
func TestRollingRestartFailsNoCall(t *testing.T) {
	Run(t, Config{Prefer: "none"}, func(w *World) {
		w.Programs(2, 10*second, second, GRPC, JSON)

		for range 3 {
			leader := w.Cluster.Leader()
			loadFor(w, 100*ms)
			stop := w.Stop(leader)
			took := w.Until("the member has exited", func() bool { return !leader.IsRunning() })
			w.Expect(took < second, "%s has exited after %v", leader.Name, took)
			stop.For(second)
			w.Until("the proxy uses the member again", w.Proxy.UsesAll)
		}
		w.Sleep(8 * second) // for lost writes to time out
		w.Expect(w.Figures(GRPC).Failures()+w.Figures(JSON).Failures() == 0, "calls have failed")
	})
}

// A direct client's watch delays the hand-over by 7 s, so the proxy holds writes once more at that time.
func TestLateHandOverFailsNoCall(t *testing.T) {
	Run(t, Config{}, func(w *World) {
		watchAllMembers(w)

		w.Stop(w.M1)
		w.Sleep(6900 * ms)
		loadFor(w, 150*ms)
		w.Sleep(8 * second)

		w.Expect(w.Cluster.Leader() != w.M1, "m1 still leads")
		w.Expect(w.Figures(GRPC).Failures()+w.Figures(JSON).Failures() == 0, "calls have failed")
	})
}

// loadFor starts a load that is dense enough to hit a hand-over, and returns when it has begun.
func loadFor(w *World, d time.Duration) {
	for _, api := range []API{GRPC, JSON} {
		c := w.Client(api)
		c.Load("load", 2*ms)
		time.AfterFunc(d, c.Finish)
	}
	w.Sleep(10 * ms)
}
