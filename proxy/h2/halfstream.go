package h2

import (
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"etcdops/proxy/director"
	"etcdops/proxy/socket"
)

// halfStream is a stream's state on one of its two connections. That connection's mu guards it.
type halfStream struct {
	s    *stream
	c    *conn
	peer *halfStream // the half on the other connection, or nil
	id   uint32
	debt int32 // the stream's slot in the member connection's debts, or 0

	// sending
	q         socket.Queue        // data that waits for a window
	win       int64               // the peer's window
	trailers  []hpack.HeaderField // sent after the queue, with END_STREAM; or nil
	listed    bool                // the half-stream is in c.ready
	began     bool                // HEADERS were sent
	endQueued bool                // END_STREAM will be sent after the queue
	reset     bool                // RST_STREAM will be sent after the queue
	code      http2.ErrCode       // error code of that RST_STREAM
	sentEnd   bool                // END_STREAM or RST_STREAM was sent

	backlog int32 // this half's part of the backlog; see countBacklog

	// receiving
	left    int64 // how many bytes the peer may still send
	held    int64 // received, but not yet consumed
	advance int64 // the part of held that was already returned to the connection's window; see advanceCredit
	owed    int64 // consumed, but not yet returned to the peer's window
	window  int64 // size of the peer's window
	loan    int64 // the part of window that only lasts for the current message; see borrow
	message messageReader
	use     creditUse
	pace    *pace // nil until the first credit, which most streams never need
	gotEnd  bool  // END_STREAM or RST_STREAM was received
	replied bool  // a member's HEADERS were received
	asking  bool  // data was sent to a member, and none has been received since

	retryable bool             // the request may be sent again; for code that only holds the member connection's mu
	forwarded bool             // the member has sent more than a header that is kept
	isExposed bool             // the request was sent with nothing that hides the user in our certificate
	attempt   director.Attempt // the request's attempt; set only in a member's half
	latency   time.Duration    // how long the member took for its latest answer
	renewals  *renewals        // nil unless the call is a keep-alive

	kept []hpack.HeaderField // a member's header that the client hasn't got yet; used only by the member's reader

	detached bool // removed from the connection
}

func (hs *halfStream) start(s *stream, c *conn, id uint32) {
	*hs = halfStream{s: s, c: c, id: id, win: c.initWin, left: streamWindow, window: streamWindow, kept: hs.kept[:0]}
	c.streams[id] = hs
}

// send writes or queues data, followed by END_STREAM if end is set. It returns how many bytes are
// written, or dropped because the stream has ended. The caller must hold c.mu.
func (hs *halfStream) send(p []byte, end bool) (done int) {
	c := hs.c
	hasEnded := hs.detached || hs.sentEnd || hs.endQueued || hs.reset
	if hasEnded || c.closed {
		return len(p)
	}

	hs.endQueued = end
	if hs.q.Len() == 0 && len(c.ready) == 0 {
		for len(p) > 0 && len(c.out) < outTarget {
			n := hs.room(len(p))
			if n == 0 {
				break
			}
			hs.write(p[:n], end && n == len(p))
			p = p[n:]
			done += n
		}
		if len(p) == 0 {
			hs.conclude()
			return done
		}
	}

	hs.q.Add(p)
	c.queued += len(p)
	hs.countBacklog()
	hs.markReady()
	return done
}

// room returns how many of n bytes the windows and the frame size allow in the next frame.
func (hs *halfStream) room(n int) int {
	return int(max(0, min(int64(n), hs.win, hs.c.sendWin, int64(hs.c.frameSize), maxFrame)))
}

func (hs *halfStream) write(p []byte, end bool) {
	flags := http2.Flags(0)
	if end {
		flags, hs.sentEnd = http2.FlagDataEndStream, true
	}
	hs.c.appendFrame(http2.FrameData, flags, hs.id, p)
	hs.win -= int64(len(p))
	hs.c.sendWin -= int64(len(p))
	hs.c.taken += uint64(len(p))
}

// markReady adds the half-stream to c.ready if it has something that can be sent.
func (hs *halfStream) markReady() {
	if hs.listed || hs.detached || (hs.q.Len() > 0 && hs.win <= 0) {
		return
	}
	if hs.q.Len() > 0 || (hs.endQueued && !hs.sentEnd) || hs.reset {
		hs.listed = true
		hs.c.ready = append(hs.c.ready, hs)
	}
}

// conclude sends the trailers, END_STREAM or RST_STREAM once the queue is empty. Once both
// directions have ended, it forgets the stream. If the response is complete before the request, it
// resets both halves: the member gets CANCEL, and the client NO_ERROR (RFC 9113 section 8.1), as
// grpc-go's and Go's servers do. This is necessary because grpc-go's client doesn't send END_STREAM
// after a complete response.
func (hs *halfStream) conclude() {
	if hs.c.member != nil && hs.gotEnd && !hs.sentEnd {
		hs.rst(http2.ErrCodeCancel)
	}
	if hs.detached || hs.q.Len() > 0 {
		return
	}

	hs.c.caughtUp = true
	if hs.endQueued && !hs.sentEnd {
		hs.sentEnd = true
		if hs.trailers != nil {
			hs.c.appendHeaders(hs.id, hs.trailers, "", true)
		} else {
			hs.c.appendFrame(http2.FrameData, http2.FlagDataEndStream, hs.id, nil)
		}
	}
	if hs.reset {
		hs.rst(hs.code)
		return
	}

	switch {
	case !hs.sentEnd: // our direction is still open, so the stream continues
	case hs.gotEnd:
		hs.forget()
	case hs.c.clientConn != nil:
		hs.rst(http2.ErrCodeNo)
	}
}

// headers sends a header block. If end is set, the block ends the stream, after the queued data.
func (hs *halfStream) headers(fields []hpack.HeaderField, end bool) {
	if hs.detached || hs.sentEnd || hs.endQueued || hs.reset {
		return
	}
	if hs.q.Len() > 0 {
		if end { // after data, there can only be trailers
			hs.endQueued, hs.trailers = true, append([]hpack.HeaderField{}, fields...)
		}
		return
	}
	hs.began = true
	hs.c.appendHeaders(hs.id, fields, "", end)
	if end {
		hs.sentEnd, hs.endQueued = true, true
		hs.conclude()
	}
}

// resetAfterData sends RST_STREAM after the queued data, as the member did.
func (hs *halfStream) resetAfterData(code http2.ErrCode) {
	if hs.detached || hs.reset {
		return
	}
	hs.reset, hs.code = true, code
	hs.conclude()
	hs.markReady()
}

func (hs *halfStream) rst(code http2.ErrCode) {
	if hs.detached {
		return
	}
	if cc := hs.c.clientConn; cc != nil && !hs.gotEnd {
		cc.noteReset(hs.id)
	}
	hs.c.appendUint32(http2.FrameRSTStream, hs.id, uint32(code))
	hs.sentEnd = true
	hs.forget()
}

func (hs *halfStream) detach() {
	if m := hs.c.member; m != nil {
		hs.attempt.Close()
		m.removeDebt(hs)
	}
	hs.detached = true
	hs.consumed(hs.held, false)
	delete(hs.c.streams, hs.id)
	hs.c.queued -= hs.q.Len()
	hs.countBacklog()

	if hs.s.isWatch() {
		hs.s.client.c.watches.Add(int(streamWindow + hs.loan - hs.window))
	}
	hs.resize(streamWindow - hs.window)
	hs.loan = 0
	if hs.c.member == nil || hs.s.cancelled.Load() { // otherwise, the response may still wait for the client
		hs.s.client.c.borrower.CompareAndSwap(hs.s, nil)
	}

	if b := hs.s.bridge; b != nil {
		b.cancel()
		b.changed.Broadcast()
	}
	if w := hs.s.lasting; w != nil && hs.c.member == nil {
		w.End()
	}
}

// forget detaches the stream and drops its queue.
func (hs *halfStream) forget() {
	if hs.detached {
		return
	}
	hs.detach()
	if n := hs.q.Len(); n > 0 && hs.c.member != nil { // these bytes still use up the client's window
		hs.owe(n, true)
	}
	hs.q.Drop()
	hs.trailers = nil
	if hs.c.member != nil {
		hs.c.member.streamGone()
	} else {
		hs.c.clientConn.recycle(hs.s)
		hs.c.clientConn.streamGone()
	}
}

// produce moves queued data to the output, one frame from each stream in turn, up to the limits of
// the windows and outTarget. The caller must hold c.mu.
func (c *conn) produce() {
	i := 0
	for ; i < len(c.ready) && len(c.out) < outTarget; i++ {
		hs := c.ready[i]
		if hs.detached {
			hs.listed = false
			continue
		}

		if hs.q.Len() > 0 {
			n := hs.room(len(hs.q.Bytes()))
			if n == 0 && hs.win > 0 {
				break // the connection's window is used up, and this stream stays first in the list
			}
			if n > 0 {
				last := n == hs.q.Len()
				hs.write(hs.q.Bytes()[:n], last && hs.endQueued && hs.trailers == nil)
				hs.q.Consume(n)
				c.queued -= n
				hs.countBacklog()
				hs.owe(n, last)
			}
		}

		hs.listed = false
		if hs.q.Len() == 0 {
			hs.conclude()
		} else if hs.win > 0 {
			hs.listed = true
			c.ready = append(c.ready, hs)
		}
	}

	n := copy(c.ready, c.ready[i:])
	clear(c.ready[n:]) // for the garbage collector
	c.ready = c.ready[:n]
}
