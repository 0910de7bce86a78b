package sim

import (
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/scripts/testkit/sim/model"
)

// At a member that stays silent, reads move first. Watches end after 5 s, and calls that nobody resumes after 13 s.
func TestOpenCallsEndInOrder(t *testing.T) {
	Run(t, Config{Members: 2, Prefer: "m2", SkipLeaderCheck: true}, func(w *World) {
		c := w.Client(GRPC)
		watch := c.Watch("k")
		c.Get("k").At(w.M2)
		w.M2.Intercept(hangOn("KV.Range", "KV.Put"))
		handleHTTP(w.M2, func(response http.ResponseWriter, r *http.Request) {
			_, _ = io.ReadAll(r.Body)
			if r.URL.Path == "/v3/watch" || r.URL.Path == "/v3/maintenance/snapshot" {
				_ = http.NewResponseController(response).Flush()
			}
			<-r.Context().Done()
		})

		began, write, reads := time.Now(), c.Put("k"), []*Call{c.Get("k"), w.Client(JSON).Get("k")}
		jsonWatch, snapshot, lock := c.sendHTTP("POST /v3/watch"), c.sendHTTP("POST /v3/maintenance/snapshot"), c.sendHTTP("POST /v3/lock/lock")
		for _, read := range reads {
			read.At(w.M1).Within(4 * second)
		}
		w.Until("the watch ends", func() bool { return len(watch.Errors()) > 0 })
		for _, took := range []time.Duration{time.Since(began), jsonWatch.gets("error").took} {
			w.Expect(isBetween(took, 5*second, 8*second), "a watch has ended after %v", took)
		}
		for _, took := range []time.Duration{write.Fails("outcome unknown").Took, snapshot.gets("error").took, lock.gets("502").took} {
			w.Expect(isBetween(took, 13*second, 16*second), "a call has ended after %v", took)
		}
	})
}

// A member that is back in time keeps its watches, although its next regular probe would be too late.
func TestShortFreezeEndsNoWatch(t *testing.T) {
	runBoth(t, Config{Prefer: "m2"}, func(w *World, api API) {
		c := w.Client(api)
		watch := c.Watch("k")
		c.Put("k").At(w.M2)

		pause := w.Pause(w.M2)
		c.Get("k").Succeeds()
		w.Until("m2 has failed", func() bool { return !w.Proxy.Endpoint(w.M2).Used })
		pause.End()
		w.Skip(4 * second)
		w.Expect(w.Proxy.UsesAll(), "m2 isn't back")
		w.Skip(15 * second)
		w.Expect(len(watch.Errors()) == 0, "the watch has ended: %v", watch.Errors())
	})
}

// A client that only waits leaves a frozen member, even for one that hasn't been probed since it came back.
func TestWaitingClientLeavesFrozenMember(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		w.Hide(w.M3)
		w.M1.Intercept(func(context.Context, model.Call) error { return errors.New("broken") })
		w.ResetConnections(w.M1)
		watch := w.Client(JSON).Watch("k")
		w.Skip(minute)
		probes := probesAt(w.M1, "")
		w.Until("m1 fails another probe", func() bool { return probesAt(w.M1, "") > probes }) // the next one is 20 s away
		w.Sleep(10 * ms)

		w.M1.Intercept(nil)
		w.Pause(w.M2)
		w.Skip(18 * second)
		w.Expect(len(watch.Errors()) == 1 && w.Proxy.Endpoint(w.M1).Used, "the watch has got %v; %+v", watch.Errors(), w.Proxy.Endpoint(w.M1))
	})
}

// The notice counts at once, although the member would pass a probe, and so does its end.
func TestAnnouncedDefragmentation(t *testing.T) {
	runBoth(t, Config{Members: 2, Prefer: "m2"}, func(w *World, api API) {
		c := w.Client(api)
		watch := c.Watch("k")
		c.Put("k").At(w.M2)
		w.M2.Intercept(onClientCalls(func() { time.Sleep(second) }))
		read := c.Get("k")
		w.Sleep(10 * ms)

		end := w.M2.AnnounceDefrag()
		read.At(w.M1).Within(50 * ms)
		w.Proxy.CheckMembers()
		w.Sleep(second)
		e := w.Proxy.Endpoint(w.M2)
		w.Expect(e.Defragmenting && !e.Used, "the status has %+v", e)

		end()
		w.Sleep(20 * ms)
		w.Expect(w.Proxy.UsesAll() && len(watch.Errors()) == 0, "%+v; the watch has got %v", w.Proxy.Endpoint(w.M2), watch.Errors())
	})
}

// If the response to a defragmentation is lost, the next one waits until that member answers again.
func TestDefragmentationWithoutResponse(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		c := w.Client(JSON)
		first, others := handleHTTP(w.M2, func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.ReadAll(r.Body)
			<-r.Context().Done()
		}), handleHTTP(w.M1, echoBody)
		w.Hide(w.M3)
		lost := c.sendHTTP("POST /v3/maintenance/defragment")
		w.Sleep(100 * ms)
		pause := w.Pause(w.M2)
		w.ResetConnections(w.M2)
		lost.gets("502")
		w.Skip(3 * second)

		next := c.sendHTTP("POST /v3/maintenance/defragment")
		w.Skip(10 * second)
		w.Expect(first.Load() == 1 && others.Load() == 0, "two defragmentations at once")
		pause.End()
		next.gets("200")
	})
}

// The watch arrives long after the drain, while the other members are away.
func TestLateWatchLeavesMemberThatCannotServe(t *testing.T) {
	t.Parallel()
	for _, api := range []API{GRPC, JSON} {
		t.Run(string(api), func(t *testing.T) {
			runEach(t, Config{Prefer: "m3"}, map[string]memberFault{"crash": (*World).Crash, "refusal": (*World).Refuse}, func(w *World, fault memberFault) {
				c := w.Client(api)
				watch := c.Watch("k")
				w.Partition(w.M3)
				w.Sleep(30 * second)
				first, other := fault(w, w.M1), fault(w, w.M2)
				first.For(2 * second)
				other.End()
				w.Until("m1 serves", func() bool { return w.Proxy.Endpoint(w.M1).Why == "" })

				c.Put("k").Succeeds()
				took := w.Until("the watch has the event", func() bool { return len(watch.Values()) == 1 })
				w.Expect(took < 11*second, "that took %v", took)
			})
		})
	}
}

func TestWatchLeavesMemberThatIsNotDrained(t *testing.T) {
	runEach(t, Config{Prefer: "m3"}, map[string]func(*World){
		"errors": func(w *World) {
			w.M3.Intercept(func(context.Context, model.Call) error { return rpctypes.ErrGRPCNoLeader })
		},
		"removed": func(w *World) { w.Hide(w.M3) },
	}, func(w *World, fault func(*World)) {
		watches := []*Watch{w.Client(GRPC).Watch("k"), w.Client(JSON).Watch("k")}
		w.Sleep(second)
		w.Partition(w.M3)
		fault(w)
		w.Sleep(20 * second)
		w.Client(GRPC).Put("k").Succeeds()
		w.Sleep(second)
		w.Expect(len(watches[0].Values())+len(watches[1].Values()) == 2, "a watch is still at m3")
	})
}
