package director

import (
	"cmp"
	"errors"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

// When does a renewal leave its member?
//
// When it is stuck, when the member stops or crashes, and when the member has failed a check while the others serve. A
// gRPC stream then moves, like a new call with the unanswered requests. Other streams end if they have had a response.
//
// Members check the token at each renewal, and a simple one may have expired at the others. A pause can't be told
// from a failure until it is over. So such a stream stays at a silent member as long as its leases allow: see
// timers.TokenPause.
//
// At a far member, a check takes longer to fail than a short lease lasts. A direct client gives up sooner if the member's
// machine acknowledges nothing, and so does a renewal: see ReviewUnacknowledged. A paused process still acknowledges.

// isMovable reports whether the call can continue at another member after its response has begun.
func (c *Class) isMovable() bool { return c.Shape == policy.KeepAlive && c.API == stats.GRPC }

// DrainClassAt is like DrainClass, but also knows whether a keep-alive stream has to leave this endpoint now.
func (c *Call) DrainClassAt(e *Endpoint, mayResend, hasResponded bool) state.DrainClass {
	v := e.d.current()
	if c.isMovable() && !c.IsProbe && !c.Token.isSimple() && v.OthersServe(v.status(e)) {
		return state.Movable
	}
	return c.DrainClass(mayResend, hasResponded)
}

// Renewed records an answer on a gRPC keep-alive stream, after which its earlier attempts no longer count.
func (c *Call) Renewed(ttlSeconds int64) {
	c.history = nil
	if pause := timers.TokenPause(ttlSeconds); pause > 0 && c.Token.isSimple() {
		c.maxPause.set(min(cmp.Or(c.maxPause.get(), pause), pause))
		c.options.Director.tokens.see(c.Token).maxPause.set(c.maxPause.get())
	}
}

// tokenPause returns how long a renewal stays at a silent member. Some libraries open a stream for each renewal, so
// before the first answer, the token's last stream counts.
func (c *Call) tokenPause() time.Duration {
	use := c.options.Director.tokens.see(c.Token)
	if use == nil || !c.isMovable() || c.Began.Sub(use.firstAt) <= timers.NewToken {
		return c.maxPause.get()
	}
	return cmp.Or(c.maxPause.get(), use.maxPause.get(), timers.ResumableDrain)
}

// prepareMove makes an interrupted stream count as one without a response. If it has stayed for a while, and wasn't
// stuck, this is a new fault: a rolling restart may fit between two renewals.
func (c *Call) prepareMove(r *Result) {
	r.HasResponded = r.HasResponded && !r.IsReplayable
	if time.Since(c.past().sentAt) >= timers.Overdue && !errors.Is(r.Err, ErrOverdue) {
		c.history = nil
	}
}

// reviewRenewal allows each retry four times as long, in case renewals are merely slow. That doesn't apply if the check
// has had to wait, too, as in an election.
func (c *Call) reviewRenewal(e *Endpoint, o *Owed, waited time.Duration) (mustEnd bool) {
	v := e.d.current()
	s := v.status(e)
	switch {
	case c.IsProbe:
		return false
	case v.OthersServe(s):
		return waited >= c.tokenPause()
	case s.IsStalled:
		return waited >= timers.Overdue && c.tokenPause() == 0
	case waited < timers.Overdue, !o.hasOutlastedCheck(s, waited):
		return false
	case o.leaderAfter < timers.MaxReadOverdue.At(s.RTT) && waited < timers.Overdue<<(2*c.stuckRenewals.Load()):
		return false
	}
	c.stuckRenewals.Add(1)
	c.reportFailureSince(e, member.NoAnswer, o.Since)
	return true
}

// ReviewUnacknowledged is like Review, for a renewal on a connection that has lacked an acknowledgement for
// timers.KeepAliveTimeout. If the member has answered elsewhere, the renewal only leaves the connection.
func (c *Call) ReviewUnacknowledged(e *Endpoint, o *Owed, now time.Time) (mustEnd bool) {
	s := e.Status()
	switch {
	case c.IsProbe, now.Sub(o.Since) < c.tokenPause()-timers.NewLogin.At(s.RTT):
		return false
	case !s.IsUsable, s.AnsweredAt.After(o.Since):
		return true
	case s.State == state.Serving:
		e.d.Report(state.Unacknowledged{Endpoint: e.id})
	}
	return false
}
