package h2

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"

	"etcdops/proxy/director/timers"
	"etcdops/proxy/stats"
	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

func (g *rig) refused(reason stats.Reason) int64 { return g.relay.Refusals.Counts[reason].Load() }

// raw sends raw bytes. It returns false if the connection is closed.
func (c *testClient) raw(p string) bool {
	_, err := io.WriteString(c.nc, p)
	return err == nil
}

// openLongHeader sends a gRPC request with a header in many frames.
func (c *testClient) openLongHeader(fields ...string) uint32 {
	id := c.nextID
	c.nextID += 2
	fields = append([]string{":method", "POST", ":scheme", "http", ":path", pathRange, ":authority", "x"}, fields...)
	_ = c.WriteHeaders(http2.HeadersFrameParam{StreamID: id, EndStream: true}, maxFrame, fields...)
	return id
}

// awaitClose reads until the connection is closed, and sends nothing.
func (c *testClient) awaitClose() {
	c.t.Helper()
	var timeout net.Error
	if _, err := io.Copy(io.Discard, struct{ io.Reader }{c.nc}); errors.As(err, &timeout) && timeout.Timeout() {
		c.t.Fatal("the connection is not closed")
	}
}

// If a header is too long, only its own request is refused, in the format of its protocol. If the
// header is much too long, the connection is closed.
func TestHeaderLimit(t *testing.T) {
	t.Parallel()
	grpcType, some := "application/grpc", func(n int) string { return strings.Repeat("v", n) }
	for _, tc := range []struct {
		name  string
		limit int // MaxHeaderBytes
		kv    []string
		field string // a field of the response; "" if the connection is closed
		want  string
	}{
		{"within the limit", 64 << 10, []string{"content-type", grpcType, "x", some(60 << 10)}, "grpc-status", "0"},
		{"one field too long", 64 << 10, []string{"content-type", grpcType, "x", some(70 << 10)}, "grpc-status", "8"},
		{"content-type after it", 64 << 10, []string{"x", some(70 << 10), "content-type", grpcType}, "grpc-status", "8"},
		{"two fields together too long", 64 << 10, []string{"content-type", grpcType, "x", some(40 << 10), "y", some(40 << 10)}, "grpc-status", "8"},
		{"content-type repeated", 64 << 10, slices.Repeat([]string{"content-type", grpcType + ";" + some(1<<10)}, 2000), "grpc-status", "8"},
		{"within 256 KiB", 256 << 10, []string{"content-type", grpcType, "x", some(200 << 10)}, "grpc-status", "0"},
		{"over 256 KiB", 256 << 10, []string{"content-type", grpcType, "x", some(260 << 10)}, "grpc-status", "8"},
		{"a small limit", 1 << 10, []string{"content-type", grpcType, "x", some(1 << 10)}, "grpc-status", "8"},
		{"one field much too long", 16 << 10, []string{"content-type", grpcType, "x", some(70 << 10)}, "", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			m := startMember(t, behave(nil))
			r := startRigWith(t, func(r *Relay) { r.MaxHeaderBytes = tc.limit }, m.url)
			c := dialRig(t, r.addr)
			o := c.wait(c.openLongHeader(tc.kv...))
			if tc.field == "" {
				if !o.gone {
					t.Fatalf("got %+v", o)
				}
				return
			}
			if o.fields[tc.field] != tc.want {
				t.Fatalf("got %+v", o)
			}
			if n := r.refused(stats.HeaderTooLong); (n == 1) != (tc.want != "0") {
				t.Errorf("%d refusals were counted", n)
			}
			if o := c.wait(c.open(pathRange, false)); o.fields["grpc-status"] != "0" {
				t.Fatalf("the next request got %+v", o)
			}
			rd := r.relay.clientConnList()[0].rd
			if n := max(cap(rd.lastHeaders.fields), cap(rd.lastTrailers.fields)); n > tc.limit/32 { // RFC 9113 section 6.5.2: a field counts as at least 32 bytes
				t.Errorf("memory for %d fields is kept", n)
			}
		})
	}
}

// Our SETTINGS contain the limits. A stream above the limit doesn't affect the others.
func TestMaxStreams(t *testing.T) {
	m := startMember(t, behave(nil))
	r := startRigWith(t, func(r *Relay) { r.MaxStreams, r.MaxHeaderBytes = 2, 32<<10 }, m.url)
	c := dialRig(t, r.addr)
	f, err := c.fr.ReadFrame()
	settings, ok := f.(*http2.SettingsFrame)
	if err != nil || !ok {
		t.Fatalf("got %v, %v", f, err)
	}
	streams, _ := settings.Value(http2.SettingMaxConcurrentStreams)
	list, _ := settings.Value(http2.SettingMaxHeaderListSize)
	if streams != 2 || list != 32<<10 {
		t.Fatalf("SETTINGS allow %d streams, %d bytes", streams, list)
	}
	first, second := c.open(pathWatch, true), c.open(pathWatch, true)
	wait.Until(t, "two watches have arrived", func() bool { return m.count(pathWatch) == 2 })
	if o := c.wait(c.open(pathPut, false)); !o.wasRST || o.reset != http2.ErrCodeRefusedStream {
		t.Fatalf("got %+v", o)
	}
	if r.refused(stats.Streams) != 1 || m.count(pathPut) != 0 {
		t.Fatalf("%d refusals counted, %d requests arrived", r.refused(stats.Streams), m.count(pathPut))
	}
	c.reset(first, http2.ErrCodeCancel)
	if o := c.wait(c.open(pathPut, false)); o.fields["grpc-status"] != "0" {
		t.Fatalf("got %+v", o)
	}
	go r.relay.Abort("end")
	if o := c.wait(second); o.fields["grpc-message"] != "end" {
		t.Fatalf("the other watch ended with %+v", o)
	}
}

// firstPart returns part of a frame. Its header has the length of the complete frame.
func firstPart(typ http2.FrameType, flags http2.Flags, id byte, length int, payload string) string {
	return string([]byte{0, byte(length >> 8), byte(length), byte(typ), byte(flags), 0, 0, 0, id}) + payload
}

// These are the defaults of the proxy's flags. The relay checks them every second.
const headerTimeout, idleTimeout = 10 * time.Second, 5 * time.Minute

func TestLateHeads(t *testing.T) {
	for name, send := range map[string]func(c *testClient){
		"part of a frame header": func(c *testClient) { c.raw("\x00\x00") },
		"half a HEADERS frame":   func(c *testClient) { c.raw(firstPart(http2.FrameHeaders, http2.FlagHeadersEndHeaders, 1, 100, "\x83")) },
		"half a SETTINGS frame":  func(c *testClient) { c.raw(firstPart(http2.FrameSettings, 0, 0, 60, "\x00")) },
		"HEADERS without an end": func(c *testClient) { c.raw(firstPart(http2.FrameHeaders, 0, 1, 1, "\x83")) },
		"slow CONTINUATION frames": func(c *testClient) {
			c.raw(firstPart(http2.FrameHeaders, 0, 1, 1, "\x83"))
			drops := time.NewTicker(time.Second)
			defer drops.Stop()
			for n := 0; n < maxContinuations && c.raw(firstPart(http2.FrameContinuation, 0, 1, 0, "")); n++ {
				<-drops.C
			}
		},
	} {
		testnet.SimulateCase(t, name, func(t *testing.T) {
			r := startRigWith(t, func(r *Relay) { r.HeaderTimeout = headerTimeout }, startMember(t, behave(nil)).url)
			c := dialRig(t, r.addr)
			var sending sync.WaitGroup
			sending.Go(func() { send(c) })
			defer sending.Wait()
			began := time.Now()
			c.awaitClose()
			if took := time.Since(began); took < headerTimeout || took > headerTimeout+time.Second {
				t.Errorf("closed after %v", took)
			}
			wait.Until(t, "the refusal is counted", func() bool { return r.refused(stats.HeaderTimeout) > 0 })
		})
	}
}

func TestSlowButNotLate(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		r := startRigWith(t, func(r *Relay) { r.HeaderTimeout = headerTimeout }, startMember(t, behave(nil)).url)
		upload := dialRig(t, r.addr)
		put := upload.open(pathPut, true)
		upload.raw(firstPart(http2.FrameData, http2.FlagDataEndStream, byte(put), 10, "\x00\x00\x00"))
		late := dialRig(t, r.addr)
		late.raw("\x00")
		late.awaitClose()
		upload.raw("\x00\x00rest6")
		if o := upload.wait(put); o.fields["grpc-status"] != "0" {
			t.Fatalf("the slow upload got %+v", o)
		}
	})
}

// Each frame has its own time limit, even if every read ends in the middle of a frame.
func TestEachFrameHasItsOwnTimeout(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		c := dialRig(t, startRigWith(t, func(r *Relay) { r.HeaderTimeout = headerTimeout }).addr)
		ping := firstPart(http2.FramePing, 0, 0, 8, "12345678")
		c.roundTrip() // also acknowledges SETTINGS, which must not happen between the two halves of a frame
		c.raw(ping[:10])
		for range 3 {
			time.Sleep(headerTimeout - time.Second)
			c.raw(ping[10:] + ping[:10])
			c.pong(nil)
		}
		c.awaitClose()
	})
}

// An idle gRPC client gets GOAWAY, and its next request opens a new connection.
func TestIdleClientReconnects(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		m := startMember(t, behave(nil))
		r := startRigWith(t, func(r *Relay) { r.IdleTimeout = idleTimeout }, m.url)
		watch := dialRig(t, r.addr)
		watching := watch.open(pathWatch, true)
		wait.Until(t, "the watch has arrived", func() bool { return m.count(pathWatch) == 1 })
		conn := dialGRPC(t, r.addr)
		for range 2 {
			ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
			err := conn.Invoke(ctx, pathRange, []byte{}, new([]byte), grpc.ForceCodec(bare{}))
			cancel()
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(idleTimeout)
			wait.Until(t, "the idle connection is closed", func() bool { return r.relay.Stats.Connections.Load() == 1 })
		}
		go r.relay.Abort("end")
		if o := watch.wait(watching); o.fields["grpc-message"] != "end" {
			t.Fatalf("the idle watch ended with %+v", o)
		}
	})
}

// bare is a codec that doesn't change messages.
type bare struct{}

func (bare) Name() string                    { return "proto" }
func (bare) Marshal(v any) ([]byte, error)   { return v.([]byte), nil }
func (bare) Unmarshal(p []byte, v any) error { *v.(*[]byte) = p; return nil }

// A client that doesn't close its connection after GOAWAY is disconnected, whatever else it sends.
func TestIdleClientThatStays(t *testing.T) {
	for _, pings := range []bool{false, true} {
		testnet.SimulateCase(t, fmt.Sprintf("pings %v", pings), func(t *testing.T) {
			r := startRigWith(t, func(r *Relay) { r.IdleTimeout = idleTimeout }, startMember(t, behave(nil)).url)
			c := dialRig(t, r.addr)
			c.wait(c.open(pathRange, false))
			c.roundTrip() // skips the RST_STREAM that follows an early response
			testnet.Advance(idleTimeout)
			if pings {
				c.roundTrip()
			}
			began := time.Now()
			f := c.next()
			if g, ok := f.(*http2.GoAwayFrame); !ok || g.LastStreamID != maxStreamID {
				t.Fatalf("got %v", f)
			}
			if late := time.Since(began); late != 2*time.Second { // one check sees the request, and another one the timeout
				t.Errorf("GOAWAY arrived %v after the timeout", late)
			}
			began = time.Now()
			c.awaitClose()
			if grace := time.Since(began); grace != timers.StalledClient {
				t.Errorf("closed %v after GOAWAY", grace)
			}
		})
	}
}
