package h2

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"etcdops/proxy/socket"
)

// maxContinuations is the maximum number of CONTINUATION frames in a header block.
const maxContinuations = 64

// handler is a clientConn or a memberConn. The reader calls it without holding a lock.
// onHeaders must not change the slice fields.
type handler interface {
	onHeaders(id uint32, fields []hpack.HeaderField, end, tooLarge bool) error
	onData(hs *halfStream, p []byte, end bool) error
	onReset(hs *halfStream, code http2.ErrCode) error
}

type reader struct {
	c   *conn
	h   handler
	b   batch
	in  socket.Buffer
	dec *hpack.Decoder

	// the header list
	limit    int // the maximum listSize
	fields   []hpack.HeaderField
	listSize int // the list's size in bytes, counted as for SETTINGS_MAX_HEADER_LIST_SIZE
	tooLarge bool
	typed    bool // fields contains a content-type

	lastHeaders, lastTrailers decoded // the last header lists without and with END_STREAM

	// the incomplete header block
	blockID   uint32 // the block's stream, or 0 if there is no incomplete block
	blockEnd  bool   // the block's HEADERS frame has END_STREAM
	blockRest int    // CONTINUATION frames that may still follow
	partial   []byte // the part received so far; Memory.Replay includes it

	settled bool // the first SETTINGS were received

	// late is the time when an incomplete header block, or an incomplete frame other than DATA,
	// began. It is in Unix milliseconds, or 0 if nothing is incomplete.
	late atomic.Int64

	readAt time.Time // see now
}

func newReader(c *conn, h handler, limit int) *reader {
	rd := &reader{c: c, h: h, limit: limit}
	rd.dec = hpack.NewDecoder(tableSize, rd.emit)
	rd.dec.SetMaxStringLength(overLimit * limit)
	return rd
}

// If a header block is too large, its request is refused. At overLimit times the limit, the connection is closed.
const overLimit = 4

// reusedFields is the maximum length of a header list whose memory is reused.
const reusedFields = 64

// emit receives a decoded field. A list that is too large keeps its content-type, which decides how to respond.
func (rd *reader) emit(f hpack.HeaderField) {
	rd.listSize += int(f.Size())
	if rd.listSize > rd.limit {
		rd.tooLarge = true
		if f.Name != "content-type" || rd.typed || int(f.Size()) > rd.limit {
			return // with the HPACK table, a short block can have very many fields
		}
	}
	rd.typed = rd.typed || f.Name == "content-type"
	rd.fields = append(rd.fields, f)
}

// run reads until the connection is closed, and returns the reason (io.EOF if the peer closed it).
func (rd *reader) run() error {
	defer rd.in.Drop()
	defer rd.dropPartial()

	for {
		whole := false
		for {
			f, n, ok, err := parseFrame(rd.in.Bytes())
			if err == nil && ok {
				err = rd.handle(&f)
				rd.in.Consume(n)
				whole = true
			}
			if err != nil {
				if err = rd.sendError(err); err != nil {
					rd.flush()
					return err
				}
			}
			if !ok {
				break
			}
		}

		rd.flush()
		if rd.c.clientConn != nil {
			rd.c.awaitPeer()
			rd.noteLate(whole)
		} else if rd.c.unread(2 * outLimit) {
			// Above outLimit, we send no new calls: the extra bytes are replies to the member's frames.
			return connError{http2.ErrCodeEnhanceYourCalm, "the member doesn't read"}
		}

		before := rd.in.Len()
		if err := rd.in.Receive(rd.c.nc); err != nil && rd.in.Len() == before { // TLS may return both bytes and an error
			return err
		}
		rd.readAt = time.Time{}
		if m := rd.c.member; m != nil {
			m.onRead()
		}
	}
}

// now returns one time for all frames of a read, because asking the clock for each frame costs CPU time.
func (rd *reader) now() time.Time {
	if rd.readAt.IsZero() {
		rd.readAt = time.Now()
	}
	return rd.readAt
}

// flush flushes the reader's own connection, and the others that it wrote to.
func (rd *reader) flush() {
	if cc := rd.c.clientConn; cc != nil {
		cc.dispatchUnplaced()
	}
	rd.b.add(rd.c)
	rd.b.flush()
}

// noteLate updates rd.late. A complete frame restarts the header timeout, except within a header block.
func (rd *reader) noteLate(whole bool) {
	rest := rd.in.Bytes()
	switch {
	case rd.blockID == 0 && (len(rest) == 0 || (len(rest) >= frameHead && http2.FrameType(rest[3]) == http2.FrameData)):
		rd.late.Store(0)
	case rd.late.Load() == 0 || (whole && rd.blockID == 0):
		rd.late.Store(time.Now().UnixMilli())
	}
}

// sendError sends RST_STREAM or GOAWAY. It returns an error if the connection must be closed.
func (rd *reader) sendError(err error) error {
	c := rd.c
	if se, ok := errors.AsType[http2.StreamError](err); ok {
		c.mu.Lock()
		hs := c.streams[se.StreamID]
		if hs == nil {
			c.appendUint32(http2.FrameRSTStream, se.StreamID, uint32(se.Code))
		} else {
			hs.rst(se.Code)
		}
		c.mu.Unlock()

		err = nil
		if hs != nil && c.member != nil {
			hs.s.onLost(hs, true, errProtocol, &rd.b)
		} else if hs != nil {
			hs.s.cancel(&rd.b)
		}
		if c.clientConn != nil {
			err = c.clientConn.countWasted()
		}
	}

	if ce, ok := errors.AsType[connError](err); ok {
		c.mu.Lock()
		c.appendGoAway(c.lastID, ce.code, ce.reason)
		c.mu.Unlock()
	}
	return err
}

func (rd *reader) handle(f *frame) error {
	if !rd.settled {
		if f.typ != http2.FrameSettings || f.flags.Has(http2.FlagSettingsAck) {
			return connError{http2.ErrCodeProtocol, "the first frame is not SETTINGS"}
		}
		rd.settled = true
	}
	if rd.blockID != 0 && (f.typ != http2.FrameContinuation || f.id != rd.blockID) {
		return connError{http2.ErrCodeProtocol, "a header block was interrupted"}
	}

	if cc, cost := rd.c.clientConn, f.cost(); cc != nil && cost > 0 {
		if err := cc.countUseless(cost); err != nil {
			return err
		}
	}
	if err := f.check(); err != nil {
		return err
	}

	switch f.typ {
	case http2.FrameData:
		return rd.data(f)
	case http2.FrameHeaders:
		return rd.headers(f)
	case http2.FrameContinuation:
		if rd.blockID == 0 {
			return connError{http2.ErrCodeProtocol, "CONTINUATION without HEADERS"}
		}
		if rd.blockRest--; rd.blockRest < 0 {
			return connError{http2.ErrCodeEnhanceYourCalm, "header block in too many frames"}
		}
		return rd.block(f)
	case http2.FrameRSTStream:
		return rd.reset(f)
	case http2.FrameSettings:
		return rd.settings(f)
	case http2.FramePing:
		rd.ping(f)
	case http2.FrameGoAway:
		if m := rd.c.member; m != nil { // ignore a client's GOAWAY: the client closes the connection itself
			m.onGoAway(binary.BigEndian.Uint32(f.payload)&maxStreamID,
				http2.ErrCode(binary.BigEndian.Uint32(f.payload[4:])), string(f.payload[8:]))
		}
	case http2.FrameWindowUpdate:
		return rd.windowUpdate(f)
	case http2.FramePushPromise:
		return connError{http2.ErrCodeProtocol, "PUSH_PROMISE is not enabled"}
	}
	return nil // unknown types are ignored, RFC 9113 section 4.1
}

func (rd *reader) data(f *frame) error {
	flow, end := int64(len(f.payload)), f.flags.Has(http2.FlagDataEndStream)
	if err := f.unpad(); err != nil {
		return err
	}
	hs, err := rd.receive(f.id, flow, f.payload, end)
	if hs == nil || err != nil {
		return err
	}
	return rd.h.onData(hs, f.payload, end)
}

// receive counts a DATA frame against the windows. It returns nil if the stream was just reset.
func (rd *reader) receive(id uint32, flow int64, data []byte, end bool) (hs *halfStream, err error) {
	c := rd.c
	c.mu.Lock()
	defer c.mu.Unlock()

	c.recvLeft -= flow
	if hs = c.streams[id]; hs == nil || hs.gotEnd || c.member != nil {
		c.refill(flow)
	}

	switch {
	case c.recvLeft < 0:
		return nil, connError{http2.ErrCodeFlowControl, "connection window exceeded"}
	case !c.wasOpened(id):
		return nil, connError{http2.ErrCodeProtocol, "DATA on an idle stream"}
	case hs == nil && (c.member != nil || c.clientConn.wasReset(id)):
		return nil, nil
	case hs == nil || hs.gotEnd:
		return nil, http2.StreamError{StreamID: id, Code: http2.ErrCodeStreamClosed}
	}

	hs.gotEnd = end
	err = hs.received(flow)
	hs.message.read(data)
	hs.consumed(flow-int64(len(data)), false) // the padding
	return hs, err
}

func (rd *reader) reset(f *frame) error {
	c := rd.c
	c.mu.Lock()
	hs, opened := c.streams[f.id], c.wasOpened(f.id)
	if hs != nil {
		hs.gotEnd, hs.sentEnd = true, true
		hs.forget()
	}
	c.mu.Unlock()
	switch {
	case !opened:
		return connError{http2.ErrCodeProtocol, "RST_STREAM on an idle stream"}
	case hs == nil:
		return nil
	}
	return rd.h.onReset(hs, http2.ErrCode(binary.BigEndian.Uint32(f.payload)))
}

func (rd *reader) headers(f *frame) error {
	if err := f.unpad(); err != nil {
		return err
	}
	rd.blockID, rd.blockEnd, rd.blockRest = f.id, f.flags.Has(http2.FlagDataEndStream), maxContinuations
	return rd.block(f)
}

// block handles a frame of a header block. It decodes the block only when it is complete, because
// hpack's decoder never frees the memory that it needs for partial fields.
func (rd *reader) block(f *frame) error {
	if !f.flags.Has(http2.FlagHeadersEndHeaders) {
		return rd.gather(f.payload)
	}

	rd.blockID = 0
	whole := f.payload
	if len(rd.partial) > 0 {
		if err := rd.gather(f.payload); err != nil {
			return err
		}
		whole = rd.partial
	}
	if !rd.decode(whole) {
		return connError{http2.ErrCodeCompression, "header block can't be decoded"}
	}
	rd.dropPartial()

	err := rd.h.onHeaders(f.id, rd.fields, rd.blockEnd, rd.tooLarge)
	rd.fields = nil
	return err
}

// decoded is an earlier header list, whose memory is reused.
type decoded struct {
	fields []hpack.HeaderField
	size   int
	block  []byte // empty unless it would still be decoded to the same list
}

// decode sets the reader's header list, and reports whether the block is valid. Most blocks repeat an earlier block,
// and only refer to HPACK's tables. Such blocks don't change the tables, so the earlier list is still right.
func (rd *reader) decode(block []byte) bool {
	last := &rd.lastHeaders
	if rd.blockEnd {
		last = &rd.lastTrailers
	}
	if len(block) > 0 && bytes.Equal(block, last.block) {
		rd.fields, rd.listSize, rd.tooLarge = last.fields, last.size, false
		return true
	}

	rd.fields = last.fields[:0]
	rd.listSize = 0
	rd.tooLarge = false
	rd.typed = false
	if _, err := rd.dec.Write(block); err != nil || rd.dec.Close() != nil {
		return false
	}

	*last = decoded{block: last.block[:0]}
	isKept := cap(rd.fields) <= reusedFields && rd.listSize <= lastLimit && !rd.tooLarge
	if isKept {
		last.fields, last.size = rd.fields, rd.listSize
	}
	if slices.ContainsFunc(block, func(b byte) bool { return b < 0x80 }) { // not an index (RFC 7541 section 6.1)
		rd.lastHeaders.block, rd.lastTrailers.block = rd.lastHeaders.block[:0], rd.lastTrailers.block[:0]
	} else if isKept {
		last.block = append(last.block, block...)
	}
	return true
}

// gather stores part of a header block, still encoded.
func (rd *reader) gather(p []byte) error {
	if len(rd.partial)+len(p) > overLimit*rd.limit {
		return connError{http2.ErrCodeEnhanceYourCalm, "header list too large"}
	}
	if len(rd.partial) > 0 && rd.c.clientConn != nil && rd.c.buffered.Full() {
		return connError{http2.ErrCodeEnhanceYourCalm, "too many long header blocks at the same time"}
	}
	rd.c.buffered.Add(len(p))
	rd.partial = append(rd.partial, p...)
	return nil
}

func (rd *reader) dropPartial() {
	rd.c.buffered.Add(-len(rd.partial))
	rd.partial = nil
}
