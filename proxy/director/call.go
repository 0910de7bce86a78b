package director

import (
	"errors"
	"sync/atomic"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/director/probe"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

// Call is the policy for one request, in either relay. After Begin, a relay repeats these steps:
//
//	Pick       returns an endpoint, after any waiting, or a Failure
//	Admit      confirms it once the relay has a connection; if not, the relay picks again
//	Send       begins an attempt
//	Done       takes the attempt's Result, and returns Deliver, Retry or Fail
//
// Only one goroutine at a time may run these steps. Respond, Served, Review, TokenRefused, MarkSerializable and Abandon
// may be called from any goroutine.
type Call struct {
	Request
	options *RelayOptions

	isIdle    bool        // the client was idle before this call
	wasUsable bool        // the endpoint was usable when it was picked
	check     leaderCheck // the leader check for the next attempt
	history   *history    // nil until the call waits or fails

	isSerializable atomic.Bool
	stuckRenewals  atomic.Int32   // attempts that reviewRenewal has ended since the last prompt answer
	maxPause       atomicDuration // how long a renewal stays at a silent member because of its token; see renewal.go
}

// Request describes a call.
type Request struct {
	Class
	Session *Session
	Client  Client
	Token   Token // 0 if the call has none
	Began   time.Time
	Timeout string // the value of grpc-timeout, or ""
	// DemandsLeader means that the client has asked for an error while there is no leader.
	DemandsLeader bool
	Forbidden     error // see socket.Conn.Forbidden
}

// history is what has happened to a call that wasn't simply sent and answered.
type history struct {
	retries
	waits
}

// maxTimeoutLength is the longest grpc-timeout that a call keeps, in bytes, so that a long value doesn't stay in memory
// after its header. A valid one has at most 9 bytes.
const maxTimeoutLength = 32

// Begin prepares the call. idleFor is how long a client with a session of its own has had no call.
func (c *Call) Begin(o *RelayOptions, r Request, idleFor time.Duration) {
	if len(r.Timeout) > maxTimeoutLength {
		r.Timeout = ""
	}
	if r.Call.IsLogin() {
		r.Token = 0 // relays don't forward it: see policy.IsTokenField
		r.Session.noteLogin()
	}
	*c = Call{Request: r, options: o, isIdle: r.Session.beginCall(r.Began, idleFor)}
}

func (c *Call) past() *history {
	if c.history == nil {
		c.history = &history{}
	}
	return c.history
}

// timeLeft returns how much longer the call may wait.
func (c *Call) timeLeft(now time.Time) time.Duration {
	return policy.WaitLimit(c.Timeout) - now.Sub(c.Began)
}

// Send records that the relay sends the call to the endpoint now. The relay must close the attempt.
func (c *Call) Send(e *Endpoint) Attempt {
	c.check = leaderCheck{}
	if slow := (state.SlowCall{Endpoint: e.id, Kind: c.timed, Latency: e.pace[c.timed].mean.get()}); e.d.current().AwaitsSlowCall(slow) {
		e.d.Report(slow)
	}

	if h := c.history; h != nil {
		c.countHeld(true)
		h.sentAt = time.Now()
		if h.isRetry {
			h.isRetry = false
			c.options.Retries[h.cause].Add(1)
		}
	}

	if c.Shape == policy.Watch && !e.Status().IsUsable { // so that the watch leaves soon, if another member serves
		e.d.request(e.d.current(), state.CheckNow{Endpoint: e.id})
	}
	if (c.AwaitsEvent() && !c.IsWrite) || (c.API == stats.GRPC && c.Shape != policy.Unary) { // a stream may have asked nothing yet
		return Attempt{}
	}
	return e.beginAttempt(&c.Class)
}

// NoLatency is the latency of an attempt whose member doesn't have the whole request.
const NoLatency time.Duration = -1

// Respond records that the client is about to get the start of the member's response.
func (c *Call) Respond(e *Endpoint, latency time.Duration) {
	c.Session.noteAnswer(e)
	c.countLatency(e, latency)
}

// Served records that the member has served the call, or one of its messages, at this time. hasStored means that this
// is a write whose Result won't have stats.Stored, although it has put a key.
func (c *Call) Served(e *Endpoint, now time.Time, latency time.Duration, hasStored bool) {
	if e.d.current().AwaitsSuccess(e.id, c.Kind) {
		e.d.Report(state.CallServed{Endpoint: e.id, Kind: c.Kind})
	}

	switch pace := &e.pace[c.timed]; {
	case c.timed == stats.Untimed, latency < 0, c.isSerializable.Load():
		// The call has no latency that says anything about the member's pace.
	case c.timed == stats.Read && max(latency, 2*pace.mean.get()) < timers.SlowCall:
		// No rule distinguishes between reads that are this fast.
	default:
		pace.add(now, latency)
	}
	if c.Call.IsLogin() {
		e.d.logins.add(now, latency)
	}

	if c.needsLeader() {
		e.countWrite(now, latency)
		if e.Status().State == state.Degraded { // it has a quorum again, perhaps after a recovery: see state.RefreshList
			e.RequestCheck()
		}
	} else if c.Shape == policy.KeepAlive && latency < timers.Overdue {
		c.stuckRenewals.Store(0)
	}

	if hasStored {
		c.options.Outcomes.Add(stats.Stored, c.Began)
		e.d.record(e, state.SawServing, c.Began)
	}
}

// Abandon records that the client has left, or that its deadline has passed, after it has asked and before any response.
// e is the endpoint that has the call, or nil. A client that leaves early says nothing about the cluster.
func (c *Call) Abandon(e *Endpoint, latency time.Duration) {
	waited := time.Since(c.Began)
	if c.IsProbe || c.MayStaySilent() || c.API == stats.Other || waited < min(policy.WaitLimit(c.Timeout), timers.ClientTimeout) {
		return
	}
	if !c.AwaitsEvent() {
		c.count(stats.TimedOut)
	}
	if e == nil {
		return
	}
	c.countLatency(e, latency) // otherwise, the slowest calls would be missing
	if waited >= timers.ClientTimeout {
		c.reportFailure(e, member.NoAnswer)
	}
}

// Done records how an attempt has ended, and returns what the relay does next. retry.go has the rules.
func (c *Call) Done(r *Result) Verdict {
	verdict := Deliver
	if r.End != Answered || r.Proof != nil {
		c.reportEnd(r)
		if c.isMovable() && r.End == Interrupted {
			c.prepareMove(r)
		}
		verdict = c.decide(r)
	}
	if verdict == Deliver && r.End == Answered {
		c.reportAnswer(r)
	}
	return verdict
}

// reportEnd tells the state machine what an unusual end says about the member.
func (c *Call) reportEnd(r *Result) {
	e := r.Endpoint
	switch {
	case r.End == Looped:
		e.d.Report(state.LoopDetected{Endpoint: e.id})
	case r.End == NoAPI:
		e.d.Report(state.CallUnsupported{Endpoint: e.id, Kind: c.Kind, Why: member.NoAPI})
	case errors.Is(r.Err, probe.ErrOnlyGRPC):
		e.d.Report(state.CallUnsupported{Endpoint: e.id, Kind: c.Kind, Why: member.OnlyGRPC})
	case r.Proof != nil && r.Proof.Gateway:
		e.d.Report(state.GatewayLost{Endpoint: e.id, Kind: c.Kind})
		e.d.tokens.noteFailure(c.Token)
	case r.End == Truncated:
		c.reportFailure(e, member.Errors)
	case r.End == Interrupted && r.IsSent && !r.HasResponded:
		if r.Latency >= timers.ClientTimeout {
			c.countLatency(e, r.Latency) // otherwise, a frozen member would look fast
		}
		if !r.IsClientFault && !errors.Is(r.Err, ErrOverdue) {
			c.reportFailure(e, member.Errors)
		}
	}
}

// reportAnswer counts the answer that the client gets.
func (c *Call) reportAnswer(r *Result) {
	e := r.Endpoint
	c.Session.noteAnswer(e)
	if c.IsProbe {
		return
	}
	c.count(r.Outcome)
	if c.Call.IsLogin() { // the client's other calls may have been refused meanwhile
		c.Session.noteLogin()
	}

	switch {
	case r.Outcome == stats.Stored:
		e.d.record(e, state.SawServing, c.Began)
	case r.Outcome == stats.Stopped:
		e.d.Report(state.ExitSeen{Endpoint: e.id})
	case r.IsClientFault: // the request may have caused the error, so it doesn't count against the member
	case r.IsTokenRefused:
		c.TokenRefused(e)
	case r.Outcome == stats.Failed, r.IsUnimplemented:
		c.reportFailure(e, member.Errors)
	case r.Outcome == stats.TimedOut:
		c.reportFailure(e, member.NoAnswer)
	}
}

// count adds the call's outcome to the counters. A login goes through the log like a write, and with auth it comes first.
func (c *Call) count(outcome stats.Outcome) {
	c.options.Outcomes.Add(outcome, c.Began)
	if outcome == stats.TimedOut && (c.needsLeader() || c.Call.IsLogin()) {
		c.options.Outcomes.WriteTimeouts.Bad(c.Began)
	}
}

func (c *Call) reportFailure(e *Endpoint, why member.Failure) {
	if !c.IsProbe {
		c.reportFailureSince(e, why, c.Began)
	}
}

func (c *Call) reportFailureSince(e *Endpoint, why member.Failure, began time.Time) {
	if failed := (state.CallFailed{Endpoint: e.id, Kind: c.Kind, Why: why, Began: began}); e.d.current().AwaitsFailure(failed) {
		e.d.Report(failed)
	}
	e.d.tokens.noteFailure(c.Token)
}

func (c *Call) countLatency(e *Endpoint, latency time.Duration) {
	if latency != NoLatency {
		e.Latency.Add(c.timed, latency)
	}
}
