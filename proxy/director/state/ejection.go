package state

import (
	"errors"
	"slices"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

// A member may pass its checks while one kind of call fails there. It is then ejected for that kind:
//
//	at a member, with no success of that kind in between           | it is ejected until
//	---------------------------------------------------------------+-------------------------------------------------
//	a call fails or waits, the member answers a linearizable read, | timers.MinEjection has passed; after that, one
//	  and two later calls fail or wait, too                        |   failure ejects it for twice as long
//	the same for a renewal, and a later one or the proxy's own     | the proxy's own keep-alive works there
//	the member doesn't have the API                                | its link ends
//	its JSON gateway can't reach it                                | timers.ShortEjection has passed
//
// The read shows that the failures aren't due to an election. New calls of that kind go to other members. If such a
// call works there, the ejection is confirmed: its clients move with all their calls, and the log and the status name
// the member. If the calls fail at all members, all are equal again.

const laterFailures = 2

// Kind is a kind of call. The v2 API uses the gRPC calls that do the same.
type Kind struct {
	API  stats.API
	Call policy.Call
}

// name returns the call as in the metrics, or "" for requests that are no call of the v3 API.
func (k Kind) name() string {
	if k.Call == 0 || k.API == stats.V2 {
		return ""
	}
	return k.Call.String()
}

// failure records that the last call of one kind at an endpoint has failed.
type failure struct {
	endpoint    ID
	kind        Kind
	why         member.Failure
	since       time.Time
	isEjected   bool
	isConfirmed bool
	countsAfter time.Time // calls that began later count as new failures; zero before the read
	probe       ProbeID
}

// counts reports whether another failure brings the ejection closer.
func (f *failure) counts(c CallFailed) bool {
	return !f.isEjected && (f.probe == 0 || !f.countsAfter.IsZero()) && c.Began.After(f.countsAfter)
}

// ejection is a failure with its schedule. A zero time never comes.
type ejection struct {
	failure
	missing int           // how many more failures cause the ejection
	length  time.Duration // the duration of the latest ejection

	renewAt, readmitAt, forgetAt time.Time
}

type (
	// CallFailed reports a call that has failed at a member, is overdue there, or whose client has given up. It is
	// only needed if Snapshot.AwaitsFailure says so.
	CallFailed struct {
		Endpoint ID
		Kind     Kind
		Why      member.Failure
		Began    time.Time
	}
	// CallUnsupported reports that the member doesn't have the call's API.
	CallUnsupported struct {
		Endpoint ID
		Kind     Kind
		Why      member.Failure
	}
	// GatewayLost reports that the member's JSON gateway can't reach the member. A stopping etcd closes its client URLs
	// one after another, so ours may pass its checks for seconds after the gateway's has closed.
	GatewayLost struct {
		Endpoint ID
		Kind     Kind
	}
	// CallServed reports a success. It is only needed if Snapshot.AwaitsSuccess says so.
	CallServed struct {
		Endpoint ID
		Kind     Kind
	}
)

func (f CallFailed) apply(m *Machine) {
	e := m.find(f.Endpoint)
	if !m.snapshot.AwaitsFailure(f) {
		return
	}

	j := m.recordFailure(e, f.Kind, f.Why)
	if !j.counts(f) {
		return
	}

	j.forgetAt = m.now.Add(timers.MaxEjection)
	switch {
	case j.countsAfter.IsZero():
		m.start(&j.probe, e, m.promptProbe(Read), func(r Result) {
			switch {
			case r.Err != nil: // the calls may have failed because of an election, so they don't count
			case j.missing == 0:
				m.eject(e, j)
			default:
				j.countsAfter = m.now.Add(-r.Took)
				m.retryRenewal(e, j)
			}
		})
	default:
		j.countsAfter = f.Began
		j.missing--
		if j.missing == 0 {
			m.eject(e, j)
		}
	}
}

// retryRenewal sends the proxy's own renewal after a client's renewal has failed, because the client's stream may
// continue at another member.
func (m *Machine) retryRenewal(e *endpoint, j *ejection) {
	if j.kind.Call.Kind() == policy.KeepAlive {
		m.start(&j.probe, e, m.promptProbe(Renew), func(r Result) {
			if errors.Is(r.Err, ErrTimeout) {
				m.eject(e, j)
			}
		})
	}
}

func (u CallUnsupported) apply(m *Machine) {
	switch e := m.find(u.Endpoint); {
	case e == nil: // the endpoint has left the member list
	case e.link != nil: // only a restart, which ends the link, can add the API
		m.ejectUntil(m.recordFailure(e, u.Kind, u.Why), time.Time{})
	default:
		m.ejectUntil(m.recordFailure(e, u.Kind, u.Why), m.now.Add(timers.MinEjection))
	}
}

func (g GatewayLost) apply(m *Machine) {
	if e := m.find(g.Endpoint); e != nil && e.link != nil && !g.Kind.Call.MeansOneMember() {
		if j := m.recordFailure(e, g.Kind, member.Errors); !j.isEjected {
			m.ejectUntil(j, m.now.Add(timers.ShortEjection))
		}
	}
}

func (s CallServed) apply(m *Machine) {
	isKind := func(j *ejection) bool { return j.kind == s.Kind }
	for _, e := range m.endpoints {
		if e.id == s.Endpoint {
			m.clearEjections(e, isKind)
		} else if j := first(e.ejections, isKind); j != nil && j.isEjected && !j.isConfirmed {
			j.isConfirmed = true
			m.warn("calls fail at one member, their clients use others", "endpoint", e.String(),
				"api", s.Kind.API, "call", s.Kind.name(), "reason", j.why)
		}
	}
}

func (m *Machine) recordFailure(e *endpoint, kind Kind, why member.Failure) *ejection {
	j := first(e.ejections, func(j *ejection) bool { return j.kind == kind })
	if j == nil {
		j = &ejection{failure: failure{endpoint: e.id, kind: kind, since: m.now}, missing: laterFailures}
		if kind.Call.Kind() == policy.KeepAlive { // a lease has no time for more
			j.missing = 1
		}
		e.ejections = append(e.ejections, j)
	}
	j.why = why
	return j
}

// ejectUntil replaces the schedule.
func (m *Machine) ejectUntil(j *ejection, forgetAt time.Time) {
	m.cancel(&j.probe)
	*j = ejection{failure: j.failure, length: j.length, forgetAt: forgetAt}
	j.isEjected, j.countsAfter = true, time.Time{}
}

func (m *Machine) advanceEjections(e *endpoint) {
	for _, j := range e.ejections {
		if m.dueOrWakeIfSet(j.renewAt) {
			j.renewAt = time.Time{}
			m.probeRenewal(e, j, true)
		}
		if m.dueOrWakeIfSet(j.readmitAt) {
			j.isEjected, j.isConfirmed = false, false
			j.readmitAt, j.forgetAt = time.Time{}, m.now.Add(timers.MaxEjection)
		}
	}
	m.clearEjections(e, func(j *ejection) bool { return m.dueOrWakeIfSet(j.forgetAt) })
}

func (m *Machine) eject(e *endpoint, j *ejection) {
	isFirst := j.length == 0
	j.length = min(max(2*j.length, timers.MinEjection), timers.MaxEjection)
	m.ejectUntil(j, time.Time{})
	if j.kind.Call.Kind() == policy.KeepAlive {
		m.probeRenewal(e, j, isFirst) // if the calls have failed again, the probe may not show why
	} else {
		j.readmitAt = m.now.Add(j.length)
	}
}

// probeRenewal keeps the member ejected while it answers no keep-alive of the proxy. If the probe proves nothing, for
// example because of auth, the ejection has its usual length.
func (m *Machine) probeRenewal(e *endpoint, j *ejection, successCounts bool) {
	m.start(&j.probe, e, m.promptProbe(Renew), func(r Result) {
		switch {
		case errors.Is(r.Err, ErrTimeout):
			j.renewAt = m.now.Add(timers.ShortEjection)
		case r.Err == nil && successCounts:
			j.readmitAt = m.now
		default:
			j.readmitAt = m.now.Add(j.length)
		}
	})
}

func (m *Machine) clearEjections(e *endpoint, matches func(*ejection) bool) {
	e.ejections = slices.DeleteFunc(e.ejections, func(j *ejection) bool {
		isCleared := matches(j)
		if isCleared {
			m.cancel(&j.probe)
		}
		return isCleared
	})
}

// HasFailed reports whether the last call of this kind has failed at any member.
func (s *Snapshot) HasFailed(kind Kind) bool {
	return s.hasFailure(kind, func(*failure) bool { return true })
}

// IsEjected reports whether calls of this kind should avoid the endpoint.
func (s *Snapshot) IsEjected(id ID, kind Kind) bool {
	return s.hasFailure(kind, func(f *failure) bool { return f.endpoint == id && f.isEjected })
}

// FailingSince returns when the failures began that have last ejected a member for this kind, or the zero time. A
// missing API doesn't count.
func (s *Snapshot) FailingSince(kind Kind) (since time.Time) {
	for _, f := range s.failures {
		if f.kind == kind && f.isEjected && !f.isMissingAPI() {
			since = member.Later(since, f.since)
		}
	}
	return since
}

func (f *failure) isMissingAPI() bool { return f.why == member.NoAPI || f.why == member.OnlyGRPC }

// AwaitsFailure reports whether the event would change anything. Of thousands of calls that fail together, few do.
// None does at a member that fails its checks, or if no other member could serve the call.
func (s *Snapshot) AwaitsFailure(c CallFailed) bool {
	if s.Find(c.Endpoint).Link == 0 || c.Kind.Call == 0 || c.Kind.Call.MeansOneMember() {
		return false
	}
	return !s.hasFailure(c.Kind, func(f *failure) bool { return f.endpoint == c.Endpoint && f.why == c.Why && !f.counts(c) })
}

// sameEjections reports whether sessions would choose the same with both lists.
func sameEjections(a, b []failure) bool {
	isEjected := func(f failure) bool { return f.isEjected }
	return slices.EqualFunc(Filter(a, isEjected), Filter(b, isEjected), func(a, b failure) bool {
		return a.endpoint == b.endpoint && a.kind == b.kind && a.isConfirmed == b.isConfirmed
	})
}

// AwaitsSuccess reports whether CallServed would change anything.
func (s *Snapshot) AwaitsSuccess(id ID, kind Kind) bool {
	return s.hasFailure(kind, func(f *failure) bool { return f.endpoint == id || (f.isEjected && !f.isConfirmed) })
}

func (s *Snapshot) hasFailure(kind Kind, matches func(*failure) bool) bool {
	for i := range s.failures {
		if f := &s.failures[i]; f.kind == kind && matches(f) {
			return true
		}
	}
	return false
}

// FailingCalls returns the kinds of calls that fail at the endpoint, and work at another one.
func (s *Snapshot) FailingCalls(id ID) (list []member.FailingCall) {
	for _, f := range s.failures {
		if f.endpoint == id && f.isConfirmed {
			list = append(list, member.FailingCall{API: f.kind.API.String(), Call: f.kind.name(), Failure: f.why, Since: f.since})
		}
	}
	return list
}

// MissingAPIs returns the APIs that calls have found at none of the usable endpoints.
func (s *Snapshot) MissingAPIs() (names []string) {
	for _, api := range []stats.API{stats.JSON, stats.V2} {
		mayHaveIt := func(e *Status) bool {
			return e.IsUsable && !slices.ContainsFunc(s.failures, func(f failure) bool {
				return f.endpoint == e.ID && f.kind.API == api && f.isMissingAPI()
			})
		}
		if s.AnyUsable && !slices.ContainsFunc(s.Endpoints, mayHaveIt) {
			names = append(names, api.String())
		}
	}
	return names
}
