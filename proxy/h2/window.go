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

// Except in widen, a window grows only if it limits the sender, which then has to wait for each credit.
// In this case, the first byte that needs a credit arrives one round trip after we have sent the credit.
// The round-trip time is the shortest time measured from our SETTINGS to their acknowledgement, or
// from a credit to its first use. PINGs would be more precise, but etcd closes connections that
// send many.

// roundTrip describes the round trip to the peer. The connection's mu guards it.
type roundTrip struct {
	min    time.Duration // 0 if unknown
	window int64         // the largest window that a stream has needed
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

// received counts the flow-controlled length of a DATA frame against the stream's window.
func (hs *halfStream) received(n int64) error {
	hs.held += n
	hs.left -= n
	if hs.left < 0 {
		return http2.StreamError{StreamID: hs.id, Code: http2.ErrCodeFlowControl}
	}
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
	hs.owed += n
	batch := hs.window / 2
	if hs.window > nearWindow { // the round trip is long
		batch = hs.window / 4
	}
	if hs.owed < batch {
		return wrote
	}
	if hs.use.given.IsZero() {
		hs.use.given, hs.use.ahead = time.Now(), hs.left
	}
	if dry && hs.use.limited {
		hs.owed += hs.grow()
	}
	if dry && hs.window == streamWindow {
		hs.owed += hs.widen()
	}
	hs.left += hs.owed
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

// grow enlarges the stream's window, and returns by how much. The caller must hold c.mu.
func (hs *halfStream) grow() (more int64) {
	c, share := hs.c, &hs.s.client.c.granted
	limit := min(maxStreamWindow, max(nearWindow, int64(c.trip.min.Seconds()*streamRate)))
	if c.clientConn != nil {
		limit = min(limit, clientWindow) // all streams of a client share its connection window
	}
	if hs.window >= limit || share.Full() {
		return 0
	}
	more = min(max(hs.window, c.trip.window-hs.window), limit-hs.window)
	share.Add(int(more))
	hs.window += more
	c.trip.window = max(c.trip.window, hs.window)
	return more
}

// widen gives a long message nearWindow at once, and returns by how much the window has grown. With the first window, the
// sender and the proxy would wake each other for every 32 KiB. Only one stream of a client is widened at a time, so that
// a stalled client holds little more memory. It must be a unary call, because a watch would keep that place.
// The caller must hold c.mu.
func (hs *halfStream) widen() (more int64) {
	client, isUnary := hs.s.client.c, hs.s.call != 0 && hs.s.call.Kind() == policy.Unary
	if !isUnary || client.granted.Full() || (client.widened.Load() != hs.s && !client.widened.CompareAndSwap(nil, hs.s)) {
		return 0
	}
	hs.window = nearWindow
	client.granted.Add(nearWindow - streamWindow)
	return nearWindow - streamWindow
}

// credit means that n bytes from a half-stream have left its peer's queue, which is now empty if dry is set.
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

// refill returns n bytes to the peer's connection window, in batches. These get smaller when stalled streams hold
// much of the window, so that the rest of it stays usable for other calls.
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
