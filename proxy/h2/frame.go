package h2

import (
	"encoding/binary"
	"fmt"

	"golang.org/x/net/http2"
)

const (
	// Preface opens every client connection (RFC 9113 section 3.4).
	Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

	frameHead   = 9
	maxFrame    = 16384 // the default of SETTINGS_MAX_FRAME_SIZE, which we don't change
	initWindow  = 65535 // the size of windows before any SETTINGS
	maxWindow   = 1<<31 - 1
	maxStreamID = 1<<31 - 1
)

// frame is a frame in the read buffer. Its payload is valid until the next frame.
type frame struct {
	typ     http2.FrameType
	flags   http2.Flags
	id      uint32
	payload []byte
}

// parseFrame parses the first frame in b. If the frame is incomplete, ok is false.
func parseFrame(b []byte) (f frame, n int, ok bool, err error) {
	if len(b) < frameHead {
		return f, 0, false, nil
	}
	size := int(b[0])<<16 | int(b[1])<<8 | int(b[2])
	if size > maxFrame {
		return f, 0, false, connError{http2.ErrCodeFrameSize, "frame larger than SETTINGS_MAX_FRAME_SIZE"}
	}
	if len(b) < frameHead+size {
		return f, 0, false, nil
	}
	f.typ, f.flags = http2.FrameType(b[3]), http2.Flags(b[4])
	f.id = binary.BigEndian.Uint32(b[5:]) & maxStreamID
	f.payload = b[frameHead : frameHead+size : frameHead+size]
	return f, frameHead + size, true, nil
}

// check returns an error if the frame has a wrong stream ID or a wrong size (RFC 9113 section 6).
func (f *frame) check() error {
	onStream, size := f.id != 0, len(f.payload)
	var wrongStream, wrongSize bool
	switch f.typ {
	case http2.FrameData, http2.FrameHeaders:
		wrongStream = !onStream
	case http2.FramePriority:
		wrongStream = !onStream
		if onStream && size != 5 {
			return http2.StreamError{StreamID: f.id, Code: http2.ErrCodeFrameSize}
		} else if onStream && binary.BigEndian.Uint32(f.payload)&maxStreamID == f.id {
			return http2.StreamError{StreamID: f.id, Code: http2.ErrCodeProtocol}
		}
	case http2.FrameRSTStream:
		wrongStream, wrongSize = !onStream, size != 4
	case http2.FrameSettings:
		wrongStream, wrongSize = onStream, size%6 != 0 || (f.flags.Has(http2.FlagSettingsAck) && size > 0)
	case http2.FramePing:
		wrongStream, wrongSize = onStream, size != 8
	case http2.FrameGoAway:
		wrongStream, wrongSize = onStream, size < 8
	case http2.FrameWindowUpdate:
		wrongSize = size != 4
	}

	switch {
	case wrongStream:
		return connError{http2.ErrCodeProtocol, fmt.Sprintf("%v on stream %d", f.typ, f.id)}
	case wrongSize:
		return connError{http2.ErrCodeFrameSize, fmt.Sprintf("%v with a wrong size", f.typ)}
	}
	return nil
}

// unpad removes padding and, from HEADERS, the priority fields.
func (f *frame) unpad() error {
	if f.flags.Has(http2.FlagDataPadded) {
		if len(f.payload) == 0 || int(f.payload[0]) >= len(f.payload) {
			return connError{http2.ErrCodeProtocol, "padding as long as the frame"}
		}
		f.payload = f.payload[1 : len(f.payload)-int(f.payload[0])]
	}
	if f.typ == http2.FrameHeaders && f.flags.Has(http2.FlagHeadersPriority) {
		if len(f.payload) < 5 {
			return connError{http2.ErrCodeFrameSize, "HEADERS too short for its priority"}
		}
		if binary.BigEndian.Uint32(f.payload)&maxStreamID == f.id {
			return connError{http2.ErrCodeProtocol, "a stream depends on itself"}
		}
		f.payload = f.payload[5:]
	}
	return nil
}

func appendFrame(b []byte, typ http2.FrameType, flags http2.Flags, id uint32, payload []byte) []byte {
	n := len(payload)
	b = append(b, byte(n>>16), byte(n>>8), byte(n), byte(typ), byte(flags))
	b = binary.BigEndian.AppendUint32(b, id)
	return append(b, payload...)
}

// connError is an error that closes the connection after a GOAWAY with this code.
type connError struct {
	code   http2.ErrCode
	reason string
}

func (e connError) Error() string { return e.reason }
