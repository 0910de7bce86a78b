package h2

import (
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"etcdops/proxy/director"
	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

// bigResponse responds to each Range call with n bytes, and respects the windows.
func bigResponse(n int) func(m *fakeMember, p *peer) {
	return func(m *fakeMember, p *peer) {
		zeros := make([]byte, maxFrame)
		left, window, conn := map[uint32]int{}, map[uint32]int64{}, int64(initWindow)
		for {
			f, err := p.Next()
			if err != nil {
				return
			}
			switch f := f.(type) {
			case *http2.WindowUpdateFrame:
				if f.StreamID == 0 {
					conn += int64(f.Increment)
				} else {
					window[f.StreamID] += int64(f.Increment)
				}
			case *http2.MetaHeadersFrame:
				m.saw(f)
				left[f.StreamID], window[f.StreamID] = 0, initWindow
				if f.PseudoValue("path") == pathRange {
					left[f.StreamID] = n
				}
				p.Headers(f.StreamID, false, ":status", "200", "content-type", "application/grpc")
			}
			for id := range left {
				for k := int64(1); k > 0 && left[id] > 0; {
					if k = min(int64(left[id]), maxFrame, conn, window[id]); k > 0 {
						p.Data(id, false, zeros[:k])
						left[id] -= int(k)
						conn -= k
						window[id] -= k
					}
				}
				if left[id] == 0 {
					p.Headers(id, true, "grpc-status", "0")
					delete(left, id)
				}
			}
		}
	}
}

func TestDrainKeepsResponseComplete(t *testing.T) {
	t.Parallel()
	for name, n := range map[string]int{"larger than the kernel's buffers": 12 << 20, "within the kernel's buffers": 1500 << 10} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startRig(t, startMember(t, bigResponse(n)).url)
			c := dialRig(t, r.addr)
			_ = c.nc.(deadlineConn).Conn.(*net.TCPConn).SetReadBuffer(32 << 10)
			_ = c.fr.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30})
			c.window(0, 1<<30)
			id := c.open(pathRange, false)
			wait.Until(t, "the response has begun", func() bool {
				list := r.relay.clientConnList()
				if len(list) == 0 {
					return false
				}
				list[0].mu.Lock()
				defer list[0].mu.Unlock()
				return list[0].given > 100<<10
			})
			r.relay.Drain()
			got := 0
			for {
				switch f := c.next().(type) {
				case nil:
					t.Fatalf("the connection was closed after %d of %d bytes", got, n)
				case *http2.DataFrame:
					got += len(f.Data())
					c.window(0, uint32(len(f.Data()))) // if this arrives after the relay has closed the connection, the kernel sends RST
				case *http2.MetaHeadersFrame:
					if f.StreamID == id && f.StreamEnded() {
						if got != n || f.PseudoValue("status") != "" {
							t.Fatalf("%d of %d bytes", got, n)
						}
						return
					}
				}
			}
		})
	}
}

// A client that connects during a drain is served, and then gets GOAWAY.
func TestDrainServesNewClient(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		m := startMember(t, behave(nil))
		r := startRig(t, m.url)
		r.relay.Drain()
		c := dialRig(t, r.addr)
		put := c.open(pathPut, true)
		var goaways []uint32
		answered := false
		for f := c.next(); f != nil; f = c.next() {
			switch f := f.(type) {
			case *http2.GoAwayFrame:
				goaways = append(goaways, f.LastStreamID)
			case *http2.MetaHeadersFrame:
				answered = answered || f.StreamID == put
				if f.StreamEnded() {
					c.Data(put, true, nil)
				}
			}
		}
		if !answered || len(goaways) != 2 || goaways[0] != maxStreamID || goaways[1] != put {
			t.Fatalf("answered %v, GOAWAY %v", answered, goaways)
		}
		mute := dialRig(t, r.addr) // sends no request
		for f := mute.next(); f != nil; f = mute.next() {
			if _, ok := f.(*http2.GoAwayFrame); ok {
				return
			}
		}
		t.Fatal("the connection was closed without a GOAWAY")
	})
}

type heldConn struct {
	net.Conn
	entered, leave chan struct{}
}

func (h *heldConn) NetConn() net.Conn { return h.Conn }

func (h *heldConn) Write(p []byte) (int, error) {
	if h.entered != nil {
		close(h.entered)
		h.entered = nil
		<-h.leave
	}
	return h.Conn.Write(p)
}

// finish must not close the connection while another goroutine is writing the output.
func TestFinishWaitsForTheFlusher(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	nc, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	far, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	s := socket.New(nc, nil)
	entered := make(chan struct{})
	h := &heldConn{Conn: s, entered: entered, leave: make(chan struct{})}
	c := newConn(&Relay{RelayOptions: director.RelayOptions{Memory: &policy.Memory{}}}, h, clientWindow)
	s.NonBlocking(0, c.onDrain)
	c.mu.Lock()
	c.out = append(c.out, "the last frame"...)
	c.mu.Unlock()
	go c.onDrain()
	<-entered
	c.finish()
	close(h.leave)
	_ = far.SetReadDeadline(time.Now().Add(testTimeout))
	if got, err := io.ReadAll(far); string(got) != "the last frame" {
		t.Fatalf("got %q, %v", got, err)
	}
}

// Streams above the final GOAWAY are refused, and don't affect other streams.
func TestOnlyLateStreamIsRefused(t *testing.T) {
	m := startMember(t, behave(nil))
	r := startRig(t, m.url)
	c := dialRig(t, r.addr)
	watch := c.open(pathWatch, true)
	wait.Until(t, "the watch has arrived", func() bool { return m.count(pathWatch) == 1 })
	r.relay.Drain()
	for n := 0; n < 2; {
		if _, ok := c.next().(*http2.GoAwayFrame); ok {
			n++
		}
	}
	if o := c.wait(c.open(pathPut, false)); !o.wasRST || o.reset != http2.ErrCodeRefusedStream { // HEADERS and DATA
		t.Fatalf("got %+v", o)
	}
	go r.relay.Abort("stopping")
	if o := c.wait(watch); o.fields["grpc-message"] != "stopping" {
		t.Fatalf("the watch ended with %+v", o)
	}
	if m.count(pathPut) != 0 {
		t.Fatal("a refused request has reached the member")
	}
}

// Frames that a client sent before it saw our RST_STREAM are ignored.
func TestLateTrailersAreIgnored(t *testing.T) {
	m := startMember(t, behave(nil))
	r := startRig(t, m.url)
	r.relay.ReadOnly = true
	c := dialRig(t, r.addr)
	id := c.open(pathPut, true)
	c.wait(id)
	c.Data(id, false, []byte("late"))
	c.Headers(id, true, "x-trailer", "1")
	if o := c.wait(c.open(pathPut, false)); o.fields["grpc-status"] != "12" {
		t.Fatalf("the next request got %+v", o)
	}
}

func TestPercentEncode(t *testing.T) {
	if got := percentEncode("a%b\nü"); got != "a%25b%0A%C3%BC" {
		t.Fatalf("got %s", got)
	}
}
