package socket

import (
	"cmp"
	"errors"
	"os"
	"sync"
	"time"
)

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	return cmp.Or(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn. If c is closed, the error may only come from the next read.
func (c *Conn) SetReadDeadline(t time.Time) error { return c.in.deadline.set(t) }

// SetWriteDeadline implements net.Conn. If c is closed, the error may only come from the next write.
func (c *Conn) SetWriteDeadline(t time.Time) error { return c.out.deadline.set(t) }

// deadline is the deadline for reads or for writes. Each HTTP/1.1 request postpones several deadlines, which
// rarely expire. To save CPU time, the wrapped connection keeps its earlier deadline until that one has expired.
type deadline struct {
	arm func(time.Time) error // sets the wrapped connection's deadline

	mu     sync.Mutex
	wanted time.Time // zero means never
	armed  time.Time // the last argument of arm; never later than wanted
}

func (d *deadline) set(t time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.wanted = t
	if t.IsZero() || (!d.armed.IsZero() && t.After(d.armed)) {
		return nil
	}
	d.armed = t
	return d.arm(t)
}

// rearm arms the wanted deadline if err comes from an earlier one, and reports whether to retry the operation.
func (d *deadline) rearm(err error) bool {
	if err == nil || !errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.wanted.IsZero() && time.Until(d.wanted) <= 0 {
		return false
	}
	d.armed = d.wanted
	_ = d.arm(d.armed) // if the connection is closed, the retry fails
	return true
}
