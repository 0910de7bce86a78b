package director

import (
	"errors"
	"slices"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/director/probe"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

// When is a call sent again?
//
// A write is applied at most once, so it is only sent again with proof that it wasn't applied. No call is sent again
// unless the relay still has the whole request, and the client has got nothing of a response. Then:
//
//	the attempt's end       | is retried                                   | where              | otherwise
//	------------------------+----------------------------------------------+--------------------+----------
//	NotConnected, Looped    | always                                       | an untried member  | Fail
//	Interrupted, not sent   | always                                       | an untried member  | Fail
//	Interrupted, sent       | if it is a renewal; if it is a read, once    | an untried member  | Fail
//	Interrupted by Review   | the same                                     | as a new call      | Fail
//	Answered with one of    | after a backoff, until timers.RetryLimit or  | as a new call      | Deliver
//	  policy.Proofs         |   the deadline; not in timers.RetryCooldown  |                    |
//	NoAPI                   | if it is a read or wasn't sent, and another  | as a new call      | Deliver
//	                        |   member may have the API                    |                    |
//	Misdirected             | if it is a read or wasn't sent               | as a new call      | Deliver
//	Answered, Truncated     | never                                        |                    | Deliver
//
// A call that demands a leader has timers.FailFastRetryLimit instead, and another proxy's probe gets a member's error at
// once. NoAPI and Misdirected are retried as often as there are endpoints. A stuck renewal goes to an untried member
// if there is one. A gRPC keep-alive stream also moves after a response: see renewal.go. A login counts
// as a read here, because it changes no data.
//
// A client with a simple token first tries its own member once more. If no untried member is left, one at which only
// the connection has failed gets a second attempt. After that, see mayStartOver.

// End is how an attempt has ended.
type End uint8

// The ends.
const (
	Answered     End = iota // the member has sent its status
	Truncated               // the member has ended its response without a status
	NotConnected            // the relay has got no connection, or no slot on one
	Interrupted             // the connection has failed, the member has refused the stream, or the call was drained
	Looped                  // the call has come back to this proxy, so no member has processed it
	NoAPI                   // the member has no JSON gateway, or no v2 API
	Misdirected             // the member has refused the Host that the relay had set; the next attempt has the client's Host
)

// Result is what a relay knows about an attempt.
type Result struct {
	Endpoint *Endpoint
	End      End
	Err      error // the cause, if End is NotConnected, Interrupted or Looped

	// IsSent means that any byte was passed to write(), and that the protocol doesn't prove it unprocessed.
	IsSent        bool
	IsReplayable  bool          // the relay has the whole request so far
	HasResponded  bool          // the client has got a part of a response
	IsConnOnly    bool          // another connection to the same member may work
	IsClientFault bool          // the request itself may have caused the end
	Latency       time.Duration // how long the member had the request, or NoLatency; only set for Interrupted

	// For Answered.
	Outcome         stats.Outcome
	Proof           *policy.Proof // nil unless the error proves that the call wasn't applied
	IsTokenRefused  bool
	IsUnimplemented bool // the member doesn't know the call, for example because it is older
}

// Verdict is what a relay does after an attempt.
type Verdict uint8

// The verdicts.
const (
	Deliver Verdict = iota // pass the member's answer on
	Retry                  // call Pick, which waits if necessary
	Fail                   // tell the client; if the call was sent and isn't a read, its outcome is unknown
)

// retries is the record of a call's attempts.
type retries struct {
	round
	isRetry   bool        // an attempt has failed since the call was last sent
	cause     stats.Cause // the cause under which the next retry is counted
	isResent  bool        // the call was sent again, although a member may have processed it
	redirects int         // retries after NoAPI and Misdirected

	last    *Endpoint // where the call has last failed
	lastErr error     // the error there; in one round, a loop replaces no other error, and a failed connection no wrong cluster

	sentAt       time.Time // when the latest attempt was sent
	firstProofAt time.Time
	backoff      time.Duration // the latest backoff; the next one is twice as long
	notBefore    time.Time     // the earliest time for the next attempt
}

// round is one pass through the endpoints.
type round struct {
	tried      []*Endpoint
	onlyGRPC   []*Endpoint // the tried endpoints that serve no HTTP
	lastResort *Endpoint   // a tried endpoint at which only the connection has failed, or nil
	wasSent    bool
	mayRecover bool // a tried endpoint has failed in a way that may end by itself
}

// circumstances are the other facts that a verdict depends on.
type circumstances struct {
	now           time.Time
	timeLeft      time.Duration // how much longer the call may wait before the client's deadline
	rtt           time.Duration
	isCoolingDown bool // see timers.RetryCooldown
	hasSubstitute bool
	endpoints     int
}

func (c *Call) decide(r *Result) Verdict {
	e, now := r.Endpoint, time.Now()
	v := e.d.current()
	verdict, isExhausted := c.past().decide(c.Class, r, circumstances{
		now: now, timeLeft: c.timeLeft(now), rtt: v.status(e).RTT, endpoints: len(v.Endpoints),
		isCoolingDown: now.Sub(e.retriesExhaustedAt.get()) <= timers.RetryCooldown,
		hasSubstitute: len(v.Substitutes(e.id, c.routedKind(v))) > 0,
	})
	if isExhausted {
		e.retriesExhaustedAt.set(now)
	}
	return verdict
}

// MayResend reports whether the call may be sent a second time, provided that it is replayable.
func (c *Call) MayResend() bool { return c.IsRead && (c.history == nil || !c.history.isResent) }

// decide applies the table above. isExhausted means that the member's error outlasts the retries.
func (h *retries) decide(class Class, r *Result, at circumstances) (verdict Verdict, isExhausted bool) {
	isIntact, isRenewal := r.IsReplayable && !r.HasResponded, class.Shape == policy.KeepAlive

	switch r.End {
	case NotConnected, Looped, Interrupted:
		mustNotResend := r.IsSent && !isRenewal && (!class.IsRead || h.isResent)
		if !isIntact || mustNotResend {
			return Fail, false
		}
		h.addFailure(r)
		if errors.Is(r.Err, ErrOverdue) && (!isRenewal || at.hasSubstitute) { // so that the next member catches up first
			h.startAsNew(h.cause)
		}
		return Retry, false
	case NoAPI, Misdirected:
		h.redirects++ // limited, because a call comes back to this member if the others can't be reached
		isRetryable := isIntact && (!r.IsSent || class.IsRead)
		if isRetryable && (r.End == Misdirected || at.hasSubstitute) && h.redirects <= at.endpoints {
			h.startAsNew(stats.Unprocessed)
			return Retry, false
		}
	case Answered:
		if isIntact && r.Proof != nil && !class.IsProbe {
			return h.backOff(r.Proof, at)
		}
	}
	return Deliver, false
}

func (h *retries) backOff(proof *policy.Proof, at circumstances) (verdict Verdict, isExhausted bool) {
	if h.firstProofAt.IsZero() {
		h.firstProofAt = at.now
	}
	limit := timers.RetryLimit
	if proof.FailFast {
		limit = timers.FailFastRetryLimit
	}
	h.backoff = max(timers.RetryBackoff, 2*h.backoff)
	needed := h.backoff + at.rtt
	isExhausted = at.isCoolingDown || needed >= limit-at.now.Sub(h.firstProofAt)
	if isExhausted || needed >= at.timeLeft {
		return Deliver, isExhausted
	}
	h.startAsNew(stats.NotApplied)
	h.notBefore = at.now.Add(h.backoff)
	return Retry, false
}

func (h *retries) startAsNew(cause stats.Cause) {
	h.round, h.last, h.lastErr = round{}, nil, nil
	h.isRetry, h.cause = true, cause
}

func (h *retries) addFailure(r *Result) {
	e := r.Endpoint
	switch {
	case e == h.lastResort:
		h.lastResort = nil
	case (r.IsConnOnly || errors.Is(r.Err, ErrOverdue)) && !slices.Contains(h.tried, e):
		h.lastResort = e
	}

	h.tried = append(h.tried, e)
	h.mayRecover = h.mayRecover || state.MayRecover(r.Err)
	if errors.Is(r.Err, probe.ErrOnlyGRPC) {
		h.onlyGRPC = append(h.onlyGRPC, e)
	}
	saysLess := r.End == Looped || (!r.IsSent && errors.As(h.lastErr, new(*member.WrongClusterError)))
	if len(h.tried) == 1 || !saysLess {
		h.last, h.lastErr = e, r.Err
	}

	switch {
	case r.IsSent:
		h.cause, h.isResent, h.wasSent = stats.Unanswered, true, true
	case h.isRetry: // an earlier attempt has failed, too, and its cause is kept
	case r.End == NotConnected:
		h.cause = stats.NotConnected
	default:
		h.cause = stats.Unprocessed
	}
	h.isRetry = true
}

// mayStartOver reports whether a call for which no member is left waits, and then tries all again: see
// awaitMember. A call doesn't start over if a member may have received it (unless it is a gRPC keep-alive), if waiting
// can't cure the errors, or if it is another proxy's probe, which should learn the truth at once.
func (h *retries) mayStartOver(class Class) bool {
	isPermanent := errors.Is(h.lastErr, state.ErrLoop) || (len(h.tried) > 0 && len(h.onlyGRPC) == len(h.tried))
	return (!h.wasSent || class.isMovable()) && !isPermanent && !class.IsProbe
}
