package director

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"etcdops/proxy/stats"
)

// A follower forwards writes to the member that it takes for the leader. If that one is gone or is handing over, they
// are lost, and nobody is told. So writes wait here instead:
//
//	when                      | writes for   | wait until                                 | see
//	--------------------------+--------------+--------------------------------------------+-----------
//	a link ends               | each member  | it answers a linearizable read, or says    | leader.go
//	                          |              |   that it has no leader                    |
//	writes stay unanswered    | that member  | the same, or it stores one of them         | leader.go
//	a member begins to stop   | all members  | another member leads, or for a short time  | stop.go

const (
	longestHold = 15 * time.Second       // enough for an election if the election timeout is 5 s
	writePoll   = 100 * time.Millisecond // how soon a held write notices that its client or its member is gone
	// HeldWriteBytes is the memory for a held write's goroutine, which relays count against its client.
	HeldWriteBytes = 8 << 10
)

// Writer is the client of a write.
type Writer interface {
	// Gone reports whether the client no longer waits for the write.
	Gone() bool
	// Full reports whether the client has used up its memory, so that the write can't wait.
	Full() bool
}

// Write is a request that may have to wait for a leader. Set the exported fields, call Passes before the request
// is sent to a member, Hold if that fails, and End afterwards. Only one goroutine may use a Write.
type Write struct {
	Client   Writer
	Patience time.Duration // how long the client waits for a response, from when the write is first held

	since      time.Time     // when it was first held
	waited     time.Duration // in holds, since then
	first      *hold         // what it has waited for first
	forced     bool          // it waits no more
	skipsStops bool          // it no longer waits for a hand-over, but still for a leader
}

// Passes is like Endpoint.TakesWrite, but lets a write pass that can't wait any longer. A nil Write is a
// request that never waits.
func (w *Write) Passes(e *Endpoint) bool {
	if w == nil {
		return true
	}
	// A pause may have begun while the relay connected.
	return !e.d.Paused() && (w.forced || e.TakesWrite(time.Now()) || w.skipsStops && e.d.holdFor(e, true) == nil)
}

// TakesWrite reports whether a write may be sent to the member now. Call WriteSent when it is.
func (e *Endpoint) TakesWrite(now time.Time) bool {
	e.doubtIfOverdue(now)
	return e.d.holdFor(e, false) == nil
}

// Hold blocks until something has changed, so that the caller should choose a member and call Passes again. It
// returns an error for the client if the write has waited too long. It also returns when the client is gone.
func (w *Write) Hold(e *Endpoint) error {
	h := e.d.holdFor(e, w.skipsStops)
	if h == nil {
		return nil
	}
	if w.forced = w.Client.Full(); w.forced { // without starting a probe
		return nil
	}
	limit := min(w.Patience, longestHold)
	if h.at == nil { // the leader still works, so an attempt is better than a certain failure
		limit /= 2
	}
	defer h.join()()
	defer func(began time.Time) { w.waited += time.Since(began) }(time.Now())
	for wasUsable := e.Usable(); h.appliesTo(e) && e.Usable() == wasUsable && !w.Client.Gone(); {
		if w.forced = w.Client.Full(); w.forced {
			break
		}
		if w.first == nil {
			w.first, w.since = h, time.Now()
		} else if *w.first.cause.Load() == unconfirmed {
			w.first = h
		}
		left := limit - time.Since(w.since)
		if left <= 0 && h.at == nil {
			w.skipsStops = true // not forced, because a crash can look like a stop at first
			break
		}
		if left <= 0 {
			return fmt.Errorf("the write was not sent: no leader has answered for %v", time.Since(w.since).Round(10*time.Millisecond))
		}
		select {
		case <-h.ctx.Done():
		case <-time.After(min(left, writePoll)):
		}
	}
	return nil
}

// HasWaited reports whether the write was held since the last call of End.
func (w *Write) HasWaited() bool { return w != nil && w.first != nil }

// End counts the write if it was held since the last call.
func (w *Write) End(isSent bool) {
	if !w.HasWaited() {
		return
	}
	h, cause := w.first, *w.first.cause.Load()
	if cause != unconfirmed && h.d.HeldWrites.Add(h.began, w.since, w.waited, cause, h.member, isSent) {
		h.d.Logger.Info("writes have waited for a leader", "cause", cause, "member", h.member)
	}
	w.first, w.waited = nil, 0
}

// unconfirmed is the cause of a hold while a connection's end may mean nothing. Such a hold isn't reported.
const unconfirmed stats.HoldCause = ""

// hold is one reason for writes to wait.
type hold struct {
	d      *Director
	at     *Endpoint // the endpoint whose writes wait; nil means all
	member string    // the member that has caused the hold
	began  time.Time
	cause  atomic.Pointer[stats.HoldCause]
	ctx    context.Context // done when the hold is over
	end    context.CancelFunc
	// probe blocks until writes can be sent, or ctx is done. It runs only while writes wait, and once for all of them.
	probe func(ctx context.Context)

	mu       sync.Mutex
	waiting  int
	endProbe context.CancelFunc
}

// begin starts a hold that lasts until ctx is done, at most for longestHold. It replaces an earlier one for the
// same endpoint, whose probe may have begun too early to prove anything.
func (d *Director) begin(ctx context.Context, h *hold, cause stats.HoldCause) {
	h.d, h.began = d, time.Now()
	h.cause.Store(&cause)
	h.ctx, h.end = context.WithTimeout(ctx, longestHold)
	var earlier []*hold
	d.changeHolds(func(list []*hold) []*hold {
		earlier = list
		return append(list, h)
	})
	for _, old := range earlier {
		if h.at != nil && old.at == h.at {
			old.end()
		}
	}
	context.AfterFunc(h.ctx, func() {
		d.changeHolds(func(list []*hold) []*hold { return slices.DeleteFunc(list, func(o *hold) bool { return o == h }) })
	})
}

func (d *Director) changeHolds(change func([]*hold) []*hold) {
	d.changing.Lock()
	defer d.changing.Unlock()
	var list []*hold
	if old := d.holds.Load(); old != nil {
		list = slices.Clone(*old)
	}
	if list = change(list); len(list) == 0 {
		d.holds.Store(nil)
	} else {
		d.holds.Store(&list)
	}
}

// holdFor returns the oldest hold that applies to writes for the endpoint, or nil. skipsStops leaves out the
// holds for all members.
func (d *Director) holdFor(e *Endpoint, skipsStops bool) *hold {
	if list := d.holds.Load(); list != nil {
		for _, h := range *list {
			if h.appliesTo(e) && (h.at != nil || !skipsStops) {
				return h
			}
		}
	}
	return nil
}

// An endpoint that is down only gets requests if all are, and then nothing can be won by waiting.
func (h *hold) appliesTo(e *Endpoint) bool {
	return (h.at == nil || h.at == e) && !e.is(down) && h.ctx.Err() == nil
}

// join adds a waiting write.
func (h *hold) join() (leave func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.waiting++; h.waiting == 1 {
		ctx, cancel := context.WithCancel(h.ctx)
		h.endProbe = cancel
		go func() {
			if h.probe(ctx); ctx.Err() == nil {
				h.end()
			}
		}()
	}
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.waiting--; h.waiting == 0 {
			h.endProbe()
		}
	}
}
