package director

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"etcdops/discover/access"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
)

// Client is the sender of a call that may have to wait.
type Client interface {
	Status() ClientStatus
	// Subscribe returns a channel that receives a value when the status may have changed, until stop is called.
	Subscribe() (changed <-chan struct{}, stop func())
	// Memory returns the share that a waiting call counts against.
	Memory() *policy.Share
}

// ClientStatus is what a waiting call has to know about its client.
type ClientStatus struct {
	IsGone    bool // it no longer waits for the call
	IsFull    bool // it has used up its memory
	IsSending bool // the relay is still buffering the request
}

// waitingCallBytes is the memory for a waiting call's goroutine.
const waitingCallBytes = 8 << 10

// waits is the record of a call's waiting.
type waits struct {
	noMemberSince time.Time
	noMember      *Failure // why it has last waited for a member, since it was last sent
	defrag        *Defrag  // the turn that it has got

	// For a write, since it was last sent.
	hold      state.Hold // the hold under which the write's wait is reported
	heldAt    time.Time
	heldFor   time.Duration
	isUnusual bool // it has waited for more than a prompt read
	isForced  bool // its client has been full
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

// awaitAccess refuses a forbidden call, unless the first checks of the other voters are about to let it in. Otherwise, the
// order of the first handshakes would decide about the clients that have waited for the proxy's start.
func (c *Call) awaitAccess() *Failure {
	defer c.reserveMemory()()
	d := c.options.Director
	isOver := c.wait(c.timeLeft(time.Now()), func(*view, ClientStatus) bool { return d.Access() != access.Undecided })
	if !isOver || d.Access() == access.Refused {
		return &Failure{Code: OpenURL, Err: c.Forbidden}
	}
	return nil
}

func (c *Call) reserveMemory() (free func()) {
	memory := c.Client.Memory()
	memory.Add(waitingCallBytes)
	return func() { memory.Add(-waitingCallBytes) }
}

// gate is state.Snapshot.Gate for this call.
func (c *Call) gate(v *view, e *Endpoint, now time.Time) (*state.Hold, time.Duration) {
	if !c.needsLeader() || v.HoldAt(v.status(e), true) == nil {
		return nil, 0
	}
	h := c.past()
	heldAt := cmp.Or(h.heldAt, now)
	return v.Gate(v.status(e), state.Write{
		Timeout: c.timeForWrite(heldAt), Waited: now.Sub(heldAt), IsFull: h.isForced, LeaderCheck: c.check.hold, DemandsLeader: c.DemandsLeader,
	})
}

// awaitLeader holds a write until its hold ends, or its endpoint becomes better or worse.
func (c *Call) awaitLeader(e *Endpoint, wasStalled bool) *Failure {
	h, d, began := c.history, e.d, time.Now()
	defer c.reserveMemory()()
	h.isForced = h.isForced || c.Client.Status().IsFull
	hold, left := c.gate(d.current(), e, began)
	if hold == nil {
		return nil
	}
	h.heldAt = cmp.Or(h.heldAt, began)
	h.noteHold(hold)
	if left <= 0 {
		h.isUnusual = true
		waited := began.Sub(h.heldAt).Round(10 * time.Millisecond)
		return &Failure{Code: NoLeader, Err: fmt.Errorf("the write was not sent: no leader has answered for %v", waited)}
	}

	usual := max(timers.MinOverdue.At(e.Status().RTT), 2*e.leader.readCost.get())
	d.countWaiting(hold, 1)
	c.wait(left, func(v *view, client ClientStatus) bool {
		h.isForced = client.IsFull
		if v.LastStop.ID == hold.ID {
			h.noteHold(&v.LastStop)
		}
		now, _ := c.gate(v, e, began)
		return now == nil || now.ID != hold.ID || v.status(e).IsUsable != c.wasUsable || v.status(e).IsStalled != wasStalled
	})
	d.countWaiting(hold, -1)
	h.heldFor += time.Since(began)
	if !h.isUnusual {
		hasUnusualCause := hold.Endpoint == 0 && !h.hold.IsLeaderCheck() && h.hold.Cause != ""
		h.isUnusual = hasUnusualCause || h.heldFor >= usual
	}
	return nil
}

// countWaiting adds 1 or -1 to a hold's writes. The state machine only learns of the first and the last one, and not
// even that for a leader check, whose read is made anyway.
func (d *Director) countWaiting(hold *state.Hold, delta int) {
	if !hold.IsLeaderCheck() && d.waiting.add(hold.ID, delta) {
		d.Report(state.WritesWaiting{Hold: hold.ID, Delta: delta})
	}
}

// waitingWrites counts the writes of each hold.
type waitingWrites struct {
	mu     sync.Mutex
	byHold map[uint64]int
}

func (w *waitingWrites) add(hold uint64, delta int) (isFirstOrLast bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byHold == nil {
		w.byHold = map[uint64]int{}
	}
	before := w.byHold[hold]
	if before+delta == 0 {
		delete(w.byHold, hold)
		return true
	}
	w.byHold[hold] = before + delta
	return before == 0
}

// noteHold keeps the first hold that has a cause, in its latest version. Any other cause says more than a leader check.
func (w *waits) noteHold(hold *state.Hold) {
	if w.hold.Cause == "" || w.hold.ID == hold.ID || explainsMore(hold, &w.hold) {
		w.hold = *hold
	}
}

// explainsMore reports whether kept is only a leader check, while next has another cause.
func explainsMore(next, kept *state.Hold) bool {
	return kept.IsLeaderCheck() && !next.IsLeaderCheck() && next.Cause != ""
}

// countHeld counts a write that has waited for a leader.
func (c *Call) countHeld(isSent bool) {
	w, d := &c.history.waits, c.options.Director
	if hold := w.hold; w.isUnusual && hold.Cause != "" && d.HeldWrites.Add(hold.Began, w.heldAt, w.heldFor, hold.Cause, hold.Member, isSent) {
		d.inBackground(func() { // the relay may hold the lock of a shared connection
			d.Logger.Info("writes have waited for a leader", "cause", hold.Cause, "member", hold.Member)
		})
	}
	w.hold = state.Hold{}
	w.heldAt = time.Time{}
	w.heldFor = 0
	w.isUnusual = false
	w.isForced = false
	w.noMember = nil
}
