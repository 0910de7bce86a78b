package h1

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"etcdops/proxy/director/probe"
	"etcdops/proxy/director/timers"
	"etcdops/scripts/testkit/testnet"
)

const (
	burstSize = 5 * dialsPerMillisecond
	getKey    = "GET /v2/keys/k HTTP/1.1\r\nHost: h\r\n\r\n"
)

// heldDials is a network on which each dial to one peer waits for its result from the test.
type heldDials struct {
	probe.Network
	from    *rig
	to      *peer
	begun   atomic.Int64
	results chan error
}

func (h *heldDials) Dial(ctx context.Context, network, address string, timeout time.Duration) (net.Conn, error) {
	if address == h.to.l.Addr().String() {
		h.begun.Add(1)
		select {
		case err := <-h.results:
			if err != nil {
				return nil, err
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return h.Network.Dial(ctx, network, address, timeout)
}

// burst sends the request on burstSize connections. The proxy uses the first of two members, whose dials are held.
func burst(t *testing.T, request string) (dials *heldDials, clients []*conversation) {
	t.Helper()
	first := newPeer(t, respond(ok("first")))
	g := startAt(t, first, newPeer(t, respond(ok("second"))))
	dials = &heldDials{Network: g.relay.Director.Network, from: g, to: first, results: make(chan error)}
	g.relay.Director.Network = dials
	for range burstSize {
		c := g.dial(t)
		c.send(request)
		testnet.Advance(time.Millisecond)
		clients = append(clients, c)
	}
	return dials, clients
}

func expectBodies(t *testing.T, clients []*conversation, want string) {
	t.Helper()
	for i, c := range clients {
		if _, got := c.whole("GET"); got != want {
			t.Fatalf("client %d got %q, want %q", i, got, want)
		}
	}
}

func TestBacklogSharesConnections(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		dials, clients := burst(t, getKey)
		dials.results <- nil
		expectBodies(t, clients[dialsPerMillisecond+1:], "first")
		if n := dials.begun.Load(); n != dialsPerMillisecond+1 {
			t.Errorf("%d requests have dialled", n)
		}
	})
}

func TestUrgentRequestsDoNotQueue(t *testing.T) {
	for _, line := range []string{"GET /health", "POST /v3/lease/keepalive"} {
		testnet.SimulateCase(t, line, func(t *testing.T) {
			dials, _ := burst(t, line+" HTTP/1.1\r\nHost: h\r\n\r\n")
			if n := dials.begun.Load(); n != burstSize {
				t.Errorf("%d of %d requests dial", n, burstSize)
			}
		})
	}
}

func TestLongPollsDoNotDelayShortRequests(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		dials, polls := burst(t, "GET /v2/keys/k?wait=true HTTP/1.1\r\nHost: h\r\n\r\n")
		dials.from.dial(t).send(getKey)
		testnet.Advance(time.Millisecond)
		if n := dials.begun.Load(); n != dialsPerMillisecond+1 {
			t.Errorf("%d requests dial", n)
		}
		close(dials.results)
		expectBodies(t, polls, "first")
	})
}

func TestFailedDialsMoveWholeQueue(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		dials, clients := burst(t, getKey)
		for range dialsPerMillisecond {
			dials.results <- syscall.ECONNREFUSED
		}
		expectBodies(t, clients[2*dialsPerMillisecond:], "second")
	})
}

func TestOneFailedDialMovesOneRequest(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		dials, clients := burst(t, getKey)
		dials.results <- syscall.ECONNRESET
		expectBodies(t, clients[:1], "second")
		close(dials.results)
		expectBodies(t, clients[1:], "first")
	})
}

func TestQueueLeavesRemovedMemberWithoutDials(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		dials, clients := burst(t, getKey)
		dials.from.follow(newPeer(t, respond(ok("third"))))
		close(dials.results)
		expectBodies(t, clients, "third")
		if n := dials.begun.Load(); n != dialsPerMillisecond {
			t.Errorf("%d requests have dialled", n)
		}
	})
}

// Some of the clients that leave are dialling, and the others are in the queue.
func TestClientsLeaveQueue(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		dials, clients := burst(t, getKey)
		for _, c := range clients[:burstSize/2] {
			_ = c.Close()
		}
		testnet.Advance(2 * timers.SlowRequest)
		close(dials.results)
		expectBodies(t, clients[burstSize/2:], "first")
		if n := dials.to.hits.Load(); n != burstSize/2 {
			t.Errorf("the member got %d requests of %d remaining clients", n, burstSize/2)
		}
	})
}
