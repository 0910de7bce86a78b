// Package testnet lets one test rig run on real sockets and in simulated time. The rig calls [Listen] and [Dial].
// They use the loopback interface or, for a test that [Simulate] runs, a network in memory.
//
// Simulated time only passes while all goroutines wait. It stands still while one of them sends without a pause,
// or waits for a sync.Mutex.
package testnet

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/scripts/testkit/loopback"
	"etcdops/scripts/testkit/memnet"
)

// Host is the main machine of a simulation. Its address is 127.0.0.1, and packets arrive at once.
type Host struct {
	*memnet.Process // owns all sockets

	network *memnet.Network
}

var hosts sync.Map // of *Host, by test

// Simulate runs test in a synctest bubble with its own Host. No goroutine may be left a second after the cleanup.
func Simulate(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New(0, 0)
		hosts.Store(t, &Host{network.Machine("127.0.0.1").Start(), network})
		t.Cleanup(func() {
			time.Sleep(time.Second)
			hosts.Delete(t)
		})
		test(t)
	})
}

// SimulateCase calls Simulate in a subtest.
func SimulateCase(t *testing.T, name string, test func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { Simulate(t, test) })
}

// Advance lets simulated time pass, and blocks until everything that is due by then has happened.
func Advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// HostOf returns nil unless Simulate runs the test.
func HostOf(t *testing.T) *Host {
	value, _ := hosts.Load(t)
	h, _ := value.(*Host)
	return h
}

// LoseConnections drops all further packets of the connections that are open to an address.
func (h *Host) LoseConnections(address string) { h.network.LoseConnectionsTo(address) }

// Neighbour returns a process on a new machine with this address.
func (h *Host) Neighbour(ip string) *memnet.Process { return h.network.Machine(ip).Start() }

// Conn is a real or a simulated TCP connection.
type Conn interface {
	net.Conn
	CloseWrite() error
	SetLinger(seconds int) error
}

// Reserve returns an address, host:port, that refuses connections unless the test calls ListenAt.
func Reserve(t *testing.T) string {
	t.Helper()
	if h := HostOf(t); h != nil {
		l := h.Listen(0)
		defer l.Close()
		return l.Addr().String()
	}
	address, err := loopback.Reserve(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return address
}

// Listen listens on a new address until the end of the test.
func Listen(t *testing.T) net.Listener {
	t.Helper()
	return ListenAt(t, Reserve(t))
}

// ListenAt listens on an address from Reserve until the end of the test.
func ListenAt(t *testing.T, address string) (l net.Listener) {
	t.Helper()
	var err error
	if h := HostOf(t); h != nil {
		l = h.Listen(int(netip.MustParseAddrPort(address).Port()))
	} else if l, err = net.Listen("tcp", address); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// Dial returns a connection that is closed at the end of the test.
func Dial(t *testing.T, address string) Conn {
	t.Helper()
	c, err := Dialer(t)(t.Context(), address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c.(Conn)
}

// Dialer returns a function for grpc.WithContextDialer.
func Dialer(t *testing.T) func(ctx context.Context, address string) (net.Conn, error) {
	if h := HostOf(t); h != nil {
		return h.DialAddress
	}
	return func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
}
