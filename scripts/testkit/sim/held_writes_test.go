package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

// crashLeader returns a client of m2, once the proxy has seen m1's crash. No election begins in the next 800 ms.
func crashLeader(w *World) *Client {
	c := w.Client(GRPC)
	c.Get("k").At(w.M2)
	w.Sleep(10 * ms)
	w.Crash(w.M1)
	w.Sleep(50 * ms)
	return c
}

// After a crash, writes of all APIs wait until their member has reached a leader. Other requests don't.
func TestWritesWaitAfterCrash(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		requests, probes := handleHTTP(w.M2, echoBody), w.Probes("KV.Range")
		c := crashLeader(w)
		w.Expect(w.Probes("KV.Range") == probes, "the proxy has asked for a leader, although no write waits")

		sent, puts := time.Now(), atOnce(2, c.Put, "k")
		writes := []*httpCall{
			c.sendHTTP("POST /v3/kv/txn"), c.sendHTTP("PUT /v2/keys/k"), c.sendHTTP("POST /v2/keys/queue"),
			c.sendHTTP("DELETE /v2/keys/k"), c.sendHTTP("GET /v2/keys/k?quorum=true"),
			c.sendHTTP("POST /v3/lock/unlock"), c.sendHTTP("POST /v3/election/resign"), c.sendHTTP("POST /v3/election/proclaim"),
		}
		w.Sleep(500 * ms)
		c.GetLocal("k").At(w.M2)
		for _, line := range []string{"GET /v2/keys/k", "GET /v2/keys/k?quorum=false", "POST /v3/lock/lock"} {
			c.sendHTTP(line).gets("200")
		}
		w.Expect(w.Received("KV.Put") == 0 && requests.Load() == 3, "m2 has got a write without a leader")

		puts[0].Succeeds()
		puts[1].Succeeds()
		for _, write := range writes {
			write.gets("200")
		}
		held := w.Proxy.Stats().Held
		w.Expect(requests.Load() == 11 && held.Sent == 10 && held.NotSent == 0, "%d HTTP requests; %+v", requests.Load(), held)
		w.Expect(held.Last != nil && held.Last.Writes == 10 && held.Last.Member == "m1" && held.Last.At.Before(sent), "want m1's crash: %+v", held.Last)
	})
}

// A held write ends at its deadline, which for JSON is Grpc-Timeout, or when its client leaves.
func TestHeldWriteIsNotSent(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		c := crashLeader(w)
		longTimeout, cancelled := w.Client(JSON).Put("k"), c.Put("k")

		c.sendHTTP("POST /v3/kv/put", "Grpc-Timeout", "100m").gets("503", "the write was not sent")
		c.Timeout = 200 * ms
		c.Put("k").Fails("Unavailable").Fails("the write was not sent")
		cancelled.Cancel()
		w.Sleep(200 * ms)
		w.Expect(w.Proxy.Stats().Held.NotSent == 3, "want three writes that wait no more: %+v", w.Proxy.Stats().Held)

		longTimeout.Succeeds()
		c.Put("k").Succeeds()
		w.Expect(w.Received("KV.Put") == 2, "the members have got %d puts", w.Received("KV.Put"))
	})
}

// A member that knows that it has no leader keeps writes itself.
func TestNoHoldWithoutQuorum(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		w.Crash(w.M3)
		crashLeader(w).Put("k")
		w.Until("m2 has no leader", func() bool { return !w.M2.IsServing() || w.Received("KV.Put") > 0 })
		w.Expect(!w.M2.IsServing(), "m2 has got the write while it followed m1")

		w.Sleep(200 * ms)
		w.Expect(w.Received("KV.Put") == 1, "the write is still held")
	})
}

// A frozen leader closes no connection, so without the leader check, only a missing answer shows it.
func TestWritesWaitAfterSilence(t *testing.T) {
	runBoth(t, Config{Prefer: "m2", SkipLeaderCheck: true}, func(w *World, api API) {
		c := w.Client(api)
		pause := w.Pause(w.M1)
		first := c.Put("k")
		w.Sleep(300 * ms)
		next := c.Put("k")
		w.Sleep(300 * ms)
		w.Expect(w.Received("KV.Put") < 2, "no write is held")

		pause.End()
		first.Succeeds()
		next.Succeeds()
		last := w.Proxy.Stats().Held.Last
		w.Expect(w.Received("KV.Put") == 2 && last != nil && last.Cause == string(stats.NoAnswer), "%d puts; %+v", w.Received("KV.Put"), last)
	})
}

// Held writes use the client's share of memory. Beyond it, they go to the member.
func TestHeldWritesUseMemory(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		w.Proxy.Memory.Replay.Add(policy.ReplayLimit) // as if other clients had used it
		defer w.Proxy.Memory.Replay.Add(-policy.ReplayLimit)
		c := crashLeader(w)
		w.M2.Intercept(delayPuts(5*second, nil)) // so that the election loses none

		writes := atOnce(40, c.Put, "k")
		w.Sleep(500 * ms)
		w.Expect(w.Received("KV.Put") >= 32, "only %d of 40 writes are at the member", w.Received("KV.Put"))
		for _, write := range writes {
			write.Succeeds()
		}
	})
}

// Held writes may be larger than the connection's window, and than their streams'. The client's other calls still pass.
func TestHeldWritesBlockNoReads(t *testing.T) {
	Run(t, Config{Prefer: "m2"}, func(w *World) {
		c := crashLeader(w)
		writes := append(atOnce(30, c.Put, strings.Repeat("k", 60<<10)), atOnce(5, c.Put, strings.Repeat("k", 200<<10))...)
		w.Sleep(600 * ms)
		w.Expect(w.Received("KV.Put") == 0, "%d writes are at the member", w.Received("KV.Put"))
		c.GetLocal("k").At(w.M2).Within(10 * ms)
		for _, write := range writes {
			write.Succeeds()
		}
	})
}

// A stopping member doesn't wait for our clients' watches. Without a write, the proxy doesn't ask who leads.
func TestStoppingMemberIsReleased(t *testing.T) {
	runBoth(t, Config{Prefer: "m2"}, func(w *World, api API) {
		c := w.Client(api)
		watch := c.Watch("k")
		w.Sleep(100 * ms)

		w.Stop(w.M2)
		w.Sleep(2 * second)
		w.Expect(!w.M2.IsRunning(), "m2 still waits")
		w.Expect(len(watch.Errors()) == 1 && status.Code(watch.Errors()[0]) == codes.Unavailable, "the watch has got %v", watch.Errors())
		asked, failed := w.Probes("Maintenance.Status"), w.Proxy.Stats().Failed
		w.Expect(asked == 0 && failed == 0, "%d questions, %d failed requests", asked, failed)
		c.Put("k").Succeeds()
	})
}

// While the leader stops, writes wait for the hand-over. With auth, only the term shows it.
func TestWritesWaitForHandOver(t *testing.T) {
	t.Parallel()
	for hasAuth, want := range map[bool]stats.HoldCause{false: stats.LeaderStopped, true: stats.MemberStopped} {
		t.Run(fmt.Sprint("auth=", hasAuth), func(t *testing.T) {
			Run(t, Config{Prefer: "m2", Auth: hasAuth}, func(w *World) {
				c := w.Client(GRPC)
				c.Put("k").At(w.M2)

				w.Stop(w.M1)
				w.Sleep(10 * ms)
				c.Put("k").At(w.M2).Within(300 * ms)
				w.Expect(w.Cluster.Leader() != w.M1 && w.Probes("Maintenance.Status") > 0, "the write hasn't waited for the hand-over")
				last := w.Proxy.Stats().Held.Last
				w.Expect(last != nil && last.Cause == string(want) && last.Member == "m1", "the status reports %+v", last)
			})
		})
	}
}

// In a demotion, watches arrive during the pause. They are held, and the pause still waits for a write that a member has.
func TestPauseWaitsForOpenWrites(t *testing.T) {
	runBoth(t, Config{Members: 1}, func(w *World, api API) {
		c := w.Client(api)
		w.SlowDisk(w.M1, 2*second)
		write := c.Put("k")
		w.Sleep(50 * ms)

		began := time.Now()
		c.Watch("k") // it is still on its way when the pause begins
		resume := w.Proxy.Pause(w.Context())
		w.Expect(time.Since(began) == second, "Pause has returned after %v", time.Since(began))
		w.Expect(w.Received("Watch.Watch") == 0, "the watch wasn't held")
		resume()
		write.Succeeds()
	})
}
