package memnet

import (
	"bytes"
	"syscall"
	"time"
)

// Recv implements socket.Simulated.
func (c *Conn) Recv(p []byte, peek bool) (int, error) {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	switch {
	case !c.isReadable():
		return 0, syscall.EAGAIN
	case c.received.Len() == 0 && !c.gotFIN:
		return 0, c.err
	case peek:
		return copy(p, c.received.Bytes()), nil
	}
	if !c.peer.isWritable() {
		c.peer.changed.Broadcast()
	}
	n := copy(p, c.received.Next(len(p)))
	c.peer.unread -= n
	return n, nil
}

// Send implements socket.Simulated.
func (c *Conn) Send(p []byte) (int, error) {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	switch {
	case c.err != nil:
		return 0, c.err
	case c.sentFIN, c.isClosed:
		return 0, syscall.EPIPE
	case !c.isWritable():
		return 0, syscall.EAGAIN
	}
	n := min(len(p), c.process.Buffer-c.unread)
	c.enqueue(segment{data: bytes.Clone(p[:n])})
	return n, nil
}

// Silence implements socket.Simulated.
func (c *Conn) Silence() (silent time.Duration, owes bool) {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	return time.Since(c.heard), len(c.inFlight) > 0 || c.probes > 0
}

// Acknowledged implements socket.Simulated.
func (c *Conn) Acknowledged() uint64 {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	return c.acknowledged
}

// Unsent implements socket.Simulated.
func (c *Conn) Unsent() bool {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	return len(c.inFlight) > 0
}

// NotifyGone implements socket.Simulated.
func (c *Conn) NotifyGone(f func()) (stop func()) {
	_ = c.update("watch", func() { c.onGone = f }) // if the connection is closed, its reader notices
	return func() { _ = c.update("watch", func() { c.onGone = nil }) }
}

// SyscallConn implements syscall.Conn. Its callbacks get an invalid descriptor, and must use Recv and Send.
func (c *Conn) SyscallConn() (syscall.RawConn, error) { return rawConn{c}, nil }

const noDescriptor = ^uintptr(0)

type rawConn struct{ c *Conn }

func (r rawConn) Control(f func(uintptr)) error {
	return r.poll("control", &time.Time{}, nil, func(fd uintptr) bool { f(fd); return true })
}

func (r rawConn) Read(f func(uintptr) bool) error {
	return r.poll("read", &r.c.readDeadline, r.c.isReadable, f)
}

func (r rawConn) Write(f func(uintptr) bool) error {
	return r.poll("write", &r.c.writeDeadline, r.c.isWritable, f)
}

// poll calls try at once, and then each time the connection is ready, until it returns true.
func (r rawConn) poll(op string, deadline *time.Time, isReady func() bool, try func(uintptr) bool) error {
	err := r.c.await(op, deadline, func() bool { return true })
	for err == nil && !try(noDescriptor) {
		err = r.c.await(op, deadline, isReady)
	}
	return err
}
