package h2

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// transfer is one long message on a link.
type transfer struct {
	link
	from, to *halfStream
	unsent   []byte
}

// startTransfer opens a call of a new client, which takes this many bytes without delay.
func (l link) startTransfer(path string, message []byte, takes int) *transfer {
	return l.startTransferTo(l.newClient(), path, message, takes)
}

func (l link) startTransferTo(client *conn, path string, message []byte, takes int) *transfer {
	client.clientConn = &clientConn{conn: client}
	from := l.open(client, path)
	to := &from.s.client
	to.start(from.s, client, from.id)
	to.peer, to.win, client.sendWin = from, int64(takes), 1<<30
	return &transfer{l, from, to, message}
}

// roundTrip lets the member send what its window allows. After the last byte, the member's half ends.
func (x *transfer) roundTrip() {
	for allowed := min(int(x.from.left), len(x.unsent)); allowed > 0; {
		frame := x.unsent[:min(allowed, maxFrame)]
		x.unsent, allowed = x.unsent[len(frame):], allowed-len(frame)
		if err := x.from.received(int64(len(frame))); err != nil {
			x.t.Fatal(err)
		}
		x.from.message.read(frame)
		x.conn.trip.min = x.trip  // regardless of what was measured
		x.from.use.limited = true // as on an idle machine
		if done := x.to.send(frame, false); done > 0 {
			x.from.consumed(int64(done), done == len(frame))
		}
		x.out, x.to.c.out = x.out[:0], x.to.c.out[:0]
	}
	if len(x.unsent) == 0 && !x.from.detached {
		x.from.detach()
	}
}

// read lets the client take up to n more bytes.
func (x *transfer) read(n int) {
	c := x.to.c
	x.to.win += int64(n)
	x.to.markReady()
	for len(c.ready) > 0 {
		c.produce()
		for _, cr := range c.credits {
			cr.from.consumed(int64(cr.n), cr.dry)
		}
		c.out, c.credits = c.out[:0], nil
	}
}

func (x *transfer) end() {
	if !x.from.detached {
		x.from.detach()
	}
	x.to.detach()
}

// tripsOfQuickReader returns how many round trips a client needs that takes 64 KiB every 100 µs.
func (l link) tripsOfQuickReader(path string, message []byte) (trips int) {
	x := l.startTransfer(path, message, streamWindow)
	defer x.end()
	for ; len(x.unsent) > 0; trips++ {
		x.roundTrip()
		for x.to.q.Len() > 0 {
			time.Sleep(100 * time.Microsecond)
			x.read(streamWindow)
		}
		x.to.win = streamWindow
		time.Sleep(l.trip)
	}
	return trips
}

func waitingFor(crowd []*transfer) (n int) {
	for _, x := range crowd {
		n += x.to.q.Len()
	}
	return n
}

// What waits for frozen clients stays within the limits, whenever they start and however long their responses are. Beside
// those that have read little, a quick reader needs one more round trip.
func TestFrozenClients(t *testing.T) {
	const clients = 100
	for _, test := range []struct {
		path        string
		size, takes int
		atOnce      bool
		limit       int
	}{
		{pathRange, 8_000_000, streamWindow, false, freeBacklog},
		{pathRange, 8_000_000, streamWindow, true, freeBacklog},
		{pathRange, 1_000_000, streamWindow, false, freeBacklog},
		{pathWatch, 8_000_000, streamWindow, true, freeBacklog},
		{pathSnapshot, 20_000_000, streamWindow, true, freeBacklog},
		{pathRange, 8_000_000, 1_000_000, false, maxBacklog},
		{pathRange, 8_000_000, 1_000_000, true, maxBacklog},
	} {
		for _, trip := range []time.Duration{5 * time.Millisecond, 200 * time.Millisecond} {
			t.Run(fmt.Sprintf("%+v at %v", test, trip), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l, message, list := newLink(t, trip), grpcMessage(test.size), grpcMessage(8_000_000)
					alone := l.tripsOfQuickReader(pathRange, list)

					var crowd []*transfer
					for round := range clients + 10 {
						for len(crowd) < clients && (test.atOnce || len(crowd) == round) {
							crowd = append(crowd, l.startTransfer(test.path, message, test.takes))
						}
						for _, x := range crowd {
							x.roundTrip()
						}
					}
					// Credits are given for a quarter of a window at a time, and only count from then on.
					if n := waitingFor(crowd); n > test.limit*5/4+clients*nearWindow {
						t.Errorf("%d MiB wait for the clients", n>>20)
					}
					if beside := l.tripsOfQuickReader(pathRange, list); test.takes == streamWindow && beside > alone+1 {
						t.Errorf("a quick reader needs %d round trips instead of %d", beside, alone)
					}

					for _, x := range crowd {
						x.end()
					}
					if used := l.r.Memory.Used(); used != 0 {
						t.Errorf("%d bytes are still counted", used)
					}
				})
			})
		}
	}
}

// Slow readers all get their responses, and only use the reserve for quick readers if the round trip is so long
// that they need larger windows.
func TestSlowReadersOfFarMember(t *testing.T) {
	for trip, limit := range map[time.Duration]int64{farTrip: freeBacklog, 400 * time.Millisecond: maxBacklog} {
		synctest.Test(t, func(t *testing.T) {
			const clients, step = 70, 20 * time.Millisecond
			l, message := newLink(t, trip), grpcMessage(4_000_000)
			var crowd []*transfer
			for range clients {
				crowd = append(crowd, l.startTransfer(pathRange, message, streamWindow))
			}

			for elapsed := time.Duration(0); elapsed < 20*time.Second; elapsed += step {
				for _, x := range crowd {
					if elapsed%trip == 0 {
						x.roundTrip()
					}
					x.read(int(min(maxFrame, streamWindow-x.to.win))) // 800 KiB a second
				}
				time.Sleep(step)
				if backlog := l.r.Memory.Backlog.Load(); backlog > limit*5/4 {
					t.Fatalf("at %v, the backlog is %d MiB after %v", trip, backlog>>20, elapsed)
				}
			}
			for _, x := range crowd {
				if rest := len(x.unsent) + x.to.q.Len(); rest > 0 {
					t.Fatalf("at %v, a client still lacks %d bytes", trip, rest)
				}
			}
		})
	}
}

// Law 11: a few clients that read the beginning of their responses quickly, and then pause them, leave room for others.
func TestPausedStreams(t *testing.T) {
	for _, test := range []struct{ clients, streams int }{{1, 30}, {6, 1}, {6, 5}} {
		synctest.Test(t, func(t *testing.T) {
			l, snapshot, list := newLink(t, 2*farTrip), grpcMessage(20_000_000), grpcMessage(8_000_000)
			alone := l.tripsOfQuickReader(pathRange, list)
			for range test.clients {
				greedy := l.newClient()
				for range test.streams {
					x := l.startTransferTo(greedy, pathSnapshot, snapshot, 1_000_000)
					for range 10 {
						x.roundTrip()
					}
				}
			}
			if beside := l.tripsOfQuickReader(pathRange, list); beside > alone+3 { // with nearWindow, it would need 30
				t.Errorf("%+v: another client needs %d round trips instead of %d", test, beside, alone)
			}
		})
	}
}

// A long message of a watch gets its loan beside frozen clients, although the window of a watch would only double.
func TestWatchCatchesUpBesideFrozenClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, events := newLink(t, farTrip), grpcMessage(8_000_000)
		alone := l.tripsOfQuickReader(pathWatch, events)
		l.r.Memory.WatchBacklog.Add(freeBacklog)
		if beside := l.tripsOfQuickReader(pathWatch, events); beside > alone+1 {
			t.Errorf("the watch needs %d round trips instead of %d", beside, alone)
		}
	})
}

// Watchers that have read quickly, and then lag, don't slow down a list.
func TestListBesideLaggingWatchers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, message := newLink(t, 2*farTrip), grpcMessage(8_000_000)
		alone := l.tripsOfQuickReader(pathRange, message)
		for range 30 {
			x := l.startTransfer(pathWatch, message, 1_000_000)
			for range 10 {
				x.roundTrip()
			}
		}
		if beside := l.tripsOfQuickReader(pathRange, message); beside > alone {
			t.Errorf("a list needs %d round trips instead of %d", beside, alone)
		}
	})
}

// Law 9: watchers whose windows have grown in bursts, and are now full, don't slow down a new watcher. What waits for them
// stays within the budgets, however many they are.
func TestWatchBesideLaggingWatchers(t *testing.T) {
	const budgets = 128<<20 + maxBacklog // of Memory.Watches and Memory.WatchBacklog
	for _, laggards := range []int{50, 300} {
		synctest.Test(t, func(t *testing.T) {
			l, events := newLink(t, 2*farTrip), grpcMessage(8_000_000)
			burst := slices.Repeat(grpcMessage(100_000), 400)
			alone := l.tripsOfQuickReader(pathWatch, events)

			var crowd []*transfer
			for range laggards {
				x := l.startTransfer(pathWatch, burst, 1<<30)
				for range 6 { // the window doubles each time
					x.roundTrip()
				}
				crowd = append(crowd, x)
			}
			for _, x := range crowd {
				x.to.win = 0
				x.roundTrip()
			}

			if n := waitingFor(crowd); n < maxBacklog || n > budgets+laggards*nearWindow {
				t.Errorf("%d MiB wait for %d watchers", n>>20, laggards)
			}
			if beside := l.tripsOfQuickReader(pathWatch, events); beside > alone+1 {
				t.Errorf("beside %d watchers, a new one needs %d round trips instead of %d", laggards, beside, alone)
			}
		})
	}
}

// A watch may be idle for days after a long message.
func TestRepaidLoanLeavesBacklog(t *testing.T) {
	l := newLink(t, farTrip)
	l.send(l.open(l.newClient(), pathWatch), 1, 8_000_000)
	if n := l.r.Memory.WatchBacklog.Load(); n != 0 {
		t.Errorf("%d bytes are still counted", n)
	}
}

// A quick client that is alone gets several lists at once, nearly as quickly as one.
func TestParallelListsOfOneClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, message := newLink(t, 4*farTrip), grpcMessage(8_000_000)
		client, alone := l.newClient(), l.tripsOfQuickReader(pathRange, message)
		var lists []*transfer
		for range 8 {
			lists = append(lists, l.startTransferTo(client, pathRange, message, 1<<30))
		}

		trips := 0
		for ; slices.ContainsFunc(lists, func(x *transfer) bool { return len(x.unsent) > 0 }); trips++ {
			for _, x := range lists {
				x.roundTrip()
			}
		}
		if trips > alone+2 {
			t.Errorf("eight lists need %d round trips, and one needs %d", trips, alone)
		}
	})
}
