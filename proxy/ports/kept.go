package ports

import (
	"context"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
)

// Kept holds the TCP sockets that an earlier process left open, so that clients weren't refused while no
// proxy was running. Listen uses those that have the address of a client URL. A nil *Kept holds none.
type Kept struct {
	mu        sync.Mutex
	listeners []*net.TCPListener
}

// NewKept returns the TCP sockets among files, which come from [Group.Files]. It closes the files.
func NewKept(files []*os.File) *Kept {
	k := &Kept{}
	for _, file := range files {
		if l, err := net.FileListener(file); err == nil {
			if tcp, ok := l.(*net.TCPListener); ok {
				k.listeners = append(k.listeners, tcp)
			} else {
				_ = l.Close()
			}
		}
		_ = file.Close()
	}
	return k
}

// take returns the socket with an address. If there is none, it closes those that may be in the way of
// a new one, and returns nil.
func (k *Kept) take(wanted *net.TCPAddr) net.Listener {
	k.mu.Lock()
	defer k.mu.Unlock()
	if i := slices.IndexFunc(k.listeners, func(l *net.TCPListener) bool { return isBoundTo(l, wanted) }); i >= 0 {
		l := k.listeners[i]
		k.listeners = slices.Delete(k.listeners, i, i+1)
		return l
	}
	k.discard(func(at *net.TCPAddr) bool { return at.Port == wanted.Port })
	return nil
}

// Close closes the sockets that Listen hasn't used. It may be called more than once.
func (k *Kept) Close() {
	if k == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.discard(func(*net.TCPAddr) bool { return true })
}

// discard closes the sockets that match. The caller must hold mu.
func (k *Kept) discard(matches func(*net.TCPAddr) bool) {
	k.listeners = slices.DeleteFunc(k.listeners, func(l *net.TCPListener) bool {
		if !matches(l.Addr().(*net.TCPAddr)) {
			return false
		}
		if c, err := l.SyscallConn(); err == nil {
			// On Linux, this frees the port even if another process still has a copy of the socket.
			_ = c.Control(func(fd uintptr) { _ = syscall.Shutdown(int(fd), syscall.SHUT_RDWR) })
		}
		_ = l.Close()
		return true
	})
}

// Files returns copies of the TCP sockets, which keep the ports open after Close. There are none while
// etcd may share the ports. Call their method Fd only after Close, because it makes the socket blocking.
func (g *Group) Files() (files []*os.File) {
	if g.Shared() {
		return nil
	}
	for _, l := range g.Listeners {
		if tcp, ok := l.Listener.(*net.TCPListener); ok {
			if file, err := tcp.File(); err == nil {
				files = append(files, file)
			}
		}
	}
	return files
}

// DelayKept makes Accept wait at the sockets from a [Kept] until accept is called. It returns nil if there
// are none. Call it before the first Accept.
func (g *Group) DelayKept() (accept func()) {
	if !slices.ContainsFunc(g.Listeners, func(l *Listener) bool { return l.wasKept }) {
		return nil
	}
	delay, accept := context.WithCancel(g.open)
	for _, l := range g.Listeners {
		if l.wasKept {
			l.delay = delay.Done()
		}
	}
	return accept
}
