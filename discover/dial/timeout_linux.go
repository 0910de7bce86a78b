package dial

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// setUserTimeout sets TCP_USER_TIMEOUT. It ignores errors, because the connection also works in
// sandboxes that lack the option.
func setUserTimeout(conn *net.TCPConn, timeout time.Duration) {
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(timeout.Milliseconds()))
		})
	}
}

// awaitsReply reports whether a socket has sent its SYN, and the kernel has seen no reply yet.
func awaitsReply(socket syscall.RawConn) (awaits bool) {
	_ = socket.Control(func(fd uintptr) { // it fails if the socket is closed
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		awaits = err == nil && info.State == unix.BPF_TCP_SYN_SENT
	})
	return awaits
}
