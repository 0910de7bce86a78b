package h2

import (
	"strings"
	"testing"

	"golang.org/x/net/http2"

	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
	"etcdops/scripts/testkit/wait"
)

// A long header list uses shared memory until the response begins. If this memory is full, a
// request with a long header is refused, but one with a short header isn't.
func TestLongHeadersUseMemory(t *testing.T) {
	m := startMember(t, behave(nil))
	r := startRig(t, m.url)
	c := dialRig(t, r.addr)
	watch := c.open(pathWatch, true, "x", strings.Repeat("0", 16000))
	wait.Until(t, "the header uses memory", func() bool { return r.relay.Memory.Replay.Load() >= 16000 })
	c.reset(watch, http2.ErrCodeCancel)
	wait.Until(t, "the memory is freed", func() bool { return r.relay.Memory.Replay.Load() == 0 })
	if o := c.wait(c.open(pathRange, false, "x", strings.Repeat("0", 16000))); o.fields["grpc-status"] != "0" {
		t.Fatalf("got %+v", o)
	}
	wait.Until(t, "a response frees the memory too", func() bool { return r.relay.Memory.Replay.Load() == 0 })

	fillKept(r.clientOf(c))
	if o := c.wait(c.open(pathRange, false, "x", strings.Repeat("0", 16000))); o.fields["grpc-status"] != "8" || r.refused(stats.Memory) != 1 {
		t.Fatalf("without free memory, got %+v", o)
	}
	if o := c.wait(c.open(pathRange, false)); o.fields["grpc-status"] != "0" {
		t.Fatalf("with a short header, got %+v", o)
	}
	if m.count(pathRange) != 2 {
		t.Fatalf("the member saw %d requests", m.count(pathRange))
	}
}

// An incomplete header block uses shared memory. If this memory is full, the connection is closed.
func TestIncompleteHeadersUseMemory(t *testing.T) {
	m := startMember(t, behave(nil))
	r := startRig(t, m.url)
	begin := func() *testClient {
		c := dialRig(t, r.addr)
		block := literal(":method", "POST", ":scheme", "http", ":path", pathRange, ":authority", "x", "x", strings.Repeat("0", 60000))
		_ = c.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block[:10000]})
		_ = c.fr.WriteContinuation(1, false, block[10000:20000])
		return c
	}
	whole, gone := begin(), begin()
	wait.Until(t, "both headers use memory", func() bool { return r.relay.Memory.Replay.Load() == 40000 })
	gone.nc.Close()
	wait.Until(t, "a disconnect frees the memory", func() bool { return r.relay.Memory.Replay.Load() == 20000 })

	fillKept(r.clientOf(whole))
	block := literal("y", "")
	_ = whole.fr.WriteContinuation(1, true, block)
	whole.awaitClose()
	whole.nc.Close()
	wait.Until(t, "the client is disconnected", func() bool { return r.refused(stats.Abuse) == 1 })
	wait.Until(t, "its memory is freed", func() bool { return r.relay.Memory.Replay.Load() == policy.ReplayLimit+100<<10 })
	if o := dialRig(t, r.addr); o.wait(o.open(pathRange, false)).fields["grpc-status"] != "0" {
		t.Error("a request with a short header was refused")
	}
}

// If a client is disconnected while the reader handles a request, the request isn't buffered.
func TestDisconnectWithinARequest(t *testing.T) {
	m := startMember(t, behave(nil))
	r := startRig(t, m.url)
	c := dialRig(t, r.addr)
	c.wait(c.open(pathRange, false))
	cc := r.clientOf(c)
	request := func() *stream {
		h, ok := parseRequest(fieldsOf(":method", "POST", ":scheme", "http", ":path", pathTxn, ":authority", "x", "content-type", "application/grpc"), "")
		if !ok {
			t.Fatal("the request is invalid")
		}
		cc.mu.Lock()
		s := &stream{path: h.path, call: h.call, replayable: true}
		s.client.start(s, cc.conn, 1001)
		cc.mu.Unlock()
		var b batch
		s.cancel(&b)
		b.flush()
		return s
	}
	before := r.relay.Memory.Replay.Load()
	if request().inspect(make([]byte, 100), false); r.relay.Memory.Replay.Load() != before {
		t.Error("the data of a cancelled request is buffered")
	}
}

// Trailers end a request, so the data before them must match the content-length.
func TestTrailersBeforeTheLength(t *testing.T) {
	m := startMember(t, behave(nil))
	c := dialRig(t, startRig(t, m.url).addr)
	id := c.open(pathWatch, true, "content-length", "20")
	c.Data(id, false, make([]byte, 5))
	c.Headers(id, true, "x-late", "1")
	if o := c.wait(id); !o.wasRST || o.reset != http2.ErrCodeProtocol {
		t.Errorf("got %+v", o)
	}
}

// fillKept fills Memory.Replay, mostly for other clients.
func fillKept(cc *clientConn) {
	cc.r.Memory.Replay.Add(policy.ReplayLimit)
	cc.buffered.Add(100 << 10)
}
