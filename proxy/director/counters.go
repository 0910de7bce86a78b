package director

import (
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

	unansweredSince    atomicTime    // when the first write after the last answered one was sent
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
}

func (e *Endpoint) beginAttempt(isWrite bool, now time.Time) Attempt {
	if isWrite {
		e.openWrites.Add(1)
		e.unansweredSince.CompareAndSwap(0, sinceEpoch(now))
	} else {
		e.openReads.Add(1)
	}
	return Attempt{e, isWrite}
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
		// If the client has left before the answer was overdue, its absence says nothing about the leader.
		if isAnswered || open == 0 && !e.isWriteOverdue(e.unansweredSince.Load(), time.Now()) {
			e.unansweredSince.Store(0)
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
	if sent := e.unansweredSince.Load(); e.isWriteOverdue(sent, now) && e.unansweredSince.CompareAndSwap(sent, 0) {
		e.d.Report(state.WriteOverdue{Endpoint: e.id, SentAt: epoch.Add(time.Duration(sent))})
	}
}

func (e *Endpoint) isWriteOverdue(sent int64, now time.Time) bool {
	return sent != 0 && time.Duration(sinceEpoch(now)-sent) >= timers.WriteOverdue.At(e.Status().RTT)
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
