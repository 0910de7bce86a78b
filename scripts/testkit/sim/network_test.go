package sim

import "testing"

// A NAT forgets the connections to the only member. The next read, and the watch, continue on new ones.
func TestReadAndWatchSurviveLostConnections(t *testing.T) {
	runBoth(t, Config{Members: 1}, func(w *World, api API) {
		c := w.Client(api)
		watch := c.Watch("k")
		c.Put("k").Succeeds()
		w.Sleep(second)

		w.LoseConnections(w.M1)
		c.Get("k").Succeeds().Within(5 * second)
		c.Put("k").Succeeds().Within(second)
		took := w.Until("the watch continues", func() bool { return len(watch.Values()) == 2 })
		w.Expect(took < 15*second, "the watch continued after %v", took)
	})
}

// Law 15: nothing but a quiet watch uses the lost connection.
func TestQuietWatchResumesAsSoonAsDirectly(t *testing.T) {
	Run(t, Config{Members: 1}, func(w *World) {
		proxied, direct := w.Client(GRPC).Watch("k"), w.Client(Direct).Watch("k")
		w.Sleep(second)

		w.LoseConnections(w.M1)
		w.M1.Put("k", "after")
		w.Until("the direct watch continues", func() bool { return len(direct.Values()) == 1 })
		w.Sleep(500 * ms)
		w.Expect(len(proxied.Values()) == 1, "the watch through the proxy is still silent")
	})
}

// A member's distance is no failure, whatever the time limits of the checks.
func TestFarMemberServes(t *testing.T) {
	Run(t, Config{Members: 1}, func(w *World) {
		w.Delay(w.M1, 150*ms)
		w.Programs(1, 10*second, 500*ms, GRPC, JSON)
		w.Skip(minute)

		w.Expect(w.Figures(GRPC).Failures()+w.Figures(JSON).Failures() == 0, "calls have failed")
		w.Expect(w.Proxy.Logged("endpoint down") == 0, "the member has counted as down")
	})
}

// The end of one fault doesn't repair another one.
func TestFaultsOverlap(t *testing.T) {
	Run(t, Config{Members: 1}, func(w *World) {
		c := w.Client(Direct)
		c.Timeout = second
		delay, silence := w.Delay(w.M1, 10*ms), w.Silence(w.M1)
		delay.End()
		c.Put("k").Fails("deadline")
		silence.End()

		w.Crash(w.M1)
		w.PowerOff(w.M1).End()
		w.Expect(!w.M1.IsRunning(), "m1 has started")
	})
}

// The leader check finds the loss, and the write then avoids the connections that haven't answered since.
func TestLoneWriteSurvivesLostConnections(t *testing.T) {
	runBoth(t, Config{Prefer: "m1"}, func(w *World, api API) {
		c := w.Client(api)
		c.Watch("k")
		c.Put("k").Succeeds()
		w.Sleep(second)

		for _, m := range w.Cluster.Members {
			w.LoseConnections(m)
		}
		c.Put("k").Succeeds().Within(second)
	})
}
