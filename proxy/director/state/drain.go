package state

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"etcdops/proxy/director/timers"
)

// DrainClass says how long an open call stays at a silent member. The member may only pause, so the more a call's
// client would lose, the longer the call stays.
type DrainClass int32

// The classes, in the order in which their calls end.
const (
	Movable   DrainClass = iota - 1 // gRPC keep-alive streams without a simple token, once the other members are known to serve
	Retryable                       // another member can serve them at once: reads, JSON renewals, and calls that weren't sent
	Resumable                       // watches
	Pinned                          // sent writes, snapshots, locks and the rest
)

// Timeout returns how long a call stays, from when the member was asked and didn't answer. It isn't defined for Movable.
func (c DrainClass) Timeout() time.Duration {
	return [...]time.Duration{Resumable: timers.ResumableDrain, Pinned: timers.PinnedDrain}[c]
}

// drain ends the open calls at an endpoint, one class after another. It begins if the member is silent in a check while
// another one answers, or announces a defragmentation while another one serves, or leaves the cluster. It lasts until the
// member is back.
type drain struct {
	since    time.Time
	cause    error
	next     DrainClass
	probe    ProbeID
	deadline time.Time // when the probe times out and the next class ends; zero before the probe
}

func (d *drain) isComplete() bool { return d.next > Pinned }

// updateDrains is called when an endpoint's health has been set.
func (m *Machine) updateDrains(changed *endpoint) {
	switch {
	case changed.state == Serving:
		m.endDrain(changed)
	case changed.state == Defragmenting && m.hasQuorum():
		m.startDrain(changed, ErrDefragmenting)
	}
	// Without a quorum, no comparison succeeds, but a member that answers is still better than a frozen one.
	if slices.ContainsFunc(m.endpoints, func(e *endpoint) bool { return e.state.hasAnswered() && e.state != Serving }) {
		for _, e := range m.endpoints {
			if e.state == Down && errors.Is(e.reason, ErrTimeout) {
				m.startDrain(e, e.reason)
			}
		}
	}
}

// isUnconfirmed reports whether the endpoint counts as serving only because of a check from before another endpoint's
// failure. It may have frozen, or lost its quorum, at the same time. That doesn't matter if the failed member is
// exiting or was removed.
func (e *endpoint) isUnconfirmed(failed *endpoint) bool {
	isGone := failed.state == Removed || isClosed(failed.reason)
	return !isGone && e.state == Serving && e.check.passed <= failed.failedAfter
}

// othersServe reports whether the endpoint isn't serving, and others are. None of them may be unconfirmed, because any
// could get its streams.
func (m *Machine) othersServe(e *endpoint) bool {
	return e.state != Serving && m.hasQuorum() &&
		!slices.ContainsFunc(m.endpoints, func(other *endpoint) bool { return other.isUnconfirmed(e) })
}

// advanceFailover checks the other members once after an endpoint's failure, unless nothing depends on the result. If
// they serve, the failed endpoint's keep-alive streams move without waiting for a renewal: a member that is cut off
// would end them with "no leader".
func (m *Machine) advanceFailover(e *endpoint) {
	if e.state == Serving || e.state.isNew() || e.isRechecking() {
		e.hasFailedOver = false
		return
	}
	for _, other := range m.endpoints {
		if other.isUnconfirmed(e) && other.check.probe == 0 && (e.drain != nil || m.total().Sessions > 0) {
			m.startCheck(other)
		}
	}
	othersServe := m.othersServe(e)
	if othersServe && !e.hasFailedOver {
		m.do(DrainCalls{e.id, Movable, e.reason})
	}
	e.hasFailedOver = othersServe
}

// drainAfterFailedCheck ends what a drain has missed: the calls that arrived later, while no member was better, and the
// watches at a member that fails without being silent. If another check is due, the member may just have recovered.
func (m *Machine) drainAfterFailedCheck(e *endpoint) {
	switch {
	case !m.othersServe(e) || e.check.isRecheck: // the calls have no better member, or this one may have recovered
	case e.drain != nil && e.drain.isComplete():
		m.do(DrainCalls{e.id, Pinned, e.reason})
	case e.drain == nil && m.now.Sub(cmp.Or(e.servedUntil, e.addedAt)) >= Resumable.Timeout():
		m.do(DrainCalls{e.id, Resumable, e.reason})
	}
}

func (m *Machine) startDrain(e *endpoint, cause error) {
	if e.drain == nil {
		e.drain = &drain{since: e.check.began, cause: cause, next: Resumable}
		m.do(DrainCalls{e.id, Retryable, cause})
	}
}

func (m *Machine) endDrain(e *endpoint) {
	if e.drain != nil {
		m.cancel(&e.drain.probe)
		e.drain = nil
	}
}

// advanceDrain asks the member just before each class ends, because checks are too rare to show that it is back. If the
// probe fails early, the calls still get their time: a stopping member refuses connections, but completes its calls.
func (m *Machine) advanceDrain(e *endpoint) {
	switch d := e.drain; {
	case d == nil || d.isComplete(): // no calls are left to end
	case m.dueOrWakeIfSet(d.deadline):
		m.cancel(&d.probe)
		m.do(DrainCalls{e.id, d.next, d.cause})
		d.next, d.deadline = d.next+1, time.Time{}
	case m.hasQuorum() && !m.othersServe(e):
		// Wait for the checks of advanceFailover, which decide which question the member gets.
	case d.deadline.IsZero() && m.dueOrWake(d.since.Add(d.next.Timeout()-timers.Overdue)):
		p := Probe{Question: Ping, NewConn: true, Timeout: m.viaLeader(timers.PromptOnNewConn)}
		if m.hasQuorum() { // the member has to do as well as the others
			p.Question = Read
		}
		d.deadline = m.now.Add(p.Timeout)
		m.start(&d.probe, e, p, func(r Result) {
			if r.Err == nil {
				m.endDrain(e)
				e.check.isWanted = true
			}
		})
	}
}
