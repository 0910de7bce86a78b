package h1

import (
	"errors"
	"net"
	"time"

	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
)

// A new connection costs the proxy several times as much as a request. If each request of a backlog dialled, a proxy that
// is short of CPU time would complete nothing else, and its probes would be late. So only a few requests dial at a
// time. The others wait in a queue until a connection or a turn to dial is free. Waiting requests need no reviews,
// because the requests that dial notice a fault on behalf of all.

// dialsPerMillisecond limits the simultaneous dials of a queue, for each millisecond of the round trip. So a far
// member gets its connections at the same rate as a near one, which is about as fast as one core can open them.
const dialsPerMillisecond = 16

func (p *pool) dialLimit() int {
	return dialsPerMillisecond * max(1, int(p.ep.Status().RTT.Milliseconds()))
}

// errNotAdmitted means that a request has to pick again, because something has changed while it waited.
var errNotAdmitted = errors.New("the request may no longer go to this member")

// queueFor returns nil for a request that dials at once, because it is urgent, or has its own rules for leaving a member.
// Watches have their own queue. Locks, elections and watches with a streamed body share another queue.
func (p *pool) queueFor(x *exchange) *queue {
	switch {
	case x.class.Shape == policy.Watch && x.body.ended.Load():
		return &p.watches
	case x.class.AwaitsEvent():
		return &p.long
	case x.class.IsOrdinary() && x.body.ended.Load():
		return &p.short
	}
	return nil
}

// await blocks until a connection is free, or the request may dial.
func (p *pool) await(cc *clientConn) grant {
	p.mu.Lock()
	if m := p.pop(); m != nil {
		p.mu.Unlock()
		return grant{conn: m}
	}

	q := p.queueFor(cc.x)
	if q == nil {
		p.mu.Unlock()
		return grant{}
	}
	w := q.join(cc.ip, p.dialLimit())
	p.mu.Unlock()

	select {
	case g := <-w.granted:
		return g
	case <-time.After(timers.SlowRequest):
	}

	changed, stop := cc.Subscribe()
	defer stop()
	for !cc.closed.Load() {
		select {
		case g := <-w.granted:
			return g
		case <-changed:
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	q.waiting.grant(w, grant{err: errClientLeft})
	return <-w.granted
}

func (p *pool) endTurn(q *queue, m *memberConn, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	q.endDial(m, err, p.dialLimit())
}

// grant ends a request's wait. With neither a connection nor an error, the request dials.
type grant struct {
	conn    *memberConn
	err     error
	turnIn  *queue // the queue whose limit the dial counts against, or nil
	address string // the address to dial instead of the endpoint's name, or ""
}

// queue has the requests for which a pool has no connection. While any request waits, at least one other dials.
// Its methods don't block, and need the pool's mu.
type queue struct {
	waiting  waiters
	dials    int
	failures int // the number of failed dials since a connection was last opened or became free
	// address is the IP address and port that the last dial reached. Requests that have waited for their turn dial it,
	// so that a slow lookup or an unreachable first address delays them only once.
	address string
}

// join adds a request from this client address.
func (q *queue) join(ip string, limit int) *waiter {
	if q.waiting.isEmpty() {
		q.address = ""
	}
	w := q.waiting.add(ip)
	q.startDials(limit)
	return w
}

// handOver gives a free connection to the next request, and reports whether a request was waiting.
func (q *queue) handOver(m *memberConn) bool {
	q.failures = 0
	return q.waiting.grantNext(grant{conn: m})
}

// endDial ends a turn. Once a whole set of dials has failed, the waiting requests get the error, instead of dialling
// and failing a few at a time.
func (q *queue) endDial(m *memberConn, err error, limit int) {
	q.dials--
	switch {
	case err == nil:
		q.failures = 0
		if reached, ok := m.c.RemoteAddr().(*net.TCPAddr); ok {
			q.address = reached.String()
		}
	case !errors.Is(err, errClientLeft) && !errors.Is(err, errNotAdmitted):
		q.failures++
		q.address = ""
		for q.failures >= dialsPerMillisecond && !q.waiting.isEmpty() {
			q.waiting.grantNext(grant{err: err})
		}
	}
	q.startDials(limit)
}

func (q *queue) startDials(limit int) {
	for q.dials < limit && q.waiting.grantNext(grant{turnIn: q, address: q.address}) {
		q.dials++
	}
}
