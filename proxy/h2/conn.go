package h2

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
)

const (
	// Above outTarget bytes of output, about as much as one write can send, data stays in the streams' queues.
	outTarget = 64 << 10
	// If a member connection has at least gatherStreams streams, a flush of fewer than gatherBelow
	// bytes first lets other goroutines add more data.
	gatherBelow   = 16 << 10
	gatherStreams = 8
	// outLimit is how many bytes of frames may wait for a peer that doesn't read. Above it, we stop
	// reading from a client, and send no new streams to a member.
	outLimit     = 1 << 20
	clientWindow = 1 << 20 // a client's connection window, refilled when data is sent to a member
	// A member's connection window is refilled when data arrives: the streams' windows already limit the memory.
	memberWindow = 1 << 26
	tableSize    = 4096 // the maximum size of our HPACK tables, in bytes
)

// conn is one HTTP/2 connection, to a client or to a member.
type conn struct {
	r    *Relay
	nc   net.Conn
	sock *socket.Conn
	// The connection is either to a client or to a member, so one of these is nil.
	clientConn *clientConn
	member     *memberConn

	borrower atomic.Pointer[stream] // the stream that may hold this client's loan, or nil; see borrow

	backlog, watchBacklog atomic.Int64 // the client's parts of Memory.Backlog and Memory.WatchBacklog

	mu        sync.Mutex
	out       []byte // frames that are not written yet
	spare     []byte
	relieved  sync.Cond // tells awaitPeer that out has been taken, or that the connection ends
	flushing  bool
	finishing bool   // our side closes once everything in out is written
	closed    bool   // nothing more can be written
	lost      bool   // a write failed before we closed the connection
	given     uint64 // bytes of frames that were passed to write, in total
	enc       *encoder
	streams   map[uint32]*halfStream
	nextID    uint32        // ID of the next new stream
	ready     []*halfStream // half-streams that have data to send and a window for it
	queued    int           // bytes in the half-streams' queues
	taken     uint64        // bytes of DATA that were moved to out, in total
	credits   []credit
	counted   int          // this connection's part of Memory.Waiting, see flood.go
	buffered  policy.Share // the client's share of Memory.Replay
	granted   policy.Share // the client's share of Memory.Windows, see window.go
	watches   policy.Share // the client's share of Memory.Watches

	sendWin   int64     // how much we may send on the connection
	initWin   int64     // how much we may send on a new stream
	frameSize int       // the peer's SETTINGS_MAX_FRAME_SIZE
	window    int64     // the size of the peer's connection window
	recvLeft  int64     // how much the peer may still send
	recvOwed  int64     // consumed, but not yet returned to the peer's window
	lastID    uint32    // the client's last stream that we serve
	greeted   time.Time // when our SETTINGS were queued
	trip      roundTrip

	moved    uint64 // how much had been sent when stalled() last saw progress
	movedAt  time.Time
	caughtUp bool // some stream has sent all its waiting data since the last call of stalled()
}

func newConn(r *Relay, nc net.Conn, window int64) *conn {
	c := &conn{
		r: r, nc: nc, sock: socket.Of(nc), streams: map[uint32]*halfStream{}, nextID: 1,
		sendWin: initWindow, initWin: initWindow, frameSize: maxFrame, window: window, recvLeft: window,
		buffered: r.Memory.ReplayShare(), granted: r.Memory.WindowsShare(), watches: r.Memory.WatchesShare(),
	}
	c.enc = newEncoder()
	c.relieved.L = &c.mu
	c.movedAt = time.Now()
	return c
}

// greet sends our SETTINGS and enlarges the peer's connection window. Nothing else uses c yet.
func (c *conn) greet(settings ...http2.Setting) {
	var frames bytes.Buffer
	w := http2.NewFramer(&frames, nil)
	_ = w.WriteSettings(settings...) // writing to a bytes.Buffer never fails
	_ = w.WriteWindowUpdate(0, uint32(c.window-initWindow))
	c.greeted = time.Now()
	c.out = append(c.out, frames.Bytes()...)
}

// linger keeps reading for a moment. Otherwise, the peer might not receive our GOAWAY.
func (c *conn) linger() {
	_ = c.sock.SetReadDeadline(time.Now().Add(timers.GoAwayLinger))
	_, _ = io.Copy(io.Discard, c.sock)
}

// onDrain continues a flush that had to stop because the peer didn't read.
func (c *conn) onDrain() {
	var b batch
	b.add(c)
	b.flush()
}

// wasOpened reports whether a stream has ever been open. The caller must hold c.mu.
func (c *conn) wasOpened(id uint32) bool { return id%2 == 1 && id < c.nextID }

// totalOut returns c.given plus the bytes that are not written yet. The caller must hold c.mu.
func (c *conn) totalOut() uint64 { return c.given + uint64(len(c.out)) }

// appendFrame adds a frame to the output. The caller must hold c.mu.
func (c *conn) appendFrame(typ http2.FrameType, flags http2.Flags, id uint32, payload []byte) {
	if !c.closed {
		c.out = appendFrame(c.out, typ, flags, id, payload)
	}
}

// appendUint32 adds a frame whose payload is one number. The caller must hold c.mu.
func (c *conn) appendUint32(typ http2.FrameType, id, v uint32) {
	var payload [4]byte
	binary.BigEndian.PutUint32(payload[:], v)
	c.appendFrame(typ, 0, id, payload[:])
}

// appendGoAway adds a GOAWAY. The caller must hold c.mu.
func (c *conn) appendGoAway(last uint32, code http2.ErrCode, debug string) {
	p := binary.BigEndian.AppendUint32(nil, last)
	p = binary.BigEndian.AppendUint32(p, uint32(code))
	c.appendFrame(http2.FrameGoAway, 0, 0, append(p, debug...))
}

// appendHeaders encodes a header block and splits it into frames. c.mu must be held for the whole
// call, because HPACK depends on the order of the blocks.
func (c *conn) appendHeaders(id uint32, fields []hpack.HeaderField, timeout string, end bool) {
	if c.closed {
		return
	}

	var block []byte
	if m := c.member; m != nil { // members get no trailers
		block = c.enc.request(m.ep.Scheme(), m.ep.Authority, fields, timeout)
	} else {
		block = c.enc.block(fields, timeout)
	}

	typ, flags := http2.FrameHeaders, http2.Flags(0)
	if end {
		flags = http2.FlagDataEndStream
	}
	for {
		part := block[:min(len(block), c.frameSize)]
		if block = block[len(part):]; len(block) == 0 {
			c.appendFrame(typ, flags|http2.FlagHeadersEndHeaders, id, part)
			return
		}
		c.appendFrame(typ, flags, id, part)
		typ, flags = http2.FrameContinuation, 0
	}
}

// batch is the set of connections that a goroutine has written to.
type batch struct{ dirty []*conn }

func (b *batch) add(c *conn) {
	if !slices.Contains(b.dirty, c) {
		b.dirty = append(b.dirty, c)
	}
}

func (b *batch) flush() {
	for len(b.dirty) > 0 {
		c := b.dirty[len(b.dirty)-1]
		b.dirty[len(b.dirty)-1] = nil
		b.dirty = b.dirty[:len(b.dirty)-1]
		c.flush(b)
	}
}

// flush writes the output without blocking. Only one goroutine writes at a time; it also writes
// what others add in the meantime. If the kernel's buffer is full, the socket calls onDrain later.
func (c *conn) flush(b *batch) {
	c.mu.Lock()
	if c.flushing {
		c.mu.Unlock()
		return
	}
	c.flushing = true

	if c.member != nil && len(c.out) > 0 && len(c.out) < gatherBelow && len(c.streams) >= gatherStreams {
		// Let other readers run first, so that their requests are sent in the same write.
		c.mu.Unlock()
		runtime.Gosched()
		c.mu.Lock()
	}

	pending, failed := 0, false
	for !c.closed {
		if c.produce(); len(c.out) == 0 {
			break
		}
		if pending, failed = c.sock.State(); failed { // the rest of the output was never passed to write
			c.writeFailed()
		}
		if failed || pending > 0 {
			break
		}
		c.writeOut(b)
	}

	c.flushing = false
	c.count(pending)
	if c.finishing && !c.closed && len(c.out) == 0 && c.sock.Pending() == 0 {
		c.shutWrite()
	}
	c.mu.Unlock()
}

// writeOut writes the buffered output, and then gives the flow-control credit for its data back to
// the senders. The caller must hold mu, which is released during the write.
func (c *conn) writeOut(b *batch) {
	out, credits := c.out, c.credits
	c.out, c.spare, c.credits = c.spare[:0], nil, nil
	c.given += uint64(len(out))
	c.relieved.Signal()
	c.mu.Unlock()

	_, err := c.nc.Write(out)
	for _, cr := range credits {
		cr.from.credit(cr.n, cr.dry, b)
		cr.from.s.holders.Add(-1)
	}

	c.mu.Lock()
	if cap(out) <= 2*outTarget {
		c.spare = out[:0]
	}
	if c.credits == nil {
		c.credits = credits[:0]
	}
	if err != nil {
		c.writeFailed()
	}
}

// writeFailed ends the connection. A member's reader still gets what has already arrived, because the member may have
// sent responses or its last GOAWAY before it closed the connection. The caller must hold mu.
func (c *conn) writeFailed() {
	c.lost = c.lost || !c.closed
	if c.member == nil {
		c.closeLocked()
		return
	}
	c.markClosed()
	_ = c.sock.CloseRead() // fails after a reset, which also ends the reader
}

// close closes the connection immediately. Its reader notices and cleans up.
func (c *conn) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeLocked()
}

func (c *conn) markClosed() {
	c.closed = true
	c.count(0)
	c.relieved.Signal()
}

func (c *conn) closeLocked() {
	c.markClosed()
	_ = c.nc.Close()
}

// finish closes our side of the connection after everything is written. The reader continues until
// the peer has closed its side. If we closed both sides while data from the peer was unread or in
// transit, the peer might lose our last frames.
func (c *conn) finish() {
	c.mu.Lock()
	c.finishSoon()
	c.mu.Unlock()
	c.onDrain()
}

// finishSoon makes the next flush finish the connection. The caller must hold mu.
func (c *conn) finishSoon() {
	if !c.finishing {
		c.finishing, c.movedAt = true, time.Now()
		c.relieved.Signal()
	}
}

// shutWrite closes our side. The caller must hold mu.
func (c *conn) shutWrite() {
	c.markClosed()
	if t, ok := c.nc.(*tls.Conn); ok {
		_ = t.CloseWrite()
	}
	if c.sock.CloseWrite() != nil {
		_ = c.nc.Close()
	}
}

// unread reports whether more than limit bytes of our frames are waiting for the peer to read them.
func (c *conn) unread(limit int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.isBackedUp(limit)
}

// awaitPeer blocks while more than outLimit bytes are waiting.
func (c *conn) awaitPeer() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.isBackedUp(outLimit) {
		c.relieved.Wait()
	}
}

func (c *conn) isBackedUp(limit int) bool { return len(c.out) > limit && !c.closed && !c.finishing }

// collect returns the open streams that match. The caller must hold mu.
func (c *conn) collect(matches func(*halfStream) bool) (open []*stream) {
	for _, hs := range c.streams {
		if matches(hs) {
			hs.s.holders.Add(1)
			open = append(open, hs.s)
		}
	}
	return open
}
