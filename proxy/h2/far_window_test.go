package h2

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"etcdops/proxy/director"
	"etcdops/proxy/policy"
)

const farTrip = 40 * time.Millisecond

// grpcMessage returns a message of that many zeros, with its prefix.
func grpcMessage(size int) []byte {
	p := make([]byte, messagePrefix+size)
	binary.BigEndian.PutUint32(p[1:], uint32(size))
	return p
}

// link is a member connection without a network, whose sender uses each credit one round trip after it was given.
type link struct {
	t    *testing.T
	trip time.Duration
	*conn
	isBusy bool // every credit is used much later than the shortest round trip
}

func newLink(t *testing.T, trip time.Duration) link {
	r := &Relay{RelayOptions: director.RelayOptions{Memory: &policy.Memory{}}}
	c := newConn(r, nil, memberWindow)
	c.trip.pinged = trip
	return link{t: t, trip: trip, conn: c}
}

func (l link) newClient() *conn { return newConn(l.r, nil, clientWindow) }

// open returns the member's half of a new call.
func (l link) open(client *conn, path string) *halfStream {
	hs := &halfStream{}
	hs.start(&stream{client: halfStream{c: client}, call: policy.CallOf(path)}, l.conn, l.nextID)
	l.nextID += 2
	return hs
}

// send passes count messages to a client that reads at once, and returns how many round trips they took.
func (l link) send(hs *halfStream, count, size int) (trips int) {
	message := grpcMessage(size)
	var unsent []byte
	for ; count > 0 || len(unsent) > 0; trips++ {
		if hs.left == 0 {
			l.t.Fatal("the window stays closed")
		}
		for allowed := int(hs.left); allowed > 0 && (count > 0 || len(unsent) > 0); {
			if len(unsent) == 0 {
				unsent, count = message, count-1
			}
			n := min(allowed, len(unsent), maxFrame)
			if err := hs.received(int64(n)); err != nil {
				l.t.Fatal(err)
			}
			hs.message.read(unsent[:n])
			l.conn.trip.min = l.trip // regardless of what was measured
			hs.use.limited = hs.use.limited && !l.isBusy
			hs.consumed(int64(n), true)
			unsent, allowed = unsent[n:], allowed-n
		}
		l.out = l.out[:0]
	}
	return trips
}

// Idle watches don't slow other calls down, whatever they have once received, and each of their grants stays counted.
func TestIdleWatchesLeaveWindowsForOthers(t *testing.T) {
	for _, burst := range []struct {
		name                 string
		watches, count, size int
	}{
		{"one small batch", 100, 1, 400_000},
		{"one large batch", 100, 1, 20_000_000},
		{"many events", 100, 2000, 10_000},
		{"many watches", 5000, 20, 10_000},
	} {
		t.Run(burst.name, func(t *testing.T) {
			l := newLink(t, farTrip)
			measure := func(client *conn) (trips []int) {
				for _, call := range []struct {
					path        string
					count, size int
				}{{pathRange, 1, 20_000_000}, {pathRange, 1, 1_000_000}, {pathSnapshot, 640, 32 << 10}, {pathWatch, 1, 20_000_000}} {
					hs := l.open(client, call.path)
					trips = append(trips, l.send(hs, call.count, call.size))
					hs.detach()
				}
				return trips
			}
			alone := measure(l.newClient())
			if alone[0] > 4 || alone[1] > 2 {
				t.Errorf("without watches, the calls take %v round trips", alone)
			}

			var idle []*halfStream
			granted := int64(0)
			for range burst.watches {
				hs := l.open(l.newClient(), pathWatch)
				l.send(hs, burst.count, burst.size)
				idle, granted = append(idle, hs), granted+hs.left+hs.owed-streamWindow
			}
			memory := l.r.Memory
			if memory.Windows.Load() != granted || memory.Watches.Load() != granted || granted > 128<<20 {
				t.Errorf("the watches have %d bytes; %d are counted, %d of them for watches", granted, memory.Windows.Load(), memory.Watches.Load())
			}

			for name, client := range map[string]*conn{"a new client": l.newClient(), "a client with a watch": idle[0].s.client.c} {
				if beside := measure(client); !slices.EqualFunc(beside, alone, func(b, a int) bool { return b <= a }) {
					t.Errorf("%s needs %v round trips instead of %v", name, beside, alone)
				}
			}
			for _, hs := range idle {
				hs.detach()
			}
			if memory.Windows.Load() != 0 || memory.Watches.Load() != 0 {
				t.Errorf("%d bytes are still counted, %d of them for watches", memory.Windows.Load(), memory.Watches.Load())
			}
		})
	}
}

// A lone watch of small events reaches the largest window, and one client's watches leave room for those of another.
func TestWatchWindowsGrow(t *testing.T) {
	l := newLink(t, farTrip)
	greedy := l.newClient()
	for range 50 {
		l.send(l.open(greedy, pathWatch), 3000, 10_000)
	}
	hs := l.open(l.newClient(), pathWatch)
	if trips := l.send(hs, 3000, 10_000); hs.window != l.windowLimit(farTrip) || trips > 10 {
		t.Errorf("30 MB took %d round trips, and the window is %d", trips, hs.window)
	}
}

// A far snapshot is as fast on a busy machine, where no measurement shows that its window is too small. Other streams
// may pause, so they keep their windows, and so does a near snapshot.
func TestSnapshotWindowGrowsOnBusyMachine(t *testing.T) {
	for _, tc := range []struct {
		path  string
		trip  time.Duration
		grows bool
	}{
		{pathSnapshot, farTrip, true},
		{pathSnapshot, time.Microsecond, false},
		{pathWatch, farTrip, false},
	} {
		l := newLink(t, tc.trip)
		l.isBusy = true
		hs := l.open(l.newClient(), tc.path)
		trips := l.send(hs, 1000, 20_000)
		if grew := hs.window > streamWindow; grew != tc.grows || (grew && trips > 10) {
			t.Errorf("%s at %v: 20 MB took %d round trips, and the window is %d", tc.path, tc.trip, trips, hs.window)
		}
	}
}

// A stream that ends in the middle of a long message returns its loan. On a near link, only a unary call gets one,
// and no more than nearWindow, even if a busy member has made the connection's own measurement long.
func TestLoanOfUnfinishedMessage(t *testing.T) {
	for _, tc := range []struct {
		path string
		trip time.Duration
		want int64
	}{
		{pathRange, time.Microsecond, nearWindow},
		{pathWatch, time.Microsecond, streamWindow},
		{pathWatch, time.Second, maxStreamWindow},
	} {
		l := newLink(t, tc.trip)
		l.conn.trip.min = time.Second
		hs := l.open(l.newClient(), tc.path)
		_ = hs.received(streamWindow)
		hs.message.read(grpcMessage(2 * maxStreamWindow)[:streamWindow])
		hs.consumed(streamWindow, true)
		if hs.window != tc.want {
			t.Errorf("%+v: the window is %d", tc, hs.window)
		}
		hs.detach()
		if memory := l.r.Memory; memory.Windows.Load() != 0 || memory.Watches.Load() != 0 {
			t.Errorf("%+v: %d bytes are still counted, %d of them for watches", tc, memory.Windows.Load(), memory.Watches.Load())
		}
	}
}

// The rest of a message is known however the data is split into frames.
func TestMessageReader(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var data []byte
	var rests []int64 // after each byte
	for range 500 {
		size := random.IntN(2) * random.IntN(600)
		data = append(data, grpcMessage(size)...)
		rests = append(rests, make([]int64, messagePrefix-1)...)
		for rest := size; rest >= 0; rest-- {
			rests = append(rests, int64(rest))
		}
	}

	for _, longest := range []int{1, 7, 2000} {
		var r messageReader
		for at := 0; at < len(data); {
			end := min(len(data), at+1+random.IntN(longest))
			r.read(data[at:end])
			if r.rest != rests[end-1] {
				t.Fatalf("after %d bytes, the rest is %d instead of %d", end, r.rest, rests[end-1])
			}
			at = end
		}
	}
}
