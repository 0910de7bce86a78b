package sim

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"etcdops/discover/member"
	"etcdops/proxy/policy"
	"etcdops/scripts/testkit/sim/model"
)

// healthCase is a fault, and what the proxy concludes from it.
type healthCase struct {
	members            int
	cause              func(w *World)
	used               string // the members that get new calls; watches at the others end
	healthy, answering int
}

var healthCases = map[string]healthCase{
	"one has no leader":       {3, func(w *World) { w.Partition(w.M3) }, "m1 m2", 2, 3},
	"one answers no read":     {3, func(w *World) { w.M2.Intercept(hangOn("KV.Range")) }, "m1 m3", 2, 3},
	"one is frozen":           {3, func(w *World) { w.Pause(w.M2) }, "m1 m3", 2, 2},
	"one has lost power":      {3, func(w *World) { w.PowerOff(w.M2) }, "m1 m3", 2, 2},
	"two are frozen":          {3, func(w *World) { w.Pause(w.M1); w.Pause(w.M2) }, "m3", 0, 1},
	"none has a leader":       {3, func(w *World) { w.Partition(w.M1); w.Partition(w.M2) }, "m1 m2 m3", 0, 3},
	"no leader, one frozen":   {3, func(w *World) { w.Partition(w.M1); w.Pause(w.M3) }, "m1 m2", 0, 2},
	"the only member is slow": {1, func(w *World) { w.M1.Intercept(hangOn("KV.Range")) }, "m1", 0, 1},
}

func (test healthCase) expect(w *World) {
	w.Helper()
	var used []string
	st := w.Proxy.Members.Status()
	for _, e := range st.Endpoints {
		if e.Used {
			used = append(used, e.MemberName)
		}
	}
	w.Expect(strings.Join(used, " ") == test.used && st.Health.Healthy == test.healthy && st.Health.Answering == test.answering,
		"the proxy uses %v; %d members are healthy, and %d answer", used, st.Health.Healthy, st.Health.Answering)
}

// Clients only leave a member for a better one. A proxy that starts during the fault comes to the same result.
func TestHealth(t *testing.T) {
	t.Parallel()
	for name, test := range healthCases {
		t.Run(name, func(t *testing.T) {
			Run(t, Config{Members: test.members}, func(w *World) {
				watches := map[*model.Member]*Watch{}
				for range test.members {
					c := w.Client(GRPC)
					watches[c.Get("k").Succeeds().Member] = c.Watch("k")
				}
				w.Sleep(10 * ms)

				test.cause(w)
				for _, watch := range watches {
					watch.client.Timeout = 3 * second
					watch.client.Get("k")
				}
				w.Sleep(3 * second)
				w.Skip(30 * second)
				test.expect(w)
				w.recover()
				for _, m := range w.Cluster.Members {
					errs := watches[m].Errors()
					w.Expect(strings.Contains(test.used, m.Name) == (len(errs) == 0), "the watch at %s has got %v", m.Name, errs)
				}
			})
		})
		t.Run(name+", new proxy", func(t *testing.T) {
			Run(t, Config{Members: test.members}, func(w *World) {
				test.cause(w)
				w.Sleep(3 * second)
				w.RestartProxy()
				w.Skip(10 * second)
				test.expect(w)
			})
		})
	}
}

// If the only member is frozen, no other one could serve its clients, so they stay.
func TestOnlyMemberIsFrozen(t *testing.T) {
	Run(t, Config{Members: 1}, func(w *World) {
		c := w.Client(JSON)
		watch := c.Watch("k")
		c.Get("k").Succeeds()

		pause := w.Pause(w.M1)
		read := c.Get("k")
		w.Skip(15 * second)
		healthCase{}.expect(w)
		pause.End()
		read.Succeeds()
		w.Expect(len(watch.Errors()) == 0, "the watch has ended: %v", watch.Errors())
	})
}

// Law 13: a proxy starts with few reads, and then only probes when a command asks for that.
func TestIdleProxyProbesOnRequest(t *testing.T) {
	Run(t, Config{Members: 2}, func(w *World) {
		w.Skip(2 * minute)
		w.Expect(w.Probes("KV.Range") <= 3, "%d linearizable reads at the start", w.Probes("KV.Range"))

		m1, m2 := probesAt(w.M1, ""), probesAt(w.M2, "")
		w.Proxy.CheckMembers()
		w.Sleep(10 * ms)
		w.Expect(probesAt(w.M1, "") > m1 && probesAt(w.M2, "") > m2, "a member wasn't probed")
	})
}

// A proxy with clients notices a frozen member, even if none of them calls that member.
func TestFrozenMemberWithoutCalls(t *testing.T) {
	Run(t, Config{Prefer: "m1"}, func(w *World) {
		w.Client(GRPC).Watch("k")
		w.Skip(2 * minute)

		w.Pause(w.M3)
		w.Skip(50 * second)
		w.Expect(!w.Proxy.Endpoint(w.M3).Used, "m3 is still used")
	})
}

// A frozen member's machine accepts connections. A write that needs a new one goes to another member.
func TestDialEndsAtFrozenMember(t *testing.T) {
	runBoth(t, Config{Prefer: "m2"}, func(w *World, api API) {
		w.Pause(w.M2)
		w.Client(api).Put("k").Succeeds().Within(500 * ms)
	})
}

// Once its clients have left, the probes of a failed member cause no reads at the others.
func TestFailedMemberCostsOthersNothing(t *testing.T) {
	Run(t, Config{Members: 2, Prefer: "m2"}, func(w *World) {
		w.M2.Intercept(hangOn("KV.Range"))
		w.Client(GRPC).Get("k").At(w.M1)
		w.Until("m2 has failed", func() bool { return !w.Proxy.Endpoint(w.M2).Used })

		m1, m2 := probesAt(w.M1, "KV.Range"), probesAt(w.M2, "KV.Range")
		w.Skip(2 * minute)
		m1, m2 = probesAt(w.M1, "KV.Range")-m1, probesAt(w.M2, "KV.Range")-m2
		w.Expect(m1 == 0 && m2 >= 2, "%d reads at m1, and %d at m2", m1, m2)
	})
}

// A member that fails may have been removed, so the proxy asks for the list at once.
func TestCrashRefreshesList(t *testing.T) {
	Run(t, Config{}, func(w *World) {
		crashed := time.Now()
		w.Crash(w.M3)
		w.Sleep(200 * ms)
		w.Expect(w.Proxy.Members.Status().ListAt.After(crashed), "the list wasn't refreshed")
		e := w.Proxy.Endpoint(w.M3)
		w.Expect(!e.Used && strings.Contains(e.Why.String(), "refused"), "the status has %+v", e)
	})
}

// Law 5: after a loop, a URL gets no new calls for minutes, even if a later probe reaches a member. Open calls continue.
func TestLoopEndsNoCall(t *testing.T) {
	Run(t, Config{Members: 2, Prefer: "m2"}, func(w *World) {
		c := w.Client(GRPC)
		watch := c.Watch("k")
		c.Put("k").At(w.M2)

		w.M2.Intercept(func(ctx context.Context, _ model.Call) error { // a load balancer sends the call back to the proxy
			_, instance, _ := strings.Cut(metadata.ValueFromIncomingContext(ctx, "via")[0], " ")
			_ = grpc.SetTrailer(ctx, metadata.Pairs("proxy-status", policy.Instance(instance).Refusal()))
			return status.Error(codes.Unavailable, "loop")
		})
		w.Proxy.CheckMembers()
		w.Sleep(100 * ms)
		w.M2.Intercept(nil)
		w.Proxy.CheckMembers()
		w.Sleep(100 * ms)

		probes := probesAt(w.M2, "")
		w.Skip(4 * minute)
		c.Get("k").At(w.M1)
		e := w.Proxy.Endpoint(w.M2)
		w.Expect(!e.Used && e.Reason == member.UnusedLoop && probesAt(w.M2, "") == probes, "%+v after %d probes", e, probesAt(w.M2, "")-probes)
		w.Expect(len(watch.Errors()) == 0, "the watch has ended: %v", watch.Errors())
		w.Skip(minute)
		w.Expect(w.Proxy.UsesAll(), "m2 isn't used again")
	})
}

// A member that closes an idle proxy's connection has served until a moment ago. If the proxy closes it, that is unknown.
func TestEvidenceOfClosedConnection(t *testing.T) {
	runEach(t, Config{Members: 1}, map[string]bool{"by the member": true, "by the proxy": false}, func(w *World, byMember bool) {
		w.Skip(5 * minute)
		if byMember {
			w.Crash(w.M1)
		} else {
			w.Pause(w.M1)
			w.Proxy.CheckMembers()
		}
		w.Skip(10 * second)

		seen := w.Proxy.Evidence()
		for _, history := range []member.History{seen.Members[1], seen.Quorum} {
			w.Expect(history.IsBad() && (time.Since(history.Good) < 30*second) == byMember, "got %+v", seen)
		}
	})
}

// A recovery usually follows a long outage. The proxy must not write there for a whole backoff before it refreshes its list.
func TestWriteEndsTheBackoff(t *testing.T) {
	Run(t, Config{}, func(w *World) {
		w.Crash(w.M3)
		lost := w.Crash(w.M2)
		w.Sleep(minute)
		w.Proxy.CheckMembers() // the next ones follow after at least 20 s
		w.Sleep(5 * second)
		lost.End()
		w.Sleep(8 * second)

		w.Client(GRPC).Put("k").Succeeds()
		w.Sleep(100 * ms)
		w.Expect(w.Proxy.Logged("writes work again") == 1, "the proxy hasn't checked the member")
	})
}
