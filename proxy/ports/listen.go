// Package ports listens on a proxy's client URLs, and hands them over to etcd without losing a
// connection. Call [Listen], and accept clients at the listeners of the [Group].
//
// During a promotion or demotion, etcd listens on the same ports (SO_REUSEPORT). [Group.Hold] then makes
// all new connections reach the proxy, and [Group.HandOver] makes them reach etcd.
package ports

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"slices"
	"sync"
	"syscall"

	"etcdops/discover/datadir"
	"etcdops/discover/member"
)

// Options say where to listen.
type Options struct {
	// ListenClientURLs have the scheme http, https, unix or unixs.
	ListenClientURLs []url.URL
	SocketAccess     datadir.Access
	Kept             *Kept // Listen uses or closes its sockets; may be nil
}

// Listener is one bound client URL.
type Listener struct {
	net.Listener
	URL    string
	Secure bool // the URL is for TLS

	path   string      // the path of a unix socket; "" for TCP
	socket os.FileInfo // the unix socket's file, to check whether the path is still ours
	unlink sync.Once   // see Close

	wasKept bool            // the socket is from Options.Kept
	delay   <-chan struct{} // see DelayKept; may be nil

	// For TCP ports, see probe.go. Group.mu guards the indexes.
	probes       sync.Map // maps a probe's local address to the function that ends probe.unseen
	notShareable error    // why etcd can't take over the port; nil if it can
	ownIndex     int      // index of our socket in the port's SO_REUSEPORT group, when last checked
	etcdIndex    int      // index of etcd's socket in this group
}

// ListenError reports that the proxy can't listen on a URL.
type ListenError struct {
	URL     string
	Setting string // the flag that contains the URL
	Err     error
}

// Error implements error.
func (e *ListenError) Error() string {
	cause := e.Err
	if op, ok := errors.AsType[*net.OpError](cause); ok {
		cause = op.Err // the URL already has the address
	}
	return fmt.Sprintf("listen on %s: %v", e.URL, cause)
}

// Unwrap implements error unwrapping.
func (e *ListenError) Unwrap() error { return e.Err }

// Listen listens on all client URLs. If besideEtcd is set, an etcd process may already be listening
// there: call Hold next. The error is a *ListenError.
func Listen(ctx context.Context, o Options, besideEtcd bool, logger *slog.Logger) (*Group, error) {
	g := NewGroup(ctx, logger)
	g.access = o.SocketAccess
	g.shared.Store(besideEtcd)
	if besideEtcd {
		o.Kept.Close()
	}
	defer o.Kept.Close()
	for _, u := range o.ListenClientURLs {
		if err := g.listen(ctx, u, o.Kept); err != nil {
			g.Close()
			return nil, &ListenError{u.String(), "--listen-client-urls", err}
		}
	}
	return g, nil
}

// NewGroup returns a group of listeners that are already open.
func NewGroup(ctx context.Context, logger *slog.Logger, listeners ...*Listener) *Group {
	g := &Group{Listeners: listeners, logger: logger}
	g.open, g.close = context.WithCancel(context.WithoutCancel(ctx))
	return g
}

// listen listens on a client URL, unless another URL has the same address.
func (g *Group) listen(ctx context.Context, u url.URL, kept *Kept) (err error) {
	network, address := member.Address(&u)
	l := &Listener{URL: u.String(), Secure: member.IsSecure(&u)}

	if network == "unix" {
		if slices.ContainsFunc(g.Listeners, func(other *Listener) bool { return other.path == address }) {
			return nil
		}
		if l.Listener, err = g.listenUnix(ctx, address); err != nil {
			return err
		}
		l.path = address
		g.Listeners = append(g.Listeners, l)
		l.socket, err = os.Lstat(address)
		return err
	}

	l.Listener, err = ListenTCP(ctx, address, false)
	if errors.Is(err, syscall.EADDRINUSE) {
		failed, _ := errors.AsType[*net.OpError](err)
		wanted := failed.Addr.(*net.TCPAddr)
		switch {
		case slices.ContainsFunc(g.Listeners, func(own *Listener) bool { return isBoundTo(own, wanted) }):
			return nil
		case g.Shared():
			if l.Listener, err = ListenTCP(ctx, address, true); err == nil {
				g.logger.Info("sharing the port with another process", "address", l.Addr().String())
			}
		case kept != nil:
			if l.Listener, err = kept.take(wanted), nil; l.Listener != nil {
				l.wasKept = true
			} else {
				l.Listener, err = ListenTCP(ctx, address, false)
			}
		}
	}
	if err != nil {
		return err
	}

	// Do this even without a promotion: processes that share the port later must not get our clients.
	l.notShareable = attach(l.Listener, 0)
	g.Listeners = append(g.Listeners, l)
	return nil
}

// isBoundTo reports whether a listener has an address.
func isBoundTo(l net.Listener, wanted *net.TCPAddr) bool {
	bound, ok := l.Addr().(*net.TCPAddr)
	if !ok {
		return false
	}
	isSame := bound.IP.Equal(wanted.IP) || (bound.IP.IsUnspecified() && (wanted.IP == nil || wanted.IP.IsUnspecified()))
	return isSame && bound.Port == wanted.Port
}

// Accept returns the next connection that isn't one of our own probes.
func (l *Listener) Accept() (net.Conn, error) {
	if l.delay != nil {
		<-l.delay
	}
	for {
		c, err := l.Listener.Accept()
		if err != nil || !l.isProbe(c.RemoteAddr()) {
			return c, err
		}
		_ = c.Close()
	}
}

// Close closes all listeners. It may be called more than once.
func (g *Group) Close() {
	g.close()
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, l := range g.Listeners {
		_ = l.Close()
	}
}
