package director

import (
	"cmp"
	"errors"
	"time"

	"etcdops/discover/remote"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

// This file has the waiting of a call for which there is no member, or no connection yet.

// awaitMember returns f if the call may wait no longer. before is a view from before f was found.
func (c *Call) awaitMember(before *view, f *Failure) *Failure {
	h, now := c.history, time.Now()
	if h.noMemberSince.IsZero() {
		h.noMemberSince = now
	}
	waited := now.Sub(h.noMemberSince)
	left := min(c.timeLeft(now), cmp.Or(c.options.Director.NoMemberWait, timers.NoMemberWait)-waited)
	if left <= 0 && c.waitsUntilDeadline() && c.mayRecover(f) && !c.Client.Status().IsFull {
		defer c.reserveMemory()()
		left = c.timeForWrite(now)
	}
	if left <= 0 || !h.mayStartOver(c.Class) {
		return f
	}
	if len(h.tried) > 0 { // a member that has come back accepts a connection long before its next check
		left = min(left, max(timers.RedialBackoff, waited/10), timers.Overdue)
	}
	h.round, h.noMember, c.check = round{}, f, leaderCheck{}
	c.wait(left, func(v *view, _ ClientStatus) bool {
		return v.Generation != before.Generation || v.IsPaused || (f.Code == Unavailable && c.options.Owner.Unavailable() == nil)
	})
	return nil
}

// waitsUntilDeadline reports whether the call is one that a direct client would keep until it has a connection, and
// wouldn't retry after the proxy's error.
func (c *Call) waitsUntilDeadline() bool {
	changes := c.IsWrite || (!c.IsRead && c.Call != 0 && c.Shape != policy.KeepAlive)
	return changes && !c.DemandsLeader && (c.API == stats.GRPC || c.hasDeadline())
}

// timeForWrite returns how much longer a write waits for a member, or for a leader.
func (c *Call) timeForWrite(now time.Time) time.Duration {
	if c.hasDeadline() {
		return c.timeLeft(now)
	}
	return timers.MaxHold - now.Sub(c.Began)
}

// isOutOfTime reports whether such a call has to get its cause now, instead of trying the members once more.
func (c *Call) isOutOfTime(now time.Time) bool {
	return c.history != nil && c.history.noMember != nil && c.waitsUntilDeadline() && c.timeForWrite(now) <= 0
}

func (c *Call) hasDeadline() bool { return policy.WaitLimit(c.Timeout) != forever }

// mayRecover reports whether the members are only missing. Wrong certificates, clusters and URLs need an operator.
func (c *Call) mayRecover(f *Failure) bool {
	if f.Code == NoAnswer {
		return c.history.mayRecover
	}
	return !errors.Is(f.Err, ErrWrongURLs) && f.Refusal() == stats.NoCluster && remote.TLSCause(f.Err) == ""
}

// AwaitConnection blocks until isDialled is closed, for a relay whose calls share their attempts to connect. It returns
// an error if the call can't wait that long.
func (c *Call) AwaitConnection(e *Endpoint, isDialled <-chan struct{}) error {
	owed := Owed{Since: time.Now()}
	for {
		select {
		case <-isDialled:
			return nil
		case now := <-time.After(owed.NextReview(time.Now())):
			if c.wasUsable && !e.Status().IsUsable {
				return state.ErrGone
			}
			if c.isOutOfTime(now) || c.Client.Status().IsGone || c.Review(e, &owed, true, now) {
				return ErrOverdue
			}
		}
	}
}
