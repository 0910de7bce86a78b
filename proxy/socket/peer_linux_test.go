package socket

import (
	"net"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"etcdops/scripts/testkit/needs"
)

func TestPeerOverTCP(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "127.0.0.2", "::1"} {
		t.Run(host, func(t *testing.T) {
			if host == "::1" {
				needs.IPv6(t)
			}
			l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
			if err != nil {
				t.Fatal(err)
			}
			checkPeer(t, l, host)
		})
	}
}

// A listener on [::] gets IPv4 clients with mapped addresses. So does this one, which is only on loopback.
func TestPeerOfDualStackListener(t *testing.T) {
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	needs.Check(t, "a kernel with IPv6", err)
	file := os.NewFile(uintptr(fd), "listener")
	defer file.Close()
	if err := unix.Bind(fd, &unix.SockaddrInet6{Addr: [16]byte(net.IPv4(127, 0, 0, 1))}); err != nil {
		t.Fatal(err)
	}
	if err := unix.Listen(fd, 1); err != nil {
		t.Fatal(err)
	}
	l, err := net.FileListener(file)
	if err != nil {
		t.Fatal(err)
	}
	checkPeer(t, l, "127.0.0.1")
}

func checkPeer(t *testing.T, l net.Listener, host string) {
	t.Helper()
	defer l.Close()
	far, err := net.DialTCP("tcp", nil, &net.TCPAddr{IP: net.ParseIP(host), Port: l.Addr().(*net.TCPAddr).Port})
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	near, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	c := New(near, nil)
	defer c.Close()
	var stat unix.Stat_t
	raw, _ := far.SyscallConn()
	raw.Control(func(fd uintptr) { unix.Fstat(int(fd), &stat) })
	want := Peer{Address: far.LocalAddr().String(), UID: os.Geteuid(), Inode: uint32(stat.Ino), To: far.RemoteAddr().String()}
	if got := *c.Peer(); got != want || got.HasClosed() {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if far.Close(); *c.Peer() != want || !want.HasClosed() {
		t.Errorf("after the close: %+v", c.Peer())
	}
}

func TestPeerThatHasClosed(t *testing.T) {
	c, far := pair(t, "tcp", nil)
	if far.Close(); *c.Peer() != (Peer{Address: far.LocalAddr().String(), UID: -1}) {
		t.Errorf("got %+v", c.Peer())
	}
}

func TestPeerOverUnixSocket(t *testing.T) {
	for _, closed := range []bool{false, true} {
		c, far := pair(t, "unix", nil)
		if closed {
			far.Close()
		}
		if *c.Peer() != (Peer{UID: os.Geteuid(), PID: os.Getpid()}) {
			t.Errorf("closed %v: got %+v", closed, c.Peer())
		}
	}
}
