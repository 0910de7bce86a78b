package state

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"etcdops/proxy/director/timers"
	"etcdops/proxy/stats"
)

// When is a member slow?
//
// The clients' calls can't show that: they differ in size, and may all be at one member. So while they take long, the
// proxy runs races. Just after such a call, all members get the same linearizable read, which waits for the same disk,
// backlog and network. A member loses if it needs slowFactor times as long as two others, plus timers.SlowCall. A
// single faster member isn't enough, unless it is the only other member: it may be the leader, to which all proxies
// would then move.
//
//	a member                                     | is avoided until it has lost no race for
//	---------------------------------------------+------------------------------------------------------
//	has stalled in a check                       | timers.SlowPeriod
//	has lost most races for timers.SlowPeriod,   | timers.MinEjection, and twice as long each further time
//	  or stalls just after its clients' return   |
//
// At most half of the members are avoided, so clients whose own load makes a member slow don't move in circles. Races
// that nobody loses become rare, until calls take slowFactor times as long again.

const (
	slowFactor = 3
	minLosses  = 5 // the lost races that confirm a slow member, over timers.SlowPeriod or longer
	maxScore   = 3 // this many races in a row clear a member that isn't avoided yet
	retrials   = 6 // races in the time for which a slow member is avoided
)

// race is the schedule of the races. One runs at a time.
type race struct {
	cause   SlowCall             // its Endpoint is 0 between races
	startAt time.Time            // when the latest race begins, or has begun
	took    map[ID]time.Duration // the duration of each endpoint's read; nil until the reads have begun
	draws   [stats.Write + 1]draw
}

// draw records that one kind of call is equally slow at all members.
type draw struct {
	latency time.Duration
	backoff time.Duration
	until   time.Time
}

// lag is an endpoint's record in the races.
type lag struct {
	probe ProbeID
	last  loss
	trial
	slowUntil  time.Time     // zero unless the endpoint is avoided
	returnedAt time.Time     // when the endpoint last stopped being avoided
	length     time.Duration // the duration of the latest confirmed ejection
}

// trial is a series of races that an endpoint has mostly lost. The zero value is none.
type trial struct {
	since         time.Time
	kind          stats.Timed // Write if a race after a write was lost: only those show a slow disk
	losses, score int
	isConfirmed   bool
}

type loss struct {
	at              time.Time
	took, elsewhere time.Duration
}

func (l *lag) isSlow() bool { return !l.slowUntil.IsZero() }

// SlowCall reports that a call is sent to a member at which such calls have recently had this latency. It is only
// needed if Snapshot.AwaitsSlowCall says so.
type SlowCall struct {
	Endpoint ID
	Kind     stats.Timed
	Latency  time.Duration
}

// AwaitsSlowCall reports whether the event would begin a race.
func (s *Snapshot) AwaitsSlowCall(c SlowCall) bool { return c.Latency >= s.raceAbove[c.Kind] }

func (c SlowCall) apply(m *Machine) {
	if m.snapshot.AwaitsSlowCall(c) {
		m.race.cause, m.race.startAt = c, m.now.Add(timers.SendLag)
	}
}

// raceThresholds returns the latency from which a call of each kind begins a race. During a trial, quick calls do so,
// too, because the clients may have left the member.
func (m *Machine) raceThresholds() [stats.Write + 1]time.Duration {
	above := [...]time.Duration{math.MaxInt64, math.MaxInt64, math.MaxInt64}
	r, runners := &m.race, m.runners()
	if len(runners) < 2 || r.cause.Endpoint != 0 || m.isOverBudget() || !m.dueOrWake(r.startAt.Add(timers.RaceInterval)) {
		return above
	}
	suspects := Filter(runners, func(e *endpoint) bool { return e.lag.losses > 0 })
	for _, kind := range []stats.Timed{stats.Read, stats.Write} {
		isDue := func(e *endpoint) bool {
			return kind >= e.lag.kind && (!e.lag.isConfirmed || m.dueOrWake(r.startAt.Add(e.lag.length/retrials)))
		}
		switch {
		case slices.ContainsFunc(suspects, isDue):
			above[kind] = 0
		case len(suspects) > 0: // a trial is running, and needs no race of this kind now
		case m.dueOrWake(r.draws[kind].until):
			above[kind] = timers.SlowCall
		default:
			above[kind] = max(timers.SlowCall, slowFactor*r.draws[kind].latency)
		}
	}
	return above
}

// runners returns the endpoints that take part in races.
func (m *Machine) runners() []*endpoint {
	return Filter(m.endpoints, func(e *endpoint) bool { return e.state == Serving && e.link != nil })
}

func (m *Machine) advanceRace() {
	r := &m.race
	if r.cause.Endpoint == 0 || !m.dueOrWake(r.startAt) {
		return
	}
	if r.took == nil {
		m.startRace()
	}
	if !slices.ContainsFunc(m.endpoints, func(e *endpoint) bool { return e.lag.probe != 0 }) {
		m.judgeRace()
		r.cause, r.took = SlowCall{}, nil
	}
}

func (m *Machine) startRace() {
	m.race.took = map[ID]time.Duration{}
	p := m.promptProbe(Read)
	for _, e := range m.runners() {
		m.start(&e.lag.probe, e, p, func(r Result) {
			if r.Err == nil {
				m.race.took[e.id] = r.Took
			} else if errors.Is(r.Err, ErrTimeout) {
				m.race.took[e.id] = p.Timeout
			}
		})
	}
}

// judgeRace only begins a trial for a member that gets new clients.
func (m *Machine) judgeRace() {
	r, isDraw := &m.race, true
	chosen := m.snapshot.Candidates(m.snapshot.Endpoints, nil)

	for _, e := range m.runners() {
		l := &e.lag
		result, isLost := m.raceResult(e)
		switch {
		case l.losses == 0 && !slices.Contains(chosen, m.snapshot.Find(e.id)):
			// The member has no trial and gets no new clients, so its result doesn't matter.
		case isLost:
			isDraw = false
			m.addLoss(e, result, r.cause.Kind)
		case l.score > 1:
			l.score--
		case !l.isSlow():
			l.trial = trial{}
		}
	}

	d := &r.draws[r.cause.Kind]
	if !isDraw || m.now.Sub(d.until) > timers.MinEjection {
		*d = draw{}
	}
	if isDraw && r.cause.Latency >= timers.SlowCall {
		d.latency, d.backoff = r.cause.Latency, min(max(2*d.backoff, timers.RaceInterval), timers.MaxEjection)
		d.until = m.now.Add(d.backoff)
		if r.cause.Kind == stats.Write || r.took[r.cause.Endpoint] > timers.SlowCall { // otherwise, the ranges are only large
			m.noteDraw()
		}
	}
}

// raceResult compares the endpoint with the second quickest of the other members. The endpoint's distance doesn't
// count, because an operator may prefer a far member on purpose.
func (m *Machine) raceResult(e *endpoint) (result loss, isLost bool) {
	others := map[string]time.Duration{}
	for _, other := range m.endpoints {
		if took, ok := m.race.took[other.id]; ok && other.name() != e.name() {
			others[other.name()] = min(took, cmp.Or(others[other.name()], took))
		}
	}
	if len(others) == 0 {
		return loss{}, false
	}
	result = loss{m.now, m.race.took[e.id], slices.Sorted(maps.Values(others))[min(1, len(others)-1)]}
	return result, result.took > slowFactor*(result.elsewhere+e.rtt.min)+timers.SlowCall
}

// onStall is called when the endpoint's check has waited for this time, and another member has needed much less.
func (m *Machine) onStall(e *endpoint, waited, elsewhere time.Duration) {
	m.info("member stalls, while another one answers", "endpoint", e.String())
	l, result := &e.lag, loss{m.now, waited, elsewhere}
	switch {
	case l.isSlow(), !m.mayAvoid(e): // the member is already avoided, or too few others would be left
	case m.now.Sub(l.returnedAt) < timers.WarmUp:
		m.confirmSlow(e, result)
	default:
		l.slowUntil = m.now
	}
	m.addLoss(e, result, stats.Read)
}

func (m *Machine) addLoss(e *endpoint, result loss, kind stats.Timed) {
	l := &e.lag
	l.last, l.since, l.kind = result, cmp.Or(l.since, m.now), max(l.kind, kind)
	l.losses, l.score = l.losses+1, min(l.score+1, maxScore)
	switch {
	case l.isConfirmed, l.losses < minLosses, m.now.Sub(l.since) < timers.SlowPeriod:
		// The member is already confirmed as slow, or it is too early to judge.
	case m.mayAvoid(e):
		m.confirmSlow(e, result)
	case !l.isSlow():
		l.trial = trial{}
	}

	if l.isConfirmed {
		jitter := time.Duration(m.random.Int64N(int64(l.length / retrials))) // so that proxies don't all return at once
		l.slowUntil = m.now.Add(l.length + jitter)
	} else if l.isSlow() {
		l.slowUntil = m.now.Add(timers.SlowPeriod)
	}
}

func (m *Machine) confirmSlow(e *endpoint, result loss) {
	l := &e.lag
	if m.now.Sub(l.returnedAt) > timers.MaxEjection {
		l.length = 0
	}
	l.isConfirmed, l.length = true, min(max(2*l.length, timers.MinEjection), timers.MaxEjection)
	m.warn("member is slow, its clients use others", "endpoint", e.String(),
		"read", result.took.Round(time.Millisecond), "read_elsewhere", result.elsewhere.Round(time.Millisecond))
}

// mayAvoid reports whether enough other members would be left.
func (m *Machine) mayAvoid(e *endpoint) bool {
	all, avoided := map[string]bool{e.name(): true}, map[string]bool{e.name(): true}
	for _, other := range m.runners() {
		all[other.name()] = true
		if other.lag.isSlow() {
			avoided[other.name()] = true
		}
	}
	return 2*len(avoided) <= len(all)
}

// advanceLag ends a trial that has had no recent loss. A trial that isn't confirmed also ends when the member fails,
// because timers.WarmUp then applies.
func (m *Machine) advanceLag(e *endpoint) {
	l := &e.lag
	if l.losses == 0 {
		return
	}
	if (!l.isConfirmed && e.state != Serving) || m.dueOrWake(cmp.Or(l.slowUntil, l.last.at.Add(timers.MinEjection))) {
		if l.isConfirmed && e.state == Serving {
			m.info("member is no longer avoided as slow", "endpoint", e.String())
		}
		if l.isSlow() && e.state == Serving {
			l.returnedAt = m.now
		}
		l.trial, l.slowUntil = trial{}, time.Time{}
	}
}
