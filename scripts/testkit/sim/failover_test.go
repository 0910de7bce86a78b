package sim

import (
	"testing"

	"etcdops/scripts/testkit/sim/model"
)

// Law 1: the member has stored the write, but its answer is lost with the connection.
func TestSentWriteIsNeverRepeated(t *testing.T) {
	runBoth(t, Config{Prefer: "m2"}, func(w *World, api API) {
		c := w.Client(api)
		c.Put("k").At(w.M2)
		w.SlowDisk(w.M2, 50*ms)

		write := c.Put("k")
		w.Until("the leader has applied the write", func() bool { return len(w.Cluster.Events()) == 2 })
		w.ResetConnections(w.M2)
		write.Fails("outcome unknown")
		c.Put("k").Succeeds()
	})
}

// Writes that begin after the leader's crash wait in the proxy, also for a slow election. Directly, they are lost.
func TestWritesOutlastSlowElection(t *testing.T) {
	Run(t, Config{ElectionTimeout: 5 * second}, func(w *World) {
		grpc, json, hurried, direct := w.Client(GRPC), w.Client(JSON), w.Client(GRPC), w.Client(Direct)
		hurried.Timeout = second

		w.Crash(w.M1)
		w.Sleep(10 * ms)
		first, next, lost := grpc.Put("k"), json.Put("k"), direct.Put("k")
		hurried.Put("k").Fails("the write was not sent")
		first.Succeeds()
		next.Succeeds()
		lost.Fails("request timed out")
	})
}

// No read fails while a follower can't serve, its watch continues elsewhere, and new clients don't get it.
func TestReadersLeaveFailedFollower(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*World, *model.Member) *Fault{
		"crash": (*World).Crash, "stop": (*World).Stop, "pause": (*World).Pause, "dead machine": (*World).PowerOff,
		"partition": (*World).Partition, "silence": (*World).Silence, "refusal": (*World).Refuse,
		"slow disk": func(w *World, m *model.Member) *Fault { return w.SlowDisk(m, 10*second) },
	} {
		t.Run(name, func(t *testing.T) {
			Run(t, Config{Prefer: "m3"}, func(w *World) {
				grpc, json := w.Client(GRPC), w.Client(JSON)
				watches := []*Watch{grpc.Watch("k"), json.Watch("k")}
				grpc.Put("k").At(w.M3)
				json.Get("k").At(w.M3)

				fault(w, w.M3)
				w.M1.Put("k", "without m3")
				for _, read := range []*Call{grpc.Get("k"), json.Get("k")} {
					read.Succeeds().Within(4 * second)
				}
				w.Expect(w.Client(GRPC).Put("k").Succeeds().Member != w.M3, "a new client has got m3")
				took := w.Until("the watches continue", func() bool { return len(watches[0].Values()) == 3 && len(watches[1].Values()) == 3 })
				w.Expect(took < 13*second, "the watches continued after %v", took)
			})
		})
	}
}

// A sent write waits for a member that pauses, while new calls go to the others.
func TestSentWriteOutlastsPause(t *testing.T) {
	runBoth(t, Config{Prefer: "m3"}, func(w *World, api API) {
		c := w.Client(api)
		c.Put("k").At(w.M3)
		w.SlowDisk(w.M3, 50*ms)

		write := c.Put("k")
		w.Sleep(10 * ms)
		pause := w.Pause(w.M3)
		w.Sleep(4 * second)
		c.Put("k").Succeeds().Within(100 * ms)
		pause.For(2 * second)
		write.At(w.M3)
	})
}

// A removed follower gives no notice. Only the writes that it has at that moment fail.
func TestClientsLeaveRemovedMember(t *testing.T) {
	runBoth(t, Config{Prefer: "m3"}, func(w *World, api API) {
		w.Programs(1, 3*second, 100*ms, api)

		w.Remove(w.M3)
		w.Sleep(5 * second)

		f := w.Figures(api)
		w.Expect(f.FailedWrites <= 1 && f.LostLeases == 0 && f.MaxStall() < second, "%v", f)
		w.Expect(w.Proxy.Logged("endpoint removed") == 1, "the proxy still has m3")
	})
}

// Without a quorum, the proxy keeps using the members that answer, even if it starts during the outage.
func TestClientsWithoutQuorum(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*World, *model.Member) *Fault{"crash": (*World).Crash, "pause": (*World).Pause, "partition": (*World).Partition} {
		for start, restarts := range map[string]bool{"old proxy": false, "new proxy": true} {
			t.Run(name+"/"+start, func(t *testing.T) {
				Run(t, Config{}, func(w *World) {
					fault(w, w.M2)
					fault(w, w.M3)
					w.Sleep(6 * second)
					if restarts {
						w.RestartProxy()
					}
					expectServiceWithoutQuorum(w)
				})
			})
		}
	}
}

// expectServiceWithoutQuorum ends the faults.
func expectServiceWithoutQuorum(w *World) {
	var writes []*Call
	var watches []*Watch
	clients := []*Client{w.Client(GRPC), w.Client(JSON)}
	w.Until("serializable reads work", func() bool {
		return clients[0].GetLocal("k").Wait().Err == nil && clients[1].GetLocal("k").Wait().Err == nil
	})
	w.Until("/readyz says that writes fail", func() bool { return w.Proxy.Members.Status().Health.Healthy == 0 })
	for _, c := range clients {
		writes, watches = append(writes, c.Put("k")), append(watches, c.Watch("k"))
	}
	for i, c := range clients {
		writes[i].Fails("etcdserver: request timed out")
		c.GetLocal("k").Succeeds().Within(second)
	}
	w.Expect(len(w.Proxy.Members.Status().NotReady) == 0, "the proxy isn't ready")

	w.recover()
	clients[0].Put("k").Succeeds()
	for _, watch := range watches {
		w.Until("the watch gets the event", func() bool { return len(watch.Values()) > 0 })
		w.Expect(len(watch.Errors()) == 0, "the watch has ended: %v", watch.Errors())
	}
}
