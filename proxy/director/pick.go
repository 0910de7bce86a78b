package director

import (
	"cmp"
	"errors"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/director/probe"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/stats"
)

// Failure is why a call gets no further attempt. No member has applied the call, unless it is a read or a renewal.
type Failure struct {
	Code     FailureCode
	Err      error
	Endpoint *Endpoint // the endpoint that has failed; only set for NoAnswer, OnlyGRPC and Loop
}

// FailureCode is the kind of a Failure.
type FailureCode uint8

// The codes.
const (
	ClientGone  FailureCode = iota // nobody waits for the response
	Unavailable                    // Err is from Owner.Unavailable
	NoEndpoints                    // no client URL is known
	NoAnswer                       // all endpoints have failed; Err is from the last one
	OnlyGRPC                       // the same, but at least one has answered that it serves no HTTP
	Loop                           // the call has come back from all endpoints
	Paused                         // the call's deadline is near, and the proxy is paused
	NoLeader                       // the call is a write, and has been held for too long
	DefragBusy                     // the call's deadline is near, and another defragmentation is running
	OpenURL                        // see Call.IsForbidden; Err is Request.Forbidden
)

var (
	errNoEndpoints = errors.New("no member left to try")
	errPaused      = errors.New("etcdops: the request was not sent: the leader is changing")
)

// Refusal returns the reason under which a failure with the code Unavailable is counted.
func (f *Failure) Refusal() stats.Reason {
	if errors.As(f.Err, new(*member.WrongClusterError)) {
		return stats.WrongCluster
	}
	return stats.NoCluster
}

// TryPick returns the endpoint for the first attempt of a call that has just begun. It returns nil instead of waiting
// or failing.
func (c *Call) TryPick() *Endpoint {
	if c.options.Owner.Unavailable() != nil {
		return nil
	}
	v := c.options.Director.current()
	e := c.Session.tryPick(v, c.routedKind(v), c.isIdle)
	if e == nil || c.awaitsUserLookup(e, c.Began) || c.Call.Defragments() || c.hangingHome(v) != nil || c.needsLeaderCheck(v, e, c.Began) {
		return nil
	}
	c.wasUsable = v.status(e).IsUsable
	if !c.passes(v, e, c.Began) {
		return nil
	}
	return e
}

// Admit reports whether the call may still be sent to the endpoint that was picked for it. A write may begin a leader check.
func (c *Call) Admit(e *Endpoint, now time.Time) bool {
	if v := e.d.current(); c.needsLeaderCheck(v, e, now) {
		e.d.request(v, state.LeaderCheckRequested{Endpoint: e.id})
	}
	return c.passes(e.d.current(), e, now)
}

func (c *Call) passes(v *view, e *Endpoint, now time.Time) bool {
	if v.IsPaused || c.IsForbidden() || (c.wasUsable && !v.status(e).IsUsable) {
		return false
	}
	if !c.needsLeader() {
		return true
	}
	c.joinLeaderCheck(v, e)
	hold, _ := c.gate(v, e, now)
	return hold == nil
}

// IsForbidden reports whether the call would get in with our certificate, although its client may not use that. It can
// change with each new connection to a member, so a relay must ask once it has the connection; Admit does.
func (c *Call) IsForbidden() bool {
	return c.Forbidden != nil && !c.options.Director.Access().Serves()
}

// awaitsUserLookup reports whether the call should wait for a lookup, because an old member would otherwise log it. It
// starts one that is due.
func (c *Call) awaitsUserLookup(e *Endpoint, now time.Time) bool {
	if !e.TLS || c.API != stats.GRPC || c.Token != 0 || e.Status().CertUser.Name == "" {
		return false
	}
	e.RequestUserLookup(now)
	return e.Status().MayClearUser(now)
}

// Pick blocks until the call may be sent, and returns where. For a defragmentation, the caller must call TakeDefrag.
func (c *Call) Pick() (e *Endpoint, f *Failure) {
	if c.history == nil && !c.Client.Status().IsGone {
		if e = c.TryPick(); e != nil {
			return e, nil
		}
		c.awaitHome()
	}
	c.awaitBackoff()
	for e == nil && f == nil {
		e, f = c.pickOrWait()
	}
	if f != nil {
		c.countHeld(false)
	}
	return e, f
}

// pickOrWait returns neither an endpoint nor a failure if it has waited, so that the call has to choose again.
func (c *Call) pickOrWait() (*Endpoint, *Failure) {
	v := c.options.Director.current()
	switch {
	case c.Client.Status().IsGone || v.isLast:
		return nil, &Failure{Code: ClientGone}
	case c.IsForbidden():
		return nil, c.awaitAccess()
	case v.IsPaused:
		return nil, c.awaitResume()
	}
	if c.isOutOfTime(time.Now()) {
		return nil, c.history.noMember
	}

	e, f := c.choose()
	if f != nil {
		return nil, c.awaitMember(v, f)
	}

	if now := time.Now(); c.awaitsUserLookup(e, now) { // after the limit, the call is sent, and logged
		limit := min(c.timeLeft(now)/2, timers.MaxReadOverdue.At(e.Status().RTT))
		c.wait(limit, func(v *view, _ ClientStatus) bool { return !v.status(e).MayClearUser(now) })
	}

	c.wasUsable = v.status(e).IsUsable || e.Status().IsUsable
	switch {
	case !c.Admit(e, time.Now()):
		return nil, c.awaitLeader(e, v.status(e).IsStalled)
	case c.Call.Defragments():
		return c.awaitDefragTurn(e)
	}
	return e, nil
}

func (c *Call) choose() (e *Endpoint, f *Failure) {
	h := c.past()
	unavailable := c.options.Owner.Unavailable()
	switch {
	case unavailable != nil: // no member may get the call; the next switch returns the failure
	case len(h.tried) == 0:
		e = c.Session.pick(c.routedKind(c.options.Director.current()))
	case c.maxPause.get() > 0 && len(h.tried) == 1 && h.last.Status().IsUsable: // its session may have moved, and logged in again
		e = h.last
	default:
		e = cmp.Or(c.Session.pickOther(h.tried), h.lastResort)
	}

	switch {
	case e != nil:
		return e, nil
	case errors.Is(h.lastErr, state.ErrLoop):
		return nil, &Failure{Loop, h.lastErr, h.last}
	case unavailable != nil:
		return nil, &Failure{Code: Unavailable, Err: unavailable}
	case h.lastErr == nil:
		return nil, &Failure{Code: NoEndpoints, Err: errNoEndpoints}
	case len(h.onlyGRPC) > 0 && !h.wasSent:
		return nil, &Failure{OnlyGRPC, probe.ErrOnlyGRPC, h.onlyGRPC[0]}
	}
	return nil, &Failure{NoAnswer, h.lastErr, h.last}
}
