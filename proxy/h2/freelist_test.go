package h2

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/net/http2"

	"etcdops/scripts/testkit/wait"
)

// The first byte of a message tells a moodyMember how to respond.
const (
	moodEcho = iota
	moodEarly
	moodReset
	moodRefuse
	moodSilence
	moodGoAway
	moodGone
	moods
)

// moodyMember responds with the request's own data. If the message's first byte asks for it,
// moodyMember responds early, resets the stream, never responds, or closes the connection.
func moodyMember(_ *fakeMember, p *peer) {
	p.window(0, 1<<30)
	got := map[uint32][]byte{}
	for fr := p.next(); fr != nil; fr = p.next() {
		f, ok := fr.(*http2.DataFrame)
		if !ok {
			continue
		}
		id := f.StreamID
		before := len(got[id])
		got[id] = append(got[id], f.Data()...)
		all := got[id]
		if len(all) < 6 {
			continue
		}
		if mood := all[5]; before < 6 && mood == moodEarly {
			p.Headers(id, true, ":status", "200", "content-type", "application/grpc", "grpc-status", "9")
		}
		if !f.StreamEnded() {
			if len(f.Data()) > 0 {
				p.window(id, uint32(len(f.Data())))
			}
			continue
		}
		delete(got, id)
		switch mood := all[5]; mood {
		case moodEarly, moodSilence:
		case moodReset, moodRefuse:
			code := http2.ErrCodeInternal
			if mood == moodRefuse && rand.IntN(2) == 0 {
				code = http2.ErrCodeRefusedStream
			}
			p.reset(id, code)
		case moodGone:
			if rand.IntN(20) == 0 {
				return
			}
			fallthrough
		default:
			p.Headers(id, false, ":status", "200", "content-type", "application/grpc")
			for rest := all; len(rest) > 0; {
				n := min(len(rest), 1+rand.IntN(16<<10))
				p.Data(id, false, rest[:n])
				rest = rest[n:]
			}
			p.Headers(id, true, "grpc-status", "0")
			if mood == moodGoAway && rand.IntN(20) == 0 {
				_ = p.WriteFrame(func(w *http2.Framer) error { return w.WriteGoAway(id, http2.ErrCodeNo, nil) })
			}
		}
	}
}

type moodyClient struct {
	*testClient
	sent   map[uint32][]byte
	came   map[uint32][]byte
	number *atomic.Uint64
	whole  int // number of responses that contained all of the request's data
}

// start sends a complete request, part of a request, or a request that it resets immediately.
func (c *moodyClient) start() {
	mood := byte(rand.IntN(moods))
	if rand.IntN(2) == 0 {
		mood = moodEcho
	}
	path := pathPut
	if rand.IntN(2) == 0 {
		path = pathRange
	}
	length := 14 + rand.IntN(500)
	if rand.IntN(20) == 0 {
		length += rand.IntN(100 << 10)
	}
	body := make([]byte, 5, length+8)
	binary.BigEndian.PutUint32(body[1:], uint32(length-5))
	body = append(body, mood)
	number := c.number.Add(1)
	for len(body) < length {
		body = binary.BigEndian.AppendUint64(body, number)
	}
	body = body[:length]
	id := c.nextID
	c.nextID += 2
	head := []string{
		":method", "POST", ":scheme", "http", ":path", path, ":authority", "x",
		"content-type", "application/grpc", "te", "trailers",
	}
	if rand.IntN(2) == 0 {
		head = append(head, "grpc-timeout", fmt.Sprintf("%dm", 1000+number))
	}
	c.Headers(id, false, head...)
	c.sent[id] = body
	leaves := mood == moodSilence || rand.IntN(10) == 0
	for rest := body; len(rest) > 0; {
		n := min(len(rest), 16<<10)
		if rand.IntN(3) == 0 {
			n = 1 + rand.IntN(n)
		}
		if leaves && rand.IntN(3) == 0 {
			break
		}
		c.Data(id, n == len(rest), rest[:n])
		rest = rest[n:]
	}
	if leaves {
		delete(c.sent, id)
		delete(c.came, id)
		c.reset(id, http2.ErrCodeCancel)
	}
}

func (c *moodyClient) hear() error {
	fr := c.next()
	if fr == nil {
		return fmt.Errorf("the connection was closed with %d open requests", len(c.sent))
	}
	id := fr.Header().StreamID
	sent, open := c.sent[id]
	switch f := fr.(type) {
	case *http2.DataFrame:
		n := uint32(len(f.Data()))
		c.window(0, n)
		if !open {
			return nil
		}
		c.window(id, n)
		c.came[id] = append(c.came[id], f.Data()...)
		if !bytes.HasPrefix(sent, c.came[id]) {
			return fmt.Errorf("stream %d with mood %d got another stream's response", id, sent[5])
		}
	case *http2.MetaHeadersFrame:
		if !open || !f.StreamEnded() {
			return nil
		}
		status := ""
		for _, field := range f.Fields {
			if field.Name == "grpc-status" {
				status = field.Value
			}
		}
		switch {
		case status == "0" && len(c.came[id]) != len(sent):
			return fmt.Errorf("stream %d: %d of %d bytes", id, len(c.came[id]), len(sent))
		case status == "0":
			c.whole++
		case sent[5] == moodEcho && status == "9":
			return fmt.Errorf("stream %d got another stream's status", id)
		}
		delete(c.sent, id)
		delete(c.came, id)
	case *http2.RSTStreamFrame:
		delete(c.sent, id)
		delete(c.came, id)
	case *http2.GoAwayFrame:
		return fmt.Errorf("disconnected: %v %s", f.ErrCode, f.DebugData())
	}
	return nil
}

// TestFreeList checks that requests get their own responses when they reuse each other's memory.
func TestFreeList(t *testing.T) {
	t.Parallel()
	const clients, requests, atOnce = 8, 400, 12
	rig := startRig(t, startMember(t, moodyMember).url, startMember(t, moodyMember).url)
	var number, whole atomic.Uint64
	var all sync.WaitGroup
	for range clients {
		c := &moodyClient{testClient: dialRig(t, rig.addr), sent: map[uint32][]byte{}, came: map[uint32][]byte{}, number: &number}
		c.window(0, 1<<20)
		all.Go(func() {
			for n := 0; n < requests || len(c.sent) > 0; {
				if n < requests && len(c.sent) < atOnce {
					n++
					c.start()
				} else if err := c.hear(); err != nil {
					t.Error(err)
					return
				}
			}
			whole.Add(uint64(c.whole))
		})
	}
	all.Wait()
	t.Logf("%d of %d responses were complete", whole.Load(), number.Load())
	if whole.Load() < number.Load()/2 {
		t.Error("too few complete responses")
	}
}

// heldBytes returns how many bytes an ended stream keeps alive. The caller must hold mu.
func (s *stream) heldBytes() int {
	n := len(s.path) + cap(s.data) + len(s.timeout)
	for _, f := range s.head {
		n += len(f.Name) + len(f.Value)
	}
	for _, hs := range []*halfStream{&s.client, &s.first} {
		n += hs.q.Cap()
		for _, f := range hs.trailers {
			n += len(f.Name) + len(f.Value)
		}
	}
	return n
}

// Free streams must not keep long headers or queues alive, because no limit counts this memory.
func TestFreeStreamsHoldLittle(t *testing.T) {
	t.Parallel()
	const streams, piece, pieces = 50, 15000, 4
	const maximum = freeData + 200
	m := startMember(t, func(_ *fakeMember, p *peer) {
		p.window(0, 1<<30)
		for fr := p.next(); fr != nil; fr = p.next() {
			if h, ok := fr.(*http2.MetaHeadersFrame); ok {
				p.Headers(h.StreamID, false, ":status", "200", "content-type", "application/grpc")
				for range pieces {
					p.Data(h.StreamID, false, make([]byte, piece))
				}
			}
		}
	})
	long := strings.Repeat("9", 32<<10)
	for _, c := range []struct{ name, field, value string }{
		{"queues", "other", "1"},
		{"a long deadline", "grpc-timeout", long},
		{"a long field", "other", long},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := startRig(t, m.url)
			client := dialRig(t, r.addr)
			cc := r.clientOf(client)
			r.stopChecking(cc)
			_ = client.fr.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0})
			client.openLongHeader("content-type", "application/grpc", c.field, "1")
			for range streams - 1 {
				client.openLongHeader("content-type", "application/grpc", c.field, c.value)
			}
			pongs := make(chan bool, 1)
			go func() {
				for f, err := client.Next(); err == nil; f, err = client.Next() {
					if ping, ok := f.(*http2.PingFrame); ok && ping.IsAck() {
						pongs <- true
					}
				}
			}()
			wait.Until(t, "all responses are queued", func() bool {
				cc.mu.Lock()
				defer cc.mu.Unlock()
				return cc.queued == streams*pieces*piece
			})
			held := 0
			cc.mu.Lock()
			for _, hs := range cc.streams {
				held += hs.s.heldBytes() - hs.q.Cap()
			}
			cc.mu.Unlock()
			if held > streams*maximum {
				t.Errorf("the streams hold %d bytes after the start of their responses", held)
			}
			for id := uint32(1); id < client.nextID; id += 2 {
				client.reset(id, http2.ErrCodeCancel)
			}
			_ = client.WriteFrame(func(w *http2.Framer) error { return w.WritePing(false, [8]byte{}) })
			wait.Receive(t, "the relay has handled the resets", pongs)
			wait.Until(t, "all streams have ended", func() bool {
				cc.mu.Lock()
				defer cc.mu.Unlock()
				return len(cc.streams) == 0
			})
			cc.mu.Lock()
			defer cc.mu.Unlock()
			held = 0
			for _, s := range cc.free {
				held += s.heldBytes()
			}
			if held > len(cc.free)*maximum {
				t.Errorf("%d free streams hold %d bytes", len(cc.free), held)
			}
		})
	}
}
