package traffic

import "encoding/binary"

// How much of a message on a stream is read, in bytes.
const (
	grpcStart = messagePrefix + 3*maxWatchedLen
	jsonStart = 4 << 10
)

// message is a client's message on a stream. The zero value means that none has ended.
type message struct {
	start []byte // valid until the next part of the body is read
	size  int64
}

// splitter finds the messages in a body that arrives in parts. It only copies the start of a message
// that is in several parts.
type splitter struct {
	partial message

	// For JSON.
	depth             int
	inString, escaped bool
}

// add appends a part to the current message, keeps up to limit bytes, and returns the message if this is its end.
func (s *splitter) add(part []byte, limit int, isEnd bool) message {
	m := s.partial
	kept := part[:min(len(part), limit-len(m.start))]
	if isEnd && m.size == 0 {
		return message{kept, int64(len(part))}
	}
	m = message{append(m.start, kept...), m.size + int64(len(part))}
	if isEnd {
		s.partial = message{}
		return m
	}
	s.partial = m
	return message{}
}

// nextGRPC reads up to the end of the next gRPC message.
func (s *splitter) nextGRPC(p []byte) (m message, rest []byte) {
	var prefix [messagePrefix]byte
	if n := copy(prefix[:], s.partial.start); n+copy(prefix[n:], p) < messagePrefix {
		return s.add(p, grpcStart, false), nil
	}
	missing := messagePrefix + messageLength(prefix[:]) - s.partial.size
	n := min(missing, int64(len(p)))
	return s.add(p[:n], grpcStart, n == missing), p[n:]
}

// MessageCounter counts the messages in one direction of a gRPC stream.
type MessageCounter struct {
	splitter splitter
	count    int64
}

// Add reads the next data, and returns how many messages have ended in total.
func (c *MessageCounter) Add(p []byte) int64 {
	for len(p) > 0 {
		var m message
		if m, p = c.splitter.nextGRPC(p); m.size > 0 {
			c.count++
		}
	}
	return c.count
}

// nextJSON reads up to the end of the next JSON object. It skips whatever stands between two objects.
func (s *splitter) nextJSON(p []byte) (m message, rest []byte) {
	for i, c := range p {
		switch {
		case s.depth == 0 && c != '{':
			return message{}, p[1:]
		case s.escaped:
			s.escaped = false
		case s.inString:
			s.inString, s.escaped = c != '"', c == '\\'
		case c == '"':
			s.inString = true
		case c == '{':
			s.depth++
		case c == '}':
			if s.depth--; s.depth == 0 {
				return s.add(p[:i+1], jsonStart, true), p[i+1:]
			}
		}
	}
	return s.add(p, jsonStart, false), nil
}

// WebSocket is an io.Writer for the frames that a client sends (RFC 6455 section 5.2). It passes their data to Stream.
type WebSocket struct {
	Stream *Stream
	Member string

	header []byte // the current frame's header, or the part of it that has arrived
	left   uint64 // the bytes of the frame's payload that are still to come
	offset int    // the position in the payload modulo maskSize, for unmasking
}

const (
	controlFrame = 0x08 // a bit in a header's first byte
	masked       = 0x80 // a bit in a header's second byte
	maskSize     = 4
)

// Write implements io.Writer. It never fails.
func (w *WebSocket) Write(p []byte) (int, error) {
	var data [256]byte
	for rest := p; len(rest) > 0; {
		if w.left == 0 {
			w.readHeader(rest[0])
			rest = rest[1:]
			continue
		}

		n := copy(data[:min(w.left, uint64(len(data)))], rest)
		if w.header[1]&masked != 0 {
			for i := range n {
				data[i] ^= w.header[len(w.header)-maskSize+(w.offset+i)%maskSize]
			}
		}
		if w.header[0]&controlFrame == 0 {
			w.Stream.Receive(data[:n], w.Member)
		}

		rest, w.left, w.offset = rest[n:], w.left-uint64(n), (w.offset+n)%maskSize
		if w.left == 0 {
			w.header = w.header[:0]
		}
	}
	return len(p), nil
}

// readHeader adds a byte to the header. After the header's last byte, it sets w.left.
func (w *WebSocket) readHeader(c byte) {
	w.header = append(w.header, c)
	if len(w.header) < 2 {
		return
	}

	length, size := uint64(w.header[1]&^masked), 2
	switch length {
	case 126:
		size += 2
	case 127:
		size += 8
	}
	if len(w.header) < size || (w.header[1]&masked != 0 && len(w.header) < size+maskSize) {
		return
	}

	if size > 2 {
		var long [8]byte
		copy(long[len(long)-(size-2):], w.header[2:size])
		length = binary.BigEndian.Uint64(long[:])
	}
	if w.left, w.offset = length, 0; w.left == 0 {
		w.header = w.header[:0]
	}
}
