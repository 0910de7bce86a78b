package etcd

import (
	"net/netip"
	"os"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// DisconnectClients makes etcd's stop short. A stopping etcd closes its client URLs one after another, and waits at each
// for 5 s plus two election timeouts if a watch is open. So from now on, the connections that remain for the time grace
// after their listener was closed are reset, though not while delay is locked. Raft isn't affected, because etcd closes
// its peer URLs last (Close in server/embed/etcd.go).
//
// Call it just before Stop; it doesn't block. It needs neither a login nor a quorum, but the same as ResetGateway.
func (p *Process) DisconnectClients(grace time.Duration, delay *sync.Mutex) error {
	before, err := p.sockets()
	if err != nil {
		return err
	}
	go func() {
		isScheduled := map[address]bool{}
		for now, err := before, error(nil); err == nil && p.IsRunning(); now, err = p.sockets() {
			for local := range now.accepted {
				if !isScheduled[local] && !now.hasListener(local, before) {
					isScheduled[local] = true
					time.AfterFunc(grace, func() { p.disconnect(local, delay) })
				}
			}
			time.Sleep(listenerInterval)
		}
	}()
	return nil
}

// onlyWaitsForPeers reports whether etcd has closed all its listeners, but still has connections. It returns false if
// that can't be seen.
func (p *Process) onlyWaitsForPeers() bool {
	s, err := p.sockets()
	return err == nil && len(s.listening) == 0 && len(s.accepted) > 0
}

// sockets has the local addresses of etcd's listeners, and of the connections that it has accepted.
type sockets struct{ listening, accepted map[address]bool }

func (p *Process) sockets() (sockets, error) {
	s := sockets{listening: map[address]bool{}, accepted: map[address]bool{}}
	err := p.eachDescriptor(func(fd int) {
		// Go sets SO_REUSEADDR only on listeners, and their TCP connections inherit it. Those of a unix socket inherit its path.
		switch local := addressOf(unix.Getsockname(fd)); {
		case hasOption(fd, unix.SO_ACCEPTCONN):
			s.listening[local] = true
		case hasOption(fd, unix.SO_REUSEADDR) || local.path != "":
			s.accepted[local] = true
		}
	})
	return s, err
}

// hasListener reports whether the listener that has accepted the connections at local is still open. If a port had
// listeners both at that address and at all addresses, it is the former.
func (s sockets) hasListener(local address, before sockets) bool {
	return s.listening[local] || (!before.listening[local] && s.listening[address{port: local.port}])
}

// disconnect resets etcd's connections at a local address. It keeps TCP connections from this process, because they may
// be needed to transfer the leadership: see cluster.Drain.
func (p *Process) disconnect(local address, delay *sync.Mutex) {
	delay.Lock()
	defer delay.Unlock()

	isOurs := map[address]bool{}
	numbers, _ := descriptors(os.Getpid()) // without them, etcd transfers the leadership itself
	for _, fd := range numbers {
		if addressOf(unix.Getpeername(int(fd))) == local {
			isOurs[addressOf(unix.Getsockname(int(fd)))] = local.path == "" // the clients of a unix socket have no address
		}
	}
	_ = p.eachDescriptor(func(fd int) { // this fails if etcd has exited
		if addressOf(unix.Getsockname(fd)) == local && !isOurs[addressOf(unix.Getpeername(fd))] {
			reset(fd)
		}
	})
}

// reset ends a connection for all processes that have it open. Connecting to AF_UNSPEC makes TCP send RST instead of FIN,
// so the client can't mistake a truncated response for a complete one. A unix socket can only be shut down.
func reset(fd int) {
	to := unix.RawSockaddr{Family: unix.AF_UNSPEC}
	if _, _, errno := unix.Syscall(unix.SYS_CONNECT, uintptr(fd), uintptr(unsafe.Pointer(&to)), unsafe.Sizeof(to)); errno != 0 {
		_ = unix.Shutdown(fd, unix.SHUT_RDWR)
	}
}

func hasOption(fd, option int) bool {
	value, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, option)
	return err == nil && value != 0
}

// address is one end of a socket: a path, or an IP address and a port.
type address struct {
	path string
	ip   netip.Addr // the zero value for a listener at all addresses
	port uint16
}

// addressOf converts the result of Getsockname or Getpeername. It returns the zero value if there is no address.
func addressOf(raw unix.Sockaddr, _ error) address {
	if named, ok := raw.(*unix.SockaddrUnix); ok && named.Name != "@" {
		return address{path: named.Name}
	}
	end := addrPort(raw)
	if end.Addr().IsUnspecified() {
		return address{port: end.Port()}
	}
	return address{ip: end.Addr(), port: end.Port()}
}
