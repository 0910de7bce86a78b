package h2

import (
	"bytes"
	"flag"
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"etcdops/scripts/testkit/testnet"
)

type sink struct {
	net.Conn
	bytes.Buffer
}

func (s *sink) Write(p []byte) (int, error) { return s.Buffer.Write(p) }
func (s *sink) Read(p []byte) (int, error)  { return s.Buffer.Read(p) }

func seeds(f *testing.F) {
	var fromClient, fromMember sink
	c := newPeer(nil, &fromClient, nil)
	_ = c.fr.WriteSettings()
	_ = c.Headers(1, false, requestHeadOf(pathPut)...)
	_ = c.Data(1, true, []byte{0, 0, 0, 0, 0})
	_ = c.WriteHeaders(http2.HeadersFrameParam{StreamID: 3, PadLength: 9}, 0, requestHeadOf(pathPut)...)
	_ = c.fr.WriteDataPadded(3, false, []byte("data"), make([]byte, 20))
	c.window(3, 100)
	c.reset(3, http2.ErrCodeCancel)
	_ = c.fr.WritePing(false, [8]byte{1})
	m := newPeer(nil, &fromMember, nil)
	_ = m.fr.WriteSettings(http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: 1})
	m.respond(1)
	_ = m.fr.WriteGoAway(1, http2.ErrCodeNo, nil)
	client, member := fromClient.Bytes(), fromMember.Bytes()
	f.Add(client, member)
	f.Add(client[:len(client)/2], member[:len(member)/2])
	f.Add([]byte{0, 0, 4, 8, 0, 0, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff}, []byte{})
}

// FuzzRelay plays random bytes. The relay must not panic, and must leave no streams behind.
func FuzzRelay(f *testing.F) {
	seeds(f)
	f.Fuzz(func(t *testing.T, client, member []byte) {
		simulateInput(t, func(t *testing.T) {
			r := startFuzzRig(t, func(nc testnet.Conn) { sendAndClose(nc, member) })
			sendAndClose(testnet.Dial(t, r.addr), append([]byte(Preface), client...))
			r.soon(t, "nothing is left", func() bool { return r.relay.Stats.Connections.Load() == 0 && r.relay.Memory.Used() == 0 })
		})
	})
}

// sendAndClose sends data, and blocks until the relay has closed its side, too.
func sendAndClose(nc testnet.Conn, data []byte) {
	defer nc.Close()
	go func() {
		_, _ = nc.Write(data)
		if len(data)%2 == 0 { // otherwise, the end may arrive before the relay has handled the data
			time.Sleep(time.Millisecond)
		}
		_ = nc.CloseWrite()
	}()
	_, _ = io.Copy(io.Discard, nc)
}

// simulateInput runs one input in simulated time. If it hangs under go test -fuzz, which stops it after 10 s and
// prints no stacks, simulateInput reports them first.
func simulateInput(t *testing.T, test func(t *testing.T)) {
	if flag.Lookup("test.fuzz").Value.String() == "" {
		testnet.Simulate(t, test)
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		testnet.Simulate(t, test)
	}()
	select {
	case <-done:
	case <-time.After(9 * time.Second):
		t.Fatalf("hangs:\n%s", stacks())
	}
}

// startFuzzRig runs a relay with one member. accept serves that member's connections.
func startFuzzRig(t *testing.T, accept func(nc testnet.Conn)) *rig {
	r, l := startRigWith(t, usualDialTimeout), testnet.Listen(t)
	go func() {
		for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
			go accept(nc.(testnet.Conn))
		}
	}()
	r.runDirector(t)
	r.director.Update(members(&fakeMember{url: "http://" + l.Addr().String()}))
	return r
}

// soon fails the test, and says what the relay holds, unless a condition is true within 3 s of simulated time.
func (g *rig) soon(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for limit := time.Now().Add(3 * time.Second); !condition(); time.Sleep(50 * time.Millisecond) {
		if m := g.relay.Memory; time.Now().After(limit) {
			t.Fatalf("not in time: %s: %d streams, %d bytes of window granted, %d bytes of requests buffered, %d bytes queued\n%s",
				what, memberStreams(g.relay), m.Windows.Load(), m.Replay.Load(), m.Waiting.Load(), stacks())
		}
	}
}

func FuzzParseFrame(f *testing.F) {
	f.Add([]byte{0, 0, 0, 4, 0, 0, 0, 0, 0})
	f.Add([]byte{0, 0, 5, 1, 0x2c, 0, 0, 0, 1, 3, 0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		fr, n, ok, err := parseFrame(b)
		if err != nil || !ok {
			return
		}
		if n != frameHead+len(fr.payload) || n > len(b) {
			t.Fatalf("%d bytes of %d for a payload of %d", n, len(b), len(fr.payload))
		}
		size := len(fr.payload)
		if err := fr.unpad(); err == nil && len(fr.payload) > size {
			t.Fatal("padding grew the frame")
		}
	})
}
