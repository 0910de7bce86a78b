package director

import (
	"cmp"
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// doubtAfter is how long a link may be silent, not counting round trips, before a new connection is tried.
	doubtAfter = 250 * time.Millisecond
	// QuietTime is how long a member may be silent while clients wait there, before the proxy tests it.
	QuietTime = 10 * time.Second
	// AnswerTime is how long a connection may take to answer such a test. Both are typical of clientv3's users.
	AnswerTime = 3 * time.Second

	// A member is far if its round trip is more than farFactor times another one's, plus farMargin. Members in one
	// site differ by much less, also if they are in different zones.
	farFactor, farMargin = 2, 10 * time.Millisecond
	remeasureAfter       = time.Second // see isDistanceUnsure
)

// path is what an endpoint has learned about the way to its member.
type path struct {
	trip       atomic.Int64 // the estimated time for a call, as a time.Duration
	shortest   atomic.Int64 // the shortest call so far; 0 before the first one
	answered   atomic.Int64 // when the last answered call began, since epoch
	isLocal    atomic.Bool  // the last link went to an address of this machine
	distance   distance
	lost       atomic.Pointer[time.Time] // when the network last lost a link
	tested     atomic.Bool               // ClientsWait has tested the member within QuietTime
	servesHTTP atomic.Bool               // the process behind the current link has answered in HTTP/1.1
	rechecking atomic.Bool               // an outage of all members has ended, and this one's check hasn't

	isMember      atomic.Bool  // the last link has reached a member, not a proxy; this outlasts the link, for a member that stops
	slowContinues atomic.Int32 // see farAfter

	// These say what the process behind the current link has done about "Expect: 100-continue".
	AnswersExpect, IgnoresExpect, AnsweredLate atomic.Bool
	// RefusesOwnHost is set if that process has answered 421 to a request with HostHeader.
	RefusesOwnHost atomic.Bool
	// PingBackoff is how often the time between two PINGs has been doubled, because the member refused them.
	PingBackoff atomic.Int32
}

// measured records that a call of ours, which began at that time, has just been answered.
func (e *Endpoint) measured(began time.Time) {
	e.answered.Store(int64(began.Sub(epoch)))
	wasUnsure := e.isDistanceUnsure()
	if e.addTrip(time.Since(began)) || wasUnsure {
		e.d.reconsider()
	}
}

// distance has the times of the latest calls. A busy machine only makes calls longer, so the shortest one counts.
// Calls in quick succession are equally delayed, so each period has one entry.
type distance struct {
	shortest atomic.Int64

	mu     sync.Mutex
	latest []time.Duration // for at most distancePeriods
	began  time.Time       // of the last period
}

const (
	distancePeriods = 5
	distancePeriod  = 6 * time.Second
)

// Distance returns the round trip to the member, or 0 if it is unknown.
func (p *path) Distance() time.Duration { return time.Duration(p.distance.shortest.Load()) }

// isMuchLonger compares two round trips. An unknown one is neither longer nor shorter.
func isMuchLonger(trip, other time.Duration) bool {
	return other > 0 && trip > farFactor*other+farMargin
}

// isDistanceUnsure reports whether the member may be far, but too few calls have shown that.
func (p *path) isDistanceUnsure() bool {
	p.distance.mu.Lock()
	defer p.distance.mu.Unlock()
	latest := p.distance.latest
	return len(latest) < 2 && p.Distance() > farMargin || len(latest) > 0 && isMuchLonger(latest[len(latest)-1], p.Distance())
}

// isLocal reports whether a connection stays on this machine. To one of its own addresses, a machine connects from
// that same address.
func isLocal(c net.Conn) bool {
	from, _ := c.LocalAddr().(*net.TCPAddr)
	to, _ := c.RemoteAddr().(*net.TCPAddr)
	return from == nil || to == nil || to.IP.IsLoopback() || to.IP.Equal(from.IP)
}

// addTrip records the time of a call, and reports whether that changes Distance. One slow call at most doubles the
// estimate for time limits, which begins at 1 s or less.
func (p *path) addTrip(trip time.Duration) (isNew bool) {
	p.trip.Store(min(int64(trip), cmp.Or(2*p.trip.Load(), int64(time.Second))))
	p.shortest.Store(min(int64(trip), cmp.Or(p.shortest.Load(), int64(trip))))
	d := &p.distance
	d.mu.Lock()
	defer d.mu.Unlock()
	if last := len(d.latest) - 1; last >= 0 && time.Since(d.began) < distancePeriod {
		d.latest[last] = min(d.latest[last], trip)
	} else {
		d.latest, d.began = append(d.latest[max(0, len(d.latest)+1-distancePeriods):], trip), time.Now()
	}
	shortest := int64(slices.Min(d.latest))
	return d.shortest.Swap(shortest) != shortest
}

// Trip returns the time for a call to the member, at best.
func (p *path) Trip() time.Duration { return time.Duration(p.shortest.Load()) }

// trips returns the time for n calls in a row. Time limits include it, so that a far member isn't taken for a silent one.
func (p *path) trips(n int64) time.Duration { return time.Duration(n * p.trip.Load()) }

// LostAt returns when the network last lost a connection to the member while new ones worked, or the zero time.
func (p *path) LostAt() time.Time { return *cmp.Or(p.lost.Load(), &time.Time{}) }

// closeIfLost closes the link if the member answers on a new connection, while the link has received nothing
// since it was asked. That happens if a NAT has forgotten the link, or the member has another address now.
func (l *link) closeIfLost(asked time.Time, reads int64) {
	if l.conn.reads.Load() != reads || l.doubted.Swap(true) {
		return
	}
	defer l.doubted.Store(false)
	ctx, cancel := context.WithTimeout(l.ctx, l.e.answerTimeout())
	defer cancel()
	other, err := l.e.newLink(ctx)
	if err != nil {
		return
	}
	other.close()
	if l.conn.reads.Load() == reads {
		l.lost.Store(true)
		l.e.lost.Store(new(time.Now()))
		l.close()
		l.e.d.Doubt(asked)
	}
}

// Doubt tests all connections to members, because one has been silent since it was asked. A
// network that loses one connection has often lost all, and each would otherwise cost a request.
func (d *Director) Doubt(asked time.Time) {
	for _, relay := range d.Relays {
		relay.Doubt(asked)
	}
	for _, e := range d.Endpoints() {
		e.ClientsWait()
	}
}

// ClientsWait tests whether the member still answers, for requests that may rightly wait for hours. It does
// so at most once per QuietTime, needs no quorum, and doesn't block.
func (e *Endpoint) ClientsWait() {
	l := e.link.Load()
	if l == nil || e.tested.Swap(true) {
		return
	}
	time.AfterFunc(QuietTime-graceTime, func() { e.tested.Store(false) })
	go func() {
		if !l.stillAnswers() {
			e.check()
		}
	}()
}
