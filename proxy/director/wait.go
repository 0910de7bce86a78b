package director

import (
	"cmp"
	"fmt"
	"time"

	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
)

// Client is the sender of a call that may have to wait.
type Client interface {
	Status() ClientStatus
	// Subscribe returns a channel that receives a value when the status may have changed, until stop is called.
	Subscribe() (changed <-chan struct{}, stop func())
	// Memory returns the share that a held write counts against.
	Memory() *policy.Share
}

// ClientStatus is what a waiting call has to know about its client.
type ClientStatus struct {
	IsGone    bool // it no longer waits for the call
	IsFull    bool // it has used up its memory
	IsSending bool // the relay is still buffering the request
}

// heldWriteBytes is the memory for a held write's goroutine.
const heldWriteBytes = 8 << 10

// waits is the record of a call's waiting.
type waits struct {
	noMemberSince time.Time
	defrag        *Defrag // the turn that it has got

	// For a write, since it was last sent.
	hold     state.Hold // the one under which its wait is reported
	heldAt   time.Time
	heldFor  time.Duration
	isForced bool // its client has been full
}

// wait is like Director.await, but also ends when the client is gone.
func (c *Call) wait(timeout time.Duration, isOver func(*view, ClientStatus) bool) bool {
	changed, stop := c.Client.Subscribe()
	defer stop()
	return c.options.Director.await(changed, timeout, func(v *view) bool {
		client := c.Client.Status()
		return client.IsGone || isOver(v, client)
	})
}

func (c *Call) awaitBackoff() {
	if left := time.Until(c.past().notBefore); left > 0 {
		c.wait(left, func(*view, ClientStatus) bool { return false })
	}
}

func (c *Call) awaitResume() *Failure {
	if !c.wait(c.timeLeft(time.Now()), func(v *view, _ ClientStatus) bool { return !v.IsPaused }) {
		return &Failure{Code: Paused, Err: errPaused}
	}
	c.history.noMemberSince = time.Time{}
	return nil
}

// awaitMember returns f if the call may wait no longer. before is a view from before f was found.
func (c *Call) awaitMember(before *view, f *Failure) *Failure {
	h, now := c.history, time.Now()
	if h.noMemberSince.IsZero() {
		h.noMemberSince = now
	}
	left := min(c.timeLeft(now), cmp.Or(c.options.Director.NoMemberWait, timers.NoMemberWait)-now.Sub(h.noMemberSince))
	if left <= 0 || !h.mayStartOver(c.Class) {
		return f
	}
	if len(h.tried) > 0 { // a member that has come back accepts a connection long before its next check
		left = min(left, timers.RedialBackoff)
	}
	h.round = round{}
	c.wait(left, func(v *view, _ ClientStatus) bool {
		return v.Generation != before.Generation || v.IsPaused || f.Code == Unavailable && c.options.Owner.Unavailable() == nil
	})
	return nil
}

// gate is state.Snapshot.Gate for this call.
func (c *Call) gate(v *view, e *Endpoint, now time.Time) (*state.Hold, time.Duration) {
	if !c.IsWrite || v.HoldAt(v.status(e), true) == nil {
		return nil, 0
	}
	h := c.past()
	heldAt := cmp.Or(h.heldAt, now)
	return v.Gate(v.status(e), state.Write{Timeout: c.timeLeft(heldAt), Waited: now.Sub(heldAt), IsFull: h.isForced})
}

// awaitLeader holds a write until its hold ends, or its endpoint becomes better or worse.
func (c *Call) awaitLeader(e *Endpoint) *Failure {
	h, d, began := c.history, e.d, time.Now()
	memory := c.Client.Memory()
	memory.Add(heldWriteBytes)
	defer memory.Add(-heldWriteBytes)
	h.isForced = h.isForced || c.Client.Status().IsFull
	hold, left := c.gate(d.current(), e, began)
	if hold == nil {
		return nil
	}
	h.heldAt = cmp.Or(h.heldAt, began)
	h.noteHold(hold)
	if left <= 0 {
		waited := began.Sub(h.heldAt).Round(10 * time.Millisecond)
		return &Failure{Code: NoLeader, Err: fmt.Errorf("the write was not sent: no leader has answered for %v", waited)}
	}

	d.Report(state.WritesWaiting{Hold: hold.ID, Delta: 1})
	c.wait(left, func(v *view, client ClientStatus) bool {
		h.isForced = client.IsFull
		if v.LastStop.ID == hold.ID {
			h.noteHold(&v.LastStop)
		}
		now, _ := c.gate(v, e, began)
		return now == nil || now.ID != hold.ID || v.status(e).IsUsable != c.wasUsable
	})
	d.Report(state.WritesWaiting{Hold: hold.ID, Delta: -1})
	h.heldFor += time.Since(began)
	return nil
}

// noteHold keeps the first hold that has a cause, in its latest version.
func (w *waits) noteHold(hold *state.Hold) {
	if w.hold.Cause == "" || w.hold.ID == hold.ID {
		w.hold = *hold
	}
}

// countHeld counts a write that has waited for a leader.
func (c *Call) countHeld(isSent bool) {
	w, d := &c.history.waits, c.options.Director
	if hold := w.hold; hold.Cause != "" && d.HeldWrites.Add(hold.Began, w.heldAt, w.heldFor, hold.Cause, hold.Member, isSent) {
		d.inBackground(func() { // the relay may hold the lock of a shared connection
			d.Logger.Info("writes have waited for a leader", "cause", hold.Cause, "member", hold.Member)
		})
	}
	w.hold, w.heldAt, w.heldFor, w.isForced = state.Hold{}, time.Time{}, 0, false
}
