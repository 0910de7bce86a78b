package socket

import (
	"time"

	"golang.org/x/sys/unix"
)

func (c *Conn) silence() (silent time.Duration, owes bool) {
	_ = c.raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			silent = time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond
			// Data stays unsent although the window is open if this machine's firewall drops it.
			owes = info.Unacked > 0 || info.Probes > 0 || (info.Notsent_bytes > 0 && info.Snd_wnd > 0)
		}
	})
	return silent, owes
}

func (c *Conn) unsent() (unsent bool) {
	_ = c.raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		unsent = err == nil && (info.Unacked > 0 || info.Notsent_bytes > 0)
	})
	return unsent
}

func (c *Conn) acknowledged() (bytes uint64) {
	_ = c.raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			bytes = info.Bytes_acked
		}
	})
	return bytes
}
