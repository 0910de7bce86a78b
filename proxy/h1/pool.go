package h1

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"etcdops/proxy/director"
	"etcdops/proxy/socket"
)

const (
	// These are the same limits for idle connections to an endpoint as in etcd's proxy.
	idlePerEndpoint = 128
	idleTime        = 90 * time.Second
)

// These are the reasons for closing a member connection.
var (
	errClientLeft = errors.New("the client disconnected")
	errDown       = errors.New("the member stopped answering")
	errUnused     = errors.New("the connection is no longer needed")
)

type memberConn struct {
	ep      *director.Endpoint
	c       net.Conn        // nil while dialling
	ctx     context.Context // done when the connection is closed; its cause is the reason
	cancel  context.CancelCauseFunc
	since   time.Time                 // when the connection became idle; zero while it is in use
	expiry  *time.Timer               // calls pool.expire
	timeout time.Duration             // time limit for one write; 0 means no limit
	sent    bool                      // any byte of the current request was passed to write()
	due     atomic.Bool               // the current request should get a response soon
	defrag  atomic.Bool               // the current request is a director.Defrag
	writes  atomic.Bool               // the current request is a write, and has no response yet
	watches atomic.Bool               // the current request is a watch or a long poll, which its client resumes
	stay    atomic.Int32              // the current request's director.Stay
	renews  atomic.Bool               // the current request is a keep-alive, which may have many messages
	asked   atomic.Pointer[time.Time] // when its first unanswered message was sent, or nil

	// For clientConn.watch.
	sock    atomic.Pointer[socket.Conn] // below c
	dialled time.Time                   // set before sock
	read    bool                        // the current request changes nothing
	lock    bool                        // the current request waits for a lock or an election
	checked bool                        // the current request has had its member checked
	owes    director.Silence            // since an acknowledgement is missing
}

// Write implements io.Writer. The request counts as sent even after an error. A timeout closes the
// connection, but after any other error, there may still be a response to read.
func (m *memberConn) Write(p []byte) (int, error) {
	m.sent = true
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

// Read implements io.Reader.
func (m *memberConn) Read(p []byte) (int, error) {
	n, err := m.c.Read(p)
	if m.renews.Load() && m.asked.Swap(nil) != nil && err == nil && !m.due.Load() { // a later message than the first
		m.ep.Worked(keepAlives)
	}
	return n, err
}

// pool contains the member connections until their contexts are done.
type pool struct {
	mu   sync.Mutex
	all  map[*memberConn]struct{}
	idle map[*director.Endpoint][]*memberConn // the most recently used one is the last
}

// take returns an idle connection to e, or a new one. If take returns an error, nothing was sent.
func (p *pool) take(ctx context.Context, e *director.Endpoint, cc *clientConn) (*memberConn, error) {
	m := p.pop(e)
	for m != nil && socket.Of(m.c).Ended() {
		m.cancel(errUnused)
		m = p.pop(e)
	}
	if m == nil {
		m = p.add(ctx, e)
		m.timeout = cc.r.WriteTimeout
	}
	cc.setMember(m)
	var err error
	if m.c == nil {
		if m.c, err = e.Dial(m.ctx, "http/1.1"); err == nil {
			m.dialled = time.Now()
			m.sock.Store(socket.Of(m.c))
			open := &cc.r.Stats.ToMembers
			open.Add(1)
			context.AfterFunc(m.ctx, func() { _ = m.c.Close(); open.Add(-1) })
		}
	}
	if m.ctx.Err() != nil {
		err = context.Cause(m.ctx)
	}
	return m, err
}

func (p *pool) pop(e *director.Endpoint) *memberConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	for idle := p.idle[e]; len(idle) > 0; {
		m := idle[len(idle)-1]
		idle = idle[:len(idle)-1]
		p.idle[e] = idle
		if m.ctx.Err() == nil {
			m.since = time.Time{}
			return m
		}
	}
	return nil
}

// add returns a new connection that isn't dialled yet. It is closed when ctx is done.
func (p *pool) add(ctx context.Context, e *director.Endpoint) *memberConn {
	m := &memberConn{ep: e}
	m.ctx, m.cancel = context.WithCancelCause(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	m.expiry = time.AfterFunc(idleTime, func() { p.expire(m) })
	if p.all == nil {
		p.all, p.idle = map[*memberConn]struct{}{}, map[*director.Endpoint][]*memberConn{}
	}
	p.all[m] = struct{}{}
	context.AfterFunc(m.ctx, func() { p.remove(m) })
	return m
}

// expire closes m if it is idle for too long, or runs again later: a timer for each idle period would cost CPU.
func (p *pool) expire(m *memberConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	left := idleTime
	if !m.since.IsZero() {
		left -= time.Since(m.since)
	}
	if left <= 0 {
		m.cancel(errUnused)
	} else if m.ctx.Err() == nil {
		m.expiry.Reset(left)
	}
}

func (p *pool) remove(m *memberConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m.expiry.Stop()
	delete(p.all, m)
	p.idle[m.ep] = slices.DeleteFunc(p.idle[m.ep], func(idle *memberConn) bool { return idle == m })
	if len(p.idle[m.ep]) == 0 {
		delete(p.idle, m.ep)
	}
}

func (p *pool) put(m *memberConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if m.ctx.Err() != nil || m.ep.Left() || len(p.idle[m.ep]) >= idlePerEndpoint {
		m.cancel(errUnused)
		return
	}
	m.since = time.Now()
	m.stay.Store(int32(director.Moves))
	p.idle[m.ep] = append(p.idle[m.ep], m)
}

// EndCalls implements director.Relay. Unanswered reads are sent to another member.
func (r *Relay) EndCalls(e *director.Endpoint, stay director.Stay) {
	r.downs.Add(1)
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	for m := range r.pool.all {
		if m.ep == e && !m.defrag.Load() && director.Stay(m.stay.Load()) <= stay {
			m.cancel(errDown)
		}
	}
}

// EndpointLeft closes the idle connections to a former endpoint. Open requests continue.
func (r *Relay) EndpointLeft(e *director.Endpoint) {
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	for _, m := range r.pool.idle[e] {
		m.cancel(errUnused)
	}
}

// MemberConnections counts the connections to each endpoint.
func (r *Relay) MemberConnections() map[*director.Endpoint]int {
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	count := map[*director.Endpoint]int{}
	for m := range r.pool.all {
		count[m.ep]++
	}
	return count
}
