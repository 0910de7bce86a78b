package memnet

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// Conn is one end of a connection. It implements net.Conn, syscall.Conn and socket.Simulated.
type Conn struct {
	n       *Network
	process *Process
	peer    *Conn
	addr    *net.TCPAddr
	changed sync.Cond

	readDeadline, writeDeadline time.Time
	onGone                      func()
	isClosed, sentFIN           bool
	resets                      bool // Close sends a reset

	// See tcp.go.
	unsent, inFlight    []segment
	unread              int // bytes that were written, and that the peer hasn't read
	received            bytes.Buffer
	gotFIN              bool
	err                 error     // why the kernel has forgotten the connection
	isLost              bool      // the network drops its packets
	heard               time.Time // when a packet last arrived
	losses, probes      int       // retransmissions and keep-alives since then
	delivery, keepAlive *time.Timer

	acknowledged uint64 // bytes that have reached the peer
}

func (p *Process) newConn(addr *net.TCPAddr) *Conn {
	c := &Conn{n: p.n, process: p, addr: addr, changed: sync.Cond{L: &p.n.mu}, heard: time.Now()}
	c.delivery, c.keepAlive = c.after(keepAliveIdle, c.deliver), c.after(keepAliveIdle, c.probe)
	p.n.conns[c], p.open[c] = true, true
	return c
}

// after calls f later, with the lock held.
func (c *Conn) after(d time.Duration, f func()) *time.Timer {
	return time.AfterFunc(d, func() {
		c.n.mu.Lock()
		defer c.n.mu.Unlock()
		f()
	})
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (n int, err error) {
	for err = syscall.EAGAIN; errors.Is(err, syscall.EAGAIN); n, err = c.Recv(p, false) {
		if err := c.await("read", &c.readDeadline, c.isReadable); err != nil {
			return 0, err
		}
	}
	if n == 0 && err == nil && len(p) > 0 {
		return 0, io.EOF
	}
	return n, c.named("read", err)
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (written int, err error) {
	for written < len(p) {
		if err := c.await("write", &c.writeDeadline, c.isWritable); err != nil {
			return written, err
		}
		n, err := c.Send(p[written:])
		if err != nil && !errors.Is(err, syscall.EAGAIN) {
			return written, c.named("write", err)
		}
		written += n
	}
	return written, nil
}

func (c *Conn) isReadable() bool {
	return !c.process.isPaused && (c.received.Len() > 0 || c.gotFIN || c.err != nil)
}

func (c *Conn) isWritable() bool { return c.unread < c.process.Buffer || c.sentFIN || c.err != nil }

// await blocks until the connection is ready. It returns an error if it is closed, or the deadline has passed.
func (c *Conn) await(op string, deadline *time.Time, isReady func() bool) error {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	for {
		switch {
		case c.isClosed:
			return c.named(op, net.ErrClosed)
		case !deadline.IsZero() && time.Until(*deadline) <= 0:
			return c.named(op, os.ErrDeadlineExceeded)
		case isReady():
			return nil
		case deadline.IsZero():
			c.changed.Wait()
		default:
			timer := c.after(time.Until(*deadline), c.changed.Broadcast)
			c.changed.Wait()
			timer.Stop()
		}
	}
}

// named wraps an error as package net does.
func (c *Conn) named(op string, err error) error {
	if err == nil {
		return nil
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.addr, Addr: c.peer.addr, Err: err}
}

// update changes an open connection.
func (c *Conn) update(op string, change func()) error {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	if c.isClosed {
		return c.named(op, net.ErrClosed)
	}
	change()
	c.notify()
	return nil
}

// Close implements net.Conn.
func (c *Conn) Close() error { return c.update("close", c.close) }

// CloseWrite sends FIN.
func (c *Conn) CloseWrite() error {
	return c.update("close", func() { c.sentFIN = true; c.enqueue(segment{fin: true}) })
}

// CloseRead makes reads end instead of waiting.
func (c *Conn) CloseRead() error { return c.update("close", func() { c.gotFIN = true }) }

// SetLinger with 0 seconds makes Close send a reset.
func (c *Conn) SetLinger(seconds int) error {
	return c.update("set", func() { c.resets = seconds == 0 })
}

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	return c.update("set", func() { c.readDeadline, c.writeDeadline = t, t })
}

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error {
	return c.update("set", func() { c.readDeadline = t })
}

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	return c.update("set", func() { c.writeDeadline = t })
}

// LocalAddr implements net.Conn.
func (c *Conn) LocalAddr() net.Addr { return c.addr }

// RemoteAddr implements net.Conn.
func (c *Conn) RemoteAddr() net.Addr { return c.peer.addr }
