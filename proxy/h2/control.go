package h2

import (
	"bytes"
	"encoding/binary"
	"errors"
	"time"

	"golang.org/x/net/http2"
)

func (rd *reader) ping(f *frame) {
	if !f.flags.Has(http2.FlagPingAck) {
		rd.c.mu.Lock()
		rd.c.appendFrame(http2.FramePing, http2.FlagPingAck, 0, f.payload)
		rd.c.mu.Unlock()
	} else if m := rd.c.member; m != nil {
		m.mu.Lock()
		m.pongs++
		m.mu.Unlock()
	} else if bytes.Equal(f.payload, drainPing) {
		rd.c.clientConn.lastGoAway()
	}
}

func (rd *reader) windowUpdate(f *frame) error {
	n := int64(binary.BigEndian.Uint32(f.payload) & maxWindow)
	c := rd.c
	c.mu.Lock()
	defer c.mu.Unlock()

	hs := c.streams[f.id]
	if hs != nil && c.member != nil {
		c.member.progress = true // the member is reading a long request
	}

	switch {
	case f.id == 0 && n == 0:
		return connError{http2.ErrCodeProtocol, "WINDOW_UPDATE with increment 0"}
	case f.id == 0:
		if c.sendWin += n; c.sendWin > maxWindow {
			return connError{http2.ErrCodeFlowControl, "connection window over 2^31-1"}
		}
		return nil
	case !c.wasOpened(f.id):
		return connError{http2.ErrCodeProtocol, "WINDOW_UPDATE on an idle stream"}
	case hs == nil:
		return nil // the stream has just ended
	case n == 0:
		return http2.StreamError{StreamID: f.id, Code: http2.ErrCodeProtocol}
	}

	if hs.win += n; hs.win > maxWindow {
		return http2.StreamError{StreamID: f.id, Code: http2.ErrCodeFlowControl}
	}
	hs.markReady()
	return nil
}

func (rd *reader) settings(f *frame) error {
	if f.flags.Has(http2.FlagSettingsAck) {
		rd.c.mu.Lock()
		defer rd.c.mu.Unlock()
		if rd.c.trip.min == 0 {
			rd.c.trip.measured(time.Since(rd.c.greeted))
		}
		return nil
	}
	err := rd.apply(f.payload)
	if m := rd.c.member; m != nil && err == nil {
		m.announce()
	}
	return err
}

// apply applies the settings in order. Even if a frame changes the initial window several times,
// the streams are updated only once, so that a client can't make this expensive.
func (rd *reader) apply(p []byte) error {
	c := rd.c
	c.mu.Lock()
	defer c.mu.Unlock()

	window := c.initWin
	for ; len(p) > 0; p = p[6:] {
		s := http2.Setting{ID: http2.SettingID(binary.BigEndian.Uint16(p)), Val: binary.BigEndian.Uint32(p[2:])}
		if code := http2.ConnectionError(0); errors.As(s.Valid(), &code) {
			return connError{http2.ErrCode(code), "invalid SETTINGS: " + s.String()}
		}
		switch s.ID {
		case http2.SettingInitialWindowSize:
			window = int64(s.Val)
		case http2.SettingHeaderTableSize:
			c.enc.limit(s.Val)
		case http2.SettingMaxFrameSize:
			c.frameSize = int(s.Val)
		case http2.SettingMaxConcurrentStreams:
			if c.member != nil {
				c.member.maxStreams = int64(s.Val)
			}
		}
	}
	c.appendFrame(http2.FrameSettings, http2.FlagSettingsAck, 0, nil)

	delta := window - c.initWin
	if delta == 0 {
		return nil
	}
	c.initWin = window
	for _, hs := range c.streams { // a window may become negative (RFC 9113 section 6.9.2)
		if hs.win += delta; hs.win > maxWindow {
			return connError{http2.ErrCodeFlowControl, "a stream's window over 2^31-1"}
		}
		hs.markReady()
	}
	return nil
}
