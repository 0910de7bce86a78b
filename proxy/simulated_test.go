package proxy

import (
	"context"
	"net"
	"net/http"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/ports"
	"etcdops/scripts/testkit/loopback"
	"etcdops/scripts/testkit/memnet"
	"etcdops/scripts/testkit/peers"
)

// simulated is a test in simulated time. Its proxies, members and clients share a process on a network in memory.
type simulated struct {
	*testing.T
	process *memnet.Process
}

// simulate runs a test that waits for timers. The helpers of this package use the network that belongs to their t.
func simulate(t *testing.T, test func(t testing.TB)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		process := memnet.New(0, 0).Machine("127.0.0.1").Start()
		t.Cleanup(func() {
			process.Kill()
			time.Sleep(time.Hour) // for goroutines that sleep
		})
		test(simulated{t, process})
	})
}

// startMember is like peers.NewMember, but also works in a simulation.
func startMember(t testing.TB, handler http.HandlerFunc) *peers.Member {
	t.Helper()
	if sim, ok := t.(simulated); ok {
		return peers.ServeMember(t, sim.process.Listen(0), handler)
	}
	return peers.NewMember(t, handler)
}

// dialerOf returns how the test's clients connect. On the real network, their address is 127.0.0.host.
func dialerOf(t testing.TB, host byte) func(ctx context.Context, network, address string) (net.Conn, error) {
	if sim, ok := t.(simulated); ok {
		return sim.process.DialContext
	}
	return (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, host)}}).DialContext
}

// reserve returns an address, host:port, that no other process will use.
func reserve(t testing.TB) string {
	t.Helper()
	if sim, ok := t.(simulated); ok {
		l := sim.process.Listen(0)
		defer l.Close()
		return l.Addr().String()
	}
	addr, err := loopback.Reserve(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return addr
}

// listenAndStart opens the server's client URL, and starts the server.
func (s *Server) listenAndStart(t testing.TB) {
	t.Helper()
	var err error
	if sim, ok := t.(simulated); ok {
		u := &s.ListenClientURLs[0]
		port, _ := strconv.Atoi(u.Port())
		l := &ports.Listener{Listener: sim.process.Listen(port), URL: u.String(), Secure: member.IsSecure(u)}
		s.Network, s.Ports = sim.process, ports.NewGroup(t.Context(), s.Logger, l)
	} else if s.Ports, err = ports.Listen(t.Context(), s.Options.Options, false, s.Logger); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
}
