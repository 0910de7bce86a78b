// Package confine keeps the code under test away from an etcd or a proxy that the tests haven't started. Call
// [Connections] in TestMain.
package confine

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"

	"etcdops/discover/dial"
)

// usualPorts are the defaults of etcd and etcdops, and the ports in our examples.
var usualPorts = []uint16{2379, 2380, 2381, 2382, 4001, 7001, 12379, 23790}

// Connections makes package dial report "connection refused" for other machines, and for etcd's usual ports on this one.
// These ports still work from 127.1.0.0 on, where loopback.Claim finds its networks.
func Connections() {
	dial.Control = func(_, address string, _ syscall.RawConn) error {
		if strings.HasPrefix(address, ":") {
			address = "0.0.0.0" + address
		}
		if to, err := netip.ParseAddrPort(address); err == nil && mayBeForeign(to) {
			return os.NewSyscallError("connect", syscall.ECONNREFUSED)
		}
		return nil
	}
}

func mayBeForeign(to netip.AddrPort) bool {
	ip := to.Addr().Unmap()
	if ip.Is4() && ip.IsLoopback() && ip.As4()[1] != 0 {
		return false
	}
	return slices.Contains(usualPorts, to.Port()) || !isThisMachine(ip)
}

func isThisMachine(ip netip.Addr) bool {
	return ip.IsLoopback() || ip.IsUnspecified() || ip.String() == HostIP()
}

// HostIP returns this machine's first non-loopback IPv4 address, or "" if there is none. Data sent to it doesn't
// leave the machine.
func HostIP() string {
	addresses, _ := net.InterfaceAddrs()
	for _, a := range addresses {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Is4() && p.Addr().IsGlobalUnicast() {
			return p.Addr().String()
		}
	}
	return ""
}
