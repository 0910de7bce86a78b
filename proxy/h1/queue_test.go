package h1

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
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
	longPoll  = "GET /v2/keys/k?wait=true HTTP/1.1\r\nHost: h\r\n\r\n"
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
	var served atomic.Int64
	first := newPeer(t, func(c net.Conn, req *http.Request) bool {
		return respond(fmt.Sprintf("HTTP/1.1 200 OK\r\nNumber: %d\r\nContent-Length: 5\r\n\r\nfirst", served.Add(1)))(c, req)
	})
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
		testnet.Advance(0) // the request that has got the free turn may not have run yet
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
		dials, polls := burst(t, longPoll)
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

func TestClientsTakeTurnsInQueue(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		dials, _ := burst(t, getKey)
		c, err := testnet.HostOf(t).Neighbour("127.0.0.2").DialAddress(t.Context(), dials.from.addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		other := talk(t, c)
		other.send(getKey)
		testnet.Advance(time.Millisecond)
		dials.results <- nil // the burst gets the next turn to dial, and the other client gets this connection
		if place, _ := other.whole("GET"); place.Header.Get("Number") != "2" {
			t.Errorf("the other client's request was number %s", place.Header.Get("Number"))
		}
	})
}

const lookupTime = time.Second

// slowDNS is a network that needs lookupTime for the name "member".
type slowDNS struct{ probe.Network }

func (n slowDNS) Dial(ctx context.Context, network, address string, timeout time.Duration) (net.Conn, error) {
	if port, isName := strings.CutPrefix(address, "member:"); isName {
		<-time.After(lookupTime)
		address = "127.0.0.1:" + port
	}
	return n.Network.Dial(ctx, network, address, timeout)
}

// The second burst needs its own lookup, because the name may have another address by then.
func TestQueueWaitsForOneLookup(t *testing.T) {
	testnet.Simulate(t, func(t *testing.T) {
		member := newPeer(t, respond(""))
		g := newRig(t, nil, strings.Replace(member.url, "127.0.0.1", "member", 1))
		g.relay.Director.Network = slowDNS{g.relay.Director.Network}
		for range 2 {
			for range burstSize {
				g.dial(t).send(longPoll)
			}
			testnet.Advance(lookupTime / 2)
			before := member.hits.Load()
			testnet.Advance(lookupTime)
			if after := member.hits.Swap(0); before != 0 || after != burstSize {
				t.Fatalf("of %d long polls, the member has %d before the lookup, and %d after it", burstSize, before, after)
			}
		}
	})
}
