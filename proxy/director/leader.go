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
// A dead leader closes no connection, and a write that finds that out is lost. So a linearizable read goes first, unless
// the member has just shown that it has a leader, by answering a write or such a read. Where that read would be
// expensive, it is only made after a write was overdue. state/hold.go has the waiting.

// leaderEvidence is what an endpoint's answers have shown about its leader.
type leaderEvidence struct {
	seenAt    atomicTime
	expiresAt atomicTime     // from then on, a write needs new evidence
	overdueAt atomicTime     // when a write was last found overdue, while no other one was answered
	readCost  atomicDuration // the usual time for the proxy's read
	slowUntil atomicTime     // see extendSlowSpell
}

func (l *leaderEvidence) needsCheck(now time.Time, rtt time.Duration, isSkipped bool) bool {
	if isSkipped || max(rtt, l.readCost.get()) > timers.MaxLeaderCheck || l.isInSlowSpell(now) {
		return l.overdueAt.get().After(l.seenAt.get())
	}
	return l.expiresAt.age(now) > 0
}

// renew records an answer that needed a leader, and that counts for the given time.
func (l *leaderEvidence) renew(now time.Time, ttl time.Duration) {
	l.seenAt.set(now)
	if l.expiresAt.age(now) > -ttl {
		l.expiresAt.set(now.Add(ttl))
	}
}

// backlogWrites is the number of open writes from which a member counts as having a backlog.
const backlogWrites = 64

// evidenceTTL returns how long the answer to a write counts. A member with a backlog answers in batches, which are up to
// one latency apart. About as many writes arrive in that time as are open, and a dead leader loses the open ones anyway.
func evidenceTTL(latency time.Duration, openWrites int64) time.Duration {
	if openWrites < backlogWrites {
		return timers.LeaderSeenTTL
	}
	return min(max(latency, timers.LeaderSeenTTL), timers.MinOverdue.Base)
}

func (l *leaderEvidence) isInSlowSpell(now time.Time) bool { return l.slowUntil.age(now) < 0 }

// extendSlowSpell suspends the checks for a few times a long answer's latency. A slow read begins such a spell, and slow
// writes continue it. So a cluster that has become slow delays writes only once, and a hiccup has no lasting effect.
func (l *leaderEvidence) extendSlowSpell(now time.Time, latency time.Duration) {
	if latency > timers.MinOverdue.Base {
		l.slowUntil.set(member.Later(l.slowUntil.get(), now.Add(3*min(latency, timers.Overdue))))
	}
}

// leaderCheck is the one check for which a write waits at an endpoint.
type leaderCheck struct {
	at   *Endpoint // nil until the write has come to one
	hold uint64    // 0 if it needs none
}

// MarkSerializable records that the call is a Txn that needs no leader after all.
func (c *Call) MarkSerializable() { c.isSerializable.Store(true) }

func (c *Call) needsLeader() bool { return c.IsWrite && !c.isSerializable.Load() }

// needsLeaderCheck reports whether the call has to begin one. A member that has failed its own check only gets writes
// because no other one is better.
func (c *Call) needsLeaderCheck(v *view, e *Endpoint, now time.Time) bool {
	if !c.needsLeader() || c.check.at == e {
		return false
	}
	s := v.status(e)
	return s.State == state.Serving && v.HoldAt(s, true) == nil && e.leader.needsCheck(now, s.RTT, e.d.SkipLeaderCheck)
}

// joinLeaderCheck chooses the write's check. While a member stops, that would be too early.
func (c *Call) joinLeaderCheck(v *view, e *Endpoint) {
	switch h := v.HoldAt(v.status(e), true); {
	case c.check.at == e:
	case h == nil:
		c.check = leaderCheck{at: e}
	case h.Endpoint != 0:
		c.check = leaderCheck{e, h.ID}
	}
}

// countRead records a linearizable read of the proxy that has just been answered.
func (e *Endpoint) countRead(now time.Time, took time.Duration) {
	e.leader.renew(now, timers.LeaderSeenTTL)
	e.leader.readCost.smooth(min(took, 3*timers.MaxLeaderCheck)) // so that only several slow reads count as usual
	e.leader.extendSlowSpell(now, took)
	e.pace[stats.Write].addPeak(now, took) // a write would have taken at least as long
}

// countWrite records a write that has just succeeded. While reads are too expensive to be made, the writes keep their
// estimate up to date: a read takes no longer. With a slow disk, it takes far less, so the estimate also sinks over
// about a hundred writes, until one is tried.
func (e *Endpoint) countWrite(now time.Time, latency time.Duration) {
	e.leader.renew(now, evidenceTTL(latency, e.openWrites.Load()))
	if e.leader.isInSlowSpell(now.Add(-latency)) {
		e.leader.extendSlowSpell(now, max(latency, e.pace[stats.Write].usualDelay(now))) // a few quicker ones don't end it
	}
	if cost := e.leader.readCost.get(); cost > timers.MaxLeaderCheck {
		usual := cmp.Or(e.pace[stats.Write].mean.get(), cost)
		e.leader.readCost.set(min(usual, cost+(usual/8-cost)/256))
	}
	e.stored.Add(1)
	v := e.d.current()
	if h := v.HoldAt(v.status(e), false); h != nil && h.IsLeaderCheck() {
		e.d.Report(state.Tick{})
	}
}
