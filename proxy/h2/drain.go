package h2

import (
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"

	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
)

// drainPing is the payload of the PING after the first GOAWAY. A client that acknowledges it has
// also received the GOAWAY (RFC 9113 section 6.8).
var drainPing = []byte("etcdops\x00")

// drain tells the client to send no more requests on this connection.
func (cc *clientConn) drain() {
	cc.mu.Lock()
	if !cc.sentGoAway && !cc.closed {
		cc.sentGoAway, cc.goAwayAt = true, time.Now()
		cc.appendGoAway(maxStreamID, http2.ErrCodeNo, "")
		cc.appendFrame(http2.FramePing, 0, 0, drainPing)
	}
	cc.mu.Unlock()
	cc.onDrain()
}

// closeUnattended keeps an idle connection from delaying a drain. Unlike gRPC clients, HTTP clients such
// as libcurl don't read from a connection between two requests.
func (cc *clientConn) closeUnattended(now time.Time) {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	if cc.hasBridged && !cc.busy() && now.Sub(cc.goAwayAt) >= timers.GoAwayLinger && !cc.sock.Unsent() {
		cc.closeIfIdle("")
	}
}

// endIdle sends GOAWAY if there has been no stream for longer than limit, and closes the connection
// if the client doesn't do so within timers.StalledClient. PINGs don't count as activity.
func (cc *clientConn) endIdle(now time.Time, limit time.Duration) {
	cc.mu.Lock()
	idle, sentGoAway := now.Sub(cc.busyAt), cc.sentGoAway
	cc.mu.Unlock()
	switch {
	case idle > limit+timers.StalledClient && sentGoAway:
		cc.close()
	case idle > limit:
		cc.drain()
	}
}

// IdleSince implements director.ClientConn.
func (cc *clientConn) IdleSince() (time.Time, bool) {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	if cc.busy() {
		return time.Now(), cc.isIdle()
	}
	return cc.busyAt, cc.isIdle()
}

// idleFor returns how long the client has had no stream. The caller must hold mu.
func (cc *clientConn) idleFor() time.Duration {
	if cc.busy() {
		return 0
	}
	return time.Since(cc.busyAt)
}

// isIdle reports whether all responses have been written. The caller must hold mu.
func (cc *clientConn) isIdle() bool {
	return len(cc.streams) == 0 && len(cc.out) == 0 && !cc.flushing && cc.sock.Pending() == 0
}

// Evict implements director.ClientConn.
func (cc *clientConn) Evict() bool {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	return cc.closeIfIdle("too many connections")
}

// closeIfIdle reports whether it has closed the connection. Its GOAWAY tells the client that it can repeat
// a request that is on its way. The caller must hold mu.
func (cc *clientConn) closeIfIdle(reason string) bool {
	if !cc.isIdle() || cc.sock.IsReadable() {
		return false
	}
	cc.appendGoAway(cc.startedID, http2.ErrCodeNo, reason)
	_, _ = cc.nc.Write(cc.out) // never blocks
	cc.closeLocked()
	return true
}

// lastGoAway sends the second GOAWAY, with the ID of the last stream that is served.
func (cc *clientConn) lastGoAway() {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	if !cc.sentGoAway || cc.sentLastGoAway || cc.closed {
		return
	}
	cc.sentLastGoAway = true
	cc.appendGoAway(cc.lastID, http2.ErrCodeNo, "")
	cc.streamGone()
}

// streamGone closes a drained connection after its last stream. The caller must hold mu.
func (cc *clientConn) streamGone() {
	if cc.sentLastGoAway && len(cc.streams) == 0 && !cc.closed {
		cc.finishSoon()
	}
}

// EndWaits ends the open gRPC watches, keep-alive streams, Observe and Health/Watch calls with UNAVAILABLE. If withLocks
// is set, it also ends Lock and Campaign. Call it after Drain.
func (r *Relay) EndWaits(message string, withLocks bool) {
	var b batch
	for _, cc := range r.clientConnList() {
		cc.drain() // a new client must not repeat its call on this connection
		cc.end(message, func(hs *halfStream) bool {
			kind := hs.s.call.Kind()
			// A clientv3 without leases keeps a stream open that never gets a response.
			staysOpen := kind == policy.KeepAlive && !hs.gotEnd && time.Since(hs.s.began) >= timers.SlowRequest
			isEndless := isResumable(hs) || staysOpen || kind == policy.Observe
			return isEndless || (withLocks && kind == policy.Wait)
		}, &b)
		b.flush()
	}
}

// isResumable reports whether a client's stream won't end on its own, and clients resume it on another connection. A
// lease keep-alive may be for a single response, so it only counts after that. The caller must hold the connection's mu.
func isResumable(hs *halfStream) bool {
	kind := hs.s.call.Kind()
	return kind == policy.Watch || (kind == policy.KeepAlive && hs.began)
}

// anyStream matches all streams.
func anyStream(*halfStream) bool { return true }

// endWatches ends all resumable streams if Relay.EndWatches has been called.
func (cc *clientConn) endWatches() {
	if message := cc.r.watchesEnd.Load(); message != nil {
		var b batch
		cc.end(*message, isResumable, &b)
		b.flush()
	}
}

// end answers the open requests that match with UNAVAILABLE. It resets those that aren't gRPC.
func (cc *clientConn) end(message string, matches func(*halfStream) bool, b *batch) {
	cc.mu.Lock()
	open := cc.collect(matches)
	cc.mu.Unlock()
	for _, s := range open {
		if s.bridge != nil {
			s.bridge.End("", false)
			continue
		}
		s.endUnavailable(message, b)
	}
	b.add(cc.conn)
}

// endUnavailable cancels the request at its member, and answers the client with UNAVAILABLE.
func (s *stream) endUnavailable(message string, b *batch) {
	s.record(codes.Unavailable)
	s.cancel(b)
	s.fail(grpcUnavailable, message, b, s.noRetry()...)
}

func (cc *clientConn) abort(message string) {
	cc.mu.Lock()
	cc.sentGoAway = true
	cc.mu.Unlock()
	var b batch
	cc.end(message, anyStream, &b)
	cc.lastGoAway()
	b.flush()
	cc.finish()
}
