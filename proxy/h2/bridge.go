package h2

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"etcdops/proxy/policy"
)

// BridgeServer serves the requests that aren't gRPC.
type BridgeServer interface {
	// ServeBridge runs in its own goroutine, and must call End or Refuse. client is the bridge's connection.
	ServeBridge(ctx context.Context, b *Bridge, client net.Conn)
}

// Bridge presents a request that isn't gRPC as a connection to the HTTP/1.1 relay: see h1.Stream. It
// buffers at most the stream's window of the request, and one Write of the response.
type Bridge struct {
	net.Conn // the client's connection, used only for its addresses
	hs       *halfStream
	gone     context.Context // done when the stream has been removed from its connection
	cancel   context.CancelFunc

	// Guarded by the connection's mu.
	changed  sync.Cond
	request  bytes.Buffer // the unread part of the request
	withheld int          // 1 if the request has its content-length, but no END_STREAM yet; or 0
	ended    bool         // END_STREAM has arrived, so request contains all remaining data
	deadline time.Time
	head     []byte // the incomplete header of a response
	left     int    // rest of the response's content-length; negative if there is none
}

// newBridge translates a header list that parseRequest has accepted, so no field contains CR or LF, or
// is connection-specific (RFC 9113 sections 8.2 and 8.3.1).
func newBridge(hs *halfStream, h *requestHead, fields []hpack.HeaderField, end bool) *Bridge {
	b := &Bridge{Conn: hs.c.nc, hs: hs, left: -1}
	b.changed.L = &hs.c.mu
	b.gone, b.cancel = context.WithCancel(context.WithoutCancel(hs.c.clientConn.ctx))

	fmt.Fprintf(&b.request, "%s %s HTTP/1.1\r\nHost: %s\r\n", h.method, h.path, h.authority)
	var cookies []string
	for _, f := range fields {
		if f.Name == "cookie" {
			cookies = append(cookies, f.Value)
		} else if !f.IsPseudo() && f.Name != "host" && f.Name != "content-length" {
			fmt.Fprintf(&b.request, "%s: %s\r\n", f.Name, f.Value)
		}
	}
	if cookies != nil {
		fmt.Fprintf(&b.request, "Cookie: %s\r\n", strings.Join(cookies, "; "))
	}

	if h.length >= 0 {
		fmt.Fprintf(&b.request, "Content-Length: %d\r\n", h.length)
	} else if !end {
		b.request.WriteString("Transfer-Encoding: chunked\r\n")
	}
	b.receive([]byte("\r\n"), end)
	return b
}

// receive adds to the request. The last byte waits for END_STREAM, so that no member processes a request
// that turns out to be longer than its content-length. The caller must hold the connection's mu.
func (b *Bridge) receive(p []byte, end bool) {
	b.request.Write(p)
	if b.ended, b.withheld = end, 0; !end && b.hs.s.toCome == 0 {
		b.withheld = 1
	}
	b.changed.Broadcast()
}

// Read returns the request, and gives the client flow-control credit for the bytes that were read.
func (b *Bridge) Read(p []byte) (int, error) {
	var credit batch
	defer credit.flush()
	b.changed.L.Lock()
	defer b.changed.L.Unlock()

	for !b.hs.detached {
		switch n := min(len(p), b.request.Len()-b.withheld); {
		case n > 0:
			copy(p, b.request.Next(n))
			if b.hs.consumed(int64(n), b.request.Len() == 0) {
				credit.add(b.hs.c)
			}
			return n, nil
		case b.ended:
			return 0, io.EOF
		case b.deadline.IsZero():
			b.changed.Wait()
		case time.Until(b.deadline) <= 0:
			return 0, os.ErrDeadlineExceeded
		default:
			timer := time.AfterFunc(time.Until(b.deadline), b.wake)
			b.changed.Wait()
			timer.Stop()
		}
	}
	return 0, net.ErrClosed
}

// Replay implements h1.Stream.
func (b *Bridge) Replay() *policy.Share { return &b.hs.c.buffered }

// NetConn implements h1.Stream.
func (b *Bridge) NetConn() net.Conn { return b.Conn }

// SetReadDeadline implements net.Conn.
func (b *Bridge) SetReadDeadline(t time.Time) error {
	b.changed.L.Lock()
	defer b.changed.L.Unlock()
	b.deadline = t
	b.changed.Broadcast()
	return nil
}

func (b *Bridge) wake() {
	b.changed.L.Lock()
	defer b.changed.L.Unlock()
	b.changed.Broadcast()
}

// Write sends the next part of the response, and blocks until the client's windows have allowed it.
func (b *Bridge) Write(p []byte) (int, error) {
	hs, body := b.hs, p
	hs.c.mu.Lock()
	defer hs.c.mu.Unlock()

	for !hs.began && len(body) > 0 {
		body = b.writeHead(body)
	}
	if len(body) > 0 {
		hs.send(body, false)
		b.left -= len(body)
	}

	if b.left != 0 { // otherwise, End follows, and saves a system call
		hs.c.mu.Unlock()
		hs.c.onDrain()
		hs.c.mu.Lock()
		for hs.q.Len() > 0 {
			b.changed.Wait()
		}
	}

	if hs.detached {
		return 0, net.ErrClosed
	}
	return len(p), nil
}

// writeHead sends a response's header once it is complete, and returns what follows it.
func (b *Bridge) writeHead(p []byte) (rest []byte) {
	b.head = append(b.head, p...)
	head, rest, complete := bytes.Cut(b.head, []byte("\r\n\r\n"))
	if !complete {
		return nil
	}
	line, lines, _ := strings.Cut(string(head), "\r\n")
	status := line[len("HTTP/1.1 "):len("HTTP/1.1 200")]
	fields := appendFields([]hpack.HeaderField{{Name: ":status", Value: status}}, lines)
	b.hs.headers(fields, false)
	b.head, b.hs.began = nil, status[0] != '1'
	if n, err := strconv.Atoi(valueOf(fields, "content-length")); err == nil {
		b.left = n
	}
	return rest
}

// appendFields translates valid field lines.
func appendFields(fields []hpack.HeaderField, lines string) []hpack.HeaderField {
	for line := range strings.Lines(lines) {
		name, value, _ := strings.Cut(line, ":")
		if name = strings.ToLower(name); !slices.Contains(connectionSpecific, name) {
			fields = append(fields, hpack.HeaderField{Name: name, Value: strings.Trim(value, " \t\r\n")})
		}
	}
	return fields
}

// NotifyGone calls f in another goroutine when the client resets the stream or disconnects.
func (b *Bridge) NotifyGone(f func()) (stop func()) {
	cancel := context.AfterFunc(b.gone, f)
	return func() { cancel() }
}

// End ends a complete response, with the field lines of its trailer. If the response is incomplete, End resets the stream.
func (b *Bridge) End(trailer string, complete bool) {
	b.hs.s.endWith(func(hs *halfStream) {
		fields := appendFields(nil, trailer)
		switch {
		case !complete:
			hs.resetAfterData(http2.ErrCodeInternal)
		case fields != nil:
			hs.headers(fields, true)
		default:
			hs.send(nil, true)
		}
	})
}

// Refuse tells the client that the request wasn't sent to any member.
func (b *Bridge) Refuse() {
	b.hs.s.endWith(func(hs *halfStream) { hs.rst(http2.ErrCodeRefusedStream) })
}

// endWith frees the request, and calls last to write the stream's last frame.
func (s *stream) endWith(last func(hs *halfStream)) {
	var b batch
	s.finish(&b)
	s.client.c.mu.Lock()
	last(&s.client)
	s.client.c.mu.Unlock()
	s.client.c.onDrain()
}
