package sim

import (
	"context"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"etcdops/discover/member"
	"etcdops/scripts/testkit/sim/model"
)

// In these scenarios, the proxy moves a client by choice. The laws check that it reads its own writes.

// writeWhileM3Appears returns a write that another member, old, answers 300 ms later. Meanwhile, the proxy has found
// m3, which lags behind.
func writeWhileM3Appears(w *World, c *Client) (write *Call, old *model.Member) {
	hidden := w.Hide(w.M3)
	w.SlowDisk(w.M3, harmlessDelay)
	old = c.Get("k").Succeeds().Member
	old.Intercept(delayPuts(300*ms, nil))
	write = c.Put("k")
	w.Sleep(10 * ms)
	hidden.End()
	return write, old
}

// Only a simple token keeps a client from moving to a better member.
func TestMoveToBetterMember(t *testing.T) {
	runEach(t, Config{Prefer: "m3"}, map[string]string{"no token": "", "JWT": "a.b.c", "simple token": "a.1"}, func(w *World, token string) {
		c := w.Client(GRPC)
		if token != "" {
			c.ctx = metadata.AppendToOutgoingContext(c.ctx, rpctypes.TokenFieldNameGRPC, token)
		}
		write, old := writeWhileM3Appears(w, c)
		write.At(old)

		if token == "a.1" {
			c.GetLocal("k").At(old)
		} else {
			c.GetLocal("k").At(w.M3)
		}
	})
}

// Calls wait until the new member has what the old one has answered, also if that answer comes after the move.
func TestLateAnswerAfterMove(t *testing.T) {
	runBoth(t, Config{Prefer: "m3"}, func(w *World, api API) {
		c := w.Client(api)
		write, old := writeWhileM3Appears(w, c)
		for range 2 { // the first one's read begins at the same instant as the move, so it may not count for later calls
			c.GetLocal("k").At(w.M3)
		}
		probes := w.Probes("KV.Range")
		c.GetLocal("k").At(w.M3)
		w.Expect(w.Probes("KV.Range") == probes && write.IsOpen(), "calls still wait after the move")

		write.At(old)
		c.GetLocal("k").At(w.M3)
	})
}

// If the new member doesn't get a late answer's write in time, the client goes back to the member that has it.
func TestLateAnswerUndoesMove(t *testing.T) {
	runBoth(t, Config{Prefer: "m3"}, func(w *World, api API) {
		c := w.Client(api)
		write, old := writeWhileM3Appears(w, c)
		c.GetLocal("k").At(w.M3)

		w.SlowDisk(w.M3, 1500*ms)
		write.At(old)
		reads := probesAt(old, "KV.Range")
		c.GetLocal("k").At(old)
		w.Expect(probesAt(old, "KV.Range") > reads, "the client has gone back without a linearizable read")
	})
}

// If the better member doesn't catch up in time, all calls continue at the old one. New clients avoid it, too.
func TestMoveFails(t *testing.T) {
	Run(t, Config{Prefer: "m3"}, func(w *World) {
		c := w.Client(GRPC)
		write, old := writeWhileM3Appears(w, c)
		slow := w.SlowDisk(w.M3, 1500*ms)
		write.At(old)

		for _, read := range atOnce(20, c.GetLocal, "k") {
			read.At(old).Within(1100 * ms)
		}
		c.GetLocal("k").At(old).Within(10 * ms)
		slow.End()
		w.Skip(30 * second)
		w.Expect(w.Client(GRPC).Get("k").Succeeds().Member != w.M3, "a new client has got m3")
	})
}

// Several callers share a connection, so there is always an open call. The move ends no watch.
func TestBusyClientMoves(t *testing.T) {
	Run(t, Config{Prefer: "m3"}, func(w *World) {
		hidden, c := w.Hide(w.M3), w.Client(GRPC)
		w.SlowDisk(w.M3, 20*ms)
		w.M1.Intercept(delayPuts(20*ms, nil))
		w.M2.Intercept(delayPuts(20*ms, nil))
		watch := c.Watch("k")
		for range 8 {
			c.KeepReadingBack("k", 5*ms)
		}
		w.Sleep(30 * ms)

		hidden.End()
		w.Sleep(300 * ms)
		c.GetLocal("k").At(w.M3)
		w.Expect(w.Figures(GRPC).Failures() == 0 && len(watch.Errors()) == 0, "%v; the watch has got %v", w.Figures(GRPC), watch.Errors())
	})
}

// After a refresh, a gRPC client that has been idle moves to a member with fewer clients, once that has caught up.
func TestShuffleMovesOnlyIdleClient(t *testing.T) {
	Run(t, Config{Members: 2, Prefer: "none"}, func(w *World) {
		hidden, c := w.Hide(w.M2), w.Client(GRPC)
		w.Client(GRPC).Get("k").At(w.M1)
		c.Put("k").At(w.M1)
		hidden.End()
		for range 20 {
			w.Skip(2 * second)
			c.GetLocal("k").At(w.M1)
		}

		w.Skip(7 * second)
		w.M2.Intercept(func(_ context.Context, call model.Call) error {
			if call == (model.Call{Method: "KV.Range", IsProbe: true}) {
				w.Sleep(100 * ms)
			}
			return nil
		})
		w.Expect(c.GetLocal("k").At(w.M2).Took > 100*ms, "the call hasn't waited for a linearizable read")
	})
}

// Without a quorum, no member can show that it has a client's writes. So even an idle client stays.
func TestNoMoveWithoutQuorum(t *testing.T) {
	Run(t, Config{Members: 2, Prefer: "m2"}, func(w *World) {
		hidden, c := w.Hide(w.M2), w.Client(GRPC)
		c.Put("k").At(w.M1)
		hidden.End()

		w.Partition(w.M2)
		w.Until("no member is healthy", func() bool { return w.Proxy.Members.Status().Health.Healthy == 0 })
		for range 3 {
			w.Skip(refreshInterval)
			c.GetLocal("k").At(w.M1).Within(10 * ms)
			w.Expect(w.Proxy.Endpoint(w.M1).Used && w.Proxy.Endpoint(w.M2).Used, "a member isn't used")
		}
	})
}

// The probes find a far member, and notice soon if it only seemed to be far.
func TestDistanceIsMeasured(t *testing.T) {
	Run(t, Config{Members: 2}, func(w *World) {
		far := w.Delay(w.M2, 150*ms)
		w.RestartProxy()
		w.Sleep(3 * second)
		r := w.Proxy.Members.Status().Route
		w.Expect(len(r.Others) == 1 && r.Members[0] == "m1" && r.Why == member.Near && r.Others[0].RoundTrip >= 0.3, "the route is %+v", r)

		far.End()
		w.Sleep(2 * second)
		r = w.Proxy.Members.Status().Route
		w.Expect(len(r.Members) == 2 && r.Why == member.Equal, "the route is %+v", r)
	})
}

// A fallback only serves while no advertised URL does. Here, m3's URL stands for another way to m2.
func TestFallback(t *testing.T) {
	Run(t, Config{}, func(w *World) {
		w.EditList("has only m2, and a fallback", func(list *member.List) {
			list.Members = list.Members[1:2]
			list.Fallbacks = []member.Member{{ClusterID: model.ClusterID, ID: 2, Name: "m2", ClientURLs: []string{w.M3.ClientURL()}}}
		})
		pause := w.Pause(w.M2)
		w.RestartProxy()
		c := w.Client(GRPC)
		expectAt := func(m *model.Member, endpoints int) {
			w.Helper()
			c.Get("k").At(m).Within(1500 * ms)
			st, e := w.Proxy.Members.Status(), w.Proxy.Endpoint(m)
			w.Expect(len(st.Endpoints) == endpoints && e.MemberID == 2 && e.Fallback == (m == w.M3) && st.Health.Healthy == st.Health.Voters, "%+v", st)
		}
		expectAt(w.M3, 2)

		pause.End()
		w.Until("m2's URL is used", func() bool { return w.Proxy.Endpoint(w.M2).Used })
		expectAt(w.M2, 1)

		w.Crash(w.M2)
		w.Sleep(100 * ms)
		expectAt(w.M3, 2)
	})
}
