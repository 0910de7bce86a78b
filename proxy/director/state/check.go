package state

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/proxy/director/timers"
)

// check is the schedule of an endpoint's checks. Only one check runs at a time, and none runs periodically at a serving
// member: a check is a quorum read.
type check struct {
	probe      ProbeID
	passed     ProbeID // the latest check that has passed
	began      time.Time
	comparison *comparison // nil unless the running check is slow

	isWanted     bool      // the next check begins as soon as possible
	isRecheck    bool      // the next check follows an outage of all members; see Status.IsRechecking
	isRequested  bool      // a check begins at requestedAt
	requestedAt  time.Time // the due time of the latest check that calls have requested
	backoffUntil time.Time // zero while the endpoint serves
	failingSince time.Time
}

// comparison asks the other members for a linearizable read. If none answers, there is no quorum, and clients may as
// well stay. If one answers, the checked member soon counts as stalled, and its check gets only a little more time.
type comparison struct {
	reads      []ProbeID
	isAnswered bool
	isUrgent   bool // see Unacknowledged

	// These are set at the first answer.
	answeredAt time.Time
	took       time.Duration
	stored     uint64 // the checked member's Usage.Stored

	usual                  time.Duration // the checked member's highest Usage.UsualDelay since then
	isStalled, isCancelled bool
}

type (
	// CallOverdue reports that a member has owed an answer since that time, which is unusually long for it. It is only
	// needed if Status.AwaitsOverdue says so.
	CallOverdue struct {
		Endpoint ID
		Since    time.Time
	}
	// CheckRequested reports that a call has failed, still waits, or has succeeded unexpectedly. Such checks are rate-limited.
	CheckRequested struct{ Endpoint ID }
	// CheckNow asks for a check without that limit. The ID 0 means all endpoints.
	CheckNow struct{ Endpoint ID }
	// Unacknowledged reports that the member's machine acknowledges nothing, and that a lease can't wait for the check's
	// timeout. The running check fails now if another member has answered meanwhile.
	Unacknowledged struct{ Endpoint ID }
	// LoopDetected reports that a call has come back from the endpoint.
	LoopDetected struct{ Endpoint ID }
	// ExitSeen reports the error "server stopped". A removed member gives no other notice, and fails all writes.
	ExitSeen struct{ Endpoint ID }
)

// AwaitsOverdue reports whether CallOverdue would begin a check. One check covers all calls that were sent before it.
func (e *Status) AwaitsOverdue(since time.Time) bool {
	return e.State == Serving && !e.isChecking && !e.CheckedFrom.After(since)
}

// IsHanging reports whether the last check has timed out. Such a member may only pause, and still know its tokens.
func (e *Status) IsHanging() bool { return errors.Is(e.Reason, ErrTimeout) }

func (o CallOverdue) apply(m *Machine) {
	if e := m.find(o.Endpoint); e != nil && m.status(e).AwaitsOverdue(o.Since) {
		e.check.isWanted = true
	}
}

func (r CheckRequested) apply(m *Machine) {
	if e := m.find(r.Endpoint); e != nil {
		m.requestCheck(e)
	}
}

func (c CheckNow) apply(m *Machine) {
	for _, e := range m.endpoints {
		if c.Endpoint == 0 || c.Endpoint == e.id {
			e.check.isWanted = true
		}
	}
}

func (u Unacknowledged) apply(m *Machine) {
	if e := m.find(u.Endpoint); e != nil && e.check.comparison != nil {
		e.check.comparison.isUrgent = true
	}
}

func (l LoopDetected) apply(m *Machine) {
	if e := m.find(l.Endpoint); e != nil && e.state != Looping {
		m.setHealth(e, loopDetected, ErrLoop)
		e.check.isWanted = true
	}
}

func (x ExitSeen) apply(m *Machine) {
	if e := m.find(x.Endpoint); e != nil && e.link != nil {
		m.setHealth(e, exitSeen, ErrGone)
		m.replaceLink(e)
	}
}

// requestCheck does nothing for an endpoint that isn't in use, because such an endpoint is checked after its backoff.
// It also does nothing if the budget is used up and calls usually wait for a second. An open call then causes the check
// when the call is overdue.
func (m *Machine) requestCheck(e *endpoint) {
	c, u := &e.check, m.total()
	if e.state == Serving && m.usage[e.id].OpenCalls > 0 && m.snapshot.CheckDelay(max(u.RecentRead, u.RecentWrite)) > timers.Overdue {
		return
	}
	if !c.isRequested && (m.isUsable(e) || !m.anyUsable()) {
		c.isRequested = true
		c.requestedAt = member.Later(m.now, c.requestedAt.Add(min(m.config.FailureWait, timers.RequestedCheckInterval)))
	}
}

// recheck checks an endpoint that has probably recovered together with another one.
func (e *endpoint) recheck() { e.check.isWanted, e.check.isRecheck = true, true }

// isRechecking is explained at Routing.IsRechecking.
func (e *endpoint) isRechecking() bool { return e.check.isRecheck && e.drain == nil }

func (m *Machine) advanceCheck(e *endpoint) {
	c := &e.check
	if c.isRequested && m.dueOrWake(c.requestedAt) {
		c.isRequested, c.isWanted = false, true
	}
	switch {
	case c.probe != 0:
		m.advanceComparison(e)
	case m.dueOrWakeIfSet(c.backoffUntil):
		m.transition(e, loopExpired)
		m.startCheck(e)
	case c.isWanted:
		m.startCheck(e)
	}
}

func (m *Machine) startCheck(e *endpoint) {
	e.check.isWanted, e.check.began = false, m.now
	if e.link != nil && e.link.isDefragmenting {
		m.onCheck(e, Result{})
		return
	}
	m.start(&e.check.probe, e, Probe{Question: Check, Timeout: m.checkTimeout(e)}, func(r Result) { m.onCheck(e, r) })
}

func (m *Machine) checkTimeout(e *endpoint) time.Duration {
	return m.config.CheckTimeoutAt(e.rtt.estimate())
}

// CheckTimeoutAt returns the timeout for a check of a member with this round-trip time.
func (c Config) CheckTimeoutAt(rtt time.Duration) time.Duration {
	timeout := timers.CheckTimeout
	timeout.Base = cmp.Or(c.CheckTimeout, timeout.Base)
	return timeout.At(rtt)
}

// advanceComparison spares the other members once the endpoint is drained: they have nothing more to show.
func (m *Machine) advanceComparison(e *endpoint) {
	switch c := e.check.comparison; {
	case c == nil && e.drain == nil && m.dueOrWake(e.check.began.Add(e.scale(timers.SlowProbe))):
		m.startComparison(e)
	case c != nil && c.isAnswered && !c.isCancelled:
		m.judgeComparison(e, c)
	}
}

// judgeComparison follows the member's usual delay, because on slow disks a burst makes all writes take longer.
func (m *Machine) judgeComparison(e *endpoint, c *comparison) {
	c.usual = max(c.usual, m.usage[e.id].UsualDelay)
	isLate := func(minDelay timers.Scaled) bool {
		return m.dueOrWake(c.answeredAt.Add(max(e.scale(minDelay), c.usual, 4*c.took))) // on a busy machine, all are slow
	}
	switch {
	case !c.isStalled && e.state == Serving && isLate(timers.MinOverdue):
		c.isStalled = true
		m.onStall(e, m.now.Sub(e.check.began), c.took)
	case c.isUrgent, isLate(timers.PromptOnNewConn):
		c.isCancelled = true
		m.do(CancelProbe{e.check.probe, ErrOthersAnswer})
	}
}

func (m *Machine) startComparison(e *endpoint) {
	c := &comparison{reads: make([]ProbeID, len(m.endpoints))}
	e.check.comparison = c
	for i, other := range m.endpoints {
		hasLink := other.link != nil
		if other == e || (!hasLink && (e.state != Serving || other.state == Looping)) {
			continue
		}
		m.start(&c.reads[i], other, Probe{Question: Read, IsComparison: true, Timeout: m.checkTimeout(other)}, func(r Result) {
			if r.Err != nil {
				return
			}
			if !hasLink { // it has come back since its last check
				other.check.isWanted = true
			}
			if !c.isAnswered {
				c.isAnswered = true
				c.answeredAt = m.now
				c.took = r.Took
				c.stored = m.usage[e.id].Stored
			}
		})
	}
}

// isStalled reports whether the endpoint still owes a check's read, well after another endpoint has answered a later
// read.
func (e *endpoint) isStalled() bool { return e.check.comparison != nil && e.check.comparison.isStalled }

// cancelCheck ends the running check and its comparison.
func (m *Machine) cancelCheck(e *endpoint) {
	m.cancel(&e.check.probe)
	if c := e.check.comparison; c != nil {
		for i := range c.reads {
			m.cancel(&c.reads[i])
		}
	}
	e.check.comparison = nil
}

func (m *Machine) onCheck(e *endpoint, r Result) {
	compared := cmp.Or(e.check.comparison, &comparison{})
	if r.Err == nil && r.Took > e.scale(timers.SlowProbe) && (!compared.isAnswered || compared.took > timers.SlowCall) {
		m.noteDraw()
	}
	m.cancelCheck(e)

	// Frozen members may still count as serving, but the comparison has just got no answer from them.
	nobodyReads := r.Reached && errors.Is(r.Err, ErrTimeout) && !compared.isAnswered && e.drain == nil
	isUnchecked := func(other *endpoint) bool { return other != e && other.state == Serving && other.check.probe == 0 }
	switch {
	case nobodyReads && e.state == Serving && slices.ContainsFunc(m.endpoints, isUnchecked):
		// In a long election, this member is no worse than the unchecked ones. If it failed alone, its clients would go
		// to them.
		m.do(Record{e.id, SawOutage, e.check.began})
		CheckNow{}.apply(m)
		return
	case r.Err != nil:
		m.dropLink(e)
	case r.OpenedLink:
		m.adoptLink(e, r)
	case e.link != nil:
		e.link.probedAt = m.now
	}

	// A member that still stores writes has a backlog. A drain would give the writes in that backlog an unknown
	// outcome.
	if isSilence(r.Err) && compared.isAnswered && compared.stored == m.usage[e.id].Stored {
		m.startDrain(e, r.Err)
	}

	switch {
	case errors.Is(r.Err, ErrLoop):
		m.setHealth(e, loopDetected, r.Err)
	case errors.Is(r.Err, ErrDefragmenting), e.link != nil && e.link.isDefragmenting:
		m.setHealth(e, defragAnnounced, ErrDefragmenting)
	case r.Err == nil:
		m.setHealth(e, checkPassed, nil)
		m.do(Record{e.id, SawServing, m.now})
		m.recordRead(e, r)
		e.check.passed = r.Probe
		e.facts.CheckedFrom, e.facts.CheckTook = e.check.began, r.Took
		return
	case r.Reached:
		m.setHealth(e, readFailed, r.Err)
	default:
		m.setHealth(e, pingFailed, r.Err)
	}

	m.drainAfterFailedCheck(e)
	e.facts.FailedChecks++
	m.do(Record{e.id, SawFailure, e.check.began})
	if nobodyReads || m.outage() != nil {
		m.do(Record{e.id, SawOutage, e.check.began})
	}
}

// setHealth applies what a check or a call has shown about an endpoint.
func (m *Machine) setHealth(e *endpoint, t trigger, reason error) {
	bestBefore, reasonBefore := m.bestRank(), e.reason
	if t == checkPassed || !e.check.isWanted { // otherwise, this check has begun during the outage
		e.check.isRecheck = false
	}
	if !m.transition(e, t) {
		return
	}

	e.reason = nil
	if reason != nil {
		e.reason = &reasonError{reason}
	}
	if e.state == Serving && bestBefore < fullyWorks {
		for _, other := range m.endpoints { // they may have a leader again, too
			if other.state.rank() == mayAnswer || (bestBefore == unusable && isNoResponse(other.reason)) {
				other.recheck()
			}
		}
	}

	m.advanceFallback()
	m.updateDrains(e)
	m.scheduleBackoff(e)
	m.logHealth(e, reasonBefore)
}

// scheduleBackoff waits as long as the endpoint has been failing, which doubles the backoff at each check.
func (m *Machine) scheduleBackoff(e *endpoint) {
	c := &e.check
	switch {
	case e.state == Serving:
		c.backoffUntil, c.failingSince = time.Time{}, time.Time{}
		return
	case e.state == Looping:
		c.backoffUntil = m.now.Add(timers.LoopBackoff)
		return
	case c.failingSince.IsZero() || !m.anyUsable():
		c.failingSince = m.now
	}
	wait := max(min(m.now.Sub(c.failingSince), timers.MaxCheckBackoff), m.config.FailureWait, timers.MinCheckBackoff)
	jitter := time.Duration(m.random.Int64N(int64(wait / 2))) // so that proxies don't all check at the same time
	c.backoffUntil = m.now.Add(wait + jitter)
}

// logHealth logs a change of health, but not each new way in which a member doesn't respond.
func (m *Machine) logHealth(e *endpoint, reasonBefore error) {
	switch {
	case e.state == Serving:
		if e.loggedDown {
			m.info("endpoint up again", "endpoint", e.String())
		}
		if m.loggedOutage {
			m.info("writes work again", "health", m.tally())
		}
		e.loggedDown, m.loggedOutage = false, false
	case m.isUsable(e), e.state == Removed:
		// The endpoint still gets calls because none is better, or its removal has been logged.
	case e.loggedDown && (isNoResponse(e.reason) || reasonBefore.Error() == e.reason.Error()):
		// The failure has been logged, and the new reason adds nothing.
	case e.state == Looping:
		e.loggedDown = true
		m.warn("loop detected, endpoint not used", "member", e.member.Name, "url", e.url, "hint", e.advertiser().AdvertiseHint(e.url))
	default:
		e.loggedDown = true
		fields := []any{"endpoint", e.String(), "error", e.reason}
		if wrong, ok := errors.AsType[*member.WrongClusterError](e.reason); ok && wrong.Fork != "" {
			fields = append(fields, "hint", wrong.Hint(""))
		}
		m.warn("endpoint down", fields...)
	}

	if outage := m.outage(); outage != nil && !m.loggedOutage {
		m.loggedOutage = true
		m.warn("no member can serve writes", "health", m.tally(), "error", outage,
			"hint", prose.Text("to see the members, run: `etcdops proxy members`"))
	}
}

// advertiser returns the member that advertises the URL, for hints. A fallback has none.
func (e *endpoint) advertiser() member.Member {
	if e.isFallback {
		return member.Member{}
	}
	return e.member
}

// outage returns why no member answers linearizable reads, or nil if one may.
func (m *Machine) outage() (reason error) {
	for _, e := range m.endpoints {
		if e.reason == nil {
			return nil
		}
		if reason == nil || e.state.hasAnswered() {
			reason = e.reason
		}
	}
	return reason
}
