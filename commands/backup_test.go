package commands

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"etcdops/discover/remote"
)

// wiretap records the connections that this process makes to members.
type wiretap struct {
	mu    sync.Mutex
	conns []*tappedConn
}

type tappedConn struct {
	net.Conn
	tap      *wiretap
	sent     string
	received int
}

// newWiretap records until the test ends. route returns the address that a connection really goes to.
func newWiretap(t *testing.T, route func(address string) string) *wiretap {
	tap, network := new(wiretap), remote.Dial
	remote.Dial = func(ctx context.Context, kind, address string, timeout time.Duration) (net.Conn, error) {
		conn, err := network(ctx, kind, route(address), timeout)
		if err != nil {
			return nil, err
		}
		tap.mu.Lock()
		defer tap.mu.Unlock()
		c := &tappedConn{Conn: conn, tap: tap}
		tap.conns = append(tap.conns, c)
		return c, nil
	}
	t.Cleanup(func() { remote.Dial = network })
	return tap
}

func (c *tappedConn) Write(p []byte) (int, error) {
	c.tap.mu.Lock()
	c.sent += string(p)
	c.tap.mu.Unlock()
	return c.Conn.Write(p)
}

func (c *tappedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.tap.mu.Lock()
	defer c.tap.mu.Unlock()
	c.received += n
	return n, err
}

// grpcPreface begins each gRPC connection.
const grpcPreface = "PRI * HTTP/2.0"

// count returns the number of connections to an address on which text was sent, and the bytes that they have received.
func (tap *wiretap) count(address, text string) (conns, received int) {
	tap.mu.Lock()
	defer tap.mu.Unlock()
	for _, c := range tap.conns {
		if c.RemoteAddr().String() == address && strings.Contains(c.sent, text) {
			conns++
			received += c.received
		}
	}
	return conns, received
}

// startPair starts a cluster of m1 at $CLIENT1 and m2 at $CLIENT2, and waits until both are healthy.
func (s *shell) startPair() {
	for n := 1; n <= 2; n++ {
		s.startOfPair(n)
	}
	s.awaitPair()
}

func (s *shell) startOfPair(n int) (stop func(os.Signal)) {
	return s.start(fmt.Sprintf(`etcdops etcd --name m%d --data-dir m%[1]d --log-level fatal --unsafe-no-fsync
		--listen-client-urls http://$CLIENT%[1]d --advertise-client-urls http://$CLIENT%[1]d
		--listen-peer-urls http://$PEER%[1]d --initial-advertise-peer-urls http://$PEER%[1]d
		--initial-cluster m1=http://$PEER1,m2=http://$PEER2`, n))
}

func (s *shell) awaitPair() {
	s.await([]typed{{line: "etcdops members --check --endpoints $CLIENT1"}, {line: "etcdops members --check --endpoints $CLIENT2"}})
}

// From far away, handshakes and metrics would take most of a backup's time.
func TestBackupUsesOneConnectionToEachMember(t *testing.T) {
	if runsInBackground(t) {
		return
	}
	s := newShell(t)
	s.startPair()
	for _, source := range []string{"--endpoints $CLIENT1", "--initial-cluster m1=http://$PEER1"} {
		t.Run(source, func(t *testing.T) {
			tap := newWiretap(t, func(address string) string { return address })
			began := time.Now()
			s.check([]typed{{line: "etcdops backup backup.db " + source}})
			expired := int(time.Since(began) / remote.StepTimeout) // a step that reaches its time limit gives up its connection

			for _, address := range []string{s.expand("$CLIENT1"), s.expand("$CLIENT2")} {
				if conns, _ := tap.count(address, grpcPreface); conns < 1 || conns > 1+expired {
					t.Errorf("%s got %d gRPC connections, want 1", address, conns)
				}
				if conns, _ := tap.count(address, "GET /metrics"); conns > 0 {
					t.Errorf("%s was asked for its metrics", address)
				}
			}
		})
	}
}
