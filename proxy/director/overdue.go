package director

import (
	"errors"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

// When is a call overdue, and what follows?
//
// A call is overdue after twice the longest time that its member has recently needed for reads, or for writes. The member
// is then checked, which shows whether it has a leader, or has stalled while another one answers. Any answer that
// is missing for timers.Overdue also requests a check, which is rate-limited.
//
//	the overdue call              | ends
//	------------------------------+----------------------------------------------------------------------------
//	a read, or one that isn't     | if the member has stalled, unless the client has a simple token. A large
//	  sent yet                    |   range stays, because the check's read is answered meanwhile
//	a renewal                     | if another member is better, or if it has outlasted the check: a follower keeps
//	                              |   waiting for a former leader. See renewal.go
//	a login                       | like a read or like a renewal, but only once, and not while the member may still
//	                              |   be hashing passwords: see login.go
//	a new watch                   | like a read, or if the member is ejected for watches
//	a write that was sent         | never, because a paused member would still apply it; but see Silence.Observe
//
// retry.go has the rules for sending it again.

// ErrOverdue is the cause with which relays end an attempt after Call.Review.
var ErrOverdue = errors.New("no answer, although the cluster has a leader")

// Owed is an answer that a member owes.
type Owed struct {
	Since time.Time

	leaderAfter time.Duration // how much later the member was found to have a leader, or 0
}

// NextReview returns the time until Call.Review is due.
func (o *Owed) NextReview(now time.Time) time.Duration {
	waited := now.Sub(o.Since)
	if waited < timers.MinOverdue.Base {
		return timers.MinOverdue.Base - waited
	}
	return min(max(waited/8, timers.MinReviewInterval), timers.MaxReviewInterval)
}

// hasOutlastedCheck reports whether the member has reached a leader since o.Since, and has then had enough time to
// answer. A busy member gets more time, because it is slow in the check, too.
func (o *Owed) hasOutlastedCheck(s *state.Status, waited time.Duration) bool {
	return o.leaderAfter > 0 && waited-o.leaderAfter >= max(timers.MinOverdue.At(s.RTT), 4*s.CheckTook)
}

// Review reports whether the relay must end an attempt that has no answer yet. isRetryable means that the call wasn't
// sent, or may be sent again.
func (c *Call) Review(e *Endpoint, o *Owed, isRetryable bool, now time.Time) (mustEnd bool) {
	s, waited := e.Status(), now.Sub(o.Since)
	if waited >= timers.Overdue && !c.Call.Defragments() && c.API != stats.Other { // a defrag or a profile may take minutes
		e.RequestCheck()
	}

	limit := e.OverdueAfter(c.IsWrite, now)
	if c.Shape == policy.KeepAlive { // a renewal doesn't wait for the disk
		limit = min(limit, timers.PromptOnLink.At(s.RTT))
	}
	if waited < limit || c.MayStaySilent() || c.Call == 0 || c.Call.MeansOneMember() {
		return false
	}

	if c.needsLeader() && e.leader.seenAt.age(now) >= limit {
		e.leader.overdueAt.set(now)
	}
	if s.AwaitsOverdue(o.Since) {
		e.d.Report(state.CallOverdue{Endpoint: e.id, Since: o.Since})
	}
	if o.leaderAfter == 0 && s.CheckedFrom.After(o.Since) {
		o.leaderAfter = waited
	}

	if c.Shape == policy.KeepAlive {
		return c.reviewRenewal(e, o, waited)
	}
	if waited >= timers.Overdue {
		c.reportFailure(e, member.NoAnswer)
		v := e.d.current()
		mustEnd = c.Shape == policy.Watch && len(v.Substitutes(e.id, c.routedKind(v))) > 0
	}
	if c.Call.IsLogin() {
		return isRetryable && c.reviewLogin(e, o, now)
	}
	return mustEnd || (isRetryable && s.IsStalled && !c.Session.hasToken())
}

// OverdueAfter returns how long a read or a write must have waited to be overdue. A few calls that are large, or have
// outlasted a pause, don't hide the next fault.
func (e *Endpoint) OverdueAfter(isWrite bool, now time.Time) time.Duration {
	v, reads, writes := e.d.current(), &e.pace[stats.Read], &e.pace[stats.Write]
	rtt := v.status(e).RTT
	minDelay := timers.MinOverdue.At(rtt)
	if s := v.status(e); s.IsUsable && !s.IsStalled {
		for _, other := range v.endpoints { // the client may just have come from there
			minDelay = max(minDelay, v.CheckDelay(other.recentLatency(isWrite, now)))
		}
	}

	switch {
	case !isWrite:
		maxDelay := timers.MaxReadOverdue.At(rtt)
		if reads.answeredAt.age(now) < maxDelay { // a saturated member would otherwise be checked continuously
			maxDelay = max(maxDelay, min(4*reads.mean.get(), timers.Overdue))
		}
		return max(minDelay, min(2*reads.max(now), maxDelay))
	case e.leader.isInSlowSpell(now): // the mean may not show that yet
		return max(minDelay, 2*writes.max(now))
	}
	return max(minDelay, 2*writes.mean.get(), min(2*writes.max(now), 4*writes.mean.get()))
}
