package director

import (
	"cmp"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/stats"
)

// When does a write need a leader check?
//
// A dead leader closes no connection, and a write that is forwarded to it is lost. So a linearizable read goes first,
// unless the member has just shown that it has a leader, by answering a write or such a read. Where that read would be
// expensive or useless, it is only made after a write was overdue. state/hold.go has the waiting.
//
// A hold and its probe cost twice the CPU time of the write itself. So where the read is prompt, the gRPC relay repeats the
// last probe's read inline. That only adds evidence: whatever the answer, the write is then picked like any other.

// leaderEvidence is what an endpoint's answers have shown about its leader.
type leaderEvidence struct {
	seenAt    atomicTime
	overdueAt atomicTime     // when a write was last found overdue, while no other one was answered
	readCost  atomicDuration // the usual time for the proxy's read
	slowUntil atomicTime     // see extendSlowSpell
}

// WhyNoLeaderCheck returns "" if writes at the endpoint are checked.
func (e *Endpoint) WhyNoLeaderCheck() member.NoCheck {
	return e.whyNoLeaderCheck(e.d.current(), time.Now())
}

func (e *Endpoint) whyNoLeaderCheck(v *view, now time.Time) member.NoCheck {
	switch s := v.status(e); {
	case v.HasOneVoter:
		return member.OneVoter
	case e.d.SkipLeaderCheck:
		return member.Skipped
	case s.LogsReads:
		return member.LogsReads
	case s.RTT > timers.NearRTT:
		return member.Far
	case e.leader.readCost.get() > e.maxReadCost(), e.leader.isInSlowSpell(now):
		return member.SlowReads
	}
	return ""
}

// maxReadCost returns the most that the check may usually add to a write.
func (e *Endpoint) maxReadCost() time.Duration {
	return min(max(e.pace[stats.Write].mean.get(), timers.CheapLeaderCheck), timers.MaxLeaderCheck)
}

// lacksLeaderEvidence treats an answer as evidence of a leader for as long as a write usually takes. A busy member
// answers in batches, which are up to that far apart. About as many writes arrive in that time as are open, and a dead
// leader loses the open ones anyway.
func (e *Endpoint) lacksLeaderEvidence(v *view, now time.Time) bool {
	l := &e.leader
	if l.seenAt.age(now) <= min(max(e.pace[stats.Write].mean.get(), timers.MinLeaderSeenTTL), timers.MinOverdue.Base) {
		return false
	}
	return e.whyNoLeaderCheck(v, now) == "" || l.overdueAt.get().After(l.seenAt.get())
}

func (l *leaderEvidence) isInSlowSpell(now time.Time) bool { return l.slowUntil.age(now) < 0 }

// extendSlowSpell suspends the checks after a slow answer, for a few times its latency or the usual delay, so that some
// quicker answers in between don't end the spell. A slow read begins the spell, and only slow writes continue it. So a
// cluster that has become slow delays writes only once, and a hiccup has no lasting effect.
func (l *leaderEvidence) extendSlowSpell(now time.Time, latency, usual time.Duration) {
	if latency > timers.MinOverdue.Base {
		l.slowUntil.set(member.Later(l.slowUntil.get(), now.Add(3*min(max(latency, usual), timers.Overdue))))
	}
}

// leaderCheck is the one check for which a write waits at an endpoint.
type leaderCheck struct {
	at   *Endpoint // the check's endpoint; nil until the write has picked one
	hold uint64    // the ID of the check's hold; 0 if the write needs none
}

// MarkSerializable records that the call is a Txn that needs no leader after all.
func (c *Call) MarkSerializable() { c.isSerializable.Store(true) }

func (c *Call) needsLeader() bool { return c.IsWrite && !c.isSerializable.Load() }

// needsLeaderCheck reports whether the call has to begin a leader check. A member that has failed its health check
// needs none: it only gets writes because no other member is better.
func (c *Call) needsLeaderCheck(v *view, e *Endpoint, now time.Time) bool {
	if !c.needsLeader() || c.check.at == e {
		return false
	}
	s := v.status(e)
	return s.State == state.Serving && v.HoldAt(s, true) == nil && e.lacksLeaderEvidence(v, now)
}

// joinLeaderCheck chooses the write's check. While a member stops, it is too early to choose.
func (c *Call) joinLeaderCheck(v *view, e *Endpoint) {
	switch h := v.HoldAt(v.status(e), true); {
	case c.check.at == e: // the write already has its check at this endpoint
	case h == nil:
		c.check = leaderCheck{at: e}
	case h.Endpoint != 0:
		c.check = leaderCheck{e, h.ID}
	}
}

// InlineCheck returns where a relay may make the leader check of a call that TryPick has refused, or nil. While another
// write is open, that write's answer may come before the check's, and only a hold would notice.
func (c *Call) InlineCheck() (*Endpoint, state.LeaderRead) {
	v, now := c.options.Director.current(), c.Began
	e := c.Session.tryPick(v, c.routedKind(v), false)
	switch {
	case e == nil, !c.needsLeaderCheck(v, e, now), e.whyNoLeaderCheck(v, now) != "", v.status(e).LeaderRead.Method == "":
		// The write doesn't wait for a routine check, or there is no read that the relay could repeat.
	case e.openWrites.Load() > 0, e.leader.readCost.get() > timers.CheapLeaderCheck/2:
		// An open write may be answered first, or the read may be too slow for an inline check.
	case c.timeLeft(now) <= timers.CheapLeaderCheck, c.Client.Memory().Full(), c.options.Owner.Unavailable() != nil:
		// The call has no time or memory to wait, or can't be served at all.
	default:
		return e, v.status(e).LeaderRead
	}
	return nil, state.LeaderRead{}
}

// CountInlineCheck records the end of such a check, which is due after timers.CheapLeaderCheck. Without an answer, the
// read would have taken at least that long.
func (e *Endpoint) CountInlineCheck(began time.Time, hasLeader bool) {
	e.inlineReads.Add(1)
	if hasLeader {
		e.countRead(time.Now(), time.Since(began))
	} else {
		e.leader.readCost.smooth(timers.CheapLeaderCheck)
	}
}

// countRead records a linearizable read of the proxy that has just been answered.
func (e *Endpoint) countRead(now time.Time, took time.Duration) {
	e.leader.seenAt.set(now)
	e.leader.readCost.smooth(min(took, 3*e.maxReadCost())) // so that only several slow reads count as usual
	e.leader.extendSlowSpell(now, took, 0)
	writes := &e.pace[stats.Write] // a write would have taken at least as long
	writes.addPeak(now, took)
	if took > e.recentLatency(true, now) {
		writes.last.set(took)
		writes.answeredAt.set(now)
	}
}

// countWrite records a write that has just succeeded. While reads are too expensive to be made, the writes keep
// readCost up to date, because a read takes no longer than a write. With a slow disk, a read takes far less, so
// readCost also sinks over about a hundred writes, until a read is tried again.
func (e *Endpoint) countWrite(now time.Time, latency time.Duration) {
	e.leader.seenAt.set(now)
	if e.leader.isInSlowSpell(now.Add(-latency)) {
		e.leader.extendSlowSpell(now, latency, e.pace[stats.Write].usualDelay(now))
	}
	if cost := e.leader.readCost.get(); cost > e.maxReadCost() {
		usual := cmp.Or(e.pace[stats.Write].mean.get(), cost)
		e.leader.readCost.set(min(usual, cost+(usual/8-cost)/256))
	}

	e.stored.Add(1)
	v := e.d.current()
	if h := v.HoldAt(v.status(e), false); h != nil && h.IsLeaderCheck() {
		e.d.Report(state.Tick{})
	}
}
