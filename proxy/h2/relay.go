package h2

import (
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"

	"etcdops/proxy/director"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

// Stats contains totals since the relay's start, and how many connections are open.
type Stats struct {
	Requests    atomic.Int64 // streams that clients opened
	Failed      atomic.Int64 // requests that failed without a complete response from a member
	Connections atomic.Int64 // open client connections
	Private     atomic.Int64 // open member connections that only one client uses
}

// Relay relays the HTTP/2 connections of clients. Set its exported fields before Run.
type Relay struct {
	director.RelayOptions
	Bridges BridgeServer
	Pings   Pings
	Stats   Stats

	ctx   context.Context
	via   string
	tasks sync.WaitGroup

	draining   atomic.Bool
	watchesEnd atomic.Pointer[string] // the message for clients; nil until EndWatches

	relieving sync.Mutex

	mu          sync.Mutex
	clientConns map[*clientConn]bool
	pools       map[poolKey]*pool
}

// Run checks the connections every second until ctx is done, and then waits until all member
// connections are closed. Serve may be called once ready is closed.
func (r *Relay) Run(ctx context.Context, ready chan<- struct{}) {
	r.ctx = ctx
	r.via = r.Instance.Via("2")
	r.clientConns = map[*clientConn]bool{}
	r.pools = map[poolKey]*pool{}
	close(ready)
	for seconds := time.Tick(timers.Overdue); ; {
		select {
		case <-ctx.Done():
			r.tasks.Wait()
			return
		case now := <-seconds:
			r.check(now)
		}
	}
}

func (r *Relay) check(now time.Time) {
	for _, cc := range r.clientConnList() {
		cc.check(now)
	}
	for _, p := range r.poolList() {
		r.checkPool(p, now)
	}
}

func (r *Relay) checkPool(p *pool, now time.Time) {
	unused := r.unused(p)
	for _, m := range p.list() {
		m.check(now, unused)
	}
}

// unused reports whether a pool will get no more requests, and deletes the pool once it is empty.
func (r *Relay) unused(p *pool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !p.ep.IsRemoved() && (p.clientConn == nil || (r.clientConns[p.clientConn] && p.clientConn.private == p.ep)) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed = len(p.conns) == 0 && p.dial == nil; p.closed {
		delete(r.pools, p.poolKey)
	}
	return true
}

// Serve relays one client connection until it ends. buffered contains the data that was already
// read from nc: at least the Preface. When ctx is done, the connection is closed immediately.
func (r *Relay) Serve(ctx context.Context, nc net.Conn, buffered []byte) {
	defer nc.Close()
	cc := r.newClientConn(ctx, nc, buffered[len(Preface):])
	defer context.AfterFunc(ctx, cc.close)()

	r.mu.Lock()
	r.clientConns[cc] = true
	r.mu.Unlock()
	r.Stats.Connections.Add(1)

	err := cc.serve()

	r.mu.Lock()
	delete(r.clientConns, cc)
	private := r.pools[poolKey{ep: cc.private, clientConn: cc}]
	r.mu.Unlock()
	if private != nil {
		r.checkPool(private, time.Now())
	}
	r.Stats.Connections.Add(-1)

	if ce, ok := errors.AsType[connError](err); ok {
		reason := stats.Malformed
		if ce.code == http2.ErrCodeEnhanceYourCalm {
			reason = stats.Abuse
		}
		r.Refusals.Refuse(reason, ce.reason, nc.RemoteAddr().String())
		r.Logger.Debug("client violated the protocol", "client", nc.RemoteAddr().String(), "reason", ce.reason)
	} else if err != nil && !errors.Is(err, io.EOF) {
		r.Logger.Debug("client connection lost", "client", nc.RemoteAddr().String(), "error", err)
	}
}

// Drain tells clients to send no more requests. Clients that connect later are told within a second. Open requests
// continue.
func (r *Relay) Drain() {
	r.draining.Store(true)
	for _, cc := range r.clientConnList() {
		cc.drain()
	}
}

// EndWatches ends watches and lease keep-alives with UNAVAILABLE, because clients resume them on another
// connection. It also ends such calls if clients open them during the drain. Call it after Drain.
func (r *Relay) EndWatches(message string) {
	r.watchesEnd.Store(&message)
	for _, cc := range r.clientConnList() {
		cc.endWatches()
	}
}

// kindNames contains the name under which each kind of call is counted.
var kindNames = [...]string{policy.Unary: "unary", policy.Stream: "stream", policy.Watch: "watch", policy.KeepAlive: "lease_keepalive", policy.Wait: "wait", policy.Observe: "stream"}

// Kinds are the kinds of calls. "wait" is for locks and elections, "stream" for all other streams.
var Kinds = kindNames[:policy.Observe]

// Open returns the number of open gRPC requests of each kind.
func (r *Relay) Open() map[string]int64 {
	count := map[string]int64{}
	for _, cc := range r.clientConnList() {
		cc.mu.Lock()
		for _, hs := range cc.streams {
			if hs.s.bridge == nil {
				count[kindNames[hs.s.call.Kind()]]++
			}
		}
		cc.mu.Unlock()
	}
	return count
}

// MemberConnections counts the connections to each endpoint.
func (r *Relay) MemberConnections() map[*director.Endpoint]int {
	count := map[*director.Endpoint]int{}
	for _, m := range r.memberList() {
		count[m.ep]++
	}
	return count
}

// Abort answers all open gRPC requests with UNAVAILABLE, resets the others, and closes the connections.
func (r *Relay) Abort(message string) {
	for _, cc := range r.clientConnList() {
		cc.abort(message)
	}
}

// DrainCalls implements director.Relay.
func (r *Relay) DrainCalls(e *director.Endpoint, class state.DrainClass, cause error) {
	for _, m := range r.memberList() {
		if m.ep == e {
			m.mu.Lock()
			m.drainCalls(class, cause)
			m.mu.Unlock()
		}
	}
}

// RemoveEndpoint does nothing: memberConn.check closes the connections after their last streams.
func (r *Relay) RemoveEndpoint(*director.Endpoint) {}

// ReleaseMember implements director.Relay. The connections close after their other calls.
func (r *Relay) ReleaseMember(e *director.Endpoint) {
	var b batch
	for _, m := range slices.DeleteFunc(r.memberList(), func(m *memberConn) bool { return m.ep != e }) {
		var endless []*stream
		var moving []*halfStream
		m.mu.Lock()
		m.goaway = true
		for _, hs := range m.streams {
			kind := hs.s.call.Kind()
			isLink := kind == policy.Observe && hs.s.routing.IsProbe // another proxy's link to this one
			switch {
			case kind == policy.KeepAlive && !hs.sentEnd:
				moving = append(moving, hs)
			case kind == policy.Watch || isLink:
				endless = append(endless, hs.s)
				hs.s.holders.Add(1)
			}
		}

		m.endStreams(moving, errStopping)
		m.streamGone()
		m.mu.Unlock()

		for _, s := range endless {
			s.endUnavailable("etcdops: member "+e.Name()+" is stopping", &b)
		}
	}
	b.flush()
}

// EndExposedWatches implements director.Relay.
func (r *Relay) EndExposedWatches(e *director.Endpoint) {
	var b batch
	for _, m := range slices.DeleteFunc(r.memberList(), func(m *memberConn) bool { return m.ep != e }) {
		m.mu.Lock()
		exposed := m.collect(func(hs *halfStream) bool { return hs.isExposed && hs.s.call.Kind() == policy.Watch })
		m.mu.Unlock()
		for _, s := range exposed {
			s.endUnavailable("etcdops: the cluster's auth settings have changed", &b)
		}
	}
	b.flush()
}

// poolKey chooses the shared connections to an endpoint, or the connections that only this client uses. When a client
// moves to another endpoint, its connections to the old endpoint close after their last streams.
func (s *stream) poolKey(e *director.Endpoint) poolKey {
	if s.private {
		return poolKey{ep: e, clientConn: s.client.c.clientConn}
	}
	shape := s.routing.Shape
	return poolKey{ep: e, isPinned: shape == policy.Wait || shape == policy.Observe || shape == policy.Stream}
}

func (r *Relay) pool(key poolKey) *pool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if cc := key.clientConn; cc != nil {
		cc.private = key.ep
	}
	p := r.pools[key]
	if p == nil {
		p = &pool{r: r, poolKey: key}
		r.pools[key] = p
	}
	return p
}

func (r *Relay) clientConnList() []*clientConn {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Keys(r.clientConns))
}

func (r *Relay) memberList() (all []*memberConn) {
	for _, p := range r.poolList() {
		all = append(all, p.list()...)
	}
	return all
}

func (r *Relay) poolList() []*pool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.pools))
}
