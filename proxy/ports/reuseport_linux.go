package ports

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// ListenTCP listens like net.Listen, which etcd uses too, so that both bind the same address. It
// binds the socket without SO_REUSEPORT, and therefore fails if the port is in use. It sets the
// option afterwards, so that etcd can share the port later. This only works if the kernel has
// already created the group of sockets that share the port, which it does when a program is
// attached (Linux, net/core/sock_reuseport.c, reuseport_attach_prog). If join is set, the socket
// joins an existing group.
func ListenTCP(ctx context.Context, address string, join bool) (net.Listener, error) {
	lc := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return withSocket(c, func(fd int) error {
			if err := reusePort(fd, 1); err != nil || join {
				return err
			}
			_ = attachProgram(fd, 0) // after an error, attach fails too
			return reusePort(fd, 0)
		})
	}}
	lc.SetMultipathTCP(false) // multipath sockets don't support BPF programs
	l, err := lc.Listen(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return l, withListener(l, func(fd int) error { return reusePort(fd, 1) })
}

func reusePort(fd, value int) error {
	return os.NewSyscallError("setsockopt", unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, value))
}

// attach makes all new connections reach the socket with this index, among those that share the
// listener's port. If there is no such socket, the kernel selects one by hash (Linux,
// net/core/sock_reuseport.c, reuseport_select_sock).
func attach(l net.Listener, index int) error {
	return withListener(l, func(fd int) error { return attachProgram(fd, index) })
}

// attachProgram attaches a classic BPF program with a single instruction, which returns the index.
func attachProgram(fd, index int) error {
	program := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: uint32(index)}
	return os.NewSyscallError("setsockopt", unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_REUSEPORT_CBPF,
		&unix.SockFprog{Len: 1, Filter: &program}))
}

// queued returns the length of the accept queue, tcpi_unacked (Linux, net/ipv4/tcp.c,
// tcp_get_info).
func queued(l net.Listener) (n int) {
	_ = withListener(l, func(fd int) error { // a closed listener has no queue
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil {
			n = int(info.Unacked)
		}
		return err
	})
	return n
}

func withListener(l net.Listener, f func(fd int) error) error {
	c, _ := l.(*net.TCPListener).SyscallConn() // can't fail: l isn't nil
	return withSocket(c, f)
}

func withSocket(c syscall.RawConn, f func(fd int) error) (err error) {
	controlErr := c.Control(func(fd uintptr) { err = f(int(fd)) })
	return cmp.Or(controlErr, err)
}

// tcpListens is TCP_LISTEN in /proc/net/tcp (Linux, include/net/tcp_states.h).
const tcpListens = "0A"

// isOnlyListener reports whether no other socket listens on the listener's address. It returns false
// if it can't read the socket table.
func isOnlyListener(l net.Listener) bool {
	at := l.Addr().(*net.TCPAddr).AddrPort()
	path, address := "/proc/net/tcp", "" // for example 0100007F:0947, in native byte order
	if at.Addr().Is6() {
		path = "/proc/net/tcp6"
	}
	for ip := at.Addr().AsSlice(); len(ip) > 0; ip = ip[4:] {
		address += fmt.Sprintf("%08X", binary.NativeEndian.Uint32(ip))
	}
	address += fmt.Sprintf(":%04X", at.Port())

	table, err := os.Open(path)
	if err != nil {
		return false
	}
	defer table.Close()

	n := 0
	lines := bufio.NewScanner(table)
	lines.Scan() // the heading
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) < 4 || fields[3] != tcpListens {
			break // the rest of the file lists connections (Linux, net/ipv4/tcp_ipv4.c, tcp_get_idx)
		}
		if fields[1] == address {
			n++
		}
	}
	return n == 1
}
