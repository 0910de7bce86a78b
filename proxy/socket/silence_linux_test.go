package socket

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"etcdops/scripts/testkit/wait"
)

// A peer that doesn't read owes nothing. On a connection that the network has lost, it owes an acknowledgement.
func TestSilence(t *testing.T) {
	c, far := pair(t, "tcp", nil)
	send := func() {
		if _, err := c.Write([]byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	send()
	wait.Until(t, "the data is acknowledged", func() bool {
		_, owes := c.Silence()
		return !owes && !c.Unsent()
	})
	dropPackets(t, far)
	send()
	before, _ := c.Silence()
	wait.Until(t, "the silence grows", func() bool {
		silent, owes := c.Silence()
		if !owes || !c.Unsent() {
			t.Fatalf("after %v: owes %v, unsent %v", silent, owes, c.Unsent())
		}
		return silent >= before+20*time.Millisecond
	})
}

// dropPackets makes the kernel drop all packets that arrive for a connection, because their TTL is too low. Unlike
// a socket filter, that needs no capability.
func dropPackets(t *testing.T, c net.Conn) {
	t.Helper()
	raw, _ := c.(*net.TCPConn).SyscallConn()
	_ = raw.Control(func(fd uintptr) {
		if err := unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_MINTTL, 255); err != nil {
			t.Error(err)
		}
	})
}
