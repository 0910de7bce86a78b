package ports

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"
	"time"

	"etcdops/scripts/testkit/loopback"
	"etcdops/scripts/testkit/needs"
	"etcdops/scripts/testkit/wait"
)

func TestListenTCP(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "0.0.0.0", "", "localhost", "[::1]", "[::]", "[::ffff:127.0.0.1]"} {
		t.Run("like net.Listen on "+host, func(t *testing.T) {
			_, port, _ := net.SplitHostPort(reserve(t))
			address := host + ":" + port
			theirs, err := net.Listen("tcp", address)
			if err != nil {
				if _, ours := ListenTCP(t.Context(), address, false); ours == nil {
					t.Fatalf("ListenTCP succeeds where net.Listen fails: %v", err)
				}
				return
			}
			theirs.Close()
			ours, err := ListenTCP(t.Context(), address, false)
			if err != nil {
				t.Fatal(err)
			}
			defer ours.Close()
			if ours.Addr().String() != theirs.Addr().String() {
				t.Fatalf("ListenTCP bound %s, net.Listen %s", ours.Addr(), theirs.Addr())
			}
			// This socket shares the port, like etcd's during a promotion. The BPF program selects
			// it for new connections.
			beside := loopback.ListenShared(t, address)
			if err := attach(ours, 1); err != nil {
				t.Fatal(err)
			}
			targets := []string{selfAddr(ours).String()}
			if ours.Addr().(*net.TCPAddr).IP.IsUnspecified() {
				targets = append(targets, "[::1]:"+port)
			}
			for _, target := range targets {
				if target == "[::1]:"+port {
					needs.IPv6(t)
				}
				c, err := net.Dial("tcp", target)
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				_ = beside.(*net.TCPListener).SetDeadline(time.Now().Add(testTimeout))
				far, err := beside.Accept()
				if err != nil {
					t.Fatalf("connection to %s: %v", target, err)
				}
				far.Close()
			}
		})
	}
	t.Run("others can't use the port", func(t *testing.T) {
		first, err := ListenTCP(t.Context(), "127.0.0.1:0", false)
		if err != nil {
			t.Fatal(err)
		}
		defer first.Close()
		if _, err := ListenTCP(t.Context(), first.Addr().String(), false); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("a second proxy: %v", err)
		}
		if l, err := net.Listen("tcp", first.Addr().String()); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("another program: %v %v", l, err)
		}
		if l, err := ListenTCP(t.Context(), first.Addr().String(), true); err != nil {
			t.Errorf("a proxy next to a member: %v", err)
		} else {
			l.Close()
		}
	})
	t.Run("a port that is not shared can't be joined", func(t *testing.T) {
		alone, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer alone.Close()
		if _, err := ListenTCP(t.Context(), alone.Addr().String(), true); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("got %v", err)
		}
	})
}

func TestQueued(t *testing.T) {
	l, err := ListenTCP(t.Context(), "127.0.0.1:0", false)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for n := range 3 {
		wait.Until(t, fmt.Sprint(n, " connections are queued"), func() bool { return queued(l) == n })
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
}

func TestOneListenerPerAddress(t *testing.T) {
	addr := reserve(t)
	_, port, _ := net.SplitHostPort(addr)
	p := start(t, false, "http://"+addr, "http://localhost:"+port)
	if len(p.Listeners) != 1 || p.CanHandOver() != nil {
		t.Fatalf("%d listeners, %v", len(p.Listeners), p.CanHandOver())
	}
}
