package ports

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"syscall"

	"etcdops/discover/remote"
)

// A client port doesn't show whether a member listens there. A gateway passes on a member's answers and even its
// certificate, and a member that requires a client certificate answers nothing. But only a member also listens for
// peers. So the kernel is asked which other ports the holder of a port has, which needs no permissions.

// tcpListener is a listening socket of any process in this network namespace.
type tcpListener struct {
	address    netip.AddrPort
	uid, inode uint32
	cgroup     uint64 // the ID of its control group in cgroup v2; 0 if unknown, or for the root group
}

// holder is the program that has a listening socket.
type holder struct {
	address netip.AddrPort   // the address of the listening socket
	others  []netip.AddrPort // the addresses of the program's sockets at other ports
	isVague bool             // others has the sockets of all programs of the same user
}

// Resolve returns the address that ListenTCP binds for "host:port".
func Resolve(ctx context.Context, address string) (netip.AddrPort, error) {
	host, service, err := net.SplitHostPort(address)
	if err != nil {
		return netip.AddrPort{}, err
	}
	port, err := net.DefaultResolver.LookupPort(ctx, "tcp", service)
	if err != nil {
		return netip.AddrPort{}, err
	}
	ips := []netip.Addr{netip.IPv6Unspecified()}
	if host != "" {
		if ips, err = net.DefaultResolver.LookupNetIP(ctx, "ip", host); err != nil {
			return netip.AddrPort{}, err
		}
	}
	first4 := slices.IndexFunc(ips, func(ip netip.Addr) bool { return ip.Unmap().Is4() }) // net.Listen prefers it
	return netip.AddrPortFrom(ips[max(first4, 0)].Unmap().WithZone(""), uint16(port)), nil
}

// Overlap reports whether a listener at one address keeps etcd or a proxy from listening at the other. In Go, both
// 0.0.0.0 and :: stand for all addresses of IPv4 and IPv6.
func Overlap(a, b netip.AddrPort) bool {
	return a.Port() == b.Port() && (a.Addr() == b.Addr() || a.Addr().IsUnspecified() || b.Addr().IsUnspecified())
}

// Inodes returns the inodes of the listening sockets that overlap an address. It connects to none of them, and only
// works on Linux.
func Inodes(address netip.AddrPort) (inodes []uint32) {
	for _, l := range tcpListeners() {
		if Overlap(l.address, address) {
			inodes = append(inodes, l.inode)
		}
	}
	return inodes
}

// MemberSocket is a listening socket of an etcd member.
type MemberSocket struct {
	Address netip.AddrPort
	Inode   uint32 // changes when the member restarts
	holder  holder
}

// HeldByMember returns the etcd members' sockets that overlap an address. It only finds them on Linux.
// peerPorts are the ports, apart from the usual ones, at which the cluster's members listen for peers.
func HeldByMember(ctx context.Context, wanted netip.AddrPort, peerPorts []uint16) (held []MemberSocket) {
	all := tcpListeners()
	for _, l := range all {
		if !Overlap(l.address, wanted) || slices.ContainsFunc(held, func(s MemberSocket) bool { return s.Address == l.address }) {
			continue
		}
		if h := holderOf(l, all, socketsOfProcess(l.inode)); h.isMember(ctx, peerPorts) {
			held = append(held, MemberSocket{l.address, l.inode, h})
		}
	}
	return held
}

// holderOf finds the other sockets of a socket's program. inodes are the sockets of its process, or nil if the process
// is hidden from us. In that case, the user and the control group identify the program: each service and each container
// has its own group.
func holderOf(l tcpListener, all []tcpListener, inodes map[uint32]bool) holder {
	h := holder{address: l.address, isVague: inodes == nil && l.cgroup == 0}
	for _, other := range all {
		isSame := inodes[other.inode] || (inodes == nil && other.uid == l.uid && other.cgroup == l.cgroup)
		if isSame && other.address.Port() != l.address.Port() {
			h.others = append(h.others, other.address)
		}
	}
	return h
}

// isMember reports whether the program listens for peers. At a known peer port, it is enough that no answer says
// otherwise, because a member may want a certificate, or still be starting. Any other port must answer like a peer.
func (h holder) isMember(ctx context.Context, peerPorts []uint16) bool {
	if len(h.others) == 0 {
		return false
	}

	// etcd has this path at its client and metrics ports. Unlike /health, it never writes to the log.
	metrics, isListening := ask(ctx, h.address, "/metrics")
	if !isListening || metrics.Status == http.StatusNotFound {
		return false
	}

	for _, other := range h.others {
		isKnown := isUsualPeerPort(other.Port()) || slices.Contains(peerPorts, other.Port())
		if !isKnown && (h.isVague || metrics.Status == 0) {
			continue // don't bother a port that probably has nothing to do with etcd
		}
		answer, isListening := ask(ctx, other, "/members")
		if answer.Header.Get("X-Etcd-Cluster-ID") != "" || (isKnown && isListening && answer.Status == 0) {
			return true
		}
	}
	return false
}

// isUsualPeerPort reports whether a port is 2380, or one like 12380 and 22380, as in etcd's examples.
func isUsualPeerPort(port uint16) bool { return port%10000 == 2380 }

// ask sends a GET to a socket of this machine, with TLS if necessary. Without an answer, the status is 0.
func ask(ctx context.Context, at netip.AddrPort, path string) (answer remote.Response, isListening bool) {
	dialer := localDialer(nil)
	answer, err := dialer.Get(ctx, "http://"+dialable(at), path)
	if err != nil && !errors.Is(err, remote.ErrNoResponse) {
		answer, err = dialer.Get(ctx, "https://"+dialable(at), path)
	}
	return answer, ctx.Err() == nil && !errors.Is(err, syscall.ECONNREFUSED)
}

// localDialer connects to sockets of this machine, with the client certificate in conf, which may be nil.
func localDialer(conf *tls.Config) remote.Dialer {
	unverified := &tls.Config{InsecureSkipVerify: true} // we may lack the socket's CA and name, and we send no secret
	if conf != nil {
		unverified.Certificates, unverified.GetClientCertificate = conf.Certificates, conf.GetClientCertificate
	}
	return remote.Dialer{TLS: unverified, DialTimeout: remote.StepTimeout, Interactive: true}
}

// dialable returns the "host:port" at which this machine reaches a socket.
func dialable(at netip.AddrPort) string {
	if at.Addr().IsUnspecified() {
		at = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), at.Port())
	}
	return at.String()
}
