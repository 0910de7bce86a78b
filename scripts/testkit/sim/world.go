// Package sim runs the real proxy in simulated time, between real clients and a model of etcd. Call [Run] with a
// scenario, which creates clients with [World.Client], and causes faults with methods such as [World.Crash].
//
// After each scenario, the faults end, and the laws are checked: see laws.go and history.go. If the test fails, it
// prints the timeline of faults, of the proxy's log and probes, and of calls.
//
// The order of goroutines, raft's election times and the proxy's shuffles differ between runs, so a scenario may only
// assert what holds for all of them. If a run hangs, look for a goroutine that waits for a sync.Mutex whose owner waits
// for the network or a timer: that stops the clock.
package sim

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/scripts/testkit/memnet"
	"etcdops/scripts/testkit/sim/model"
)

var printsTimeline = flag.Bool("timeline", false, "print the timeline of simulations that pass, too")

// usualDelay is the time for a packet between two machines, unless a scenario changes it.
const usualDelay = 200 * time.Microsecond

// Config describes the cluster and the proxy. The zero value has three members, and the defaults of etcd and etcdops.
type Config struct {
	Members         int
	ElectionTimeout time.Duration
	Auth            bool // clients log in, and get simple tokens

	Prefer          string // as in --prefer: names with spaces between them, or "none"
	Beside          string // the member on whose machine the proxy and the clients run; "" means a machine of their own
	ReadOnly        bool
	SkipLeaderCheck bool

	Seed uint64 // for the network and the clients
}

// World is a cluster in which m1 leads at first, and a machine with a proxy and its clients. Its methods are for the
// scenario's goroutine.
type World struct {
	*testing.T
	Cluster    *model.Cluster
	M1, M2, M3 *model.Member // nil in a smaller cluster
	Proxy      *Proxy

	config    Config
	network   *memnet.Network
	machine   *memnet.Machine // of the proxy and the clients
	random    *rand.Rand
	timeline  *timeline
	history   history
	faults    []*Fault
	clients   []*Client
	watches   []*Watch
	restUntil atomic.Int64   // see Rest, in Unix nanoseconds
	tasks     sync.WaitGroup // of the clients
}

// Run plays a scenario in parallel with other tests, and then checks the laws.
func Run(t *testing.T, config Config, scenario func(w *World)) {
	t.Helper()
	t.Parallel()
	run(t, config, scenario)
}

func run(t *testing.T, config Config, scenario func(w *World)) {
	t.Helper()
	lines := &timeline{}
	config.Members, config.ElectionTimeout = cmp.Or(config.Members, 3), cmp.Or(config.ElectionTimeout, time.Second)
	hasReturned := false
	defer func() { // also after the panic with which synctest reports goroutines that never end
		if !hasReturned || t.Failed() || *printsTimeline {
			t.Logf("%+v\n%s", config, lines.folded())
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		w := &World{T: t, config: config, timeline: lines, random: rand.New(rand.NewPCG(config.Seed, 1))}
		defer w.shutDown()
		w.start()
		scenario(w)
		w.checkLaws()
	})
	hasReturned = true
}

func (w *World) start() {
	w.network = memnet.New(w.config.Seed, usualDelay)
	w.Cluster = model.NewCluster(w.network, model.Config{
		Size: w.config.Members, ElectionTimeout: w.config.ElectionTimeout, Auth: w.config.Auth, Logf: w.timeline.add,
	})
	w.M1, w.M2, w.M3 = w.Member("m1"), w.Member("m2"), w.Member("m3")
	for _, name := range strings.Fields(w.config.Beside + " " + strings.TrimPrefix(w.config.Prefer, "none")) {
		if w.Member(name) == nil {
			w.Fatalf("the cluster has no member %q", name)
		}
	}
	w.machine = w.network.Machine("192.0.2.100")
	if w.config.Beside != "" {
		w.machine = w.Member(w.config.Beside).Machine
	}
	w.awaitMembers()
	w.startProxy()
	w.Until("the proxy uses all members", w.Proxy.UsesAll)
	w.Sleep(100 * time.Millisecond)
	w.countStartGoroutines()
}

// RestartProxy drains the proxy, and starts a new one at the same URL. That one may give clients other members.
func (w *World) RestartProxy() {
	w.event("the proxy restarts", func() {
		w.Proxy.stop()
		w.startProxy()
	})
}

func (w *World) awaitMembers() {
	w.Until("all members serve", func() bool {
		leader := w.Cluster.Leader()
		return leader != nil && !slices.ContainsFunc(w.Cluster.Voters(), func(m *model.Member) bool { return !m.IsServing() || !m.Follows(leader) })
	})
}

// shutDown ends all processes, also after a fatal error.
func (w *World) shutDown() {
	w.timeline.close()
	w.closeClients()
	if w.Proxy != nil {
		w.Proxy.stop()
	}
	for _, m := range w.Cluster.Members {
		m.Kill()
	}
	time.Sleep(5 * time.Minute) // for goroutines that sleep
}

// Member returns the member with this name, or nil.
func (w *World) Member(name string) *model.Member {
	if i := slices.IndexFunc(w.Cluster.Members, func(m *model.Member) bool { return m.Name == name }); i >= 0 {
		return w.Cluster.Members[i]
	}
	return nil
}

// Sleep lets time pass.
func (w *World) Sleep(d time.Duration) { time.Sleep(d) }

// Skip is like Sleep, but much cheaper, because there are no heartbeats. Use it for minutes in which the leader stays.
func (w *World) Skip(d time.Duration) {
	w.Cluster.SkipHeartbeats(d)
	time.Sleep(d)
}

// Rest is like Sleep. To make minutes cheap, workloads pause after 20 s, until shortly before the end. Leases, watches and
// the programs whose stalls are measured continue.
func (w *World) Rest(d time.Duration) {
	end := time.Now().Add(d)
	time.Sleep(min(d, 20*time.Second))
	w.restUntil.Store(end.Add(-5 * time.Second).UnixNano())
	time.Sleep(time.Until(end))
}

// Until waits for a condition, for up to two minutes, and returns how long that took, to within 2 %.
func (w *World) Until(what string, condition func() bool) time.Duration {
	w.Helper()
	began := time.Now()
	for ; !condition(); time.Sleep(max(time.Millisecond, time.Since(began)/50)) {
		if time.Since(began) > 2*time.Minute {
			w.Expect(false, "still false after two minutes: %s", what)
			w.FailNow()
		}
	}
	return time.Since(began)
}

// Election waits until another member leads, and returns how long that took.
func (w *World) Election(old *model.Member) time.Duration {
	w.Helper()
	return w.Until("there is a new leader", func() bool { leader := w.Cluster.Leader(); return leader != nil && leader != old })
}

// Expect fails the test unless ok is set, and marks that moment in the timeline.
func (w *World) Expect(ok bool, format string, args ...any) {
	w.Helper()
	if !ok {
		summary, _, _ := strings.Cut(fmt.Sprintf(format, args...), "\n")
		w.timeline.add("FAILED", "%.200s", summary)
		w.Errorf(format, args...)
	}
}

// Received returns how often the members have received a method such as "KV.Put" from clients; "" means any.
func (w *World) Received(method string) int { return w.countCalls(method, false) }

// Probes is like Received, for the proxy's own calls.
func (w *World) Probes(method string) int { return w.countCalls(method, true) }

func (w *World) countCalls(method string, isProbe bool) (n int) {
	for _, m := range w.Cluster.Members {
		for _, call := range m.Calls() {
			if call.IsProbe == isProbe && (method == "" || call.Method == method) {
				n++
			}
		}
	}
	return n
}
