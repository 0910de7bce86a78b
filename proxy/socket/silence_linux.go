package socket

import (
	"time"

	"golang.org/x/sys/unix"
)

// Silence returns how long the peer's kernel has acknowledged nothing, and whether it owes an acknowledgement
// of data or of a keep-alive probe. A peer that merely doesn't read owes none. For unix sockets, it returns 0.
func (c *Conn) Silence() (silent time.Duration, owes bool) {
	_ = c.raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			silent = time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond
			// Data stays unsent although the window is open if this machine's firewall drops it.
			owes = info.Unacked > 0 || info.Probes > 0 || info.Notsent_bytes > 0 && info.Snd_wnd > 0
		}
	})
	return silent, owes
}

// Unsent reports whether the kernel has data that the peer hasn't acknowledged. If the connection is closed
// and the peer then sends something, that data is lost.
func (c *Conn) Unsent() (unsent bool) {
	_ = c.raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		unsent = err == nil && (info.Unacked > 0 || info.Notsent_bytes > 0)
	})
	return unsent
}
