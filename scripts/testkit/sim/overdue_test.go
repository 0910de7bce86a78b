package sim

import (
	"testing"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"etcdops/scripts/testkit/sim/model"
)

// delayRanges returns an interceptor that makes the clients' calls take as long as large ranges.
func delayRanges(d time.Duration) model.Interceptor { return onClientCalls(func() { time.Sleep(d) }) }

// That holds on new connections, and just after a slow write, large ranges and their checks.
func TestOverdueReadMeetsTimeoutOfOneSecond(t *testing.T) {
	t.Parallel()
	for name, ranges := range map[string]int{"first call": 0, "after large ranges": 2, "after many of them": 10} {
		t.Run(name, func(t *testing.T) {
			runEach(t, Config{Prefer: "m3"}, silentFaults, func(w *World, fault memberFault) {
				grpc, json := w.Client(GRPC), w.Client(JSON)
				if ranges > 0 {
					w.M3.Intercept(delayPuts(900*ms, nil))
					grpc.Put("k").At(w.M3)
				}
				w.M3.Intercept(delayRanges(second))
				for range ranges {
					grpc.Get("k").At(w.M3)
					json.Get("k").At(w.M3)
				}
				w.Expect(w.Received("KV.Range") == 2*ranges, "a large range was sent twice")

				fault(w, w.M3)
				for _, read := range []*Call{grpc.Get("k"), json.Get("k")} {
					read.Succeeds().Within(800 * ms)
				}
			})
		})
	}
}

// A member that is cut off still answers serializable reads. If those are slow, a stuck read is overdue after a second.
func TestSlowReadsDoNotHidePartition(t *testing.T) {
	runBoth(t, Config{Prefer: "m3"}, func(w *World, api API) {
		c, local := w.Client(api), w.Client(api)
		readLocally := func() {
			for range 20 {
				local.GetLocal("k")
				w.Sleep(100 * ms)
			}
		}
		c.Get("k").At(w.M3)
		w.M3.Intercept(delayRanges(600 * ms))
		readLocally()

		w.Partition(w.M3)
		read := c.Get("k")
		readLocally()
		read.Succeeds().Within(1500 * ms)
	})
}

// Each renewal is judged by itself: here, those that follow the election work while the earlier ones are stuck.
func TestLeasesOutlastLostLeader(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]Config{"at the leader": {Prefer: "m1"}, "at a follower": {Prefer: "m2"}, "with a token": {Prefer: "m2", Auth: true}} {
		t.Run(name, func(t *testing.T) {
			runEach(t, config, silentFaults, func(w *World, fault memberFault) {
				for range 4 {
					w.Client(GRPC).HoldLease(9 * second)
					w.Client(JSON).HoldLease(9 * second)
					w.Sleep(750 * ms)
				}
				fault(w, w.M1)
				w.Sleep(12 * second)
				w.Expect(w.Figures(GRPC).LostLeases+w.Figures(JSON).LostLeases == 0, "leases are lost")
				expectNoneNamed(w)
			})
		})
	}
}

func TestSlowRenewalsAreNotStarved(t *testing.T) {
	runBoth(t, Config{}, func(w *World, api API) {
		c := w.Client(api)
		c.HoldLease(10 * second)
		w.Sleep(second)
		for _, m := range w.Cluster.Members {
			m.Intercept(onClientCalls(func() { time.Sleep(2500 * ms) }))
		}
		w.Sleep(30 * second)
		w.Expect(w.Figures(api).LostLeases == 0, "the lease is lost")
	})
}

// The write doesn't arrive when the network is back, and another client's stream outlasts the gap.
func TestUnacknowledgedWriteEndsAsDirectly(t *testing.T) {
	Run(t, Config{Members: 1, SkipLeaderCheck: true}, func(w *World) {
		c, direct, requests := w.Client(GRPC), w.Client(Direct), handleHTTP(w.M1, echoBody)
		stream, _ := healthpb.NewHealthClient(w.Client(GRPC).conn).Watch(c.ctx, &healthpb.HealthCheckRequest{})
		_, _ = stream.Recv()
		c.Get("k").Succeeds()
		direct.Get("k").Succeeds()
		c.sendHTTP("GET /v2/keys/k").gets("200")
		w.Sleep(10 * ms)

		silence := w.Silence(w.M1)
		write, v2 := c.Put("k"), c.sendHTTP("PUT /v2/keys/k")
		limit := direct.Put("k").Fails("timed out").Took
		for _, took := range []time.Duration{write.Fails("outcome unknown").Took, v2.gets("502", "outcome unknown").took} {
			w.Expect(isBetween(took, 3*second, limit), "a write has ended after %v, and directly after %v", took, limit)
		}
		silence.End()
		w.Sleep(10 * second)
		w.Expect(w.Received("KV.Put") == 0 && requests.Load() == 1, "a write has arrived after its end")
		defer w.M1.AnnounceDefrag()()
		_, err := stream.Recv()
		w.Expect(err == nil, "the stream has ended: %v", err)
	})
}

// A leader that has only paused passes the write on to its successor.
func TestNewLeaderEndsNoSentWrite(t *testing.T) {
	runBoth(t, Config{Prefer: "m1"}, func(w *World, api API) {
		w.M1.Intercept(delayPuts(7*second, nil))
		write := w.Client(api).Put("k")
		w.Sleep(20 * ms)
		w.Pause(w.M1).For(6 * second)
		w.Expect(w.Cluster.Leader() != w.M1, "m1 still leads")
		write.At(w.M1)
	})
}

// A check would add to the backlog of a member that evidently works.
func TestSaturatedMemberIsNotChecked(t *testing.T) {
	runBoth(t, Config{Prefer: "m3"}, func(w *World, api API) {
		c := w.Client(api)
		w.M3.Intercept(delayRanges(600 * ms))
		pingsAfterReads := func() int {
			for range 60 {
				c.Get("k")
				w.Sleep(50 * ms)
			}
			return w.Probes("Watch.Watch")
		}
		before := pingsAfterReads()
		checks := pingsAfterReads() - before
		w.Expect(checks == 0, "the member was checked %d times", checks)
	})
}
