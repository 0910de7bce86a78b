package h2

import (
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"etcdops/proxy/director"
)

const (
	// poolCap is the maximum number of connections in a pool.
	poolCap = 100
	// maxSpread is the maximum number of connections that a shared pool opens to use more cores. Each
	// further one costs the member CPU time, because fewer requests share a system call.
	maxSpread = 4
)

var (
	errNoSlot = errors.New("no stream slot is free at the member")
	errLeft   = errors.New("the member is no longer on the member list")
)

type poolKey struct {
	ep         *director.Endpoint
	clientConn *clientConn // the only one that uses the pool, or nil if the pool is shared
	// isPinned is for locks, elections and snapshots. They outlast a gap in the network that ends a write's connection.
	isPinned bool
}

// pool contains connections to one member. A shared pool has up to one per core, but at most maxSpread. It only
// has more if no stream slot is free. A client's own pool opens new streams on only one connection.
// That way --max-connections, which limits client connections, also limits the connections in these pools.
type pool struct {
	poolKey
	r *Relay
	// pingBackoff, in a shared pool, is how often the time between two PINGs has been doubled for the endpoint.
	pingBackoff atomic.Int32

	mu     sync.Mutex
	conns  []*memberConn
	dial   *dial // the dial in progress, or nil
	closed bool  // Relay.unused has deleted the pool
}

// dial is an attempt to connect. Several requests may wait for it.
type dial struct {
	done chan struct{}
	conn *memberConn
	err  error
}

// pick returns the least busy connection with a free slot, or nil. It never blocks. If that connection already
// has streams, and a shared pool is below its usual size, pick starts dialling another one.
func (p *pool) pick() *memberConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	var best *memberConn
	minStreams, usable := 0, 0
	for _, m := range p.conns {
		m.mu.Lock()
		n, free := len(m.streams), m.admit()
		if m.usableLocked() {
			usable++
		}
		m.mu.Unlock()
		if free && (best == nil || n < minStreams) {
			best, minStreams = m, n
		}
	}
	isBusy := best != nil && minStreams > 0
	if isBusy && usable < min(runtime.GOMAXPROCS(0), maxSpread) && p.clientConn == nil && p.dial == nil {
		p.connect()
	}
	return best
}

// get returns a connection with a free slot. If there is none, it dials a new one.
func (p *pool) get(call *director.Call) (*memberConn, error) {
	if m := p.pick(); m != nil {
		return m, nil
	}
	d, err := p.start()
	if err != nil {
		return nil, err
	}
	if err := call.AwaitConnection(p.ep, d.done); err != nil {
		return nil, err
	}
	return d.conn, d.err
}

// start returns the current dial, or starts one unless the pool is full.
func (p *pool) start() (*dial, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.closed || p.ep.IsRemoved():
		return nil, errLeft
	case p.dial != nil:
		return p.dial, nil
	case len(p.conns) >= poolCap, // including those that accept no new streams
		p.clientConn != nil && slices.ContainsFunc(p.conns, (*memberConn).usable):
		return nil, errNoSlot
	}
	return p.connect(), nil
}

// connect starts dialling. The caller must hold p.mu.
func (p *pool) connect() *dial {
	d := &dial{done: make(chan struct{})}
	p.dial = d
	p.r.tasks.Go(func() {
		d.conn, d.err = dialMember(p.r.ctx, p, nil)
		p.mu.Lock()
		if d.err == nil && d.conn.usable() { // otherwise, remove may already have been called
			p.conns = append(p.conns, d.conn)
		}
		p.dial = nil
		p.mu.Unlock()
		close(d.done)
	})
	return d
}

// remove removes a closed connection from the pool. The connection may not have been added yet.
func (p *pool) remove(m *memberConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns = slices.DeleteFunc(p.conns, func(x *memberConn) bool { return x == m })
}

func (p *pool) list() []*memberConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.conns)
}

// Clients share the connections to a member. A client must not be able to make the member, or this
// proxy, close a shared connection. The following could do that (golang.org/x/net/http2, frame.go
// and server.go; grpc-go, internal/transport/http2_server.go):
//
//	a client …                                   | but
//	---------------------------------------------+------------------------------------------
//	sends an invalid header value in a block     | the request is refused (parseRequest)
//	  that needs a CONTINUATION frame            |
//	sends a longer header than the member        | it is over sharedLimit
//	  accepts: 8 KB in grpc-go's future default  |
//	sends a long path or grpc-encoding: an error | it is over sharedLimit, or an unknown method
//	  message repeats it, up to 9 times as long  |
//	resets calls whose handlers still run, if    | such a call keeps its slot until the next
//	  the member has --max-concurrent-streams    |   check (memberConn.abandoned)
//	sends PING or SETTINGS too often             | they are never forwarded
//
// A request that can't use a shared connection is sent on a connection that only its client uses.
// The same applies to the retry of a request that may have made a member close its connection.
const (
	// sharedLimit is the maximum size of a header list that is sent on a shared connection, in
	// bytes (RFC 9113 section 6.5.2). It fits into one HEADERS frame.
	sharedLimit = 8000
	connShare   = 4 // a client connection may use 1/connShare of the streams that a member accepts on all connections
)

// shared reports whether a request with a header list of this size may use a shared connection.
func (h *requestHead) shared(size int) bool {
	for _, ours := range h.fields[len(h.fields)-h.ours:] {
		size += int(ours.Size())
	}
	return h.call != 0 && size <= sharedLimit
}

// overShare reports whether the client has used up its share of the member's slots. The caller must hold mu.
func (m *memberConn) overShare(s *stream) bool {
	return int64(s.connStreams) >= m.maxStreams*poolCap/connShare
}
