package sim

import (
	"context"
	"testing"
	"time"

	"etcdops/discover/member"
	"etcdops/scripts/testkit/sim/model"
)

const slowWarning = "member is slow, its clients use others"

// The clients leave after ten seconds, read their own writes, stay away while the disk is slow, and then return.
func TestSlowMemberLosesItsClients(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]Config{"preferred": {Prefer: "m2"}, "local": {Beside: "m2"}} {
		t.Run(name, func(t *testing.T) {
			runBoth(t, config, func(w *World, api API) {
				c := w.Client(api)
				watch := c.Watch("k")
				c.KeepReadingBack("k", 400*ms)
				disk := w.SlowDisk(w.M2, 100*ms)
				w.Sleep(9 * second)
				c.Get("k").At(w.M2)

				w.Sleep(6 * second)
				route := w.Proxy.Members.Status().Route
				slow := route.Others[0]
				w.Expect(len(route.Members) == 2 && slow.Why == member.Slow && slow.Read > 0.05 && slow.ReadElsewhere < 0.01, "the route is %+v", route)
				next := c.Put("k").Succeeds().Within(10 * ms).Member
				for range 30 {
					w.Skip(3 * second)
					w.Expect(c.Get("k").Succeeds().Member != w.M2, "the client has returned from %s", next.Name)
				}

				disk.End()
				w.Skip(75 * second)
				c.Put("k").At(w.M2)
				w.Expect(w.Proxy.Logged(slowWarning) == 1 && len(watch.Errors()) == 0, "want one warning; the watch has got %v", watch.Errors())
			})
		})
	}
}

func TestClientsOfSlowMemberSpread(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		w.Programs(6, 10*second, second, GRPC)
		w.SlowDisk(w.M2, 60*ms)
		w.Sleep(16 * second)
		count := map[string]int{}
		for _, c := range w.clients {
			count[c.Get("k").Succeeds().Member.Name]++
		}
		w.Expect(count["m1"] == 3 && count["m3"] == 3, "the clients are at %v", count)
	})
}

func TestTokenStaysAtSlowMember(t *testing.T) {
	runBoth(t, Config{Prefer: "m2", Auth: true}, func(w *World, api API) {
		c := w.Client(api)
		c.KeepWriting("k", 500*ms)
		w.SlowDisk(w.M2, 100*ms)
		w.Until("m2 counts as slow", func() bool { return w.Proxy.Logged(slowWarning) > 0 })
		c.Put("k").At(w.M2)
		w.Client(GRPC).Put("k").Succeeds().Within(20 * ms)
	})
}

func TestSlownessThatMovesNobody(t *testing.T) {
	delayAll := func(context.Context, model.Call) error { time.Sleep(80 * ms); return nil }
	runEach(t, Config{Prefer: "m2"}, map[string]func(*World){
		"for a few seconds":        func(w *World) { w.SlowDisk(w.M2, 100*ms).For(7 * second) },
		"by a few milliseconds":    func(w *World) { w.SlowDisk(w.M2, 15*ms) },
		"of the client's requests": func(w *World) { w.M2.Intercept(delayRanges(100 * ms)) },
		"of all but the leader":    func(w *World) { w.M2.Intercept(delayAll); w.M3.Intercept(delayAll) },
	}, func(w *World, cause func(*World)) {
		c := w.Client(GRPC)
		c.KeepWriting("k", 500*ms)
		cause(w)
		w.Skip(40 * second)
		races := probesAt(w.M1, "KV.Range")
		w.Skip(minute)
		races = probesAt(w.M1, "KV.Range") - races
		w.Expect(w.Proxy.Logged(slowWarning) == 0 && races <= 2, "m2 counts as slow, or m1 has got %d reads in a minute", races)
		c.Put("k").At(w.M2)
	})
}

func TestPreferredMemberMayBeFar(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		w.Delay(w.M2, 15*ms)
		w.RestartProxy()
		w.Sleep(second)
		c := w.Client(GRPC)
		c.KeepWriting("k", 500*ms)
		w.Skip(30 * second)
		c.Put("k").At(w.M2)

		w.Delay(w.M2, 80*ms)
		w.Until("m2 counts as slow", func() bool { return w.Proxy.Logged(slowWarning) > 0 })
	})
}

func TestRepeatedStallsKeepClientsAway(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		c := w.Client(GRPC)
		for i := range 5 {
			member := c.Get("k").Succeeds().Member
			w.Expect(member == w.M2 == (i < 2), "before pause %d, the client is at %s", i+1, member.Name)
			pause, read := w.Pause(w.M2), c.Get("k")
			pause.For(600 * ms)
			read.Succeeds()
			w.Sleep(12 * second)
		}
	})
}
