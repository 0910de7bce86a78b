package sim

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"etcdops/scripts/testkit/sim/model"
)

var (
	firstSeed = flag.Uint64("seed", 0, "run this seed, or begin with it; the first one is 1")
	seedCount = flag.Uint64("seeds", 0, "run this many new seeds")
	seedTime  = flag.Duration("for", 0, "run new seeds for this time")
)

var allAPIs = []API{GRPC, JSON, Direct}

// TestSeeds combines faults at random. A seed fixes the settings and the faults, but not the order of goroutines, so
// repeat a failure with -count. It prints what the clients have noticed, and with -v also for each seed.
func TestSeeds(t *testing.T) {
	t.Parallel()
	first, count := cmp.Or(*firstSeed, 1+rand.Uint64N(1e9)), *seedCount
	switch {
	case *seedTime > 0, count > 0:
	case *firstSeed > 0:
		count = 1
	case testing.Short():
		first, count = 1, 2
	default:
		first, count = 1, uint64(len(faultKinds)) // each begins with another kind
	}
	var started atomic.Uint64
	var workers sync.WaitGroup
	sum, began := &totals{}, time.Now()
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for i := started.Add(1) - 1; i < count || time.Since(began) < *seedTime; i = started.Add(1) - 1 {
				p := newPlan(first + i)
				t.Run(fmt.Sprint(p.Seed), func(t *testing.T) { run(t, p.Config, func(w *World) { p.play(w, sum) }) })
			}
		})
	}
	workers.Wait()
	fmt.Printf("%.0f seeds a minute, from %d on; repeat one with -seed\n%v\n", float64(sum.withQuorum.seeds+sum.others.seeds)/time.Since(began).Minutes(), first, sum)
}

// faultKind is a fault that seeds can choose.
type faultKind struct {
	name     string
	isRemote bool                               // it can't hit a member on the clients' machine
	cause    func(*World, *model.Member) *Fault // the result is nil if it needs no repair
}

const stopping, removal = "stop", "removal"

var faultKinds = []faultKind{
	{"crash", false, (*World).Crash},
	{stopping, false, (*World).Stop},
	{"pause", false, (*World).Pause},
	{"dead machine", true, (*World).PowerOff},
	{"partition", false, (*World).Partition},
	{"slow disk", false, func(w *World, m *model.Member) *Fault { return w.SlowDisk(m, pick(w.random, 50*ms, 400*ms, 3*second)) }},
	{"delay", true, func(w *World, m *model.Member) *Fault { return w.Delay(m, pick(w.random, 20*ms, 300*ms)) }},
	{"packet loss", true, func(w *World, m *model.Member) *Fault { return w.LosePackets(m, pick(w.random, 0.02, 0.3)) }},
	{"silence", true, (*World).Silence},
	{"refusal", true, (*World).Refuse},
	{"lost connections", true, func(w *World, m *model.Member) *Fault { w.LoseConnections(m); return nil }},
	{"reset connections", true, func(w *World, m *model.Member) *Fault { w.ResetConnections(m); return nil }},
	{"new leader", false, func(w *World, m *model.Member) *Fault { w.MoveLeader(m); return nil }},
	{removal, false, func(w *World, m *model.Member) *Fault { w.Remove(m); return nil }},
}

// plan is all that a seed fixes.
type plan struct {
	Config
	faults    []plannedFault
	hasBursts bool          // see sendBurst
	disk      time.Duration // of all members, beyond the model's millisecond
}

type plannedFault struct {
	faultKind
	member      string
	from, until time.Duration
}

// newPlan chooses one to four faults. They often overlap, and mostly hit the first leader or the preferred member.
func newPlan(seed uint64) plan {
	r := rand.New(rand.NewPCG(seed, 2))
	p := plan{hasBursts: r.IntN(2) == 0, Config: Config{
		Seed: seed, Members: pick(r, 3, 3, 3, 3, 5), Auth: r.IntN(6) == 0, ElectionTimeout: second * pick[time.Duration](r, 1, 1, 1, 1, 1, 5),
		Prefer: pick(r, "", "", "none", "m1", "m2"), Beside: pick(r, "", "", "", "", "m1", "m2"),
	}}
	upTo := func(limits ...time.Duration) time.Duration {
		return 1 + time.Duration(r.Int64N(int64(pick(r, limits...))))
	}
	p.disk = upTo(2*ms, 8*ms, 19*ms)
	var at time.Duration
	for n, hasRemoval := 1+r.IntN(4), false; len(p.faults) < n; {
		f := plannedFault{faultKind: pick(r, faultKinds...), member: pick(r, "m1", "m1", "m2", "m2", "m3")}
		if len(p.faults) == 0 {
			f.faultKind = faultKinds[seed%uint64(len(faultKinds))]
		}
		if f.isRemote && f.member == p.Beside || f.name == removal && hasRemoval {
			continue
		}
		at += upTo(10*ms, 2*second, 10*second)
		f.from, f.until = at, at+upTo(second, 8*second, 25*second)
		if len(p.faults) == 0 && seed%11 == 4 { // the other faults begin when all its timers have run out
			at += minute + upTo(2*minute)
			f.until = at + minute
		}
		if f.name == stopping { // the member first waits for the direct clients' watches
			f.until += 5*second + 2*p.ElectionTimeout
		}
		p.faults, hasRemoval = append(p.faults, f), hasRemoval || f.name == removal
	}
	return p
}

// leavesQuorum reports whether a majority of the members is without a fault at all times.
func (p plan) leavesQuorum() bool {
	return !slices.ContainsFunc(p.faults, func(newest plannedFault) bool {
		hit := map[string]bool{}
		for _, f := range p.faults {
			if f.from <= newest.from && (f.until > newest.from || f.name == removal) {
				hit[f.member] = true
			}
		}
		return len(hit) > p.Members/2
	})
}

// play gives each API the same clients, so that their figures can be compared.
func (p plan) play(w *World, sum *totals) {
	w.SlowDisks(p.disk)
	w.Programs(3, 10*p.ElectionTimeout, 500*ms, allAPIs...)
	var readers, bursting []*Client
	for _, api := range allAPIs {
		busy, reader := w.Client(api), w.Client(api)
		busy.Timeout = 5 * second
		busy.Load("shared", 300*ms)
		busy.KeepSwapping("shared", second)
		busy.KeepCancelling("shared", second)
		reader.Watch("shared")
		reader.KeepReadingBack(reader.Name, 300*ms)
		if p.hasBursts {
			bursting = append(bursting, busy)
		}
		if api != Direct {
			readers = append(readers, reader)
		}
	}
	foreign := w.Client(Direct)
	foreign.isForeign = true
	foreign.KeepWriting("foreign", 2*p.disk+20*ms)
	w.Sleep(second)
	time.AfterFunc(p.faults[len(p.faults)-1].from+2*second, foreign.Finish) // it is most of a seed's work
	p.causeFaults(w, bursting)
	w.Sleep(10 * second)
	sum.add(p, w)
	p.playReturn(w, readers)
}

func (p plan) causeFaults(w *World, bursting []*Client) {
	type action struct {
		at time.Duration
		do func()
	}
	var actions []action
	for i, planned := range p.faults {
		var f *Fault
		actions = append(actions, action{planned.from, func() {
			sendBurst(w, bursting)
			f = planned.cause(w, w.Member(planned.member))
			if i == len(p.faults)-1 {
				sendLargeWrites(bursting)
			}
		}}, action{planned.until, func() {
			if f != nil {
				w.checkWatchesDuring(f)
				f.End()
			}
		}})
	}
	slices.SortFunc(actions, func(a, b action) int { return cmp.Compare(a.at, b.at) })
	began := time.Now()
	for _, a := range actions {
		w.Rest(time.Until(began.Add(a.at)))
		a.do()
	}
}

// sendBurst leaves writes at all stages of their way. They take a few milliseconds, so a fault would rarely hit one.
func sendBurst(w *World, clients []*Client) {
	for range 4 {
		for _, c := range clients {
			c.work(put, "shared")
		}
		w.Sleep(time.Duration(w.random.Int64N(int64(3 * ms))))
	}
}

// sendLargeWrites sends more than fits into a replay buffer, and together about half of a connection's window.
func sendLargeWrites(clients []*Client) {
	time.AfterFunc(200*ms, func() {
		for _, c := range clients {
			for _, size := range []int{16, 60, 60, 60, 60, 60, 60, 60, 100} {
				c.work(put, strings.Repeat("k", size<<10))
			}
		}
	})
}

// playReturn lets the readers return to a preferred member that they have left, and that now lags behind.
func (p plan) playReturn(w *World, readers []*Client) {
	preferred := w.Member(cmp.Or(p.Prefer, p.Beside))
	if preferred == nil || !preferred.IsServing() || readers[0].GetLocal("shared").Wait().Member == preferred {
		return
	}
	for _, c := range w.clients {
		if !slices.Contains(readers, c) {
			c.Finish()
		}
	}
	w.SlowDisk(preferred, harmlessDelay)
	w.Sleep(70 * second)
}

// totals adds up the figures of many seeds.
type totals struct {
	mu                 sync.Mutex
	withQuorum, others total
}

type total struct {
	seeds   int
	figures [3]Figures // in the order of allAPIs
}

func (ts *totals) add(p plan, w *World) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	var one total
	sum := &ts.others
	if p.leavesQuorum() {
		sum = &ts.withQuorum
	}
	sum.seeds++
	for i, api := range allAPIs {
		one.figures[i] = w.Figures(api)
		sum.figures[i].Add(one.figures[i])
	}
	var faults []string
	for _, f := range p.faults {
		faults = append(faults, f.member+": "+f.name)
	}
	if !p.leavesQuorum() {
		faults = append(faults, "no quorum")
	}
	w.Logf("%s%v", strings.Join(faults, ", "), one)
}

func (ts *totals) String() string {
	return fmt.Sprintf("%d seeds that leave a quorum:%v\n%d other seeds:%v", ts.withQuorum.seeds, ts.withQuorum, ts.others.seeds, ts.others)
}

func (t total) String() (text string) {
	for i, api := range allAPIs {
		text += fmt.Sprintf("\n  %-6s  %v", api, t.figures[i])
	}
	return text
}
