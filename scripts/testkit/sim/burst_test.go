package sim

import "testing"

// Most requests of a burst wait for a connection without dialling, and still leave a failed member in time.
func TestBurstLeavesFailedMember(t *testing.T) {
	faults := map[string]memberFault{"crash": (*World).Crash, "pause": (*World).Pause, "power": (*World).PowerOff, "stop": (*World).Stop}
	runEach(t, Config{Prefer: "m2"}, faults, func(w *World, fault memberFault) {
		c := w.Client(JSON)
		c.Get("k").Succeeds().At(w.M2)
		fault(w, w.M2)
		for _, read := range atOnce(150, c.GetLocal, "k") {
			read.Succeeds().Within(second)
		}
	})
}

func TestBurstToFarMemberDialsAtOnce(t *testing.T) {
	Run(t, Config{Members: 1}, func(w *World) {
		w.Delay(w.M1, 40*ms)
		w.RestartProxy()
		w.Sleep(second)
		c := w.Client(JSON)
		alone := c.GetLocal("k").Succeeds().Took
		for _, read := range atOnce(150, c.GetLocal, "k") {
			read.Succeeds().Within(alone + 40*ms)
		}
	})
}
