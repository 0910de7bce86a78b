package memnet

import (
	"context"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"etcdops/discover/clock"
)

// Process owns listeners and connections. Set its exported fields before its first connection.
type Process struct {
	// Dials counts its attempts to connect.
	Dials atomic.Int64
	// UserTimeout is how long sent data may remain unacknowledged. Initially, it is that of package dial.
	UserTimeout time.Duration
	// Buffer is how many bytes a connection accepts that its peer hasn't read.
	Buffer int

	n       *Network
	machine *Machine

	open             map[*Conn]bool // not closed by the process
	isPaused, isDead bool
}

// Start returns a new process on the machine.
func (m *Machine) Start() *Process {
	return &Process{UserTimeout: 25 * time.Second, Buffer: 256 << 10, n: m.n, machine: m, open: map[*Conn]bool{}}
}

// SetPaused is like SIGSTOP or SIGCONT. A paused process accepts, reads and sends nothing, but its kernel still
// completes handshakes and acknowledges data.
func (p *Process) SetPaused(isPaused bool) {
	p.n.mu.Lock()
	defer p.n.mu.Unlock()
	p.setPaused(isPaused)
}

func (p *Process) setPaused(isPaused bool) {
	p.isPaused = isPaused
	for c := range p.n.conns {
		if c.process == p {
			c.transmit()
		}
	}
	for c := range p.open {
		c.changed.Broadcast()
	}
	for _, l := range p.n.listeners {
		l.changed.Broadcast()
	}
}

// Kill closes all sockets of the process at the same moment. It can't open new ones.
func (p *Process) Kill() {
	p.n.mu.Lock()
	defer p.n.mu.Unlock()
	p.isDead = true
	for _, l := range p.n.listeners {
		if l.process == p {
			l.close()
		}
	}
	for c := range p.open {
		c.unsent = nil
		c.close()
	}
	p.setPaused(false)
}

// Peers returns the remote address of each connection that the process hasn't closed.
func (p *Process) Peers() (addresses []string) {
	p.n.mu.Lock()
	defer p.n.mu.Unlock()
	for c := range p.open {
		addresses = append(addresses, c.peer.addr.String())
	}
	return addresses
}

// Dial is like dial.Dial, and implements probe.Network. The address must have an IP address.
func (p *Process) Dial(ctx context.Context, network, address string, timeout time.Duration) (net.Conn, error) {
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, timeout, os.ErrDeadlineExceeded)
		defer cancel()
	}
	c, err := p.connect(ctx, address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	return c, nil
}

// DialContext is for http.Transport.
func (p *Process) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return p.Dial(ctx, network, address, 0)
}

// DialAddress is for grpc.WithContextDialer.
func (p *Process) DialAddress(ctx context.Context, address string) (net.Conn, error) {
	return p.Dial(ctx, "tcp", address, 0)
}

// connect tries a handshake after one round trip, and again 1, 2, 4 … 64 s later.
func (p *Process) connect(ctx context.Context, address string) (*Conn, error) {
	p.Dials.Add(1)
	host, _, _ := net.SplitHostPort(address)
	p.n.mu.Lock()
	to := p.n.machines[host]
	wait := 2 * p.n.delay(p.machine, to)
	p.n.mu.Unlock()
	for try := range 8 {
		if clock.Sleep(ctx, wait) != nil {
			return nil, context.Cause(ctx)
		}
		if c, err := p.handshake(to, address); c != nil || err != nil {
			return c, err
		}
		wait = time.Second << try
	}
	return nil, os.NewSyscallError("connect", syscall.ETIMEDOUT)
}

// handshake returns neither a connection nor an error if there is no answer.
func (p *Process) handshake(to *Machine, address string) (*Conn, error) {
	p.n.mu.Lock()
	defer p.n.mu.Unlock()
	l := p.n.listeners[address]
	switch fate := p.n.fate(p.machine, to); {
	case p.isDead:
		return nil, net.ErrClosed
	case fate == dropped:
		return nil, nil
	case fate == refused, l == nil:
		return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	client, server := p.newConn(p.newAddr(0)), l.process.newConn(l.addr)
	client.peer, server.peer = server, client
	l.backlog = append(l.backlog, server)
	l.changed.Broadcast()
	return client, nil
}

func (p *Process) newAddr(port int) *net.TCPAddr {
	if port == 0 {
		p.n.lastPort++
		port = p.n.lastPort
	}
	return &net.TCPAddr{IP: p.machine.ip, Port: port}
}

// Listener implements net.Listener.
type Listener struct {
	process  *Process
	addr     *net.TCPAddr
	changed  sync.Cond
	backlog  []*Conn
	isClosed bool
}

// Listen listens on a port of the process's machine; 0 means a free one. It panics if the port is in use.
func (p *Process) Listen(port int) *Listener {
	p.n.mu.Lock()
	defer p.n.mu.Unlock()
	l := &Listener{process: p, addr: p.newAddr(port), changed: sync.Cond{L: &p.n.mu}}
	if p.n.listeners[l.addr.String()] != nil {
		panic("memnet: address in use: " + l.addr.String())
	}
	p.n.listeners[l.addr.String()] = l
	return l
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	for ; !l.isClosed; l.changed.Wait() {
		if len(l.backlog) > 0 && !l.process.isPaused {
			c := l.backlog[0]
			l.backlog = l.backlog[1:]
			return c, nil
		}
	}
	return nil, net.ErrClosed
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return l.addr }

// Close implements net.Listener. It resets the connections that haven't been accepted.
func (l *Listener) Close() error {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	l.close()
	return nil
}

func (l *Listener) close() {
	if l.isClosed {
		return
	}
	l.isClosed = true
	delete(l.process.n.listeners, l.addr.String())
	for _, c := range l.backlog {
		c.resets = true
		c.close()
	}
	l.changed.Broadcast()
}
