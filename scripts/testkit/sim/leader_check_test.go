package sim

import (
	"context"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/discover/member"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
	"etcdops/scripts/testkit/sim/model"
)

type memberFault = func(*World, *model.Member) *Fault

// silentFaults close no connection.
var silentFaults = map[string]memberFault{"dead machine": (*World).PowerOff, "pause": (*World).Pause, "partition": (*World).Partition}

// A write that begins after the leader's fault only waits for the election, at the leader and at a follower.
func TestLostLeaderCostsOneElection(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]Config{
		"at the leader": {Prefer: "m1"}, "at a follower": {Prefer: "m2"}, "with a token": {Prefer: "m2", Auth: true},
		"slow election": {Prefer: "m2", ElectionTimeout: 5 * second},
	} {
		t.Run(name, func(t *testing.T) {
			runEach(t, config, silentFaults, func(w *World, fault memberFault) {
				grpc, json, direct := w.Client(GRPC), w.Client(JSON), w.Client(Direct)
				direct.Get("k").Succeeds()
				grpc.Put("k").Succeeds()
				json.Put("k").Succeeds()
				w.Sleep(20 * ms)

				fault(w, w.M1)
				atOnce(3, direct.Get, "k") // the proxy's reads are queued behind these
				w.Sleep(ms)
				writes := []*Call{grpc.Put("k"), json.Put("k")}
				election := w.Election(w.M1)
				for _, write := range writes {
					write.Succeeds().Within(election + 400*ms)
				}
				w.Expect(config.Prefer == "m1" || election > 10*second || writes[0].Member == w.M2, "the client has left a healthy member")
				w.Expect(w.Proxy.Stats().Held.Sent == 2, "the status reports %+v", w.Proxy.Stats().Held)
			})
		})
	}
}

// A follower that is cut off says that it has no leader. It would keep a write until that times out.
func TestWriteLeavesLeaderlessMember(t *testing.T) {
	runBoth(t, Config{Prefer: "m2"}, func(w *World, api API) {
		w.Partition(w.M2)
		w.Until("m2 has no leader", func() bool { return !w.M2.IsServing() })
		w.Client(api).Put("k").Succeeds().Within(500 * ms)
	})
}

// readsFor returns how many linearizable reads the proxy makes for twenty writes with this pause before each.
func readsFor(c *Client, pause time.Duration) int {
	c.w.Helper()
	before := c.w.Probes("KV.Range")
	for range 20 {
		c.w.Sleep(pause)
		c.Put("k").Succeeds()
	}
	return c.w.Probes("KV.Range") - before
}

func TestLeaderCheckIsOnlyForLoneWrites(t *testing.T) {
	runBoth(t, Config{Prefer: "m2"}, func(w *World, api API) {
		c := w.Client(api)
		lone, busy := readsFor(c, 50*ms), readsFor(c, 5*ms)
		w.Sleep(second)
		before := w.Probes("KV.Range")
		for _, write := range atOnce(10, c.Put, "k") {
			write.Succeeds()
		}
		together := w.Probes("KV.Range") - before
		w.Expect(lone == 20 && busy == 0 && together == 1, "reads: %d for lone writes, %d for busy ones, %d for ten at once", lone, busy, together)
		held := w.Proxy.Stats().Held
		w.Expect(held.Sent == 0 && held.Last == nil && w.Proxy.Logged("writes have waited for a leader") == 0, "a hold is reported: %+v", held)
	})
}

// A member with a backlog answers in batches. The gaps between those cause no check, but a dead leader still does.
func TestBacklogNeedsNoLeaderCheck(t *testing.T) {
	runBoth(t, Config{Prefer: "m2"}, func(w *World, api API) {
		w.SlowDisks(10 * ms)
		c := w.Client(api)
		batch := func() {
			for _, write := range atOnce(100, c.Put, "k") {
				write.Succeeds()
			}
			w.Sleep(20 * ms)
		}
		batch()
		batch() // this one makes the proxy compare the members' speed, with a read at each
		before := w.Probes("KV.Range")
		for range 5 {
			batch()
		}
		reads := w.Probes("KV.Range") - before
		w.Expect(reads == 0, "%d reads between the batches", reads)

		w.PowerOff(w.M1)
		w.Sleep(150 * ms)
		c.Put("k").Succeeds()
	})
}

// Only the writes until 150 ms after the member's last answer are lost with the leader.
func TestLeaderDiesDuringBacklog(t *testing.T) {
	runBoth(t, Config{Prefer: "m2"}, func(w *World, api API) {
		w.SlowDisks(30 * ms)
		c := w.Client(api)
		writeFor := func(d time.Duration) (writes []*Call) {
			for range d / (10 * ms) {
				writes = append(writes, atOnce(25, c.Put, "k")...)
				w.Sleep(10 * ms)
			}
			return writes
		}
		open := slices.DeleteFunc(writeFor(150*ms), func(write *Call) bool { return !write.IsOpen() })
		w.Expect(len(open) >= 64, "%d open writes are no backlog", len(open))

		w.PowerOff(w.M1)
		lastAnswer := time.Now()
		later := writeFor(250 * ms)
		for _, write := range open { // the member still answers those that were committed
			if !write.IsOpen() {
				lastAnswer = member.Later(lastAnswer, write.began.Add(write.Took))
			}
		}
		later = slices.DeleteFunc(later, func(write *Call) bool { return write.began.Sub(lastAnswer) <= 150*ms })
		w.Expect(len(later) > 0, "no write is late enough")
		for _, write := range later {
			write.Succeeds()
		}
	})
}

func TestLeaderCheckIsOff(t *testing.T) {
	t.Parallel()
	for want, config := range map[member.NoCheck]Config{member.Skipped: {SkipLeaderCheck: true}, member.OneVoter: {Members: 1}, member.Far: {Prefer: "m1"}} {
		t.Run(string(want), func(t *testing.T) {
			Run(t, config, func(w *World) {
				if want == member.Far {
					w.Delay(w.M1, 6*ms)
					w.RestartProxy()
				}
				w.Sleep(second)
				w.Expect(readsFor(w.Client(GRPC), 50*ms) == 0, "the proxy has read first")
				w.Expect(w.Proxy.Endpoint(w.M1).NoLeaderCheck == want, "the status has %+v", w.Proxy.Endpoint(w.M1))
			})
		})
	}
}

// Other machines' writes make the read wait for the disk, too.
func TestLeaderCheckOnOrdinaryDisks(t *testing.T) {
	runEach(t, Config{Prefer: "m2"}, map[string]time.Duration{"3ms": 3 * ms, "8ms": 8 * ms, "15ms": 15 * ms}, func(w *World, disk time.Duration) {
		w.SlowDisks(disk)
		w.Client(Direct).Load("other", 10*ms)
		c := w.Client(GRPC)
		reads := readsFor(c, 150*ms)
		w.Sleep(3 * timers.Overdue) // a burst of the load can make a single read slow, which is the next test's case
		w.Expect(reads >= 20 && w.Proxy.Endpoint(w.M2).NoLeaderCheck == "", "%d reads; %+v", reads, w.Proxy.Endpoint(w.M2))

		w.PowerOff(w.M1)
		w.Sleep(150 * ms)
		write := c.Put("k")
		election := w.Election(w.M1)
		write.Succeeds().Within(election + 500*ms)
	})
}

// One slow read suspends the check for three times its length. Writes at the disks' usual pace don't prolong that.
func TestLeaderCheckResumesAfterOneSlowRead(t *testing.T) {
	runBoth(t, Config{Prefer: "m2"}, func(w *World, api API) {
		w.SlowDisks(30 * ms)
		c := w.Client(api)
		readsFor(c, 150*ms)
		w.Sleep(150 * ms)

		pause, write := w.Pause(w.M1), c.Put("k")
		pause.For(200 * ms)
		write.Succeeds()
		w.Expect(w.Proxy.Endpoint(w.M2).NoLeaderCheck == member.SlowReads, "the status has %+v", w.Proxy.Endpoint(w.M2))
		for range 5 {
			w.Sleep(150 * ms)
			c.Put("k").Succeeds()
		}

		w.PowerOff(w.M1)
		w.Sleep(150 * ms)
		c.Put("k").Succeeds()
	})
}

// The check ends while reads are slow, and begins again afterwards. A slow disk alone doesn't make it expensive.
func TestLeaderCheckFollowsItsCost(t *testing.T) {
	Run(t, Config{Members: 1}, func(w *World) {
		w.EditList("is made from an endpoint", func(list *member.List) { list.Members[0].PeerURLs = nil })
		c := w.Client(GRPC)
		expect := func(when string, want int) {
			w.Helper()
			readsFor(c, 200*ms)
			got := readsFor(c, 200*ms)
			w.Expect(got == want, "%s: %d reads, want %d", when, got, want)
		}
		delay := w.Delay(w.M1, 70*ms)
		expect("far away", 0)
		w.Expect(w.Proxy.Endpoint(w.M1).NoLeaderCheck == member.SlowReads, "the status has %+v", w.Proxy.Endpoint(w.M1))
		delay.End()
		expect("near again", 20)
		w.SlowDisk(w.M1, 30*ms)
		expect("with a slow disk", 20)

		w.Sleep(second)
		pause, write := w.Pause(w.M1), c.Put("k")
		pause.For(300 * ms)
		write.Succeeds()
		w.Expect(readsFor(c, second) == 20, "one slow read has ended the checks")
	})
}

// Such a Txn neither waits for a leader, nor shows that there is one.
func TestSerializableTxnNeedsNoLeader(t *testing.T) {
	runBoth(t, Config{Prefer: "m2"}, func(w *World, api API) {
		c := w.Client(api)
		w.Pause(w.M1)
		pause := w.Pause(w.M3)
		var write *Call
		for range 8 {
			began := time.Now()
			_, err := c.etcd.Txn(c.ctx).Then(clientv3.OpGet("k", clientv3.WithSerializable())).Commit()
			w.Expect(err == nil && time.Since(began) < 20*ms, "got %v after %v", err, time.Since(began))
			if write == nil {
				write = c.Put("k")
			}
			w.Sleep(400 * ms)
		}
		pause.End()
		write.Succeeds()
	})
}

// All disks are slow, so nobody has lost a leader, and no member is worse than the others.
func TestSlowClusterHoldsNoWrite(t *testing.T) {
	runBoth(t, Config{Prefer: "m2"}, func(w *World, api API) {
		w.SlowDisks(200 * ms)
		c := w.Client(api)
		c.Load("k", 100*ms)
		w.Until("a slow read has ended the checks", func() bool { return w.Proxy.Endpoint(w.M2).NoLeaderCheck == member.SlowReads })
		w.Sleep(5 * second)

		held := w.Proxy.Stats().Held.Sent
		w.Sleep(20 * second)
		w.Expect(w.Proxy.Stats().Held.Sent == held && w.Figures(api).Failures() == 0, "%+v; %v", w.Proxy.Stats().Held, w.Figures(api))
		c.Put("k").At(w.M2)
	})
}

// Members that are short of CPU pause in turns, so a read takes as long as a write. The write doesn't wait for both.
func TestPausedMemberEndsLeaderCheck(t *testing.T) {
	runBoth(t, Config{Prefer: "m2"}, func(w *World, api API) {
		c := w.Client(api)
		c.Put("k").Succeeds()
		w.Sleep(20 * ms)

		leader, follower, write := w.Pause(w.M1), w.Pause(w.M2), c.Put("k")
		follower.For(300 * ms)
		w.Sleep(100 * ms)
		w.Expect(w.Proxy.Stats().Held.Sent == 1, "the write still waits for the read")
		leader.End()
		write.Succeeds().At(w.M2)
	})
}

// A write that wasn't sent waits as long as its client does. Other calls fail soon.
func TestWriteWaitsForMemberUntilDeadline(t *testing.T) {
	faults := map[string]memberFault{"refused": (*World).Crash, "silent": (*World).PowerOff}
	runEach(t, Config{Members: 1}, faults, func(w *World, fault memberFault) {
		longTimeout, hurried := w.Client(GRPC), w.Client(GRPC)
		longTimeout.Timeout, hurried.Timeout = minute, 8*second
		down := fault(w, w.M1)
		w.Proxy.CheckMembers()
		w.Until("m1 has failed", func() bool { return !w.Proxy.UsesAll() })

		write, json := longTimeout.Put("k"), longTimeout.sendHTTP("POST /v3/kv/txn", "Grpc-Timeout", "60S")
		took := hurried.Put("k").Fails("no member answered").Fails("dial").Took
		w.Expect(isBetween(took, 7500*ms, 7800*ms), "the cause came after %v", took)
		w.Client(JSON).Put("k").Fails("502").Within(5 * second)
		for ctx, want := range map[context.Context]time.Duration{longTimeout.ctx: 15 * second, clientv3.WithRequireLeader(longTimeout.ctx): 2500 * ms} {
			began := time.Now()
			_, err := pb.NewKVClient(longTimeout.conn).Put(ctx, &pb.PutRequest{})
			w.Expect(err != nil && isBetween(time.Since(began), want, want+2*second), "got %v after %v, want %v", err, time.Since(began), want)
		}

		down.End()
		write.Succeeds()
		json.gets("200")
	})
}

// The time that it takes to find one member after another silent doesn't limit that wait.
func TestWriteOutlastsSilenceOfAllMembers(t *testing.T) {
	Run(t, Config{}, func(w *World) {
		c := w.Client(GRPC)
		c.Timeout = minute
		faults, write := []*Fault{w.Silence(w.M1), w.Silence(w.M2), w.Silence(w.M3)}, c.Put("k")
		faults[0].For(20 * second)
		write.Succeeds()
	})
}

// Waiting for longer uses the client's share of memory.
func TestWritesWaitForMemberWithinMemory(t *testing.T) {
	Run(t, Config{Members: 1}, func(w *World) {
		w.Proxy.Memory.Replay.Add(policy.ReplayLimit) // as if other clients had used it
		defer w.Proxy.Memory.Replay.Add(-policy.ReplayLimit)
		w.Crash(w.M1)
		w.Sleep(50 * ms)

		writes := atOnce(40, w.Client(GRPC).Put, "k")
		w.Sleep(5 * second)
		waiting := len(slices.DeleteFunc(writes, func(write *Call) bool { return !write.IsOpen() }))
		w.Expect(waiting > 0 && waiting <= 10, "%d of 40 writes still wait", waiting)
	})
}
