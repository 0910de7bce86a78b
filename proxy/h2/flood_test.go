package h2

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"

	"etcdops/proxy/director/timers"
	"etcdops/proxy/stats"
	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

func rawFrame(typ http2.FrameType, flags http2.Flags, id uint32, payload ...byte) string {
	return string(appendFrame(nil, typ, flags, id, payload))
}

func appendSetting(b []byte, id http2.SettingID, v uint32) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(b, uint16(id)), v)
}

func uint32s(numbers ...uint32) (p []byte) {
	for _, n := range numbers {
		p = binary.BigEndian.AppendUint32(p, n)
	}
	return p
}

// flood keeps sending the results of nextFrames until the connection is closed. It reads at the
// same time unless mute is set. It returns how often it called nextFrames, and the GOAWAY if there
// was one. It needs simulated time.
func (c *testClient) flood(mute bool, nextFrames func(n int) string) (rounds int, said *http2.GoAwayFrame) {
	c.t.Helper()
	var wg sync.WaitGroup
	if !mute {
		wg.Go(func() {
			defer c.nc.Close() // otherwise the relay would keep reading for timers.GoAwayLinger
			c.fr.ReadMetaHeaders = nil
			for {
				f, err := c.fr.ReadFrame()
				if err != nil {
					return
				}
				if g, ok := f.(*http2.GoAwayFrame); ok {
					said = &http2.GoAwayFrame{ErrCode: g.ErrCode, LastStreamID: g.LastStreamID}
				}
			}
		})
	}
	var batch strings.Builder
	for {
		for batch.Reset(); batch.Len() < 16<<10; rounds++ {
			batch.WriteString(nextFrames(rounds))
		}
		if _, err := io.WriteString(c.nc, batch.String()); err != nil {
			var timeout interface{ Timeout() bool }
			if errors.As(err, &timeout) && timeout.Timeout() {
				c.t.Fatalf("not disconnected after %d rounds", rounds)
			}
			break
		}
		if mute {
			time.Sleep(timers.GoAwayLinger / 10) // the relay keeps reading until timers.GoAwayLinger has passed
		}
		synctest.Wait()
	}
	wg.Wait()
	return rounds, said
}

// otherClient opens a watch. The returned function checks the watch and makes new calls.
func otherClient(t *testing.T, r *rig, m *fakeMember) (check func()) {
	t.Helper()
	c := dialRig(t, r.addr)
	watch := c.open(pathWatch, true)
	wait.Until(t, "the other client's watch has arrived", func() bool { return m.count(pathWatch) == 1 })
	return func() {
		t.Helper()
		for range 10 {
			if o := c.wait(c.open(pathRange, false)); o.fields["grpc-status"] != "0" {
				t.Fatalf("the other client got %+v", o)
			}
		}
		go r.relay.Abort("end")
		if o := c.wait(watch); o.fields["grpc-message"] != "end" {
			t.Fatalf("the other client's watch ended with %+v", o)
		}
	}
}

// TestFloods tests the table in flood.go: only the client that floods the relay is disconnected.
func TestFloods(t *testing.T) {
	t.Parallel()
	const watch = 1 // an open stream
	head := literal(":method", "POST", ":scheme", "http", ":path", pathWatch, ":authority", "x", "content-type", "application/grpc")
	request := func(n int, end bool) (uint32, string) {
		id := uint32(2*n + 3)
		flags := http2.FlagHeadersEndHeaders
		if end {
			flags |= http2.FlagDataEndStream
		}
		return id, rawFrame(http2.FrameHeaders, flags, id, head...)
	}
	same := func(frame string) func(int) string {
		return func(int) string { return frame }
	}
	for _, tc := range []struct {
		name    string
		round   func(n int) string
		maximum int // maximum number of accepted streams
		mute    bool
	}{
		{"CONTINUATION without end", func(n int) string {
			if n == 0 {
				return rawFrame(http2.FrameHeaders, 0, 3)
			}
			return rawFrame(http2.FrameContinuation, 0, 3)
		}, 0, false},
		{"CONTINUATION with more and more fields", func(n int) string {
			field := append([]byte{0, 1, 'x', 0x7f, 0xe1, 0x5d}, make([]byte, 12128)...)
			if n == 0 {
				return rawFrame(http2.FrameHeaders, 0, 3, field...)
			}
			return rawFrame(http2.FrameContinuation, 0, 3, field...)
		}, 0, false},
		{"rapid reset", func(n int) string {
			id, head := request(n, false)
			return head + rawFrame(http2.FrameRSTStream, 0, id, uint32s(8)...)
		}, resetBurst * minResets, false},
		{"makes us reset: WINDOW_UPDATE of 0", func(n int) string {
			id, head := request(n, false)
			return head + rawFrame(http2.FrameWindowUpdate, 0, id, uint32s(0)...)
		}, resetBurst * minResets, false},
		{"makes us reset: a window over 2^31-1", func(n int) string {
			id, head := request(n, false)
			return head + rawFrame(http2.FrameWindowUpdate, 0, id, uint32s(maxWindow)...)
		}, resetBurst * minResets, false},
		{"makes us reset: DATA after END_STREAM", func(n int) string {
			id, head := request(n, true)
			return head + rawFrame(http2.FrameData, 0, id, 1)
		}, resetBurst * minResets, false},
		{"makes us reset: HEADERS after END_STREAM", func(n int) string {
			_, head := request(n, true)
			_, again := request(n, true)
			return head + again
		}, resetBurst * minResets, false},
		{"makes us reset: PRIORITY with a wrong size", func(n int) string {
			id, head := request(n, false)
			return head + rawFrame(http2.FramePriority, 0, id, 1)
		}, resetBurst * minResets, false},
		{"makes us reset: a stream depends on itself", func(n int) string {
			id, head := request(n, false)
			return head + rawFrame(http2.FramePriority, 0, id, append(uint32s(id), 1)...)
		}, resetBurst * minResets, false},
		{"makes us reset: invalid request", func(n int) string {
			return rawFrame(http2.FrameHeaders, http2.FlagHeadersEndHeaders|http2.FlagDataEndStream, uint32(2*n+3), 0x82)
		}, resetBurst * minResets, false},
		{"more streams than allowed", func(n int) string {
			_, head := request(n, false)
			return head
		}, (resetBurst + 1) * minResets, false},
		{"PING", same(rawFrame(http2.FramePing, 0, 0, make([]byte, 8)...)), 0, false},
		{"PING without reading the replies", same(rawFrame(http2.FramePing, 0, 0, make([]byte, 8)...)), 0, true},
		{"PING acknowledgements", same(rawFrame(http2.FramePing, http2.FlagSettingsAck, 0, make([]byte, 8)...)), 0, false},
		{"SETTINGS", same(rawFrame(http2.FrameSettings, 0, 0)), 0, false},
		{"SETTINGS without reading the replies", same(rawFrame(http2.FrameSettings, 0, 0)), 0, true},
		{"a window that changes all the time", func(int) string {
			var p []byte
			for range maxFrame / 12 {
				p = appendSetting(appendSetting(p, http2.SettingInitialWindowSize, 0), http2.SettingInitialWindowSize, maxWindow/2)
			}
			return rawFrame(http2.FrameSettings, 0, 0, p...)
		}, 0, false},
		{"PRIORITY", same(rawFrame(http2.FramePriority, 0, watch, 0, 0, 0, 0, 1)), 0, false},
		{"PRIORITY of idle streams", func(n int) string {
			return rawFrame(http2.FramePriority, 0, uint32(2*n+3), 0, 0, 0, 0, 1)
		}, 0, false},
		{"WINDOW_UPDATE of the connection", same(rawFrame(http2.FrameWindowUpdate, 0, 0, uint32s(1)...)), 0, false},
		{"WINDOW_UPDATE of a stream", same(rawFrame(http2.FrameWindowUpdate, 0, watch, uint32s(1)...)), 0, false},
		{"DATA without content", same(rawFrame(http2.FrameData, 0, watch)), 0, false},
		{"DATA with only padding", same(rawFrame(http2.FrameData, http2.FlagDataPadded, watch, 3, 0, 0, 0)), 0, false},
		{"DATA of a closed stream", func(n int) string {
			if n == 0 {
				_, head := request(0, true)
				return head + rawFrame(http2.FrameRSTStream, 0, 3, uint32s(8)...)
			}
			return rawFrame(http2.FrameData, 0, 3, 1)
		}, resetBurst * minResets, false},
		{"RST_STREAM of a closed stream", same(rawFrame(http2.FrameRSTStream, 0, watch, uint32s(8)...)), 0, false},
		{"GOAWAY", same(rawFrame(http2.FrameGoAway, 0, 0, uint32s(0, 0)...)), 0, false},
		{"unknown frames", same(rawFrame(0xfa, 0, 0, 1, 2, 3)), 0, false},
	} {
		testnet.SimulateCase(t, tc.name, func(t *testing.T) {
			m := startMember(t, behave(nil))
			r := startRigWith(t, func(r *Relay) { r.MaxStreams = minResets }, m.url)
			check := otherClient(t, r, m)
			c := dialRig(t, r.addr)
			c.open(pathWatch, true) // stream 1
			synctest.Wait()         // no time passes, so the client's allowances don't grow
			if n := m.count(pathWatch); n != 2 {
				t.Fatalf("%d watches have arrived", n)
			}
			cc := r.clientOf(c)
			rounds, said := c.flood(tc.mute, tc.round)
			if said == nil && !tc.mute || said != nil && said.ErrCode != http2.ErrCodeEnhanceYourCalm {
				t.Errorf("got GOAWAY %v", said)
			}
			wait.Until(t, "the refusal is counted", func() bool { return r.refused(stats.Abuse) == 1 })
			cc.mu.Lock()
			taken, held := int(cc.nextID/2)-1, cc.queued+len(cc.out)+cc.sock.Pending()
			cc.mu.Unlock()
			if taken > tc.maximum+2 { // the watch, and the stream above the limit
				t.Errorf("%d streams were accepted in %d rounds", taken, rounds)
			}
			if held > 2*outLimit {
				t.Errorf("%d bytes are buffered", held)
			}
			check()
		})
	}
}

// clientOf returns the relay's side of a connection.
func (g *rig) clientOf(c *testClient) (cc *clientConn) {
	c.t.Helper()
	wait.Until(c.t, "the relay has the connection", func() bool {
		list := g.relay.clientConnList()
		at := slices.IndexFunc(list, func(cc *clientConn) bool { return cc.nc.RemoteAddr().String() == c.nc.LocalAddr().String() })
		if at >= 0 {
			cc = list[at]
		}
		return at >= 0
	})
	return cc
}

// A normal client is never disconnected, even if it cancels many calls.
func TestManyCancelledCalls(t *testing.T) {
	t.Parallel()
	m := startMember(t, behave(nil))
	r := startRig(t, m.url)
	conn := dialGRPC(t, r.addr)
	call := func() error {
		return conn.Invoke(t.Context(), pathRange, []byte{}, new([]byte), grpc.ForceCodec(bare{}))
	}
	giveUp := func() error { // on a call that is never answered
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		s, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, pathWatch, grpc.ForceCodec(bare{}))
		if err != nil {
			return err
		}
		return s.SendMsg([]byte{})
	}
	if err := call(); err != nil {
		t.Fatal(err)
	}
	before := r.relay.clientConnList()
	var wg sync.WaitGroup
	for range 50 {
		wg.Go(func() {
			for range 200 {
				if err := errors.Join(giveUp(), call()); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	if n := r.refused(stats.Abuse); n != 0 {
		t.Errorf("the client was disconnected %d times", n)
	}
	if after := r.relay.clientConnList(); len(before) != 1 || len(after) != 1 || after[0] != before[0] {
		t.Error("the client had to reconnect")
	}
	if n := m.count(pathWatch); n < 5000 {
		t.Errorf("only %d of 10000 calls have arrived", n)
	}
}
