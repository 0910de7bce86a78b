package h1

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"etcdops/proxy/director"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
)

// clientConn is one connection from a client.
type clientConn struct {
	r            *Relay
	c            net.Conn
	stream       Stream // the same value as c if c is an HTTP/2 stream; otherwise nil
	ip           string
	received     socket.Buffer // data received while x is nil
	x            *exchange     // nil while the connection is idle
	hasRequested bool          // the client has sent a valid request
	inHead       bool          // the next read is the first one for a header
	replay       *policy.Share

	closed atomic.Bool // the client or the proxy has closed the connection; set while mu is held

	mu      sync.Mutex
	idleAt  time.Time     // when it began to wait for a request; zero during a request
	member  *memberConn   // the member connection in use
	since   time.Time     // when member was set
	slow    *time.Timer   // calls watch
	armed   bool          // the timer is running
	changed chan struct{} // see Subscribe; nil until a request has waited
	unwatch func()        // set by watch; stops watching for the client to disconnect
}

func newClientConn(r *Relay, c net.Conn, first []byte) *clientConn {
	r.setUp.Do(func() { r.session = r.Director.NewSharedSession() })
	cc := &clientConn{r: r, c: c, replay: new(r.Memory.ReplayShare())}
	cc.ip, _, _ = net.SplitHostPort(c.RemoteAddr().String()) // "" for a unix socket
	cc.received.Fill(first)
	cc.slow = time.AfterFunc(timers.SlowRequest, cc.watch) // does nothing while cc.member is nil
	return cc
}

// serve runs in the connection's only goroutine, except while a body or a WebSocket is relayed.
func (cc *clientConn) serve(ctx context.Context) {
	for cc.await() && cc.serveOne(ctx) {
	}
	cc.endExchange()
	if closeWrite(cc.c) == nil {
		cc.readWithin(timers.CloseLinger)
		_, _ = io.Copy(io.Discard, cc.c)
	}
	cc.received.Drop()
	cc.close()
}

// await blocks until a request begins. Meanwhile, the connection uses no buffer.
func (cc *clientConn) await() bool {
	if cc.x != nil && cc.x.buf.Reader.Buffered() > 0 {
		return true
	}

	cc.endExchange()
	now := time.Now()
	_ = cc.c.SetReadDeadline(now.Add(cc.r.IdleTimeout)) // if that fails, the next read fails too
	if !cc.setIdleAt(now) {
		return false
	}

	var err error
	if cc.received.Len() == 0 {
		err = cc.received.Receive(cc.c)
	}
	return cc.setIdleAt(time.Time{}) && err == nil
}

// setIdleAt sets cc.idleAt, and reports whether the connection may continue.
func (cc *clientConn) setIdleAt(t time.Time) bool {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	cc.idleAt = t
	return !cc.closed.Load() && (t.IsZero() || !cc.r.draining.Load() || cc.received.Len() > 0)
}

// serveOne reads one request and answers it, and reports whether the connection stays open.
func (cc *clientConn) serveOne(ctx context.Context) (open bool) {
	if cc.x == nil {
		cc.x = exchanges.Get().(*exchange)
		cc.x.buf.Reader.Reset(cc)
		cc.x.buf.Writer.Reset(cc.c)
	}
	x, count := cc.x, &cc.r.Stats
	x.reset(cc)

	if err := cc.readRequest(&x.head); err != nil {
		x.head = requestHead{minor: 1} // the header is invalid
		no, ok := errors.AsType[*refusal](err)
		return ok && x.refuse(no)
	}
	if !cc.hasRequested {
		cc.r.Owner.FirstRequest(cc.c, cc)
	}
	cc.hasRequested = true

	x.begin()
	count.Requests.Add(1)
	count.Inflight.Add(1)
	defer count.Inflight.Add(-1)
	if x.class.AwaitsEvent() {
		count.Waits.Add(1)
		defer count.Waits.Add(-1)
	}
	if x.class.Shape != policy.Unary {
		defer cc.r.track(x)()
	}

	return x.run(ctx)
}

// readRequest reads and parses a request's header. If the client should get a response, the error is a *refusal.
func (cc *clientConn) readRequest(h *requestHead) error {
	cc.inHead = true
	raw, err := readHead(cc.x.buf.Reader, cc.r.MaxHeaderBytes)
	switch {
	case errors.Is(err, errHeadTooLong):
		return &refusal{stats.HeaderTooLong, http.StatusRequestHeaderFieldsTooLarge, fmt.Sprintf("the request's header is longer than %d bytes", cc.r.MaxHeaderBytes)}
	case errors.Is(err, os.ErrDeadlineExceeded):
		return &refusal{stats.HeaderTimeout, http.StatusRequestTimeout, "the request's header took too long"}
	case err != nil:
		return err
	}
	if no := h.parse(raw); no != nil {
		return no
	}

	cc.inHead = false
	if h.length > 0 || h.chunked || h.has("Upgrade") {
		return cc.c.SetReadDeadline(time.Time{}) // there is no time limit for a body
	}
	return nil
}

// readWithin sets a read deadline. If that fails, the next read fails too.
func (cc *clientConn) readWithin(limit time.Duration) {
	_ = cc.c.SetReadDeadline(time.Now().Add(limit))
}

// Read implements io.Reader for the exchange's buffer.
func (cc *clientConn) Read(p []byte) (int, error) {
	if cc.received.Len() == 0 {
		if cc.inHead {
			cc.inHead = false
			cc.readWithin(cc.r.HeaderTimeout)
		}
		return cc.c.Read(p)
	}
	n := copy(p, cc.received.Bytes())
	cc.received.Consume(n)
	cc.received.Return()
	return n, nil
}

func (cc *clientConn) endExchange() {
	if cc.x != nil {
		exchanges.Put(cc.x)
		cc.x = nil
	}
}

func (cc *clientConn) close() {
	_ = cc.c.Close()
	cc.cancelRequest()
}

// notifyGone calls f when the client disconnects, or resets its stream.
func (cc *clientConn) notifyGone(f func()) (stop func()) {
	if cc.stream != nil {
		return cc.stream.NotifyGone(f)
	}
	return socket.Of(cc.c).NotifyGone(f)
}

func (cc *clientConn) cancelRequest() {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	cc.closed.Store(true)
	select {
	case cc.changed <- struct{}{}:
	default:
	}
	if cc.member != nil && !cc.member.defrag.Load() {
		cc.member.cancel(errClientLeft)
	}
}

// Status implements director.Client.
func (cc *clientConn) Status() director.ClientStatus {
	return director.ClientStatus{IsGone: cc.closed.Load(), IsFull: cc.replay.Full()}
}

// Subscribe implements director.Client.
func (cc *clientConn) Subscribe() (changed <-chan struct{}, stop func()) {
	stop = cc.notifyGone(cc.cancelRequest)
	cc.mu.Lock()
	defer cc.mu.Unlock()
	cc.changed = make(chan struct{}, 1)
	return cc.changed, stop
}

// Memory implements director.Client.
func (cc *clientConn) Memory() *policy.Share { return cc.replay }

// closeIfIdle closes the connection unless a request is being handled.
func (cc *clientConn) closeIfIdle() {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	// If a request has just arrived, it gets a response with Connection: close.
	if !cc.idleAt.IsZero() && !socket.Of(cc.c).IsReadable() {
		_ = cc.c.SetReadDeadline(time.Unix(1, 0)) // not Close, because a request may just have been read
	}
}

// IdleSince implements director.ClientConn.
func (cc *clientConn) IdleSince() (time.Time, bool) {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	return cc.idleAt, !cc.idleAt.IsZero()
}

// Evict implements director.ClientConn.
func (cc *clientConn) Evict() bool {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	if cc.idleAt.IsZero() || socket.Of(cc.c).IsReadable() {
		return false
	}
	cc.closed.Store(true)
	_ = socket.Of(cc.c).Close() // not TLS's Close, which may block
	return true
}

// ignoreGone keeps the member connection open if the client closes its side of a tunnel, because the client
// can still receive data.
func (cc *clientConn) ignoreGone() {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	if cc.unwatch != nil {
		cc.unwatch()
	}
	cc.unwatch = func() {}
}

// setMember sets the member connection that is closed when the client disconnects.
func (cc *clientConn) setMember(m *memberConn) {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	if cc.unwatch != nil {
		cc.unwatch()
		cc.unwatch, cc.armed = nil, false
	}
	cc.member = m
	if m == nil {
		return
	}

	m.checked = false
	m.sent.Store(false)
	m.due.Store(!cc.x.class.AwaitsEvent())
	m.renews.Store(cc.x.call.Kind() == policy.KeepAlive)
	if m.renews.Load() {
		m.asked.Store(nil)
	}
	m.watches.Store(cc.x.class.Shape == policy.Watch || (cc.x.upgrade && cc.x.call.Kind() == policy.KeepAlive))

	if cc.closed.Load() {
		m.cancel(errClientLeft)
	}

	cc.since = time.Now()
	if !cc.armed { // a running timer is kept, because starting a timer for each request costs CPU
		cc.armed = true
		cc.slow.Reset(timers.SlowRequest)
	}
}

func closeWrite(c net.Conn) error { return c.(interface{ CloseWrite() error }).CloseWrite() }
