// Package socket wraps the TCP and unix connections of the data path. It adds reads that use no
// buffer while they wait, writes that never block, and a callback when the peer disconnects. Call
// [New] with each accepted or dialled connection, and put TLS on top. [Queue] and [Append]
// reuse the memory of large messages.
package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Conn is a TCP or unix connection. It behaves like any net.Conn until NonBlocking is called.
type Conn struct {
	net.Conn // must not be read or written directly, because its deadlines may be too early

	raw     syscall.RawConn
	watcher *Watcher

	// Count counts the bytes read and written. It may be replaced before the connection is used.
	Count *Bytes
	// CertUser: requests without a token need policy.NoUser, so that they don't run as the user in our certificate.
	CertUser bool
	// CertName is the common name in a client's certificate. It is set before the first request.
	CertName string
	// IsTLS is set for a client that has connected to a URL with TLS.
	IsTLS bool
	// Forbidden is a client's error while the members ask for our certificate. It is nil if the client may use that.
	Forbidden error

	peer atomic.Pointer[Peer]

	in transfer // used only by the reader

	onDrain func() // called when pending has become empty; nil until NonBlocking
	timeout time.Duration

	mu      sync.Mutex
	out     transfer // guarded by mu; while data is pending, used only by drain
	pending []byte   // data that the kernel hasn't accepted yet; drain writes it
	err     error

	peeker peeker
}

// Bytes counts the bytes read and written on one or more connections.
type Bytes struct{ Read, Written atomic.Int64 }

// New wraps a *net.TCPConn, a *net.UnixConn or a [Simulated] connection. Only NotifyGone needs the watcher, and
// only for a real connection.
func New(c net.Conn, watcher *Watcher) *Conn {
	raw, _ := c.(syscall.Conn).SyscallConn() // can't fail: c isn't nil
	s := &Conn{Conn: c, raw: raw, watcher: watcher, Count: &Bytes{}}
	s.in.do, s.out.do, s.peeker.do = s.in.receive, s.out.send, s.peeker.at
	s.in.deadline.arm, s.out.deadline.arm = c.SetReadDeadline, c.SetWriteDeadline
	if simulated, ok := c.(Simulated); ok {
		k := kernel{simulated}
		s.in.kernel, s.out.kernel, s.peeker.kernel = k, k, k
	}
	return s
}

// Of returns the Conn of a connection: c itself, or the one below a TLS connection, or nil.
func Of(c net.Conn) *Conn {
	for {
		switch v := c.(type) {
		case *Conn:
			return v
		case interface{ NetConn() net.Conn }:
			c = v.NetConn()
		default:
			return nil
		}
	}
}

// Read implements net.Conn. Only one goroutine may read.
func (c *Conn) Read(p []byte) (n int, err error) {
	switch {
	case throughNet:
		n, err = c.Conn.Read(p)
		for c.in.deadline.rearm(err) {
			n, err = c.Conn.Read(p)
		}
	case len(p) > 0:
		c.in.p = p
		n, err = c.in.run(c.raw.Read)
		err = c.named("read", err)
	}
	c.Count.Read.Add(int64(n))
	return n, err
}

// ReadBorrowed reads once into b. While it waits, an empty b has no memory: it takes memory from a
// shared pool when there is data to read. So an idle connection uses no buffer. ReadBorrowed
// returns io.EOF at the end of the stream and io.ErrShortBuffer if b is full.
func (c *Conn) ReadBorrowed(b *Buffer) (int, error) {
	c.in.buffer = b
	n, err := c.in.run(c.raw.Read)
	c.in.buffer = nil
	b.Grew(n)
	c.Count.Read.Add(int64(n))
	return n, err
}

// CloseWrite closes our side of the connection.
func (c *Conn) CloseWrite() error { return c.Conn.(interface{ CloseWrite() error }).CloseWrite() }

// CloseRead makes reads end instead of waiting. On Linux, they first return what has arrived.
func (c *Conn) CloseRead() error { return c.Conn.(interface{ CloseRead() error }).CloseRead() }

// NonBlocking makes all later calls to Write return immediately. If the kernel doesn't accept all
// data, a goroutine writes the rest, and then calls onDrain, even if the connection has failed. To
// limit the memory for this, callers must not write while Pending isn't zero. If a write makes no
// progress for timeout, the connection fails; zero means no limit.
func (c *Conn) NonBlocking(timeout time.Duration, onDrain func()) {
	c.onDrain, c.timeout = onDrain, timeout
}

// Pending returns the number of written bytes that the kernel hasn't accepted yet.
func (c *Conn) Pending() int {
	n, _ := c.State()
	return n
}

// State returns Pending, and whether a write has failed. After a failure, nothing more is written.
func (c *Conn) State() (pending int, failed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.pending), c.err != nil
}

// Write implements net.Conn. After NonBlocking, it accepts all of p unless the connection failed.
func (c *Conn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.onDrain == nil:
		return c.write(p)
	case c.err != nil:
		return 0, c.err
	case len(c.pending) > 0:
		c.pending = append(c.pending, p...)
		return len(p), nil
	}
	n, err := c.send(p, true)
	if c.err = err; err != nil {
		return n, err
	}
	if n < len(p) {
		c.pending = append(c.pending, p[n:]...)
		go c.drain()
	}
	return len(p), nil
}

func (c *Conn) write(p []byte) (int, error) {
	if throughNet {
		n, err := c.Conn.Write(p)
		for c.out.deadline.rearm(err) {
			var more int
			more, err = c.Conn.Write(p[n:])
			n += more
		}
		c.Count.Written.Add(int64(n))
		return n, err
	}
	n, err := c.send(p, false)
	return n, c.named("write", err)
}

// send writes p. If once is set, it writes only as much as the kernel accepts now.
func (c *Conn) send(p []byte, once bool) (int, error) {
	c.out.p, c.out.once = p, once
	n, err := c.out.run(c.raw.Write)
	c.Count.Written.Add(int64(n))
	return n, err
}

// drain writes the pending data, in steps of atOnce. The timeout starts again whenever a step has made progress.
func (c *Conn) drain() {
	c.mu.Lock()
	for len(c.pending) > 0 {
		piece := c.pending[:min(len(c.pending), atOnce)]
		c.mu.Unlock()
		if c.timeout > 0 {
			_ = c.SetWriteDeadline(time.Now().Add(c.timeout)) // if the connection is closed, write fails
		}
		n, err := c.write(piece)
		c.mu.Lock()
		c.pending = c.pending[n:]
		if err != nil && (n == 0 || !errors.Is(err, os.ErrDeadlineExceeded)) {
			c.err, c.pending = err, nil
		}
	}
	c.pending = nil
	if c.timeout > 0 && c.err == nil { // the old deadline would make the next write fail
		c.err = c.SetWriteDeadline(time.Time{})
	}
	failed := c.err != nil
	c.mu.Unlock()
	if failed {
		_ = c.Conn.Close() // wakes the reader, which then cleans up
	}
	c.onDrain()
}

// named adds the operation and the addresses to a kernel error, as package net does.
func (c *Conn) named(op string, err error) error {
	errno, ok := errors.AsType[unix.Errno](err)
	if !ok {
		return err
	}
	return &net.OpError{Op: op, Net: c.LocalAddr().Network(), Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(op, errno)}
}

// IsReadable reports, without blocking, whether the peer has closed its side, the connection is broken,
// or there is unread data. Call it between two exchanges, when no data is expected. It works even
// while another goroutine is in Read, and even after a deadline has passed.
func (c *Conn) IsReadable() bool {
	c.peeker.Lock()
	defer c.peeker.Unlock()
	err := c.raw.Control(c.peeker.do)
	return c.peeker.isReadable || err != nil
}

// peeker checks for received data without consuming it.
type peeker struct {
	sync.Mutex
	kernel     kernel
	do         func(fd uintptr) // created once, to avoid allocations
	one        [1]byte
	isReadable bool
}

func (l *peeker) at(fd uintptr) {
	_, err := l.kernel.recv(fd, l.one[:], unix.MSG_PEEK)
	l.isReadable = !errors.Is(err, unix.EAGAIN)
}

// atOnce is the maximum size of a read or write system call, in bytes. It is above BufferSize, so that a full
// buffer and the frames that a relay adds to it take one write.
const atOnce = 96 << 10

type transfer struct {
	kernel kernel
	do     func(fd uintptr) (done bool) // created once, to avoid allocations
	p      []byte
	buffer *Buffer // if not nil, receives the data instead of p
	once   bool    // don't wait for the kernel to accept everything
	n      int
	err    error

	deadline deadline // may be set by any goroutine
}

// run calls t.do each time the file descriptor is ready, until t.do returns true. The error is a
// kernel error, io.EOF, or an error of package net for a closed connection or a deadline.
func (t *transfer) run(on func(func(fd uintptr) bool) error) (int, error) {
	t.n, t.err = 0, nil
	err := on(t.do)
	for t.deadline.rearm(err) {
		err = on(t.do)
	}
	t.p = nil
	if err == nil {
		err = t.err
	}
	return t.n, err
}

// receive reads once. It returns false if there is no data yet.
func (t *transfer) receive(fd uintptr) bool {
	p := t.p
	if t.buffer != nil {
		if p = t.buffer.Space(); len(p) == 0 {
			t.err = io.ErrShortBuffer // reading 0 bytes would look like the end of the stream
			return true
		}
	}
	n, err := t.kernel.recv(fd, p[:min(len(p), atOnce)], 0)
	switch {
	case errors.Is(err, unix.EAGAIN):
		if t.buffer != nil {
			t.buffer.Return() // after this, the memory may be in use elsewhere
		}
		return false
	case errors.Is(err, unix.EINTR):
		return t.receive(fd)
	case err == nil && n == 0:
		err = io.EOF
	}
	t.n, t.err = max(n, 0), err
	return true
}

// send writes the data. Unless t.once is set, it returns false if the kernel accepts no more for now.
func (t *transfer) send(fd uintptr) bool {
	for t.n < len(t.p) && t.err == nil {
		n, err := t.kernel.send(fd, t.p[t.n:min(len(t.p), t.n+atOnce)])
		switch {
		case err == nil:
			t.n += n
		case errors.Is(err, unix.EAGAIN):
			return t.once
		case !errors.Is(err, unix.EINTR):
			t.err = err
		}
	}
	return true
}
