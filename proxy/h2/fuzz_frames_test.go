package h2

import (
	"bytes"
	"io"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"golang.org/x/net/http2"

	"etcdops/scripts/testkit/testnet"
)

const (
	fuzzOps = 64 // the maximum number of frames in an input
	// The director's checks and the test itself may start some goroutines during a play.
	fuzzGoroutines = 5
)

// A play is a sequence of frames from both sides. Each frame is encoded in two bytes. The first
// byte contains the sender and the type. The second byte contains the stream, size or flags. Most
// HEADERS are valid, and members respond on open streams, so that a play gets further than random
// bytes.
type play struct {
	client, member *fuzzEnd
	opened         uint32 // the client's last stream
}

// fuzzEnd is the client or the member of a play. It doesn't respond to what it receives.
type fuzzEnd struct {
	*peer
	seen  atomic.Uint32 // the last stream whose HEADERS have arrived
	ended atomic.Bool
}

func newFuzzEnd(nc net.Conn) *fuzzEnd {
	e := &fuzzEnd{peer: newPeer(nil, nc, nc)}
	e.fr.ReadMetaHeaders = nil
	return e
}

// listen records which streams were opened.
func (e *fuzzEnd) listen() {
	for f, err := e.fr.ReadFrame(); err == nil; f, err = e.fr.ReadFrame() {
		if h, ok := f.(*http2.HeadersFrame); ok {
			e.seen.Store(max(e.seen.Load(), h.StreamID))
		}
	}
	e.ended.Store(true)
	_, _ = io.Copy(io.Discard, e.nc)
}

// playCommon plays the frames that both sides can send. It returns false for other frames.
func (e *fuzzEnd) playCommon(op, arg byte, id uint32) bool {
	switch op {
	case 0:
		_ = e.fr.WriteData(id, arg&1 != 0, make([]byte, int(arg>>3)<<9))
	case 1:
		_ = e.fr.WriteDataPadded(id, arg&1 != 0, make([]byte, arg), make([]byte, arg>>1))
	case 2:
		_ = e.fr.WriteRSTStream(id, http2.ErrCode(arg>>4))
	case 3:
		_ = e.fr.WriteWindowUpdate(id*uint32(arg>>7), uint32(arg)<<8+1)
	case 4:
		_ = e.fr.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: uint32(arg) << 9})
	case 5:
		_ = e.fr.WriteSettings(http2.Setting{ID: http2.SettingID(arg & 7), Val: uint32(arg) << 7})
	case 6:
		_ = e.fr.WritePing(arg&1 != 0, [8]byte{arg})
	case 7:
		_ = e.fr.WriteGoAway(id&^1|uint32(arg>>7), http2.ErrCode(arg>>5&3), nil)
	case 8:
		_ = e.fr.WriteContinuation(id, arg&1 != 0, []byte{arg})
	case 9:
		_ = e.fr.WriteRawFrame(http2.FrameType(arg&15), http2.Flags(arg), id, bytes.Repeat([]byte{arg}, int(arg>>4)))
	case 10:
		_ = e.fr.WriteSettingsAck()
	default:
		return false
	}
	return true
}

func (p *play) step(op, arg byte) {
	const kinds = 16
	id := 1 + 2*uint32(arg>>1&7)
	if op&0x80 != 0 { // a frame from the member
		if p.member.seen.Load() < id {
			synctest.Wait() // the stream may be about to open
		}
		switch kind := op % kinds; {
		case p.member.playCommon(kind, arg, id):
		case kind < 13:
			p.member.Headers(id, false, ":status", "200", "content-type", "application/grpc")
		case kind < 15:
			p.member.Headers(id, true, "grpc-status", string('0'+arg%10))
		default:
			p.member.Headers(id, true, ":status", "200", "content-type", "application/grpc", "grpc-status", "14")
		}
		return
	}
	kind := op % kinds
	if p.client.playCommon(kind, arg, id) {
		return
	}
	path := []string{pathRange, pathPut, pathWatch, "/etcdserverpb.KV/Txn"}[arg>>4&3]
	switch p.opened += 2; kind {
	case 15:
		p.client.Headers(id, true, "trailer", "x")
	case 14:
		p.client.Headers(p.opened-1, arg&1 != 0, ":method", "GET", ":scheme", "http", ":path", "/version", ":authority", "x")
	default:
		p.client.Headers(p.opened-1, arg&1 != 0, ":method", "POST", ":scheme", "http", ":path", path, ":authority", "x",
			"content-type", "application/grpc", "te", "trailers")
	}
}

// FuzzFrames plays a random sequence of frames from both sides. The relay must not panic or buffer
// more than its windows, and must leave no streams, windows or goroutines behind.
func FuzzFrames(f *testing.F) {
	for _, seed := range []string{
		"\x0b\x01\x8b\x00\x80\x28\x8d\x00",                         // range, headers, data, trailers
		"\x0b\x11\x8f\x00\x0b\x11\x8f\x02",                         // two puts, trailers only
		"\x0b\x20\x00\xf8\x8b\x00\x80\xf8\x80\xf8\x02\x00",         // watch, data both ways, reset
		"\x04\x00\x0b\x01\x8b\x00\x80\xf8\x80\xf8\x04\xff\x8d\x00", // the client's window is 0, and is opened later
		"\x0b\x11\x0b\x11\x87\x02\x8f\x00",                         // GOAWAY below the second stream
		"\x84\x00\x0b\x10\x00\xf8\x00\xf8\x84\xff\x03\xff",         // the member's window is 0, and is opened later
		"\x0e\x01\x0e\x00\x02\x02",                                 // not gRPC
		"\x0b\x11\x82\x70\x0b\x01\x82\x72",                         // refused streams
		"\x0b\x01\x84\x00\x0b\x10\x00\xf3\x8f\x02",                 // a response before the request was read
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, ops []byte) {
		simulateInput(t, func(t *testing.T) { newFuzzStage(t).play(t, ops) })
	})
}

func (stage *fuzzStage) play(t *testing.T, ops []byte) {
	near := testnet.Dial(t, stage.addr)
	_, _ = io.WriteString(near, Preface)
	p := &play{client: newFuzzEnd(near)}
	_ = p.client.fr.WriteSettings()
	go p.client.listen()
	var members []net.Conn
	for ; len(ops) >= 2 && len(members) < 4; ops = ops[2:] {
		if ops[0]&0x80 != 0 && p.member == nil {
			if p.opened == 0 {
				continue // no request has reached the member
			}
			p.member = stage.member()
			if p.member == nil {
				continue
			}
			members = append(members, p.member.nc)
		}
		p.step(ops[0], ops[1])
		if p.member != nil && p.member.ended.Load() {
			p.member = nil // the next frame uses a new connection
		}
		if len(ops) > 2*fuzzOps {
			break
		}
	}
	if len(ops) == 0 { // if the input has an odd length, the client disconnects immediately
		synctest.Wait()
	}
	if err := stage.bounded(); err != nil {
		t.Error(err)
	}
	_ = near.CloseWrite()
	near.Close()
	synctest.Wait()
	stage.soon(t, "a disconnected client has no streams", func() bool {
		return stage.relay.Stats.Connections.Load() == 0 && memberStreams(stage.relay) == 0
	})
	for _, nc := range members {
		nc.Close()
	}
	stage.soon(t, "nothing is left", stage.empty)
}

func stacks() []byte {
	p := make([]byte, 64<<10)
	return p[:runtime.Stack(p, true)]
}
