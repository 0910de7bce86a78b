package socket

import (
	"time"

	"golang.org/x/sys/unix"
)

// Simulated is a connection on a network in memory. Its methods replace the system calls.
type Simulated interface {
	// Recv and Send are like recv(2) and send(2) on a socket that doesn't block.
	Recv(p []byte, peek bool) (int, error)
	Send(p []byte) (int, error)

	// These are like the methods of Conn.
	Silence() (silent time.Duration, owes bool)
	Acknowledged() uint64
	Unsent() bool
	NotifyGone(f func()) (stop func())
}

// kernel makes the system calls for one connection. It isn't an interface, so that real connections only pay for a
// comparison with nil.
type kernel struct{ simulated Simulated }

func (k kernel) recv(fd uintptr, p []byte, flags int) (int, error) {
	if k.simulated != nil {
		return k.simulated.Recv(p, flags == unix.MSG_PEEK)
	}
	return recv(int(fd), p, flags)
}

func (k kernel) send(fd uintptr, p []byte) (int, error) {
	if k.simulated != nil {
		return k.simulated.Send(p)
	}
	return send(int(fd), p)
}

// Silence returns how long the peer's kernel has acknowledged nothing, and whether it owes an acknowledgement
// of data or of a keep-alive probe. A peer that merely doesn't read owes none. For unix sockets, it returns 0.
func (c *Conn) Silence() (silent time.Duration, owes bool) {
	if s, ok := c.Conn.(Simulated); ok {
		return s.Silence()
	}
	return c.silence()
}

// Acknowledged returns how many bytes the peer's kernel has acknowledged in total. For unix sockets, it returns 0.
func (c *Conn) Acknowledged() uint64 {
	if s, ok := c.Conn.(Simulated); ok {
		return s.Acknowledged()
	}
	return c.acknowledged()
}

// Unsent reports whether the kernel has data that the peer hasn't acknowledged. If the connection is closed
// and the peer then sends something, that data is lost.
func (c *Conn) Unsent() bool {
	if s, ok := c.Conn.(Simulated); ok {
		return s.Unsent()
	}
	return c.unsent()
}

// NotifyGone calls f once, in another goroutine, when the peer closes its side of the connection or
// the connection breaks. The caller must call stop when it no longer needs to know.
func (c *Conn) NotifyGone(f func()) (stop func()) {
	if s, ok := c.Conn.(Simulated); ok {
		return s.NotifyGone(f)
	}
	return c.watcher.watch(c.raw, f)
}

// ResetOnClose makes Close send RST instead of FIN, and drop the data that the peer hasn't acknowledged. It reports
// whether the connection can do that.
func (c *Conn) ResetOnClose() bool {
	tcp, ok := c.Conn.(interface{ SetLinger(seconds int) error })
	return ok && tcp.SetLinger(0) == nil
}
