// Package state is the director's state machine. It has no I/O, goroutines or clock: call [Machine.Step] with the
// time and an [Event], perform the actions that it returns, and give its [Snapshot] to the requests.
//
//	endpoint.go   the states of a member, and what changes them
//	list.go       the member list; fallback.go has the URLs that serve while no advertised one does
//	check.go      when a member is checked, and what follows from the result
//	link.go       the connection for probes
//	drain.go      when the open calls at a failed member end
//	hold.go       when a write waits; stop.go follows a member that stops
//	ejection.go   kinds of calls that fail at a healthy member
//	slow.go       members that take much longer than the others
//	budget.go     how many quorum reads a cluster gets that is slow everywhere
//	catchup.go    the read before a client moves
//	defrag.go     one defragmentation at a time
//	picker.go     which members are best
//
// Each mechanism has handlers for its events, and an advance method, which runs after every event and does what is due.
// There are no timers to start or stop: Machine.dueOrWake notes the earliest time that a rule still waits for.
package state

import (
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"etcdops/discover/member"
)

// Config has the settings of a machine.
type Config struct {
	// FailureWait is the time until a failed member is checked again. It grows to 30 s.
	FailureWait time.Duration
	// CheckTimeout replaces the base of timers.CheckTimeout, unless it is 0. It is for tests on a busy machine.
	CheckTimeout time.Duration
	Prefer       Preference
}

// Machine owns all that the proxy knows about its members. It isn't safe for concurrent use.
type Machine struct {
	config Config
	random *rand.Rand

	// These belong to the current step.
	now     time.Time
	usage   map[ID]Usage
	actions []Action
	wakeAt  time.Time

	members   []member.Member
	endpoints []*endpoint // shuffled at each update
	removed   []*endpoint // no longer listed, but still in use
	fallback  fallback
	stops     []*stop
	defrag    defrag
	race      race
	budget    budget
	pausedAt  time.Time // zero unless the proxy is paused
	probes    map[ProbeID]func(Result)

	lastID      uint64 // the latest ID that an endpoint, a probe or a hold has got
	lastStop    *hold  // see Snapshot.LastStop
	listVersion uint64
	catchUps    uint64

	loggedOutage     bool
	loggedDuplicates map[string]bool // "URL member"
	snapshot         *Snapshot
}

// Output is the result of a step.
type Output struct {
	// Snapshot is the same pointer as before if nothing in it has changed. Publish it before performing the actions.
	Snapshot *Snapshot
	Actions  []Action
	// WakeAt is when the machine needs a Tick, or the zero time.
	WakeAt time.Time
}

// New returns a machine without members. It uses random to shuffle them and for jitter.
func New(config Config, random *rand.Rand) *Machine {
	return &Machine{config: config, random: random, probes: map[ProbeID]func(Result){}, snapshot: &Snapshot{}}
}

// Step handles an event. usage has the current counters of the endpoints.
func (m *Machine) Step(now time.Time, usage map[ID]Usage, event Event) Output {
	m.creditCalls(usage)
	m.now, m.usage, m.actions = now, usage, nil
	event.apply(m)
	for before := -1; before != len(m.actions); { // what one rule has done may make another one due
		before, m.wakeAt = len(m.actions), time.Time{}
		m.advance()
	}
	m.updateSnapshot()
	return Output{m.snapshot, m.actions, m.wakeAt}
}

func (m *Machine) advance() {
	m.advanceFallback()
	m.advanceStops()
	m.advanceDefrag()
	m.advanceRace()
	for _, e := range m.endpoints {
		if e.state == Removed { // a rule for an earlier endpoint has just removed this fallback
			continue
		}
		m.advanceLink(e)
		m.advanceFailover(e)
		m.advanceDrain(e)
		m.advanceHold(e)
		m.advanceEjections(e)
		m.advanceCatchUp(e)
		m.advanceCheck(e)
		m.advanceLag(e)
	}
	m.advanceRemoved()
}

// dueOrWake reports whether a time has come. If not, the step's output asks for a Tick no later than then.
func (m *Machine) dueOrWake(at time.Time) bool {
	if !at.After(m.now) {
		return true
	}
	m.wakeBy(at)
	return false
}

func (m *Machine) wakeBy(at time.Time) {
	if m.wakeAt.IsZero() || at.Before(m.wakeAt) {
		m.wakeAt = at
	}
}

// dueOrWakeIfSet is like dueOrWake, but the zero time never comes.
func (m *Machine) dueOrWakeIfSet(at time.Time) bool { return !at.IsZero() && m.dueOrWake(at) }

// start starts a probe at the endpoint, on its link if it has one. running holds the probe's ID until handle gets the
// result. If running already holds a probe, that probe is cancelled.
func (m *Machine) start(running *ProbeID, e *endpoint, p Probe, handle func(Result)) {
	m.cancel(running)
	p.ID = ProbeID(m.newID())
	p.Endpoint = e.id
	p.Link = e.linkID()
	p.RTT = e.rtt.estimate()
	*running = p.ID
	m.probes[p.ID] = func(r Result) {
		*running = 0
		handle(r)
	}
	m.chargeProbe(e, p.Question)
	m.do(p)
}

// cancel ends a probe, if one is running, and ignores its result.
func (m *Machine) cancel(running *ProbeID) {
	if *running != 0 {
		m.do(CancelProbe{ID: *running})
		delete(m.probes, *running)
		*running = 0
	}
}

func (m *Machine) do(a Action) { m.actions = append(m.actions, a) }

func (m *Machine) info(message string, args ...any) { m.do(Log{slog.LevelInfo, message, args}) }

func (m *Machine) warn(message string, args ...any) { m.do(Log{slog.LevelWarn, message, args}) }

func (m *Machine) newID() uint64 {
	m.lastID++
	return m.lastID
}

// find returns a listed endpoint, or nil.
func (m *Machine) find(id ID) *endpoint {
	return first(m.endpoints, func(e *endpoint) bool { return e.id == id })
}

// first returns the first element that matches, or nil.
func first[T any](list []*T, matches func(*T) bool) *T {
	if i := slices.IndexFunc(list, matches); i >= 0 {
		return list[i]
	}
	return nil
}

// Filter returns a new list with the elements that match.
func Filter[T any](list []T, matches func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(v T) bool { return !matches(v) })
}
