package h1

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"slices"
	"sync"
	"sync/atomic"

	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

// body is the body of a request or a response. Call open first.
type body struct {
	br      *bufio.Reader
	left    int64     // remaining bytes; -1 if unknown
	read    int64     // bytes read so far
	chunks  io.Reader // set if the body is chunked
	trailer []field   // the trailer fields of a chunked body; set after the end
	err     error     // set after the end, or if the body is invalid
	ended   atomic.Bool
	notes   *exchange // the exchange whose noteBody gets the data that is read, or nil
}

// open starts a body with the given length in bytes; -1 means until the end of the stream.
func (b *body) open(br *bufio.Reader, length int64, chunked bool) {
	*b = body{br: br, left: length}
	if chunked {
		b.left, b.chunks = -1, httputil.NewChunkedReader(br)
	} else if length == 0 {
		b.err = io.EOF
		b.ended.Store(true)
	}
}

// Read implements io.Reader. The error is io.ErrUnexpectedEOF if the body is truncated.
func (b *body) Read(p []byte) (n int, err error) {
	if b.err != nil {
		return 0, b.err
	}

	switch {
	case b.chunks != nil:
		if n, b.err = b.chunks.Read(p); errors.Is(b.err, io.EOF) {
			b.err = b.readTrailer()
		}
	case b.left < 0:
		n, b.err = b.br.Read(p)
	default:
		n, b.err = b.br.Read(p[:min(int64(len(p)), b.left)])
		if b.left -= int64(n); b.left == 0 {
			b.err = io.EOF
		} else if errors.Is(b.err, io.EOF) {
			b.err = io.ErrUnexpectedEOF
		}
	}

	if b.notes != nil {
		b.notes.noteBody(p[:n])
	}
	if b.read += int64(n); errors.Is(b.err, io.EOF) {
		b.ended.Store(true)
	}
	return n, b.err
}

// readTrailer returns io.EOF if the trailer is valid (RFC 9112 section 7.1.2).
func (b *body) readTrailer() error {
	lines, err := readLines(b.br, headLimit)
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	} else if err != nil {
		return err
	}
	var no *refusal
	if b.trailer, no = parseFields(nil, lines); no != nil {
		return no
	}
	return io.EOF
}

// pieceSize is the maximum size of a read from a body, in bytes.
const pieceSize = 32 << 10

var pieces = sync.Pool{New: func() any { return new([pieceSize]byte) }}

// copyTo copies the body to dst, as chunks followed by the trailers if chunked is set. If flush is set, it
// flushes dst after each piece. It returns only read errors; the next Flush of dst returns write errors.
func (b *body) copyTo(dst *bufio.Writer, chunked, flush bool) error {
	p := pieces.Get().(*[pieceSize]byte)
	defer pieces.Put(p)

	for {
		n, err := b.Read(p[:])
		if n > 0 {
			if chunked {
				writeChunkSize(dst, int64(n))
			}
			_, broken := dst.Write(p[:n])
			if chunked {
				put(dst, "\r\n")
			}
			if flush {
				broken = dst.Flush()
			}
			if broken != nil {
				return nil
			}
		}

		switch {
		case err == nil:
			continue
		case !errors.Is(err, io.EOF):
			return err
		case chunked:
			b.writeLastChunk(dst)
		}
		return nil
	}
}

// replayLimit is the maximum length of a body that can be sent again, in bytes.
const replayLimit = policy.MinShare

// inspect buffers and checks a body for a read-only proxy, before anything is sent to a member. A client that
// waits for 100 Continue gets 417 (RFC 9110 section 15.5.18).
func (x *exchange) inspect(path string) error {
	switch {
	case x.expect:
		return &refusal{stats.Readonly, http.StatusExpectationFailed, "this endpoint is read-only and must inspect the body: send the request without the Expect field"}
	case x.head.has("Content-Encoding"):
		return &refusal{stats.Readonly, http.StatusNotImplemented, "an encoded body is refused: this endpoint is read-only and can't inspect it"}
	}

	if err := x.fillReplay(policy.InspectLimit); err != nil {
		return err
	}
	if len(x.replay) > policy.InspectLimit {
		return &refusal{stats.Readonly, http.StatusRequestEntityTooLarge, fmt.Sprintf("a body with more than %d bytes is refused: this endpoint is read-only and can't inspect it", policy.InspectLimit)}
	}

	x.head.chunked, x.head.length = false, int64(len(x.replay))
	if text := policy.InspectJSON(path, x.replay); text != "" {
		return &refusal{stats.Readonly, http.StatusNotImplemented, text}
	}
	return nil
}

// fillReplay reads until the body ends or is longer than limit. Only received bytes count as used memory.
func (x *exchange) fillReplay(limit int) error {
	for len(x.replay) <= limit && !x.body.ended.Load() {
		if len(x.replay) == cap(x.replay) {
			x.replay = slices.Grow(x.replay, min(bufferSize, limit+1-len(x.replay)))
		}
		n, err := x.body.Read(x.replay[len(x.replay):cap(x.replay)])
		x.replay = x.replay[:len(x.replay)+n]
		x.cc.replay.Add(n)
		if err != nil && !errors.Is(err, io.EOF) {
			return clientFault(err)
		}
		if x.cc.replay.Full() {
			return &refusal{stats.Memory, http.StatusServiceUnavailable, "too many requests are being buffered"}
		}
	}
	return nil
}

func (x *exchange) dropReplay() {
	x.cc.replay.Add(-len(x.replay))
	x.replay = nil
}
