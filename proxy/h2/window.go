package h2

import (
	"time"

	"golang.org/x/net/http2"

	"etcdops/proxy/policy"
)

const (
	streamWindow = 65535 // the size of a new stream's window
	// maxStreamWindow is the same as in grpc-go's clients (internal/transport/bdp_estimator.go, bdpLimit).
	maxStreamWindow = 16 << 20
	// nearWindow is the maximum window if the round trip is short. This much data may wait for a stalled client.
	nearWindow = 256 << 10
	// streamRate is the throughput that a stream's window must allow, in bytes per second: the longer
	// the round trip, the larger the window, up to maxStreamWindow.
	streamRate = 256 << 20
)

// HTTP/2 can't take back a credit, so an idle stream keeps its window. A window therefore gets larger in two ways: borrow
// enlarges it for one long message, which uses that part up, and grow enlarges it until the stream ends.
// Both stay below a ceiling, which depends on how much data waits for clients: see backlog.go.
//
// A window grows only if it limits the sender, which then has to wait for each credit.
// In this case, the first byte that needs a credit arrives one round trip after we have sent the credit.
// The round-trip time is the shortest time measured from our SETTINGS to their acknowledgement, or
// from a credit to its first use. PINGs would be more precise, but etcd closes connections that
// send many.

// roundTrip describes the round trip to the peer. The connection's mu guards it.
type roundTrip struct {
	min    time.Duration // 0 if unknown
	window int64         // the largest window that a stream has needed
	// pinged is the round trip that the director's pings had shown when a member's connection was opened, and 0 for a client.
	// On a new connection to a busy member, min may be a hundred times too long.
	pinged time.Duration
}

// measured adds a measurement, and reports whether it is close to the shortest round trip.
func (t *roundTrip) measured(trip time.Duration) bool {
	if t.min == 0 || trip < t.min {
		t.min = max(trip, 1)
	}
	return trip <= t.min*5/4
}

// creditUse tracks one credit of a stream at a time.
type creditUse struct {
	given   time.Time // zero if no credit is tracked
	ahead   int64     // how many bytes the peer could still send without this credit
	limited bool      // the peer has waited for the last credit
}

// messageReader follows the gRPC messages in a stream's data.
type messageReader struct {
	rest   int64  // bytes of the current message that are still to come; 0 during a prefix
	length uint32 // the last four bytes of a prefix
	seen   uint8  // bytes of the current prefix
}

func (r *messageReader) read(p []byte) {
	for int64(len(p)) > r.rest {
		r.length = r.length<<8 | uint32(p[r.rest])
		p, r.rest = p[r.rest+1:], 0
		if r.seen++; r.seen == messagePrefix {
			r.rest, r.seen = int64(r.length), 0
		}
	}
	r.rest -= int64(len(p))
}

// received counts the flow-controlled length of a DATA frame against the stream's window.
func (hs *halfStream) received(n int64) error {
	hs.held += n
	hs.left -= n
	if hs.left < 0 {
		return http2.StreamError{StreamID: hs.id, Code: http2.ErrCodeFlowControl}
	}
	hs.countBacklog()
	if use := &hs.use; !use.given.IsZero() {
		if use.ahead -= n; use.ahead < 0 {
			use.limited = hs.c.trip.measured(time.Since(use.given))
			use.given = time.Time{}
		}
	}
	return nil
}

// consumed accounts for n received bytes that were forwarded or dropped, and returns them to the
// peer's windows in batches. If dry is set, no data of the stream is queued, so the window may
// grow. consumed reports whether it has added a frame to the output. The caller must hold c.mu.
func (hs *halfStream) consumed(n int64, dry bool) (wrote bool) {
	c := hs.c
	n = min(n, hs.held)
	hs.held -= n
	repaid := min(n, hs.advance)
	hs.advance -= repaid
	c.granted.Add(int(-repaid))

	if c.closed {
		return false
	}
	if c.clientConn != nil {
		wrote = c.refill(n - repaid)
	}
	if hs.detached || hs.gotEnd {
		return wrote
	}

	if hs.pace != nil {
		hs.pace.add(n, dry)
	}
	hs.owed += n
	hs.repay()
	batch := hs.window / 2
	if hs.window > nearWindow { // the round trip is long
		batch = hs.window / 4
	}
	if hs.owed < batch {
		return wrote
	}

	if hs.pace == nil {
		hs.pace = &pace{read: hs.owed}
	}
	if hs.use.given.IsZero() {
		hs.use.given, hs.use.ahead = time.Now(), hs.left
	}
	if dry && (hs.use.limited || hs.isFarTransfer()) {
		hs.owed += hs.grow()
	}
	if hs.message.rest > hs.left+hs.owed && (dry || hs.outpacesWindow()) {
		hs.owed += hs.borrow()
	}

	hs.left += hs.owed
	hs.countBacklog()
	c.appendUint32(http2.FrameWindowUpdate, hs.id, uint32(hs.owed))
	hs.owed = 0
	return true
}

// advanceCredit returns a waiting request's data to the connection's window, as far as the client's memory allows.
// Otherwise, a few held writes would block its reads and renewals. Only the client's reader may call it.
func (hs *halfStream) advanceCredit() {
	c := hs.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.buffered.Full() && !c.granted.Full() {
		n := hs.held - hs.advance
		hs.advance = hs.held
		c.granted.Add(int(n))
		c.refill(n)
	}
}

// credit calls consumed. The caller must not hold the mu of any connection.
func (hs *halfStream) credit(n int, dry bool, b *batch) {
	if n == 0 {
		return
	}
	hs.c.mu.Lock()
	defer hs.c.mu.Unlock()
	if hs.consumed(int64(n), dry) {
		b.add(hs.c)
	}
}

// grow enlarges the stream's window, and returns by how much. Watches may be idle for days, so together they only
// get a part of the budget, and their windows only double. The caller must hold c.mu.
func (hs *halfStream) grow() (more int64) {
	client := hs.s.client.c
	if client.granted.Full() {
		return 0
	}
	limit := min(hs.c.windowLimit(hs.c.trip.min), hs.ceiling())
	more = min(max(hs.window, hs.c.trip.window-hs.window), max(0, limit-hs.window))
	if hs.s.isWatch() {
		more = min(more, hs.window-hs.loan, client.watches.Room())
		client.watches.Add(int(more))
	}
	hs.resize(more)
	return more
}

// borrow enlarges the window for the rest of the current message, and returns by how much. The loan saves a far sender
// the round trips of grow. On a near link, it only saves a wake-up for every 32 KiB, so only unary calls get a loan.
// Only one stream of a client has a loan at a time, so that a stalled client holds little more memory.
// The caller must hold c.mu.
func (hs *halfStream) borrow() (more int64) {
	s, client := hs.s, hs.s.client.c
	limit := min(hs.c.pingedLimit(), hs.ceiling())
	more = min(hs.held+hs.message.rest-hs.loan, limit-hs.window) // the data that waits also takes up the window
	isWorthIt := more > 0 && s.call != 0 && (hs.c.isFar() || s.call.Kind() == policy.Unary)
	if !isWorthIt || client.granted.Full() || (client.borrower.Load() != s && !client.borrower.CompareAndSwap(nil, s)) {
		return 0
	}
	hs.loan += more
	hs.resize(more)
	return more
}

// repay withholds the credits that the current message no longer needs, until the loan is repaid. The caller must hold c.mu.
func (hs *halfStream) repay() {
	n := min(hs.loan-hs.message.rest, hs.owed)
	if n <= 0 {
		return
	}
	hs.owed -= n
	hs.loan -= n
	hs.resize(-n)
	hs.countBacklog()
	if hs.loan == 0 {
		hs.s.client.c.borrower.CompareAndSwap(hs.s, nil)
	}
}

// resize adds n to the size of the window, and to the client's share. The caller must hold c.mu.
func (hs *halfStream) resize(n int64) {
	hs.window += n
	hs.s.client.c.granted.Add(int(n))
	hs.c.trip.window = max(hs.c.trip.window, hs.window)
}

// windowLimit returns the largest window for a stream on this connection, given a round-trip time.
func (c *conn) windowLimit(trip time.Duration) int64 {
	limit := min(maxStreamWindow, max(nearWindow, int64(trip.Seconds()*streamRate)))
	if c.clientConn != nil {
		return min(limit, clientWindow) // all streams of a client share its connection window
	}
	return limit
}

// pingedLimit is like windowLimit, but only exceeds nearWindow if the director's pings have also shown a far member.
func (c *conn) pingedLimit() int64 { return c.windowLimit(min(c.trip.min, c.trip.pinged)) }

// isFar reports whether the connection leads to a member for which nearWindow is too small.
func (c *conn) isFar() bool { return c.pingedLimit() > nearWindow }

// isFarTransfer reports whether a far member sends a response of many messages, such as a snapshot. Such a sender never
// pauses, so its window needs no measurement to grow. On a busy machine, no round trip may be close to the shortest one.
func (hs *halfStream) isFarTransfer() bool {
	return hs.s.call != 0 && hs.s.call.Kind() == policy.Stream && hs.c.isFar()
}

// isWatch reports whether the call is a stream that waits for events or renewals.
func (s *stream) isWatch() bool {
	kind := s.call.Kind()
	return kind == policy.Watch || kind == policy.Observe || kind == policy.KeepAlive
}

// credit means that n bytes from a half-stream have left its peer's queue. dry is set if the queue is then empty.
type credit struct {
	from *halfStream
	n    int
	dry  bool
}

// owe adds a credit for the sender, or lets a bridge continue. The proxy's own responses have no sender.
func (hs *halfStream) owe(n int, dry bool) {
	if hs.peer != nil {
		hs.s.holders.Add(1)
		hs.c.credits = append(hs.c.credits, credit{hs.peer, n, dry})
	} else if dry && hs.s.bridge != nil {
		hs.s.bridge.changed.Broadcast()
	}
}

// refill returns n bytes to the peer's connection window, in batches. The batches get smaller when stalled streams
// hold much of the window, so that the rest of the window stays usable for other calls.
func (c *conn) refill(n int64) (wrote bool) {
	c.recvOwed += n
	if c.recvOwed == 0 || c.recvLeft < 0 || c.recvOwed < min(c.window/2, c.recvLeft) {
		return false
	}
	c.appendUint32(http2.FrameWindowUpdate, 0, uint32(c.recvOwed))
	c.recvLeft += c.recvOwed
	c.recvOwed = 0
	return true
}
