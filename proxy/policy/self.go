package policy

import (
	"context"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"etcdops/discover/member"
)

const lookupTimeout = time.Second

// These ask the machine for its names and addresses. Tests change them.
var (
	lookupNetIP    = (*net.Resolver).LookupNetIP
	interfaceAddrs = net.InterfaceAddrs
)

// Self detects URLs that reach one of our own listeners.
type Self struct{ Listeners []net.Addr }

// IsOwnURL returns a function that reports whether requests to a client URL would reach a proxy
// that listens on the given URLs.
func IsOwnURL(ctx context.Context, listen []url.URL) func(raw string) bool {
	self := Self{}
	for _, u := range listen {
		network, address := member.Address(&u)
		if network == "unix" {
			self.Listeners = append(self.Listeners, &net.UnixAddr{Name: address, Net: network})
		} else if at, err := net.ResolveTCPAddr(network, address); err == nil {
			if at.IP == nil {
				at.IP = net.IPv6unspecified
			}
			self.Listeners = append(self.Listeners, at)
		}
	}
	return func(raw string) bool {
		u, err := member.ParseURL(raw)
		return err == nil && self.Is(ctx, u)
	}
}

// Is reports whether connections to u reach one of the listeners: u has the same port, and an
// address that the listener accepts. An unspecified address in u means this host. The zones of IPv6
// addresses are ignored. u must come from member.ParseURL.
func (s *Self) Is(ctx context.Context, u *url.URL) bool {
	if u.Scheme == "unix" || u.Scheme == "unixs" {
		return slices.ContainsFunc(s.Listeners, func(l net.Addr) bool {
			a, ok := l.(*net.UnixAddr)
			return ok && samePath(a.Name, u.Host+u.Path)
		})
	}
	bound := s.boundTo(u.Port())
	if len(bound) == 0 {
		return false // without a DNS query
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	ips, _ := lookupNetIP(net.DefaultResolver, ctx, "ip", u.Hostname())
	interfaces, _ := interfaceAddrs()
	return reaches(ips, bound, interfaces)
}

// boundTo returns the addresses of the listeners with this port.
func (s *Self) boundTo(port string) (ips []netip.Addr) {
	number, _ := strconv.Atoi(port) // ParseURL has checked it
	for _, l := range s.Listeners {
		if a, ok := l.(*net.TCPAddr); ok && a.Port == number {
			ips = append(ips, plainIP(a.AddrPort().Addr()))
		}
	}
	return ips
}

// reaches reports whether connections to one of the ips reach a bound address.
func reaches(ips, bound []netip.Addr, interfaces []net.Addr) bool {
	isOwn := func(ip netip.Addr) bool {
		return ip.IsLoopback() || slices.ContainsFunc(interfaces, func(a net.Addr) bool {
			own, ok := a.(*net.IPNet)
			return ok && own.IP.Equal(ip.AsSlice())
		})
	}
	return slices.ContainsFunc(ips, func(ip netip.Addr) bool {
		ip = plainIP(ip)
		return slices.ContainsFunc(bound, func(at netip.Addr) bool {
			listensOnIP := at == ip || (at.IsUnspecified() && (ip.IsUnspecified() || isOwn(ip)))
			return listensOnIP || (ip.IsUnspecified() && isOwn(at))
		})
	})
}

// plainIP returns an address without a zone, and an IPv4 address in its short form.
func plainIP(ip netip.Addr) netip.Addr { return ip.Unmap().WithZone("") }

// samePath reports whether two paths lead to the same file, perhaps through symbolic links.
func samePath(a, b string) bool {
	absA, errA := filepath.Abs(a)
	absB, errB := filepath.Abs(b)
	if errA == nil && errB == nil && absA == absB {
		return true
	}
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}
