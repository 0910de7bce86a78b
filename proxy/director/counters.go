package director

import (
	"cmp"
	"sync/atomic"
	"time"

	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/stats"
)

// counters are all that calls change at an endpoint. The state machine sees them as state.Usage.
type counters struct {
	sessions    atomic.Int64
	lastSession atomicTime
	openReads   atomic.Int64 // and other calls that need no leader to take them
	openWrites  atomic.Int64
	stored      atomic.Uint64

	unanswered         unanswered
	retriesExhaustedAt atomicTime    // when a client last got an error that retries hadn't cured
	history            stats.History // whether the endpoint serves
}

func (c *counters) usage() state.Usage {
	writes := c.openWrites.Load()
	return state.Usage{
		Sessions: c.sessions.Load(), LastSession: c.lastSession.get(),
		OpenCalls: c.openReads.Load() + writes, OpenWrites: writes, Stored: c.stored.Load(),
	}
}

func (e *Endpoint) addSession() {
	e.sessions.Add(1)
	if !e.d.current().ExpectsCalls {
		e.d.Report(state.Tick{})
	}
}

func (e *Endpoint) removeSession() {
	e.lastSession.set(time.Now())
	e.sessions.Add(-1)
}

// Attempt is a call that a member has, and should answer soon. The zero value is for any other call.
type Attempt struct {
	e       *Endpoint
	isWrite bool
	first   int64 // of the unanswered writes to which it belongs
}

func (e *Endpoint) beginAttempt(isWrite bool, now time.Time) Attempt {
	if !isWrite {
		e.openReads.Add(1)
		return Attempt{e: e}
	}
	e.openWrites.Add(1)
	return Attempt{e, true, e.unanswered.add(now)}
}

// Close records that the member's response has begun, or that none can arrive any more. Only the first call counts.
func (a *Attempt) Close(isAnswered bool) {
	e := a.e
	if e == nil {
		return
	}
	a.e = nil
	var open int64
	if a.isWrite {
		open = e.openWrites.Add(-1)
		if isAnswered {
			e.unanswered.Store(0)
		} else if !e.isWriteOverdue(a.first, time.Now()) { // the missing answer says nothing about the leader
			e.unanswered.remove(a.first)
		}
	} else {
		open = e.openReads.Add(-1)
	}
	if open == 0 && e.d.current().AwaitsOpenCalls {
		e.d.Report(state.Tick{})
	}
}

// reportOverdueWrites is called for each new write. That needs no timer, because only a later write can be held.
func (e *Endpoint) reportOverdueWrites(now time.Time) {
	packed := e.unanswered.Load()
	if first := packed >> countBits; packed != 0 && e.isWriteOverdue(first, now) && e.unanswered.CompareAndSwap(packed, 0) {
		e.d.Report(state.WriteOverdue{Endpoint: e.id, SentAt: epoch.Add(time.Duration(first<<countBits | countMask))})
	}
}

func (e *Endpoint) isWriteOverdue(first int64, now time.Time) bool {
	return time.Duration(sinceEpoch(now)-first<<countBits) >= timers.WriteOverdue.At(e.Status().RTT)
}

// unanswered describes the writes that were sent after the last answered one, in one word so that it needs no lock.
// That is the time since epoch of the first of them, whose lowest bits (about a millisecond) hold their number instead.
// It is 0 if there are none.
type unanswered struct{ atomic.Int64 }

const (
	countBits = 20
	countMask = 1<<countBits - 1
)

// add counts a write, and returns the upper bits.
func (u *unanswered) add(now time.Time) (first int64) {
	for {
		old := u.Load()
		next := cmp.Or(old, sinceEpoch(now)&^countMask) + 1
		if u.CompareAndSwap(old, next) {
			return next >> countBits
		}
	}
}

// remove undoes add, unless a write has been answered since then.
func (u *unanswered) remove(first int64) {
	for old := u.Load(); old != 0 && old>>countBits == first; old = u.Load() {
		next := old - 1
		if next&countMask == 0 {
			next = 0
		}
		if u.CompareAndSwap(old, next) {
			return
		}
	}
}

// countStored counts a write that began at that time, and has succeeded.
func (e *Endpoint) countStored(began time.Time) {
	e.d.record(e, state.SawServing, began)
	e.stored.Add(1)
	v := e.d.current()
	if h := v.HoldAt(v.status(e), false); h != nil && h.EndsWhenStored() {
		e.d.Report(state.Tick{})
	}
}

// atomicTime is a time since epoch, which keeps the monotonic clock. 0 is the zero time.
type atomicTime struct{ atomic.Int64 }

var epoch = time.Now()

func sinceEpoch(t time.Time) int64 { return int64(t.Sub(epoch)) }

func (a *atomicTime) set(t time.Time) { a.Store(sinceEpoch(t)) }

func (a *atomicTime) get() time.Time {
	if since := a.Load(); since != 0 {
		return epoch.Add(time.Duration(since))
	}
	return time.Time{}
}
