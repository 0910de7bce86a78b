package sim

import (
	"fmt"
	"testing"
	"time"
)

// In these scenarios, the cluster is in trouble, and the proxy must not add to it.

func TestWaitingCallsShareTheirDials(t *testing.T) {
	runBoth(t, Config{}, func(w *World, api API) {
		c := w.Client(api)
		faults := []*Fault{w.Refuse(w.M1), w.Refuse(w.M2), w.Refuse(w.M3)}
		w.Proxy.CheckMembers()
		w.Sleep(10 * ms)
		before := w.Proxy.process.Dials.Load()
		var writes []*Call
		for range 200 {
			writes = append(writes, c.Put("k"))
			w.Sleep(10 * ms)
		}
		dials := w.Proxy.process.Dials.Load() - before
		w.Expect(dials <= 40, "%d attempts to connect in 2 s", dials)

		faults[0].End()
		for _, write := range writes {
			write.Succeeds().Within(2500 * ms)
		}
	})
}

// With slower disks, the other load makes reads take over 5 s, so that members fail their checks.
func TestSlowClusterGetsFewReads(t *testing.T) {
	type load struct {
		disk, pause time.Duration
		isBusy      bool
		op          operation
	}
	cases := map[string]load{}
	for _, l := range []load{
		{30 * ms, 10 * second, false, put},
		{200 * ms, 10 * second, false, put},
		{500 * ms, second, false, put},
		{200 * ms, 10 * second, true, put},
		{300 * ms, second, true, put},
		{300 * ms, 5 * second, true, get},
	} {
		cases[fmt.Sprint(l.op, l.disk, l.pause, l.isBusy)] = l
	}
	runEach(t, Config{Prefer: "m2", ElectionTimeout: 5 * second}, cases, func(w *World, l load) {
		w.SlowDisks(l.disk)
		if l.isBusy {
			w.Client(Direct).Load("other", l.disk/2)
		}
		c, before := w.Client(GRPC), w.Probes("KV.Range")
		for range 20 {
			w.Sleep(l.pause)
			c.work(l.op, "k").Succeeds()
		}
		reads := w.Probes("KV.Range") - before
		w.Expect(reads <= 40, "%d reads for 20 calls", reads)

		w.Pause(w.M2)
		c.Get("k").Succeeds().Within(10 * second)
	})
}

// One slow moment of the whole cluster doesn't delay renewals at all, and other calls only for a minute.
func TestHiccupHidesNoLaterFault(t *testing.T) {
	runEach(t, Config{Prefer: "m2"}, map[string]time.Duration{"soon": second, "later": 2 * minute}, func(w *World, gap time.Duration) {
		c := w.Client(GRPC)
		k := openKeepAlive(c, 600)
		k.renew(1).at(w.M2)
		hiccup, read := w.Pause(w.M1), c.Get("k")
		hiccup.For(700 * ms)
		read.Succeeds()
		w.Sleep(gap)

		pause := w.Pause(w.M2)
		if gap > minute {
			c.Get("k").Succeeds().Within(800 * ms)
		}
		k.renew(1).at(w.M1, w.M3)
		w.Expect(time.Since(pause.began) < 2*second, "the renewal has taken %v", time.Since(pause.began))
	})
}
