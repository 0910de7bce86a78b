package h2

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"etcdops/proxy/director"
	"etcdops/proxy/stats"
	"etcdops/proxy/traffic"
)

type clientConn struct {
	*conn
	rd      *reader
	session *director.Session
	ctx     context.Context

	up        atomic.Pointer[memberConn] // see placeOnShared
	searching atomic.Int64               // requests that are looking for a member
	private   *director.Endpoint         // the endpoint that this client has its own connections to; guarded by Relay.mu

	// Used only by the reader.
	hasRequested bool // the client has sent a request
	last         *requestHead
	unplaced     []*stream // see dispatch
	limitLogged  time.Time // see logStreamLimit
	waste        allowance // the allowance for streams that end without a response, see flood.go
	noise        allowance // the allowance for useless frames
	work         int       // what requestEarns and earnPiece had allowed at the last renewal of noise

	// Guarded by conn.mu.
	busyID         uint32    // nextID at the last check
	busyAt         time.Time // when check last found an open or new stream
	startedID      uint32    // the last stream that may have been forwarded
	hasBridged     bool      // the client has sent a request that isn't gRPC
	sentGoAway     bool
	goAwayAt       time.Time // when drain sent the first GOAWAY
	sentLastGoAway bool      // the second GOAWAY, which has the last stream's ID, was sent
	abuse          string    // why enhanceYourCalm closed the connection
	free           []*stream
	abandoned      int // calls that the client has reset without a response since the last check
	resets         [rememberedResets]uint32
	nResets        int
}

// We ignore late frames for the last streams that we reset (RFC 9113 section 5.1).
const rememberedResets = 128

// noteReset remembers a stream that we reset. The caller must hold mu.
func (cc *clientConn) noteReset(id uint32) {
	cc.resets[cc.nResets%rememberedResets] = id
	cc.nResets++
}

func (cc *clientConn) resetStream(id uint32, code http2.ErrCode) error {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	cc.noteReset(id)
	return http2.StreamError{StreamID: id, Code: code}
}

// countRefusal counts a refused request, and logs it with the given description.
func (cc *clientConn) countRefusal(reason stats.Reason, description string) {
	cc.r.Refusals.Refuse(reason, description, cc.nc.RemoteAddr().String())
}

// wasReset reports whether we have reset a stream recently. The caller must hold mu.
func (cc *clientConn) wasReset(id uint32) bool { return slices.Contains(cc.resets[:], id) }

func (r *Relay) newClientConn(ctx context.Context, nc net.Conn, first []byte) *clientConn {
	c := newConn(r, nc, clientWindow)
	cc := &clientConn{conn: c, session: r.Director.NewSession(), ctx: ctx, busyAt: time.Now()}
	c.clientConn = cc
	cc.rd = newReader(c, cc, r.MaxHeaderBytes)
	cc.waste = allowance{resetBurst * max(r.MaxStreams, minResets), cc.busyAt}
	cc.noise = allowance{uselessBurst, cc.busyAt}
	cc.rd.in.Fill(first)
	c.sock.NonBlocking(0, c.onDrain)
	c.greet(
		http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: uint32(r.MaxStreams)},
		http2.Setting{ID: http2.SettingMaxHeaderListSize, Val: uint32(r.MaxHeaderBytes)})
	return cc
}

// serve reads until the connection ends, and then cancels the client's open requests.
func (cc *clientConn) serve() error {
	var b batch
	cc.onDrain()
	err := cc.rd.run()

	cc.mu.Lock()
	if cc.abuse != "" {
		err = connError{http2.ErrCodeEnhanceYourCalm, cc.abuse}
	}
	cc.mu.Unlock()
	_, violated := errors.AsType[connError](err)
	if violated {
		cc.finish() // after the GOAWAY with the reason
	} else {
		cc.close()
	}

	cc.abandon(&b)
	b.flush()
	cc.session.Close()
	if violated {
		cc.linger()
	}
	return err
}

func (cc *clientConn) abandon(b *batch) {
	cc.mu.Lock()
	open := cc.collect(anyStream)
	for _, s := range open {
		s.client.forget()
	}
	cc.mu.Unlock()
	for _, s := range open {
		s.cancel(b)
	}
}

// check is called every second. It closes the connection if the client is too slow or idle.
func (cc *clientConn) check(now time.Time) {
	if cc.r.draining.Load() {
		cc.drain()
		cc.endWatches() // the watches that the client opened before it received the GOAWAY
		cc.closeUnattended(now)
	}

	cc.mu.Lock()
	cc.abandoned = 0
	cc.free = nil
	if cc.busy() {
		cc.busyID, cc.busyAt = cc.nextID, now
	}
	cc.mu.Unlock()

	late := cc.rd.late.Load()
	switch {
	case cc.stalled(now):
		cc.r.Logger.Warn("client reads too slowly, connection closed", "client", cc.nc.RemoteAddr().String())
		cc.enhanceYourCalm("the client reads too slowly")
	case cc.r.HeaderTimeout > 0 && late > 0 && now.Sub(time.UnixMilli(late)) > cc.r.HeaderTimeout:
		cc.countRefusal(stats.HeaderTimeout, "")
		cc.close()
	case cc.r.IdleTimeout > 0:
		cc.endIdle(now, cc.r.IdleTimeout)
	}
}

// busy reports whether a stream is open, or has been since the last check. The caller must hold mu.
func (cc *clientConn) busy() bool { return len(cc.streams) > 0 || cc.nextID != cc.busyID }

func (cc *clientConn) onHeaders(id uint32, fields []hpack.HeaderField, end, tooLarge bool) error {
	cc.mu.Lock()
	hs, streams := cc.streams[id], len(cc.streams)
	old, excluded := id < cc.nextID, cc.sentLastGoAway || cc.closed // excluded by our GOAWAY
	idleFor := cc.idleFor()
	wasReset := old && cc.wasReset(id)
	if !old && id%2 == 1 {
		cc.nextID = id + 2
		if !excluded {
			cc.lastID = id
		}
	}
	cc.mu.Unlock()

	switch {
	case hs != nil:
		return cc.onTrailers(hs, fields, end)
	case id%2 == 0:
		return connError{http2.ErrCodeProtocol, "a client's stream ID must be odd"}
	case wasReset:
		return nil // the client sent this before it received our RST_STREAM
	case old:
		return connError{http2.ErrCodeStreamClosed, "HEADERS on a closed stream"}
	case excluded:
		cc.countRefusal(stats.Draining, "")
		return cc.resetStream(id, http2.ErrCodeRefusedStream)
	case streams >= cc.r.MaxStreams:
		cc.countRefusal(stats.Streams, "")
		return cc.resetStream(id, http2.ErrCodeRefusedStream)
	}

	h, timeout, ok := cc.request(fields)
	if !tooLarge && (!ok || (end && h.length > 0)) {
		return cc.resetStream(id, http2.ErrCodeProtocol)
	}
	bridged := !h.isGRPC && h.path != TestPath

	cc.mu.Lock()
	if cc.closed { // evicted a moment ago
		cc.mu.Unlock()
		return nil
	}
	cc.startedID = id

	s := cc.blank()
	s.path = h.path
	s.call = h.call
	s.toCome = h.length
	s.began = cc.rd.now()
	s.replayable = true
	s.end = end
	s.head = h.fields
	s.timeout = timeout

	class := director.ClassifyGRPC(h.call, cc.r.ReadOnly, h.check)
	s.routing.Begin(&cc.r.RelayOptions, director.Request{
		Class: class, Session: cc.session, Client: s, Token: h.token, Began: s.began, Timeout: timeout, DemandsLeader: h.demandsLeader,
		Forbidden: cc.sock.Forbidden,
	}, idleFor)

	// Shorter headers aren't counted, because several requests may share one header.
	if cc.rd.listSize > lastLimit && !tooLarge {
		s.large = cc.rd.listSize
		cc.buffered.Add(s.large)
	}
	s.private, s.connStreams = !h.shared(cc.rd.listSize), streams+cc.abandoned

	s.client.start(s, cc.conn, id)
	s.client.gotEnd, s.isBare = end, end
	if bridged {
		cc.hasBridged = true
		s.call, s.bridge = 0, newBridge(&s.client, h, fields, end)
	} else if traffic.IsStream(s.call) && !s.routing.IsProbe {
		s.lasting = cc.r.Tap.BeginStream(cc.sock, stats.GRPC, s.call)
	}
	cc.mu.Unlock()

	cc.logStreamLimit(streams + 1)
	cc.r.Stats.Requests.Add(1)
	if !cc.hasRequested {
		cc.hasRequested = true
		cc.r.Owner.FirstRequest(cc.nc, cc)
	}

	switch {
	case tooLarge:
		cc.refuse(s, stats.HeaderTooLong, grpcResourceExhausted, fmt.Sprintf("etcdops: the request's header is longer than %d bytes", cc.r.MaxHeaderBytes))
	case s.large > 0 && cc.buffered.Full():
		cc.refuse(s, stats.Memory, grpcResourceExhausted, "etcdops: too many open requests with long headers")
	case h.path == TestPath:
		s.finish(&cc.rd.b)
		cc.answerTest(s, end)
	case bridged:
		cc.r.tasks.Go(func() { cc.r.Bridges.ServeBridge(cc.ctx, s.bridge, cc.nc) })
	default:
		cc.route(s, h)
	}
	return nil
}

// lastLimit is the maximum size of a header list that is remembered for the next request, in bytes.
const lastLimit = 4 << 10

// request parses a header list. It returns the grpc-timeout separately, because consecutive
// requests often differ only in the timeout. Such requests share one requestHead.
func (cc *clientConn) request(fields []hpack.HeaderField) (h *requestHead, timeout string, ok bool) {
	short := cc.rd.listSize <= lastLimit
	if short && cc.last != nil {
		if timeout, ok = cc.last.repeatedBy(fields); ok {
			return cc.last, timeout, true
		}
	}
	if h, ok = parseRequest(fields, cc.r.via); ok && short {
		cc.last = h
	}
	if ok && h.hasToken() && h.isGRPC {
		cc.session.UseToken(h.token, time.Now())
	}
	return h, valueOf(fields, timeoutField), ok
}

func (cc *clientConn) onTrailers(hs *halfStream, fields []hpack.HeaderField, end bool) error {
	cc.mu.Lock()
	over := hs.gotEnd
	hs.gotEnd = over || end
	cc.mu.Unlock()
	switch {
	case over:
		return http2.StreamError{StreamID: hs.id, Code: http2.ErrCodeStreamClosed}
	case !end || slices.ContainsFunc(fields, invalid):
		return http2.StreamError{StreamID: hs.id, Code: http2.ErrCodeProtocol}
	}
	// Drop the trailers: etcd doesn't read them.
	return cc.onData(hs, nil, true)
}

func (cc *clientConn) onData(hs *halfStream, p []byte, end bool) error {
	s := hs.s
	if s.toCome >= 0 { // the length must match content-length (RFC 9113 section 8.1.1)
		if s.toCome -= int64(len(p)); s.toCome < 0 || (end && s.toCome > 0) {
			return http2.StreamError{StreamID: hs.id, Code: http2.ErrCodeProtocol}
		}
	}

	if s.inspected {
		cc.inspect(s, p, end)
		return nil
	}
	if s.bridge != nil && !s.cancelled.Load() {
		cc.mu.Lock()
		s.bridge.receive(p, end)
		cc.mu.Unlock()
		return nil
	}

	if s.lasting != nil {
		s.noteMessages(p)
	}
	s.receive(p, end, &cc.rd.b)
	if s.path == TestPath {
		cc.answerTest(s, end)
	}
	return nil
}

func (cc *clientConn) onReset(hs *halfStream, _ http2.ErrCode) error {
	hs.s.cancel(&cc.rd.b)
	cc.mu.Lock()
	defer cc.mu.Unlock()
	if hs.began {
		return nil
	}
	cc.abandoned++
	return cc.countWasted()
}
