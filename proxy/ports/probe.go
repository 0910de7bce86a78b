package ports

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	busyLimit     = 2 * time.Second // how long a probe may wait in our own accept queue
	answerTimeout = 2 * time.Second // how long etcd may take to answer a probe
	// sureTries is how many probes in a row must reach the same process. If the selected socket index
	// doesn't exist, the kernel distributes connections by hash, so a few probes may reach the same
	// process by chance.
	sureTries = 8
)

// searchWaits are the time limits for a probe in the two rounds of the search for our index. The
// first is short, because new connections reach another process while a wrong index is tried.
var searchWaits = []time.Duration{25 * time.Millisecond, 250 * time.Millisecond}

// isProbe reports whether an accepted connection is a probe. Call it only once for each connection.
func (l *Listener) isProbe(from net.Addr) bool {
	seen, ok := l.probes.LoadAndDelete(from.String())
	if ok {
		seen.(context.CancelFunc)()
	}
	return ok
}

// probe is a connection to our own port, to find out which process accepts it.
type probe struct {
	net.Conn
	unseen context.Context // done when our own accept gets the probe
	end    func()          // closes the connection
}

// dialSelf registers its local address before it connects, so that Accept recognises the probe.
func (l *Listener) dialSelf(ctx context.Context) (*probe, error) {
	var from netip.AddrPort
	unseen, seen := context.WithCancel(context.WithoutCancel(ctx))
	target := selfAddr(l)
	d := net.Dialer{KeepAlive: -1, Control: func(_, _ string, raw syscall.RawConn) (err error) {
		if from, err = bindTo(target.Addr(), raw); err == nil {
			l.probes.Store(from.String(), seen)
		}
		return err
	}}
	d.SetMultipathTCP(false)
	conn, err := d.DialContext(ctx, "tcp", target.String())
	if err != nil {
		l.probes.Delete(from.String())
		return nil, err
	}
	return &probe{conn, unseen, func() {
		l.probes.Delete(from.String())
		_ = conn.(*net.TCPConn).SetLinger(0) // sends RST, so that neither side keeps state
		_ = conn.Close()
	}}, nil
}

// selfAddr returns an address at which this host can connect to a listener.
func selfAddr(l net.Listener) netip.AddrPort {
	at := l.Addr().(*net.TCPAddr).AddrPort()
	if at.Addr().IsUnspecified() { // [::] accepts IPv4 too
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), at.Port())
	}
	return at
}

func bindTo(ip netip.Addr, c syscall.RawConn) (from netip.AddrPort, err error) {
	var name unix.Sockaddr
	if ip.Is4() {
		name = &unix.SockaddrInet4{Addr: ip.As4()}
	} else {
		six := &unix.SockaddrInet6{Addr: ip.As16()}
		if link, err := net.InterfaceByName(ip.Zone()); err == nil {
			six.ZoneId = uint32(link.Index)
		}
		name = six
	}
	controlErr := c.Control(func(fd uintptr) {
		if err = unix.Bind(int(fd), name); err == nil {
			name, err = unix.Getsockname(int(fd))
		}
	})
	switch bound := name.(type) {
	case *unix.SockaddrInet4:
		from = netip.AddrPortFrom(ip, uint16(bound.Port))
	case *unix.SockaddrInet6:
		from = netip.AddrPortFrom(ip, uint16(bound.Port))
	}
	return from, errors.Join(err, controlErr)
}

// reachesUs reports whether our own accept gets a new connection in time. It waits longer while the
// accept queue isn't empty.
func (l *Listener) reachesUs(ctx context.Context, wait time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, busyLimit)
	defer cancel()
	c, err := l.dialSelf(ctx)
	if err != nil {
		return false
	}
	defer c.end()
	for {
		select {
		case <-c.unseen.Done():
			return true
		case <-ctx.Done():
			return false
		case <-time.After(wait):
		}
		if queued(l.Listener) == 0 {
			return c.unseen.Err() != nil // it may have been accepted a moment ago
		}
	}
}

// takePort makes new connections reach this proxy, even if other processes share the port. It tests
// all indexes, because they change when a socket joins or leaves the port's SO_REUSEPORT group.
func (l *Listener) takePort(ctx context.Context) error {
	if isOnlyListener(l.Listener) {
		// Every index works now, but once another socket joins, only the first one is ours. A probe
		// isn't needed, and could fail just because this process is slow.
		l.ownIndex = 0
		return attach(l.Listener, 0)
	}
	for _, wait := range searchWaits {
		for _, index := range indexes(l.ownIndex) {
			if err := attach(l.Listener, index); err != nil {
				return err
			}
			ours := true
			for i := 0; i < sureTries && ours; i++ {
				ours = l.reachesUs(ctx, wait)
			}
			if ours {
				l.ownIndex = index
				return nil
			}
		}
	}
	return errors.New("new connections do not reach this proxy")
}

// givePort makes new connections reach the other socket on the port, if its process is serving
// requests. After an error, call takePort, because connections may reach any socket.
func (l *Listener) givePort(ctx context.Context) error {
	for _, index := range indexes(l.etcdIndex) {
		if index == l.ownIndex {
			continue
		}
		if err := attach(l.Listener, index); err != nil {
			return err
		}
		var err error
		for i := 0; i < sureTries && err == nil; i++ {
			err = l.otherAnswers(ctx)
		}
		if !errors.Is(err, errOurs) {
			l.etcdIndex = index
			return err
		}
	}
	return fmt.Errorf("no other process listens on %s", l.Addr())
}

// indexes returns the socket indexes to try, starting with the likely one. Normally, two sockets share a
// port, but a socket that is being closed may still count.
func indexes(likely int) []int {
	return append([]int{likely}, slices.DeleteFunc([]int{0, 1, 2, 3, 4, 5, 6, 7}, func(i int) bool { return i == likely })...)
}

var errOurs = errors.New("new connections reach this proxy")

// otherAnswers returns nil if another process answers a probe. An accepted connection isn't enough,
// because etcd accepts connections before it serves requests.
func (l *Listener) otherAnswers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	c, err := l.dialSelf(ctx)
	if err != nil {
		return err
	}
	defer c.end()
	err = awaitAnswer(ctx, c, l.Secure)
	if err == nil {
		return nil
	}
	if c.unseen.Err() != nil {
		return errOurs
	}
	return fmt.Errorf("the other process is not serving requests: %w", err)
}

// awaitAnswer returns nil once a server has sent the first byte of an HTTP response or, with TLS,
// its certificate. It doesn't matter whether the server requires a client certificate.
func awaitAnswer(ctx context.Context, c net.Conn, secure bool) error {
	if limit, ok := ctx.Deadline(); ok {
		if err := c.SetDeadline(limit); err != nil {
			return err
		}
	}
	if secure {
		answered := false
		err := tls.Client(c, &tls.Config{
			InsecureSkipVerify: true, // any certificate is accepted
			VerifyConnection:   func(tls.ConnectionState) error { answered = true; return nil },
		}).HandshakeContext(ctx)
		if answered {
			return nil
		}
		return err
	}
	if _, err := io.WriteString(c, "GET /version HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"); err != nil {
		return err
	}
	_, err := io.ReadFull(c, make([]byte, 1))
	return err
}
