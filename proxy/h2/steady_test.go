//go:build !race

package h2

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"etcdops/scripts/testkit/wait"
)

// steadyPeer is one end of a connection. It doesn't allocate memory.
type steadyPeer struct {
	nc  net.Conn
	in  []byte // the first n bytes have been read
	n   int
	out []byte
	enc *encoder
}

func newSteadyPeer(nc net.Conn) *steadyPeer {
	return &steadyPeer{nc: nc, in: make([]byte, 1<<20), enc: newEncoder()}
}

// serve calls f for each frame until f returns true or the connection is closed. Before each read,
// serve writes the contents of p.out.
func (p *steadyPeer) serve(f func(f frame) (done bool)) {
	for {
		off, done := 0, false
		for !done {
			fr, n, ok, err := parseFrame(p.in[off:p.n])
			if err != nil || !ok {
				break
			}
			switch {
			case fr.typ == http2.FrameSettings && !fr.flags.Has(http2.FlagSettingsAck):
				p.out = appendFrame(p.out, http2.FrameSettings, http2.FlagSettingsAck, 0, nil)
			case fr.typ == http2.FramePing && !fr.flags.Has(http2.FlagSettingsAck):
				p.out = appendFrame(p.out, http2.FramePing, http2.FlagSettingsAck, 0, fr.payload)
			}
			off += n
			done = f(fr)
		}
		p.n = copy(p.in, p.in[off:p.n])
		if len(p.out) > 0 {
			if _, err := p.nc.Write(p.out); err != nil {
				return
			}
			p.out = p.out[:0]
		}
		if done {
			return
		}
		n, err := p.nc.Read(p.in[p.n:])
		if err != nil {
			return
		}
		p.n += n
	}
}

func appendWindow(b []byte, n uint32) []byte {
	var payload [4]byte
	binary.BigEndian.PutUint32(payload[:], n)
	return appendFrame(b, http2.FrameWindowUpdate, 0, 0, payload[:])
}

// startEcho starts a member that sends each request's data back, and returns the member's URL.
func startEcho(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			go echo(nc)
		}
	}()
	return "http://" + l.Addr().String()
}

func echo(nc net.Conn) {
	defer nc.Close()
	br := bufio.NewReader(nc)
	first, err := br.Peek(3)
	if err != nil {
		return
	}
	for string(first) == "GET" {
		if _, err := http.ReadRequest(br); err != nil {
			return
		}
		fmt.Fprintf(nc, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")
	}
	if _, err := br.Discard(len(Preface)); err != nil {
		return
	}
	p := newSteadyPeer(nc)
	p.n, _ = io.ReadFull(br, p.in[:br.Buffered()])
	p.out = appendFrame(p.out, http2.FrameSettings, 0, 0, appendSetting(nil, http2.SettingInitialWindowSize, maxWindow))
	p.out = appendWindow(p.out, maxWindow-initWindow)
	head := []hpack.HeaderField{{Name: ":status", Value: "200"}, {Name: "content-type", Value: "application/grpc"}}
	trailers := []hpack.HeaderField{{Name: "grpc-status", Value: "0"}, {Name: "grpc-message"}}
	p.serve(func(f frame) bool {
		switch f.typ {
		case http2.FrameHeaders:
			p.out = appendFrame(p.out, http2.FrameHeaders, http2.FlagHeadersEndHeaders, f.id, p.enc.block(head, ""))
		case http2.FrameData:
			p.out = appendFrame(p.out, http2.FrameData, 0, f.id, f.payload)
			p.out = appendWindow(p.out, uint32(len(f.payload)))
		}
		if f.typ == http2.FrameData && f.flags.Has(http2.FlagDataEndStream) {
			p.out = appendFrame(p.out, http2.FrameHeaders, http2.FlagHeadersEndHeaders|http2.FlagDataEndStream, f.id, p.enc.block(trailers, ""))
		}
		return false
	})
}

// TestNothingIsAllocated checks that a steady flow of calls needs no allocations per stream, with
// two exceptions: HPACK's decoder allocates a string for each deadline, and a long request has its
// own replay buffer. The test doesn't run with the race detector, because that makes sync.Pool drop
// items at random.
func TestNothingIsAllocated(t *testing.T) {
	const streams, maximum = 1000, 0.1
	for _, c := range []struct {
		name           string
		atOnce, length int
		deadline       bool
	}{
		{"one at a time", 1, 300, false},
		{"fifty at once", 50, 300, false},
		{"large", 4, 16 << 10, false},
		{"with deadlines", 10, 300, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			rig := startRig(t, startEcho(t))
			nc, err := net.Dial("tcp", rig.addr)
			if err != nil {
				t.Fatal(err)
			}
			defer nc.Close()
			p := newSteadyPeer(nc)
			p.out = append(p.out, Preface...)
			p.out = appendFrame(p.out, http2.FrameSettings, 0, 0, nil)
			var block bytes.Buffer
			enc := hpack.NewEncoder(&block) // as in grpc-go
			fields := []hpack.HeaderField{
				{Name: ":method", Value: "POST"},
				{Name: ":scheme", Value: "http"},
				{Name: ":path", Value: pathPut},
				{Name: ":authority", Value: "a"},
				{Name: "content-type", Value: "application/grpc"},
				{Name: "te", Value: "trailers"},
			}
			if c.deadline {
				fields = append(fields, hpack.HeaderField{Name: "grpc-timeout"})
			}
			deadlines := make([]string, 1000)
			for i := range deadlines {
				deadlines[i] = fmt.Sprintf("49%d920u", 100+i)
			}
			body := make([]byte, c.length)
			binary.BigEndian.PutUint32(body[1:], uint32(len(body)-5))
			id := uint32(1)
			round := func() {
				left := c.atOnce
				for range left {
					if c.deadline {
						fields[len(fields)-1].Value = deadlines[id%1000]
					}
					block.Reset()
					for _, f := range fields {
						_ = enc.WriteField(f) // writing to a bytes.Buffer never fails
					}
					p.out = appendFrame(p.out, http2.FrameHeaders, http2.FlagHeadersEndHeaders, id, block.Bytes())
					p.out = appendFrame(p.out, http2.FrameData, http2.FlagDataEndStream, id, body)
					id += 2
				}
				p.serve(func(f frame) bool {
					switch {
					case f.typ == http2.FrameData && len(f.payload) > 0:
						p.out = appendWindow(p.out, uint32(len(f.payload)))
					case f.typ == http2.FrameHeaders && f.flags.Has(http2.FlagDataEndStream):
						left--
					}
					return left == 0
				})
				if left > 0 {
					t.Fatal("the connection was closed")
				}
			}
			round()
			// Turn off the relay's check of the client, because it allocates.
			rig.stopChecking(rig.relay.clientConnList()[0])
			bound := maximum
			if c.deadline {
				bound++
			}
			if c.length > freeData {
				bound += 2 // a replay buffer, and perhaps a queue
			}
			// The first streams allocate, and so do other goroutines in this process, so measure
			// several times if necessary.
			wait.Until(t, fmt.Sprintf("at most %.1f allocations per stream", bound), func() bool {
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				for range streams / c.atOnce {
					round()
				}
				runtime.ReadMemStats(&after)
				each := float64(after.Mallocs-before.Mallocs) / streams
				t.Logf("%.3f allocations, %.0f bytes per stream", each, float64(after.TotalAlloc-before.TotalAlloc)/streams)
				return each <= bound
			})
		})
	}
}
