package h2

import (
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"

	"etcdops/proxy/director"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
)

// replayLimit is the maximum length of a request that can be sent to another member, in bytes.
const replayLimit = policy.MinShare

// gRPC status codes of the proxy's own responses (grpc.io, doc/statuscodes.md).
const (
	grpcFailedPrecondition = 9
	grpcPermissionDenied   = 7
	grpcResourceExhausted  = 8
	grpcUnimplemented      = 12
	grpcUnavailable        = 14
)

// grpcCancelled is the status that is counted for a call that its client has given up.
const grpcCancelled = "1"

// safeToRetry is the text that tells etcd's clientv3 that a write was not sent (client/v3/retry.go,
// isSafeRetryMutableRPC). It must not be changed.
const safeToRetry = "there is no address available"

// stream is one request of a client.
type stream struct {
	client      halfStream
	bridge      *Bridge // set if the request isn't gRPC; it then never has a member half
	path        string
	began       time.Time
	toCome      int64 // rest of the content-length, or -1; used only by the client's reader
	connStreams int   // open and recently reset streams of the client connection when the request began
	call        policy.Call
	private     bool // the request uses a member connection that only its client uses
	isBare      bool // the HEADERS have END_STREAM, which grpc-go treats differently from an empty DATA frame
	inspected   bool // the proxy is read-only, and inspects the request before forwarding it
	noUser      bool // the request was sent with the token policy.NoUser
	noted            // see record.go

	// mu guards these fields, and ensures that the member gets the buffered data before newer data.
	mu         sync.Mutex
	member     *halfStream         // nil if no member has the request
	first      halfStream          // the half on the first member's connection, which member then points to
	mark       uint64              // the member connection's totalOut before the HEADERS
	answered   bool                // the current member's HEADERS have been forwarded
	hasMoved   bool                // an earlier member's HEADERS have been forwarded; see keepalive.go
	cancelled  atomic.Bool         // the client reset the stream or disconnected, or we answered the request
	replayable bool                // head and data contain the whole request so far; but see keepalive.go
	head       []hpack.HeaderField // the request's header list, which other requests may share
	timeout    string              // value of grpc-timeout
	large      int                 // size of a long header, counted in Memory.Replay; or 0
	data       []byte              // the replay buffer; other streams reuse its array, so keep no slice of it after unlocking mu
	end        bool                // END_STREAM was received from the client
	asked      time.Duration       // the time from began until the member had the whole request
	changed    chan struct{}       // see Subscribe; nil until the request has waited

	// routing belongs to the goroutine that looks for a member. While a member has the request, mu guards it.
	routing director.Call

	holders atomic.Int32 // see freelist.go
}

// Only the goroutine that looks for a member may call wasPlaced.
func (s *stream) wasPlaced() bool { return s.first.s != nil }

// place sends the request on m. It returns false if m can't accept it now, or if the request is cancelled.
func (s *stream) place(m *memberConn, b *batch) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cancelled.Load() {
		return false
	}

	up := &s.first
	if s.wasPlaced() { // the old connection may still refer to s.first
		up = &halfStream{}
	}
	cc := s.client.c
	m.mu.Lock()
	if !m.admit() || m.overShare(s) || s.routing.IsForbidden() {
		m.mu.Unlock()
		return false
	}

	s.holders.Add(1)
	up.start(s, m.conn, m.newStreamID())
	up.peer, up.asking, up.retryable = &s.client, len(s.data) > 0, s.replayable && s.routing.MayResend()
	up.attempt = s.routing.Send(m.ep)
	up.onAsked(s.data, s.end, s.began.Add(s.asked))
	m.expect()

	s.mark = m.totalOut()
	head := s.headFor(m)
	s.noUser, up.isExposed = head[len(head)-1] == noUser, len(head) < len(s.head) && m.sock.CertUser
	m.appendHeaders(up.id, head, s.timeout, s.isBare)
	credit := 0
	if s.isBare {
		up.sentEnd, up.endQueued = true, true
	} else if len(s.data) > 0 || s.end {
		credit = up.send(s.data, s.end)
	}
	m.mu.Unlock()

	s.member = up
	b.add(m.conn)

	cc.mu.Lock()
	s.client.peer = up
	cc.mu.Unlock()
	s.client.credit(credit, true, b)
	return true
}

// receive handles the next data from the client. The slice p is only valid during the call.
func (s *stream) receive(p []byte, end bool, b *batch) {
	s.mu.Lock()
	s.end, s.received = s.end || end, s.received+int64(len(p))
	if s.cancelled.Load() {
		s.mu.Unlock()
		s.client.credit(len(p), false, b)
		return
	}

	if s.replayable {
		if s.mayBuffer(len(s.data) + len(p)) {
			s.buffer(p)
		} else {
			s.forgetRequest()
		}
	}
	if end && policy.IsSerializableGRPC(s.call, s.data) {
		s.routing.MarkSerializable()
	}

	done := 0
	if m := s.member; m != nil {
		if m.isExposed && s.call.Kind() == policy.Watch { // this message may come long after the stream's own lookup
			m.c.member.ep.RequestUserLookup(s.client.c.clientConn.rd.now())
		}
		m.c.mu.Lock()
		m.retryable = m.retryable && s.replayable
		if len(p) > 0 && !m.detached {
			m.asking = true
			m.c.member.expect()
		}
		if end || s.routing.Shape != policy.Unary {
			now := s.client.c.clientConn.rd.now()
			s.asked = now.Sub(s.began)
			m.onAsked(p, end, now)
		}
		done = m.send(p, end)
		m.c.mu.Unlock()
		b.add(m.c)
	} else {
		s.client.advanceCredit()
		s.notify()
	}
	s.mu.Unlock()

	s.client.credit(done, done == len(p), b)
}

// mayBuffer reports whether the replay buffer may grow to this size. The caller must hold s.mu.
func (s *stream) mayBuffer(size int) bool {
	switch {
	case s.member == nil: // the stream's window limits the buffer
		return true
	case s.isKeepAlive():
		return size <= maxRenewalBytes || !s.client.c.buffered.Full()
	}
	return size <= replayLimit && !s.client.c.buffered.Full()
}

// beginResponse records that the member's response has begun. It returns false if the response
// comes from a member that no longer has the request. Only that member's reader may call it.
func (s *stream) beginResponse(from *halfStream) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.member != from || s.cancelled.Load() {
		return false
	}
	if !s.answered {
		s.answered = true
		m := from.c.member
		s.routing.Respond(m.ep, s.latency(m.heard))
		if !s.isKeepAlive() {
			s.forgetRequest()
		}
	}
	return true
}

// finish stops forwarding the request, and frees its buffer and its part of the client's window.
// It returns the member's half, or nil, and whether this is the first call.
func (s *stream) finish(b *batch) (m *halfStream, first bool) {
	s.mu.Lock()
	first, m = !s.cancelled.Load(), s.member
	s.cancelled.Store(true)
	s.notify()
	s.forgetRequest()
	s.mu.Unlock()
	s.client.credit(maxWindow, false, b) // everything that the stream holds
	return m, first
}

// cancel ends the request because the client reset it or disconnected.
func (s *stream) cancel(b *batch) {
	s.record(codes.Canceled)
	hs, first := s.finish(b)
	if first {
		s.abandon()
	}
	if hs == nil {
		return
	}

	m := hs.c.member
	m.mu.Lock()
	defer m.mu.Unlock()
	b.add(m.conn)
	if first && !hs.gotEnd { // otherwise, the member's response has already been counted
		m.ep.Answers.GRPC(s.call, grpcCancelled)
	}

	if !hs.replied {
		if m.defrag != nil {
			return
		}
		m.abandoned++
	}
	if hs.debt != 0 && time.Since(m.debts.slots[hs.debt-1].Since) >= timers.SlowCall {
		m.ep.RequestCheck() // a client with a short timeout leaves before any review
	}
	hs.rst(http2.ErrCodeCancel)
}

// fail answers the client with a gRPC status and more fields. If the response has already begun,
// the status and the fields are sent as trailers, unless isCutRead.
func (s *stream) fail(status int, message string, b *batch, more ...hpack.HeaderField) {
	s.record(codes.Code(status))
	s.finish(b)

	c, hs := s.client.c, &s.client
	c.mu.Lock()
	defer c.mu.Unlock()
	b.add(c)
	if s.isCutRead() {
		hs.rst(http2.ErrCodeRefusedStream)
		return
	}

	fields := append(more,
		hpack.HeaderField{Name: "grpc-status", Value: strconv.Itoa(status)},
		hpack.HeaderField{Name: "grpc-message", Value: percentEncode(message)})
	if message == loopText {
		fields = append(fields, hpack.HeaderField{Name: "proxy-status", Value: c.r.Instance.Refusal()})
	}
	if !hs.began {
		fields = append([]hpack.HeaderField{
			{Name: ":status", Value: "200"},
			{Name: "content-type", Value: "application/grpc"},
		}, fields...)
	}
	hs.headers(fields, true)
}

// isCutRead reports whether the call is a unary read whose message has begun to arrive, and whose end isn't known. grpc-go
// ignores trailers that follow half a message, and reports "unexpected EOF", which clientv3 doesn't retry. It treats
// REFUSED_STREAM as UNAVAILABLE, like a lost connection. RFC 9113, section 8.7, reserves that code for unprocessed requests,
// so only calls that change nothing may get it here. The caller must hold the mu of the client's connection.
func (s *stream) isCutRead() bool {
	return s.sent.Load() > 0 && !s.client.endQueued && s.routing.IsRead && s.call.Kind() == policy.Unary
}

// buffer adds data to the replay buffer. The caller must hold s.mu.
func (s *stream) buffer(p []byte) {
	s.client.c.buffered.Add(len(p))
	s.data = socket.Append(s.data, p)
}

// forgetRequest frees the replay buffer. The caller must hold s.mu.
func (s *stream) forgetRequest() {
	s.keepKeys()
	s.client.c.buffered.Add(-len(s.data) - s.large)
	s.replayable = false
	s.head = nil
	s.timeout = ""
	s.large = 0
	if s.data = s.data[:0]; cap(s.data) > freeData {
		socket.Release(s.data)
		s.data = nil
	}
}
