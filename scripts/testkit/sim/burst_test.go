package sim

import (
	"net/http"
	"testing"
	"time"
)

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

// A lock keeps dialling a member that has stalled, while a watch leaves it.
func TestBurstOfLocksDelaysNoWatch(t *testing.T) {
	t.Parallel()
	watchAfter := func(locks int) (took time.Duration) {
		run(t, Config{Prefer: "m2"}, func(w *World) {
			c := w.Client(JSON)
			c.Get("k").Succeeds().At(w.M2)
			handleHTTP(w.M1, func(http.ResponseWriter, *http.Request) {})
			handleHTTP(w.M3, func(http.ResponseWriter, *http.Request) {})
			w.Pause(w.M2)
			for range locks {
				c.sendHTTP("POST /v3/lock/lock")
			}
			w.Sleep(ms)
			took = c.sendHTTP("POST /v3/watch").gets("200").took
		})
		return took
	}
	if alone, behind := watchAfter(0), watchAfter(50); behind > alone+10*ms {
		t.Errorf("a watch begins after %v, and behind locks after %v", alone, behind)
	}
}
