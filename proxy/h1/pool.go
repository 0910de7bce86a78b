package h1

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"etcdops/proxy/director"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/socket"
)

// idlePerEndpoint is the same limit for idle connections as in etcd's proxy.
const idlePerEndpoint = 128

// These are the reasons for closing a member connection.
var (
	errClientLeft = errors.New("the client disconnected")
	errDown       = errors.New("the member stopped answering")
	errStopping   = errors.New("the member is stopping")
	errUnused     = errors.New("the connection is no longer needed")
)

type memberConn struct {
	ep      *director.Endpoint
	pool    *pool
	address string           // the address to dial
	attempt director.Attempt // the current request's attempt
	c       net.Conn         // nil while dialling
	ctx     context.Context  // done when the connection is closed; its cause is the reason
	cancel  context.CancelCauseFunc
	since   time.Time                 // when the connection became idle; zero while it is in use
	expiry  *time.Timer               // calls pool.expire
	timeout time.Duration             // time limit for one write; 0 means no limit
	sent    atomic.Bool               // any byte of the current request was passed to write()
	due     atomic.Bool               // the current request should get a response soon
	defrag  atomic.Bool               // the current request is a director.Defrag
	watches atomic.Bool               // the current request is a watch or a long poll, which its client resumes
	class   atomic.Int32              // the current request's state.DrainClass
	resends atomic.Bool               // the current request may be sent a second time
	renews  atomic.Bool               // the current request is a keep-alive, which may have many messages
	asked   atomic.Pointer[time.Time] // when the keep-alive's first unanswered message was sent, or nil

	// For clientConn.watch.
	sock    atomic.Pointer[socket.Conn] // the socket underneath c; nil while dialling
	dialled time.Time                   // when the dial succeeded; set before sock
	checked bool                        // the current request has already caused a check of the member
	pinged  time.Time                   // when watch last asked for a ping of the member
	owed    director.Owed               // the latest answer that was missing
	owes    director.Silence            // the time since which a TCP acknowledgement has been missing
}

// Write implements io.Writer. The request counts as sent even after an error. A timeout closes the
// connection, but after any other error, there may still be a response to read.
func (m *memberConn) Write(p []byte) (int, error) {
	m.sent.Store(true)
	if m.renews.Load() {
		m.asked.CompareAndSwap(nil, new(time.Now()))
	}
	if m.timeout > 0 {
		_ = m.c.SetWriteDeadline(time.Now().Add(m.timeout))
	}
	n, err := m.c.Write(p)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		m.cancel(err)
	}
	return n, err
}

func (m *memberConn) drainClass() state.DrainClass { return state.DrainClass(m.class.Load()) }

// setProgress records the progress of a request that is being sent, or has been sent.
func (m *memberConn) setProgress(call *director.Class, mayResend, hasResponded bool) {
	m.class.Store(int32(call.DrainClass(mayResend, hasResponded)))
	m.resends.Store(mayResend)
}

// isRetryable reports whether the current request would get another attempt.
func (m *memberConn) isRetryable() bool { return m.drainClass() == state.Retryable || m.resends.Load() }

// isIdle reports whether the connection has no request. The caller must hold its pool's mu.
func (m *memberConn) isIdle() bool { return !m.since.IsZero() }

// pool contains the connections to one endpoint until their contexts are done.
type pool struct {
	r            *Relay
	ep           *director.Endpoint
	learned      atomic.Pointer[quirks]
	continueCost continueCost

	mu   sync.Mutex
	all  map[*memberConn]struct{}
	idle []*memberConn // the idle connections, with the most recently used one last
	// There are three queues. Watches keep their connections, and would delay the short requests. Locks and other long
	// requests keep dialling a member that has stalled, and would delay the watches.
	short, watches, long queue
}

func (r *Relay) pool(e *director.Endpoint) *pool {
	p, ok := r.pools.Load(e)
	if !ok {
		p, _ = r.pools.LoadOrStore(e, &pool{r: r, ep: e, all: map[*memberConn]struct{}{}})
	}
	return p.(*pool)
}

// take returns a free connection or a new one, on which the request may be sent now.
func (p *pool) take(ctx context.Context, x *exchange) (*memberConn, error) {
	g := p.await(x.cc)
	for g.conn != nil && socket.Of(g.conn.c).IsReadable() {
		g.conn.cancel(errUnused)
		g = p.await(x.cc)
	}

	m, err := g.conn, g.err
	switch {
	case err != nil: // the wait has failed, so there is no connection to assign
	case m != nil:
		err = m.assign(x)
	case x.routing.Admit(p.ep, time.Now()):
		m = p.add(ctx, cmp.Or(g.address, p.ep.Address))
		err = m.assign(x)
	default:
		err = errNotAdmitted
	}

	if g.turnIn != nil {
		p.endTurn(g.turnIn, m, err)
	}
	return m, err
}

// assign gives the connection to a request, and dials it if it is new. After an error, the connection is released.
func (m *memberConn) assign(x *exchange) (err error) {
	x.cc.setMember(m)
	now := x.cc.since
	if m.c == nil {
		err = m.dial()
		now = m.dialled
	}
	if m.ctx.Err() != nil {
		err = context.Cause(m.ctx)
	}

	switch {
	case err != nil:
		x.release(m, false)
	case !x.routing.Admit(m.ep, now):
		x.release(m, m.ep.Status().IsUsable)
		return errNotAdmitted
	}
	return err
}

func (m *memberConn) dial() (err error) {
	if m.c, err = m.ep.DialAt(m.ctx, m.address, "http/1.1"); err != nil {
		return err
	}
	m.dialled = time.Now()
	m.sock.Store(socket.Of(m.c))
	open := &m.pool.r.Stats.ToMembers
	open.Add(1)
	context.AfterFunc(m.ctx, func() { _ = m.c.Close(); open.Add(-1) })
	return nil
}

// pop returns an idle connection, or nil. The caller must hold mu.
func (p *pool) pop() *memberConn {
	for len(p.idle) > 0 {
		m := p.idle[len(p.idle)-1]
		p.idle = p.idle[:len(p.idle)-1]
		if m.ctx.Err() == nil {
			m.since = time.Time{}
			return m
		}
	}
	return nil
}

// add returns a new connection that isn't dialled yet. It is closed when ctx is done.
func (p *pool) add(ctx context.Context, address string) *memberConn {
	m := &memberConn{ep: p.ep, pool: p, address: address, timeout: p.r.WriteTimeout}
	m.ctx, m.cancel = context.WithCancelCause(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	m.expiry = time.AfterFunc(timers.IdleMemberConn, func() { p.expire(m) })
	p.all[m] = struct{}{}
	context.AfterFunc(m.ctx, func() { p.remove(m) })
	return m
}

// expire closes m if it is idle for too long, or runs again later: a timer for each idle period would cost CPU.
func (p *pool) expire(m *memberConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	left := timers.IdleMemberConn
	if m.isIdle() {
		left -= time.Since(m.since)
	}
	if left <= 0 {
		m.cancel(errUnused)
	} else if m.ctx.Err() == nil {
		m.expiry.Reset(left)
	}
}

func (p *pool) remove(m *memberConn) {
	defer p.deleteIfUnused()
	p.mu.Lock()
	defer p.mu.Unlock()
	m.expiry.Stop()
	delete(p.all, m)
	p.idle = slices.DeleteFunc(p.idle, func(idle *memberConn) bool { return idle == m })
}

// deleteIfUnused forgets a former endpoint after its last connection.
func (p *pool) deleteIfUnused() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.all) == 0 && p.ep.IsRemoved() {
		p.r.pools.CompareAndDelete(p.ep, p)
	}
}

func (p *pool) put(m *memberConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if m.ctx.Err() != nil || p.ep.IsRemoved() || len(p.idle) >= idlePerEndpoint {
		m.cancel(errUnused)
		return
	}
	m.class.Store(int32(state.Retryable))
	if !p.short.handOver(m) && !p.watches.handOver(m) && !p.long.handOver(m) {
		m.since = time.Now()
		p.idle = append(p.idle, m)
	}
}

// closeConns closes the connections that match.
func (p *pool) closeConns(cause error, matches func(*memberConn) bool) {
	defer p.deleteIfUnused()
	p.mu.Lock()
	defer p.mu.Unlock()
	for m := range p.all {
		if matches(m) {
			m.cancel(cause)
		}
	}
}

// DrainCalls implements director.Relay.
func (r *Relay) DrainCalls(e *director.Endpoint, class state.DrainClass, _ error) {
	r.pool(e).closeConns(errDown, func(m *memberConn) bool { return !m.defrag.Load() && m.drainClass() <= class })
}

// RemoveEndpoint implements director.Relay. Open requests continue.
func (r *Relay) RemoveEndpoint(e *director.Endpoint) {
	r.pool(e).closeConns(errUnused, (*memberConn).isIdle)
}

// ReleaseMember implements director.Relay. The member closes the other connections after their responses.
func (r *Relay) ReleaseMember(e *director.Endpoint) {
	r.pool(e).closeConns(errStopping, func(m *memberConn) bool { return m.watches.Load() || m.isIdle() })
}

// EndExposedWatches implements director.Relay. JSON calls never get the user in our certificate.
func (r *Relay) EndExposedWatches(*director.Endpoint) {}

// ProbeConnections implements director.Relay. It closes idle connections, because they can't be tested and
// new connections are cheap.
func (r *Relay) ProbeConnections(since time.Time) {
	for _, p := range r.pools.Range {
		p.(*pool).closeIdle(since)
	}
}

// closeIdle closes the connections that have been idle since before the given time. Each overdue request calls
// closeIdle, so it must not visit the busy connections: a backlog would then cost quadratic time under the lock.
func (p *pool) closeIdle(since time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.idle) > 0 && p.idle[0].since.Before(since) {
		p.idle[0].cancel(errUnused)
		p.idle = slices.Delete(p.idle, 0, 1)
	}
}

// MemberConnections counts the connections to each endpoint that has any.
func (r *Relay) MemberConnections() map[*director.Endpoint]int {
	count := map[*director.Endpoint]int{}
	for _, stored := range r.pools.Range {
		p := stored.(*pool)
		p.mu.Lock()
		if len(p.all) > 0 {
			count[p.ep] = len(p.all)
		}
		p.mu.Unlock()
	}
	return count
}
