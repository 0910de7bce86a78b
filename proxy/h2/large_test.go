package h2

import (
	"crypto/rand"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

// sendLong sends data in as many frames as it needs.
func (p *peer) sendLong(id uint32, data []byte) {
	for piece := range slices.Chunk(data, maxFrame) {
		p.Data(id, false, piece)
	}
}

// beginning returns the first frames of a message that is longer than nearWindow.
func beginning(frames int) []byte { return grpcMessage(1 << 20)[:frames*maxFrame] }

// A near client has one loan at a time, which is counted, and which isn't for a watch.
func TestOneStreamBorrows(t *testing.T) {
	long := beginning(2)
	for _, side := range []string{"request", "response"} {
		t.Run(side, func(t *testing.T) {
			testnet.Simulate(t, func(t *testing.T) {
				m := startMember(t, behave(func(p *peer, id uint32) {
					p.window(0, 1<<20)
					if side == "response" {
						p.begin(id)
						p.sendLong(id, long)
					}
				}))
				m.armed.Store(true)
				r := startRig(t, m.url)
				c := dialRig(t, r.addr)
				c.window(0, 1<<20)
				go func() { _, _ = io.Copy(io.Discard, c.nc) }()
				open := func(path string) uint32 {
					id := c.open(path, true)
					testnet.Advance(10 * time.Millisecond)
					if side == "request" {
						c.sendLong(id, long)
					}
					return id
				}
				expect := func(after string, streams int64) {
					testnet.Advance(10 * time.Millisecond)
					if got := r.relay.Memory.Windows.Load(); got != streams*(nearWindow-streamWindow) {
						t.Errorf("after %s, %d bytes are granted, want those of %d streams", after, got, streams)
					}
				}
				open(pathWatch)
				expect("a watch", 0)
				id := open(pathRange)
				expect("the first call", 1)
				open(pathRange)
				expect("the second call", 1)
				c.reset(id, http2.ErrCodeCancel)
				expect("the end of the first call", 0)
				open(pathRange)
				expect("the third call", 1)
				c.nc.Close()
				expect("the client has left", 0)
			})
		})
	}
}

// A response keeps that place until its client has read it, even if the member has ended it.
func TestUnreadResponseStaysTheBorrower(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		var calls atomic.Int64
		m := startMember(t, behave(func(p *peer, id uint32) {
			p.begin(id)
			p.sendLong(id, beginning(2))
			if calls.Add(1) == 1 {
				p.sendLong(id, make([]byte, 4*maxFrame)) // more than the client's window
				_ = p.fr.WriteData(id, true, nil)
			}
		}))
		m.armed.Store(true)
		r := startRig(t, m.url)
		c := dialRig(t, r.addr)
		c.window(0, 1<<20)
		go func() { _, _ = io.Copy(io.Discard, c.nc) }()
		borrows := func() bool {
			c.open(pathRange, false)
			testnet.Advance(10 * time.Millisecond)
			return r.relay.Memory.Windows.Load() > 0
		}
		unread := c.open(pathRange, false)
		testnet.Advance(10 * time.Millisecond)
		if borrows() {
			t.Error("a second response has a loan")
		}
		c.window(unread, 1<<20)
		testnet.Advance(10 * time.Millisecond)
		if !borrows() {
			t.Error("the place isn't free after the client has read the response")
		}
	})
}

// A client's other calls can use all of its connection window that stalled requests don't hold.
func TestWindowBesideStalledRequests(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		r := startRig(t, startShut(t, func(*peer, uint32) {}).url)
		c := dialRig(t, r.addr)
		send := func() uint32 {
			id := c.open(pathPut, true)
			testnet.Advance(10 * time.Millisecond)
			c.sendLong(id, make([]byte, streamWindow-messagePrefix))
			return id
		}
		for range 5 { // less than half of the window, so it isn't returned yet
			c.reset(send(), http2.ErrCodeCancel)
		}
		const stalled = clientWindow/streamWindow - 1
		for range stalled {
			send()
		}
		c.open(pathRange, false)
		wait.Until(t, "the member has all calls", func() bool { return memberStreams(r.relay) == stalled+1 })
	})
}

// Long requests arrive unchanged when they are sent again, although others reuse replay buffers and queues meanwhile.
func TestReplayWithReusedBuffers(t *testing.T) {
	var refused sync.Map
	echoSecondAttempt := func(_ *fakeMember, p *peer) {
		p.window(0, 1<<30)
		got := map[uint32][]byte{}
		for fr := p.next(); fr != nil; fr = p.next() {
			f, ok := fr.(*http2.DataFrame)
			if !ok {
				continue
			}
			id := f.StreamID
			got[id] = append(got[id], f.Data()...)
			if !f.StreamEnded() {
				p.window(id, f.Length)
			} else if _, isSecond := refused.LoadOrStore(string(got[id]), true); !isSecond {
				p.reset(id, http2.ErrCodeRefusedStream)
			} else {
				p.begin(id)
				p.sendLong(id, got[id])
				p.Headers(id, true, "grpc-status", "0")
			}
		}
	}
	narrow := first(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 10000})
	r := startRig(t, startMember(t, echoSecondAttempt, narrow).url, startMember(t, echoSecondAttempt, narrow).url)
	var all sync.WaitGroup
	for range 8 {
		c := dialRig(t, r.addr)
		c.window(0, 1<<30)
		all.Go(func() {
			for size := 15000; size < replayLimit; size += 5000 {
				body := make([]byte, messagePrefix+size)
				_, _ = rand.Read(body[messagePrefix:])
				id := c.open(pathPut, true)
				c.sendLong(id, body[messagePrefix:])
				c.Data(id, true, nil)
				if o := c.wait(id); o.text != string(body) {
					t.Errorf("sent %d bytes, got %d other ones with %v", len(body), o.data, o.fields)
				}
			}
		})
	}
	all.Wait()
	wait.Until(t, "no memory is counted", func() bool { return r.relay.Memory.Used() == 0 })
}
