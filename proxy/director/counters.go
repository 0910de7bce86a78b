package director

import (
	"sync/atomic"
	"time"

	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/stats"
)

// counters are the only part of an endpoint that calls change. The state machine sees them as state.Usage.
type counters struct {
	sessions    atomic.Int64
	lastSession atomicTime
	openReads   atomic.Int64 // the open reads, and other calls that need no leader
	openWrites  atomic.Int64 // the open writes, not counting logins
	openLogins  atomic.Int64
	sent        atomic.Uint64
	stored      atomic.Uint64
	inlineReads atomic.Uint64

	pace               [stats.Write + 1]pace
	leader             leaderEvidence
	retriesExhaustedAt atomicTime    // when a client last got an error that retries hadn't cured
	history            stats.History // whether the endpoint serves
}

func (c *counters) usage() state.Usage {
	now, writes := time.Now(), c.openWrites.Load()+c.openLogins.Load()
	return state.Usage{
		Sessions: c.sessions.Load(), LastSession: c.lastSession.get(),
		OpenCalls: c.openReads.Load() + writes, OpenWrites: writes, Sent: c.sent.Load(), Stored: c.stored.Load(),
		InlineReads: c.inlineReads.Load(), UsualDelay: c.pace[stats.Write].usualDelay(now),
		RecentRead: c.recentLatency(false, now), RecentWrite: c.recentLatency(true, now),
	}
}

// recentLatency returns a latency that rises with the first slow call, whereas the mean needs several calls to rise.
func (c *counters) recentLatency(isWrite bool, now time.Time) time.Duration {
	p := &c.pace[stats.Read]
	if isWrite {
		p = &c.pace[stats.Write]
	}
	if p.answeredAt.age(now) > timers.LatencyTTL {
		return 0
	}
	return max(p.last.get(), p.mean.get())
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

// Attempt is a call that was sent to a member, which should answer it soon. The zero value is for any other call.
type Attempt struct {
	e    *Endpoint
	open *atomic.Int64
}

func (e *Endpoint) beginAttempt(c *Class) Attempt {
	a := Attempt{e, &e.openReads}
	switch {
	case c.Call.IsLogin():
		a.open = &e.openLogins
	case c.IsWrite:
		a.open = &e.openWrites
	}
	a.open.Add(1)
	e.sent.Add(1)
	if e.d.current().IsOverBudget {
		e.d.Report(state.Tick{})
	}
	return a
}

// Close records that the member's response has begun, or that none can arrive any more. Only the first call counts.
func (a *Attempt) Close() {
	if a.e != nil && a.open.Add(-1) == 0 && a.e.d.current().AwaitsOpenCalls {
		a.e.d.Report(state.Tick{})
	}
	a.e = nil
}

// pace is how long a member has recently needed for one kind of call. If two answers arrive at the same time, one may
// not be counted.
type pace struct {
	mean, peak, last   atomicDuration
	peakAt, answeredAt atomicTime
}

func (p *pace) add(now time.Time, latency time.Duration) {
	p.mean.smooth(min(latency, 4*p.mean.get()+timers.MinOverdue.Base)) // so that a single outlier has little effect
	p.addPeak(now, latency)
	p.last.set(latency)
	p.answeredAt.set(now)
}

func (p *pace) addPeak(now time.Time, latency time.Duration) {
	if latency > timers.SlowCall && latency >= p.max(now) {
		p.peak.set(latency)
		p.peakAt.set(now)
	}
}

func (p *pace) max(now time.Time) time.Duration {
	return p.peak.get() >> max(0, p.peakAt.age(now)/timers.PeakHalfLife)
}

// usualDelay is short unless answers have been slow both often and recently.
func (p *pace) usualDelay(now time.Time) time.Duration { return min(8*p.mean.get(), 3*p.max(now)) }

type atomicDuration struct{ atomic.Int64 }

func (a *atomicDuration) set(d time.Duration) { a.Store(int64(d)) }

func (a *atomicDuration) get() time.Duration { return time.Duration(a.Load()) }

// smooth adds a sample to a moving average, with the weight that TCP uses for round trips (RFC 6298).
func (a *atomicDuration) smooth(sample time.Duration) {
	mean := a.get()
	a.set(mean + (sample-mean)/8)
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

// age returns how long ago the stored time was, or forever for the zero time.
func (a *atomicTime) age(now time.Time) time.Duration {
	if since := a.Load(); since != 0 {
		return time.Duration(sinceEpoch(now) - since)
	}
	return forever
}
