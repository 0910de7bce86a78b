package h2

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

// literal encodes a header list without HPACK's dynamic table.
func literal(fields ...string) []byte {
	var block bytes.Buffer
	e := hpack.NewEncoder(&block)
	for field := range slices.Chunk(fields, 2) {
		_ = e.WriteField(hpack.HeaderField{Name: field[0], Value: field[1], Sensitive: true})
	}
	return block.Bytes()
}

func requestHeadOf(path string, more ...string) []string {
	return append([]string{
		":method", "POST", ":scheme", "http", ":path", path, ":authority", "x",
		"content-type", "application/grpc", "te", "trailers",
	}, more...)
}

type seenRequest struct {
	fields    map[string]string
	sensitive []string // the fields that must not be indexed
	data      string
	ended     bool
}

// keeper is a member with large windows that records each request.
type keeper struct {
	*fakeMember
	got chan seenRequest
}

func startKeeper(t *testing.T) *keeper {
	k := &keeper{got: make(chan seenRequest, 100)}
	k.fakeMember = startMember(t, func(m *fakeMember, p *peer) {
		p.window(0, 1<<30)
		open := map[uint32]*seenRequest{}
		for fr := p.next(); fr != nil; fr = p.next() {
			id := fr.Header().StreamID
			switch f := fr.(type) {
			case *http2.MetaHeadersFrame:
				m.saw(f)
				s := &seenRequest{fields: map[string]string{}, ended: f.StreamEnded()}
				for _, h := range f.Fields {
					s.fields[h.Name] = h.Value
					if h.Sensitive {
						s.sensitive = append(s.sensitive, h.Name)
					}
				}
				open[id] = s
			case *http2.DataFrame:
				open[id].data += string(f.Data())
				open[id].ended = f.StreamEnded()
			}
			if s := open[id]; s != nil && s.ended {
				k.got <- *s
				p.respond(id)
				delete(open, id)
			}
		}
	}, first(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 20}))
	return k
}

// How a client splits its request into frames doesn't change the request.
func TestRequestFrames(t *testing.T) {
	head := func(c *testClient, id uint32, end bool, param http2.HeadersFrameParam, more ...string) {
		param.StreamID, param.BlockFragment, param.EndStream, param.EndHeaders = id, literal(requestHeadOf(pathPut, more...)...), end, true
		_ = c.fr.WriteHeaders(param)
	}
	for _, tc := range []struct {
		name string
		send func(c *testClient)
		data string
		x    string // expected value of the field x
	}{
		{"in one piece", func(c *testClient) {
			head(c, 1, false, http2.HeadersFrameParam{}, "x", "1")
			_ = c.fr.WriteData(1, true, []byte("data"))
		}, "data", "1"},
		{"CONTINUATION, some of them empty", func(c *testClient) {
			block := literal(requestHeadOf(pathPut, "x", "1")...)
			_ = c.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: 1})
			for _, b := range block {
				_ = c.fr.WriteContinuation(1, false, []byte{b})
				if b == block[3] {
					_ = c.fr.WriteContinuation(1, false, nil)
				}
			}
			_ = c.fr.WriteContinuation(1, true, nil)
			_ = c.fr.WriteData(1, true, []byte("data"))
		}, "data", "1"},
		{"CONTINUATION after END_STREAM", func(c *testClient) {
			block := literal(requestHeadOf(pathPut, "x", "1")...)
			_ = c.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, EndStream: true, BlockFragment: block[:5]})
			_ = c.fr.WriteContinuation(1, true, block[5:])
		}, "", "1"},
		{"padding", func(c *testClient) {
			head(c, 1, false, http2.HeadersFrameParam{PadLength: 200}, "x", "1")
			for _, part := range []string{"da", "", "ta"} {
				_ = c.fr.WriteDataPadded(1, false, []byte(part), make([]byte, 255))
			}
			_ = c.fr.WriteDataPadded(1, true, nil, make([]byte, 255))
		}, "data", "1"},
		{"more padding than fits into the windows", func(c *testClient) {
			head(c, 1, false, http2.HeadersFrameParam{}, "x", "1")
			for range 3 * streamWindow / 256 {
				_ = c.fr.WriteDataPadded(1, false, []byte("d"), make([]byte, 254))
				c.untilOpen(1, 256)
			}
			_ = c.fr.WriteData(1, true, nil)
		}, strings.Repeat("d", 3*streamWindow/256), "1"},
		{"priority", func(c *testClient) {
			prio := http2.PriorityParam{StreamDep: 99, Exclusive: true, Weight: 255}
			_ = c.fr.WritePriority(1, prio)
			head(c, 1, false, http2.HeadersFrameParam{Priority: prio, PadLength: 3}, "x", "1")
			_ = c.fr.WritePriority(1, prio)
			_ = c.fr.WriteData(1, true, []byte("data"))
			_ = c.fr.WritePriority(1, prio)
			_ = c.fr.WritePriority(101, prio)
		}, "data", "1"},
		{"trailers", func(c *testClient) {
			head(c, 1, false, http2.HeadersFrameParam{}, "x", "1")
			_ = c.fr.WriteData(1, false, []byte("data"))
			_ = c.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, EndStream: true, EndHeaders: true, BlockFragment: literal("x-late", "2")})
		}, "data", "1"},
		{"unknown frames, flags and settings", func(c *testClient) {
			_ = c.fr.WriteRawFrame(0xfa, 0xff, 0, []byte("what?"))
			_ = c.fr.WriteSettings(http2.Setting{ID: 0xfafa, Val: 7})
			head(c, 1, false, http2.HeadersFrameParam{}, "x", "1")
			_ = c.fr.WriteRawFrame(0xfa, 0xff, 1, []byte("what?"))
			_ = c.fr.WriteRawFrame(http2.FrameData, 0xf0|http2.FlagDataEndStream, 1, []byte("data"))
		}, "data", "1"},
		{"GOAWAY from the client", func(c *testClient) {
			_ = c.fr.WriteGoAway(0, http2.ErrCodeNo, nil)
			head(c, 1, false, http2.HeadersFrameParam{}, "x", "1")
			_ = c.fr.WriteGoAway(0, http2.ErrCodeNo, nil)
			_ = c.fr.WriteData(1, true, []byte("data"))
		}, "data", "1"},
		{"the highest stream ID", func(c *testClient) {
			c.nextID = maxStreamID
			head(c, maxStreamID, true, http2.HeadersFrameParam{}, "x", "1")
		}, "", "1"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			k := startKeeper(t)
			r := startRig(t, k.url)
			c := dialRig(t, r.addr)
			c.nextID = 1
			tc.send(c)
			if o := c.wait(c.nextID); o.fields["grpc-status"] != "0" {
				t.Fatalf("got %+v", o)
			}
			if got := wait.Receive(t, "the request", k.got); got.fields["x"] != tc.x || got.data != tc.data || !got.ended {
				t.Errorf("the member got %+v", got)
			}
			checkWindows(t, r)
		})
	}
}

// Only CONTINUATION frames may follow an incomplete header block (RFC 9113 section 6.2).
func TestInterruptedHeaderBlock(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		c := dialRig(t, startRig(t).addr)
		c.raw(rawFrame(http2.FrameHeaders, 0, 1, 0x83) + rawFrame(http2.FramePing, 0, 0, make([]byte, 8)...))
		if f, ok := c.next().(*http2.GoAwayFrame); !ok || f.ErrCode != http2.ErrCodeProtocol {
			t.Errorf("got %v", f)
		}
	})
}

// untilOpen reads until the windows of a stream allow n bytes. It drops all frames except
// WINDOW_UPDATE, so the response must not have begun.
func (c *testClient) untilOpen(id uint32, n int64) {
	if c.windows == nil {
		c.windows = map[uint32]int64{0: initWindow, id: initWindow}
	}
	c.windows[0] -= n
	c.windows[id] -= n
	for c.windows[0] < n || c.windows[id] < n {
		f, err := c.Next()
		if err != nil {
			c.t.Fatal(err)
		}
		if w, ok := f.(*http2.WindowUpdateFrame); ok {
			c.windows[w.StreamID] += int64(w.Increment)
		}
	}
}

// How a member splits its response into frames doesn't change the response.
func TestResponseFrames(t *testing.T) {
	begin := func(p *peer, id uint32) {
		p.Headers(id, false, ":status", "200", "content-type", "application/grpc")
	}
	end := func(p *peer, id uint32) { p.Headers(id, true, "grpc-status", "0", "x-late", "2") }
	long := strings.Repeat("long ", 12<<10)
	for _, tc := range []struct {
		name    string
		respond func(p *peer, id uint32)
		data    int
		blocks  string // status or first trailer name of each header block
		x       string
	}{
		{"in one piece", func(p *peer, id uint32) { begin(p, id); p.Data(id, false, []byte("data")); end(p, id) }, 4, "200 grpc-status", ""},
		{"trailers only", func(p *peer, id uint32) {
			p.Headers(id, true, ":status", "200", "content-type", "application/grpc", "grpc-status", "0")
		}, 0, "200", ""},
		{"informational responses", func(p *peer, id uint32) {
			p.Headers(id, false, ":status", "100")
			p.Headers(id, false, ":status", "103", "link", "a")
			begin(p, id)
			end(p, id)
		}, 0, "100 103 200 grpc-status", ""},
		{"an informational response and trailers only", func(p *peer, id uint32) {
			p.Headers(id, false, ":status", "103")
			p.Headers(id, true, ":status", "200", "content-type", "application/grpc", "grpc-status", "0")
		}, 0, "103 200", ""},
		{"CONTINUATION, and split again", func(p *peer, id uint32) {
			p.WriteHeaders(http2.HeadersFrameParam{StreamID: id}, 7000, ":status", "200", "content-type", "application/grpc", "x", long)
			p.Data(id, false, []byte("data"))
			p.WriteHeaders(http2.HeadersFrameParam{StreamID: id, EndStream: true}, 7000, "grpc-status", "0")
		}, 4, "200 grpc-status", long},
		{"padding", func(p *peer, id uint32) {
			p.WriteHeaders(http2.HeadersFrameParam{StreamID: id, PadLength: 99}, 0, ":status", "200", "content-type", "application/grpc")
			for range 2 * streamWindow / 256 {
				_ = p.fr.WriteDataPadded(id, false, []byte("d"), make([]byte, 100))
			}
			p.WriteHeaders(http2.HeadersFrameParam{StreamID: id, PadLength: 99, EndStream: true}, 0, "grpc-status", "0")
		}, 2 * streamWindow / 256, "200 grpc-status", ""},
		{"priority and unknown frames", func(p *peer, id uint32) {
			prio := http2.PriorityParam{StreamDep: 99, Weight: 7}
			_ = p.fr.WritePriority(id, prio)
			p.WriteHeaders(http2.HeadersFrameParam{StreamID: id, Priority: prio}, 0, ":status", "200", "content-type", "application/grpc")
			_ = p.fr.WriteRawFrame(0xfa, 0xff, id, []byte("what?"))
			_ = p.fr.WriteSettings(http2.Setting{ID: 0xfafa, Val: 7})
			end(p, id)
		}, 0, "200 grpc-status", ""},
		{"an empty DATA at the end", func(p *peer, id uint32) {
			begin(p, id)
			p.Data(id, false, []byte("data"))
			p.Data(id, true, nil)
		}, 4, "200", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			m := startMember(t, behave(tc.respond))
			m.armed.Store(true)
			c := dialRig(t, startRig(t, m.url).addr)
			id := c.open(pathRange, false)
			var blocks []string
			data, x, ended := 0, "", false
			for !ended {
				switch f := c.next().(type) {
				case *http2.MetaHeadersFrame:
					blocks = append(blocks, f.PseudoValue("status"))
					if blocks[len(blocks)-1] == "" {
						blocks[len(blocks)-1] = f.Fields[0].Name
					}
					x += valueOf(f.Fields, "x")
					ended = f.StreamEnded()
				case *http2.DataFrame:
					data += len(f.Data())
					ended = f.StreamEnded()
				default:
					t.Fatalf("got %v for stream %d", f, id)
				}
			}
			if strings.Join(blocks, " ") != tc.blocks || data != tc.data || x != tc.x {
				t.Errorf("got %v, %d bytes, x of %d", blocks, data, len(x))
			}
			if o := c.wait(c.open(pathWatch, false)); o.gone {
				t.Errorf("the next request got %+v", o)
			}
		})
	}
}

// Secrets, and values that differ in each request, are never added to a member's HPACK table.
func TestNeverIndexed(t *testing.T) {
	k := startKeeper(t)
	c := dialRig(t, startRig(t, k.url).addr)
	for n := range 3 {
		c.wait(c.open(pathPut, false, "authorization", "secret", "token", "secret", "grpc-timeout", fmt.Sprint(n, "S"), "content-length", "5", "x", "1"))
		got := <-k.got
		slices.Sort(got.sensitive)
		if fmt.Sprint(got.sensitive) != "[authorization content-length grpc-timeout token]" || got.fields["token"] != "secret" {
			t.Errorf("request %d: %v of %v are never indexed", n, got.sensitive, got.fields)
		}
	}
}
