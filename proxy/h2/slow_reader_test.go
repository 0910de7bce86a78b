package h2

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"etcdops/proxy/director/timers"
	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

// endless responds to each request that isn't gRPC like a JSON watch with large events.
type endless struct{}

func (endless) ServeBridge(_ context.Context, b *Bridge, _ net.Conn) {
	_, err := io.WriteString(b, "HTTP/1.1 200 OK\r\n\r\n")
	for event := make([]byte, 128<<10); err == nil; {
		_, err = b.Write(event)
	}
	b.End("", false)
}

// roundTrip returns once the relay has handled all frames that the client has sent.
func (c *testClient) roundTrip() {
	_ = c.fr.WritePing(false, [8]byte{})
	c.pong(nil)
}

// awaitQueued reads from the socket until n streams have used up their windows and have data waiting.
func (c *testClient) awaitQueued(cc *clientConn, n int) {
	wait.Until(c.t, "the responses are queued", func() bool {
		c.roundTrip()
		cc.mu.Lock()
		defer cc.mu.Unlock()
		blocked := 0
		for _, hs := range cc.streams {
			if hs.q.Len() > 0 && min(hs.win, cc.sendWin) == 0 {
				blocked++
			}
		}
		return blocked == n && cc.queued > outLimit
	})
}

// A client isn't disconnected for the streams that it has paused, however many they are, and however
// little it gets on the others.
func TestSlowReader(t *testing.T) {
	t.Parallel()
	nothing := func(*testClient) {}
	for _, tc := range []struct {
		name               string
		streams            int
		isJSON             bool
		window, connWindow uint32              // of new streams; added to that of the connection
		once, often        func(c *testClient) // often is called twice in each timers.StalledClient
		cut                bool
	}{
		{"some watches", 24, false, initWindow, 1 << 30, nothing, nothing, false},
		{"many watches", 300, false, initWindow, 1 << 30, nothing, nothing, false},
		{"JSON watches", 48, true, initWindow, 1 << 30, nothing, nothing, false},
		{"a quiet stream with a window", 48, true, 0, 0, func(c *testClient) { c.window(c.open(pathKeepAlive, true), initWindow) }, nothing, false},
		{"short calls", 48, false, 0, 0, nothing, func(c *testClient) { c.wait(c.open(pathPut, false)) }, false},
		{"one of many streams", 300, false, 0, 0, nothing, func(c *testClient) { c.window(1, minRead) }, false},
		{"slowly, with the connection's window", 300, false, initWindow, 0, nothing, func(c *testClient) { c.window(0, minRead) }, false},
		{"nothing: the connection's window is closed", 48, false, initWindow, 0, nothing, nothing, true},
		{"nothing: JSON with closed windows", 48, true, 0, 0, nothing, nothing, true},
	} {
		testnet.SimulateCase(t, tc.name, func(t *testing.T) {
			member := bigResponse(1 << 20)
			if tc.isJSON {
				member = behave(func(*peer, uint32) {})
			}
			m := startMember(t, member)
			m.armed.Store(true)
			r := startRigWith(t, func(r *Relay) { r.Bridges = endless{} }, m.url)
			c := dialRig(t, r.addr)
			_ = c.fr.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: tc.window})
			c.window(0, tc.connWindow)
			cc := r.clientOf(c)
			for range tc.streams {
				if tc.isJSON {
					c.Headers(c.nextID, true, ":method", "POST", ":scheme", "http", ":path", "/v3/watch", ":authority", "x")
					c.nextID += 2
				} else {
					c.open(pathRange, false)
				}
			}
			c.awaitQueued(cc, tc.streams)
			tc.once(c)
			for range 12 {
				tc.often(c)
				c.roundTrip()
				testnet.Advance(timers.StalledClient / 2)
				if cc.isCutOff() {
					break
				}
			}
			if cut := cc.isCutOff(); cut != tc.cut {
				t.Errorf("disconnected: %v", cut)
			}
		})
	}
}

// Open windows don't help a client that doesn't read from its socket.
func TestUnreadSocket(t *testing.T) {
	t.Parallel()
	r := startRig(t, startMember(t, bigResponse(64<<20)).url)
	c := dialRig(t, r.addr)
	_ = c.fr.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30})
	c.window(0, 1<<30)
	cc := r.clientOf(c)
	r.stopChecking(cc)
	for range 48 {
		c.open(pathRange, false)
	}
	now := time.Now()
	wait.Until(t, "the client counts as stalled", func() bool {
		now = now.Add(timers.StalledClient)
		return cc.stalled(now)
	})
}

// lockedLog is a log that can be read while it is written.
type lockedLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *lockedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// A client that obeys the limit on streams is logged when it reaches it, but not each time.
func TestStreamLimitIsLogged(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		var log lockedLog
		r := startRigWith(t, func(r *Relay) { r.MaxStreams, r.Logger = 3, slog.New(slog.NewTextHandler(&log, nil)) }, startMember(t, behave(nil)).url)
		c := dialRig(t, r.addr)
		c.open(pathWatch, true)
		c.wait(c.open(pathPut, false))
		if strings.Contains(log.String(), "--max-concurrent-streams") {
			t.Fatalf("below the limit, the log has %q", &log)
		}
		c.open(pathWatch, true)
		for range 20 {
			c.wait(c.open(pathPut, false))
		}
		lines := strings.Count(log.String(), fmt.Sprintf(`client=%s streams=3 hint="raise --max-concurrent-streams`, c.nc.LocalAddr()))
		if lines != 1 {
			t.Errorf("the log has %q", &log)
		}
	})
}
