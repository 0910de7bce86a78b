package etcd

import (
	"net/netip"
	"os"

	"golang.org/x/sys/unix"
)

// ResetGateway closes the connections that etcd has to itself. Its JSON gateway is a gRPC client, so this ends all
// open JSON calls; etcd has no request for that. If address isn't empty, only connections to that unix socket or
// IP:PORT are closed. It needs Linux 5.6, and the permission to trace the process.
func (p *Process) ResetGateway(address string) error {
	own := ownConnections{pid: p.Pid(), address: address, seen: map[[2]netip.AddrPort]bool{}}
	return p.eachDescriptor(func(fd int) {
		if own.has(fd) {
			_ = unix.Shutdown(fd, unix.SHUT_RDWR) // this fails if the other end was shut down first
		}
	})
}

// ownConnections finds the connections that have both ends in one process.
type ownConnections struct {
	pid     int
	address string                     // see ResetGateway
	seen    map[[2]netip.AddrPort]bool // local and remote address
}

// has reports whether fd is a connection with both ends in the process. For TCP, it only reports true for the end that
// it sees second.
func (c ownConnections) has(fd int) bool {
	local, localErr := unix.Getsockname(fd)
	remote, remoteErr := unix.Getpeername(fd)
	if localErr != nil || remoteErr != nil {
		return false
	}

	if path, ok := remote.(*unix.SockaddrUnix); ok {
		peer, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
		if err == nil && int(peer.Pid) == os.Getpid() { // we may have taken a socket's place: see cluster.Drain.ForwardSockets
			return c.address == "" && path.Name != "" && path.Name != "@" // our own clients have no name
		}
		return err == nil && int(peer.Pid) == c.pid && (c.address == "" || c.address == path.Name)
	}

	from, to := addrPort(local), addrPort(remote)
	c.seen[[2]netip.AddrPort{from, to}] = true
	hasBothEnds := from.IsValid() && c.seen[[2]netip.AddrPort{to, from}]
	return hasBothEnds && (c.address == "" || c.isAtAddress(from) || c.isAtAddress(to))
}

// isAtAddress reports whether a listener at c.address has this end of a connection.
func (c ownConnections) isAtAddress(end netip.AddrPort) bool {
	listener, _ := netip.ParseAddrPort(c.address) // a path matches nothing
	return end == listener || (listener.Addr().IsUnspecified() && end.Port() == listener.Port())
}

func addrPort(address unix.Sockaddr) netip.AddrPort {
	switch a := address.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port))
	case *unix.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(a.Addr).Unmap(), uint16(a.Port))
	}
	return netip.AddrPort{}
}
