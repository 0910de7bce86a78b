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

	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
)

// lingerTime is how long we read from a connection before we close it. If there were unread
// data, the kernel would reset the connection, and the client might lose our response.
const lingerTime = 500 * time.Millisecond

type client struct {
	r            *Relay
	c            net.Conn
	ip           string
	received     socket.Buffer // data received while x is nil
	x            *exchange     // nil while the connection is idle
	hasRequested bool          // the client has sent a valid request
	inHead       bool          // the next read is the first one for a header
	replay       policy.Share

	closed atomic.Bool // by the client or by us; set while mu is held

	mu      sync.Mutex
	idle    bool        // waiting for a request
	member  *memberConn // the member connection in use
	since   time.Time   // when member was set
	slow    *time.Timer // calls watch
	armed   bool        // the timer is running
	unwatch func()      // set by watch; stops watching for the client to disconnect
}

func newClient(r *Relay, c net.Conn, first []byte) *client {
	cl := &client{r: r, c: c, replay: policy.Share{Of: &policy.ReplayMemory}}
	cl.ip, _, _ = net.SplitHostPort(c.RemoteAddr().String()) // "" for a unix socket
	cl.received.Fill(first)
	cl.slow = time.AfterFunc(watchAfter, cl.watch) // does nothing while cl.member is nil
	return cl
}

// serve runs in the connection's only goroutine, except while a body or a WebSocket is relayed.
func (cl *client) serve(ctx context.Context) {
	for cl.await() && cl.serveOne(ctx) {
	}
	cl.endExchange()
	if closeWrite(cl.c) == nil {
		cl.readWithin(lingerTime)
		_, _ = io.Copy(io.Discard, cl.c)
	}
	cl.received.Drop()
	cl.close()
}

// await blocks until a request begins. Meanwhile, the connection uses no buffer.
func (cl *client) await() bool {
	if cl.x != nil && cl.x.buf.Reader.Buffered() > 0 {
		return true
	}
	cl.endExchange()
	cl.readWithin(cl.r.IdleTimeout)
	if !cl.setIdle(true) {
		return false
	}
	var err error
	if cl.received.Len() == 0 {
		err = cl.received.Receive(cl.c)
	}
	return cl.setIdle(false) && err == nil
}

// setIdle sets cl.idle, and reports whether the connection may continue.
func (cl *client) setIdle(idle bool) bool {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	cl.idle = idle
	return !cl.closed.Load() && (!idle || !cl.r.draining.Load() || cl.received.Len() > 0)
}

// serveOne reads one request and answers it, and reports whether the connection stays open.
func (cl *client) serveOne(ctx context.Context) (open bool) {
	if cl.x == nil {
		cl.x = exchanges.Get().(*exchange)
		cl.x.buf.Reader.Reset(cl)
		cl.x.buf.Writer.Reset(cl.c)
	}
	x, count := cl.x, &cl.r.Stats
	x.reset(cl)
	if err := cl.readRequest(&x.head); err != nil {
		x.head = requestHead{minor: 1} // the header is invalid
		no, ok := errors.AsType[*refusal](err)
		return ok && x.refuse(no)
	}
	if !cl.hasRequested {
		cl.r.Proxy.FirstRequest(cl.c, cl)
	}
	cl.hasRequested = true
	x.begin()
	count.Requests.Add(1)
	count.Inflight.Add(1)
	defer count.Inflight.Add(-1)
	if x.waits {
		count.Waits.Add(1)
		defer count.Waits.Add(-1)
	}
	return x.run(ctx)
}

// If the client should get a response, the error of readRequest is a *refusal.
func (cl *client) readRequest(h *requestHead) error {
	cl.inHead = true
	raw, err := readHead(cl.x.buf.Reader, cl.r.MaxHeaderBytes)
	switch {
	case errors.Is(err, errHeadTooLong):
		return &refusal{stats.HeaderTooLong, http.StatusRequestHeaderFieldsTooLarge, fmt.Sprintf("the request's header is longer than %d bytes", cl.r.MaxHeaderBytes)}
	case errors.Is(err, os.ErrDeadlineExceeded):
		return &refusal{stats.HeaderTimeout, http.StatusRequestTimeout, "the request's header took too long"}
	case err != nil:
		return err
	}
	if no := h.parse(raw); no != nil {
		return no
	}
	if cl.inHead = false; h.length > 0 || h.chunked || h.has("Upgrade") {
		return cl.c.SetReadDeadline(time.Time{}) // there is no time limit for a body
	}
	return nil
}

// readWithin sets a read deadline. If that fails, the next read fails too.
func (cl *client) readWithin(limit time.Duration) {
	_ = cl.c.SetReadDeadline(time.Now().Add(limit))
}

// Read implements io.Reader for the exchange's buffer.
func (cl *client) Read(p []byte) (int, error) {
	if cl.received.Len() == 0 {
		if cl.inHead {
			cl.inHead = false
			cl.readWithin(cl.r.HeaderTimeout)
		}
		return cl.c.Read(p)
	}
	n := copy(p, cl.received.Bytes())
	cl.received.Consume(n)
	cl.received.Return()
	return n, nil
}

func (cl *client) endExchange() {
	if cl.x != nil {
		exchanges.Put(cl.x)
		cl.x = nil
	}
}

func (cl *client) close() {
	_ = cl.c.Close()
	cl.cancelRequest()
}

func (cl *client) cancelRequest() {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	cl.closed.Store(true)
	if cl.member != nil && !cl.member.defrag.Load() {
		cl.member.cancel(errClientLeft)
	}
}

// closeIfIdle closes the connection unless a request is being handled.
func (cl *client) closeIfIdle() {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	// If a request has just arrived, it gets a response with Connection: close.
	if cl.idle && !socket.Of(cl.c).Ended() {
		_ = cl.c.SetReadDeadline(time.Unix(1, 0)) // not Close, because a request may just have been read
	}
}

// IdleSince implements director.Client.
func (cl *client) IdleSince() (time.Time, bool) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return cl.since, cl.idle
}

// Evict implements director.Client.
func (cl *client) Evict() bool {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if !cl.idle || socket.Of(cl.c).Ended() {
		return false
	}
	cl.closed.Store(true)
	_ = socket.Of(cl.c).Close() // not TLS's Close, which may block
	return true
}

// setMember sets the member connection that is closed when the client disconnects.
func (cl *client) setMember(m *memberConn) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if cl.unwatch != nil {
		cl.unwatch()
		cl.unwatch, cl.armed = nil, false
	}
	cl.member = m
	if m == nil {
		return
	}
	m.sent, m.checked = false, false
	m.due.Store(!cl.x.waits)
	m.read = cl.x.call.ChangesNothing() || cl.x.head.method == http.MethodGet
	m.lock = cl.x.waits && !m.read
	if cl.closed.Load() {
		m.cancel(errClientLeft)
	}
	cl.since = time.Now()
	if !cl.armed { // a running timer is kept, because starting one for each request costs CPU
		cl.armed = true
		cl.slow.Reset(watchAfter)
	}
}

func closeWrite(c net.Conn) error { return c.(interface{ CloseWrite() error }).CloseWrite() }
