package proxy

import (
	"container/list"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"etcdops/proxy/director"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
)

const (
	evictionWait  = 500 * time.Millisecond // how long to wait if the connection to evict has unread data
	evictionPause = time.Millisecond       // the time between two attempts to evict a connection
	// After reading data, the proxy has readGrace to process it before the connection can be evicted.
	readGrace = 10 * time.Millisecond

	// firstRequestTime is how long a new connection may take for its first request before it counts as silent.
	firstRequestTime = time.Second
	// callGap is the longest pause between two calls of a busy client. The HTTP/2 relay may overstate a pause by a second.
	callGap    = 2 * time.Second
	idleSample = 2000 // how many connections are compared to find an idle one to evict

	reservedFiles = 100 // open files for everything except client connections
	maxFiles      = 1 << 20
)

// connections tracks a server's client connections. When all places are taken, a new connection evicts
// the first of these that exists, or else it is refused:
//
//  1. The oldest connection without a request, if it is silent or such connections have a quarter of the
//     places. So a flood of them can't lock out other clients.
//  2. An idle connection: the longest idle one of the host with most connections, if the new one's has no more.
//     A busy client keeps its connection between two calls, unless its host has more than an equal share of the places.
//  3. The oldest connection without a request.
//
// A client must not lose its connection because the proxy is slow. So a connection isn't evicted
// while it has unread data, and each stage that it reaches, such as the end of its TLS handshake,
// makes it the newest. If the oldest connection has unread data, the new one waits, and evicts it
// anyway after evictionWait.
//
// An HTTP/2 request that isn't gRPC needs a member connection of its own, so it takes a place, too. Such
// requests are cheap to send, so they evict a connection without a request only if it is silent.
type connections struct {
	max      int
	files    int           // how many files the connections may use: one each, and a second one for HTTP/1.1
	private  *atomic.Int64 // HTTP/2 member connections for only one client connection; max and files include them
	pooled   *atomic.Int64 // HTTP/1.1 member connections, which may outlast their client connections
	refusals *stats.Refusals

	mu      sync.Mutex
	open    int           // the number of open connections, including evicted ones that are being closed
	emptied chan struct{} // closed when open becomes 0; nil unless somebody waits for that
	http1   int
	bridges int // the number of places of HTTP/2 requests; their only file is the member connection
	places  map[net.Conn]*place
	hosts   map[string]int // places by host
	fresh   list.List      // the *place of each connection without a request, oldest first
}

// place is the entry of one client connection, or of one request on it.
type place struct {
	*socket.Conn
	key     net.Conn // the key in connections.places: Conn, or the request's bridge
	url     string   // the listener's URL
	host    string   // the client's IP address; "" for unix sockets
	http1   bool
	relayed director.ClientConn // nil until the first request

	fresh  *list.Element
	since  time.Time // when the connection reached its latest stage
	unread time.Time // when the connection last had unread data
}

// add adds a connection, and reports whether there is a place for it. Either way, the caller must call remove.
func (c *connections) add(s *socket.Conn, url string) bool { return c.makeRoom(c.enter(s, url)) }

func (c *connections) enter(s *socket.Conn, url string) *place {
	p := &place{Conn: s, key: s, url: url, since: time.Now()}
	if address, ok := s.RemoteAddr().(*net.TCPAddr); ok {
		p.host = address.IP.String()
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.places == nil {
		c.places, c.hosts = map[net.Conn]*place{}, map[string]int{}
	}
	c.open++
	c.hosts[p.host]++
	c.places[s], p.fresh = p, c.fresh.PushBack(p)
	return p
}

// addHTTP1 reports whether there is a file for the member connection of an HTTP/1.1 client connection.
func (c *connections) addHTTP1(s *socket.Conn) bool {
	c.mu.Lock()
	p, before := c.places[s], c.limitLocked()
	if p != nil {
		p.http1 = true
		c.http1++
	}
	fits := c.limitLocked() == before
	c.mu.Unlock()
	return p != nil && (fits || c.makeRoom(p))
}

// addBridge is like add, for a request on the connection s.
func (c *connections) addBridge(bridge net.Conn, s *socket.Conn) bool {
	c.mu.Lock()
	c.open++
	client := c.places[s]
	if client == nil {
		c.mu.Unlock()
		return false
	}
	p := &place{Conn: s, key: bridge, url: client.url, host: client.host}
	c.places[bridge] = p
	c.hosts[p.host]++
	c.bridges++
	c.mu.Unlock()
	return c.makeRoom(p)
}

func (p *place) isBridge() bool { return p.fresh == nil }

// limit returns how many places there are, with the current number of HTTP/1.1 connections.
func (c *connections) limit() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.limitLocked()
}

func (c *connections) limitLocked() int {
	return min(c.max, c.files-max(c.http1, int(c.pooled.Load())-c.bridges))
}

// makeRoom evicts a connection if p is one too many. It reports whether p keeps its place.
func (c *connections) makeRoom(p *place) bool {
	for began := time.Now(); ; time.Sleep(evictionPause) {
		now := time.Now()
		evicted, reason, retry := c.tryEvict(p, now, now.Sub(began) >= evictionWait)
		if evicted != nil {
			c.refusals.Refuse(reason, evicted.url, evicted.RemoteAddr().String())
		}
		if !retry {
			return evicted != p
		}
	}
}

// tryEvict returns the connection that has lost its place, which may be p itself or nil. It returns retry = true
// if the connection to evict is still waiting for the proxy, unless force is set.
func (c *connections) tryEvict(p *place, now time.Time, force bool) (evicted *place, reason stats.Reason, retry bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.places[p.key] == nil || len(c.places)+int(c.private.Load()) <= c.limitLocked() {
		return nil, 0, false
	}

	oldest := p
	if front := c.fresh.Front(); front != nil {
		oldest = front.Value.(*place) // p, if there is no older one
	}
	if p.isBridge() && now.Sub(oldest.since) < firstRequestTime {
		oldest = p
	}

	if oldest == p || (now.Sub(oldest.since) < firstRequestTime && c.fresh.Len() <= len(c.places)/4) {
		switch idle := c.idleToReplace(p, now); {
		case idle == nil: // no idle connection may be replaced, so rule 3 applies
		case idle.relayed.Evict():
			c.forget(idle)
			return idle, stats.Idle, false
		case !force:
			return nil, 0, true
		}
	}

	if oldest == p {
		c.forget(p)
		return p, stats.Connections, false
	}

	if oldest.IsReadable() {
		oldest.unread = now
	}
	if now.Sub(oldest.unread) < readGrace && !force {
		return nil, 0, true
	}

	c.forget(oldest)
	_ = oldest.Close()
	return oldest, stats.Silent, false
}

// idleToReplace returns the idle connection that a new one may replace, or nil. The caller must hold c.mu.
func (c *connections) idleToReplace(newcomer *place, now time.Time) (best *place) {
	var bestSince time.Time
	maxConns, seen := c.hosts[newcomer.host]-1, 0
	for _, p := range c.places { // in random order
		n := c.hosts[p.host]
		if p.relayed == nil || n < maxConns {
			continue
		}
		if seen++; seen > idleSample {
			break
		}
		since, idle := p.relayed.IdleSince()
		exceedsShare := n > c.hosts[newcomer.host] && n*len(c.hosts) >= len(c.places)
		if !idle || (p.isBetweenCalls(since, now) && !exceedsShare) {
			continue
		}
		if best == nil || n > maxConns || since.Before(bestSince) {
			best, bestSince, maxConns = p, since, n
		}
	}
	return best
}

// isBetweenCalls reports whether a connection without a request will probably get another one soon. It is never spared for
// longer than it was in use, so that a program that leaks a connection with each request can't lock out the others.
func (p *place) isBetweenCalls(idleSince, now time.Time) bool {
	return now.Sub(idleSince) < min(callGap, idleSince.Sub(p.since))
}

// makeNewest is called after a connection's TLS handshake, and once its protocol is known.
func (c *connections) makeNewest(s *socket.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.places[s]; p != nil {
		p.since = time.Now()
		c.fresh.MoveToBack(p.fresh)
	}
}

// noteRequest records the first request on a connection. From then on, the connection is only evicted while it is idle.
func (c *connections) noteRequest(nc net.Conn, relayed director.ClientConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.places[socket.Of(nc)]; p != nil {
		p.relayed = relayed
		c.fresh.Remove(p.fresh)
	}
}

func (c *connections) remove(s net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.places[s]; p != nil {
		c.forget(p)
	}
	if c.open--; c.open == 0 && c.emptied != nil {
		close(c.emptied)
		c.emptied = nil
	}
}

// forget frees a place. The caller must hold c.mu.
func (c *connections) forget(p *place) {
	if p.isBridge() {
		c.bridges--
	} else {
		c.fresh.Remove(p.fresh) // does nothing after the first request
	}
	delete(c.places, p.key)
	if c.hosts[p.host]--; c.hosts[p.host] == 0 {
		delete(c.hosts, p.host)
	}
	if p.http1 {
		c.http1--
	}
}

// Clients implements traffic.Clients.
func (c *connections) Clients() (list []*socket.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.places {
		if p.relayed != nil {
			list = append(list, p.Conn)
		}
	}
	return list
}

func (c *connections) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.open
}

// wait blocks until no connection is open. It returns false if ctx is done first.
func (c *connections) wait(ctx context.Context) bool {
	c.mu.Lock()
	if c.open == 0 {
		c.mu.Unlock()
		return true
	}
	if c.emptied == nil {
		c.emptied = make(chan struct{})
	}
	emptied := c.emptied
	c.mu.Unlock()
	select {
	case <-emptied:
		return true
	case <-ctx.Done():
		return false
	}
}

// filesForConns returns what the limit on open files leaves for client connections. The Go runtime has
// already raised that limit to its maximum. If it is too low for reservedFiles, clients still get a quarter.
func filesForConns() int {
	var limit unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) // can't fail
	files := int(min(limit.Cur, maxFiles))
	return max(files/4, files-reservedFiles)
}
