package h2

import (
	"bytes"
	"context"
	"flag"
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"etcdops/discover/member"
	"etcdops/proxy/director"
	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
	"etcdops/proxy/traffic"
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
	var mu sync.Mutex
	var response []byte
	r := startFuzzRelay(f, func(nc *net.TCPConn) {
		mu.Lock()
		p := response
		mu.Unlock()
		_, _ = nc.Write(p)
		_ = nc.CloseWrite()
		_, _ = io.Copy(io.Discard, nc)
		nc.Close()
	})
	f.Fuzz(func(t *testing.T, client, member []byte) {
		mu.Lock()
		response = member
		mu.Unlock()
		near, far := pair(t)
		done := make(chan struct{})
		go func() {
			defer close(done)
			r.Serve(t.Context(), far, []byte(Preface))
		}()
		go func() {
			_, _ = near.Write(client)
			_ = near.CloseWrite()
		}()
		_, _ = io.Copy(io.Discard, near)
		near.Close()
		select {
		case <-done:
		case <-time.After(fuzzEnds()):
			t.Fatal("the relay hangs")
		}
		for limit := time.Now().Add(fuzzEnds()); r.Memory.Used() != 0; time.Sleep(time.Millisecond) {
			if time.Now().After(limit) {
				t.Fatalf("%d bytes of window are still granted, %d bytes of requests buffered, %d bytes queued", r.Memory.Windows.Load(), r.Memory.Replay.Load(), r.Memory.Waiting.Load())
			}
		}
	})
}

// startFuzzRelay runs a relay with one member. accept serves that member's connections.
func startFuzzRelay(f *testing.F, accept func(nc *net.TCPConn)) *Relay {
	ctx, cancel := context.WithCancel(f.Context())
	log := slog.New(slog.DiscardHandler)
	d := &director.Director{DialTimeout: time.Second, Logger: log}
	r := &Relay{Bridges: mirror{}, RelayOptions: director.RelayOptions{
		Tap: &traffic.Tap{}, Memory: &policy.Memory{},
		Director: d, Instance: policy.NewInstance(), Owner: firstRequests(func(net.Conn) {}),
		Limits:   director.Limits{DialTimeout: 50 * time.Millisecond, MaxStreams: 10000, MaxHeaderBytes: 256 << 10},
		Counters: &stats.Counters{Refusals: stats.Refusals{Logger: log}}, Logger: log,
	}}
	var wg sync.WaitGroup
	for _, run := range []func(context.Context, chan<- struct{}){d.Run, r.Run} {
		ready := make(chan struct{})
		wg.Go(func() { run(ctx, ready) })
		<-ready
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		f.Fatal(err)
	}
	wg.Go(func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			go accept(nc.(*net.TCPConn))
		}
	})
	f.Cleanup(func() { l.Close(); cancel(); wg.Wait() })
	d.Update([]member.Member{{ID: 1, Name: "m", ClientURLs: []string{"http://" + l.Addr().String()}}})
	return r
}

// fuzzEnds returns how long the tests wait for the relay. It is shorter under go test -fuzz, which
// stops an input after 10 s and prints no stacks.
func fuzzEnds() time.Duration {
	if flag.Lookup("test.fuzz").Value.String() != "" {
		return 3 * time.Second
	}
	return patience
}

func pair(t *testing.T) (*net.TCPConn, *socket.Conn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	near, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	nc, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	far := socket.New(nc, nil)
	return near.(*net.TCPConn), far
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
