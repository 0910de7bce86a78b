package promote

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"etcdops/discover"
	"etcdops/discover/member"
)

// IsReachable reports whether the other members can probably connect to a URL. If all members are
// on this machine, a loopback address is enough. Names are not resolved, because many machines
// resolve their own name to a loopback address.
func IsReachable(raw string, members []discover.MemberStatus) bool {
	switch scope(raw) {
	case everywhere:
		return true
	case thisMachine:
		return !slices.ContainsFunc(members, func(m discover.MemberStatus) bool {
			return slices.ContainsFunc(slices.Concat(m.PeerURLs, m.ClientURLs), func(u string) bool { return scope(u) == everywhere })
		})
	}
	return false
}

func scope(raw string) int {
	host, ip, _ := split(raw)
	switch {
	case host == "", ip.IsUnspecified():
		return nowhere
	case host == "localhost", ip.IsLoopback():
		return thisMachine
	}
	return everywhere
}

const (
	nowhere = iota // an address that is only valid for listening, or a path
	thisMachine
	everywhere
)

// split returns the host and the port of a URL, and the IP address if the host isn't a name. For a unix
// socket, the host is "".
func split(raw string) (host string, ip netip.Addr, port string) {
	u, err := url.Parse(raw)
	if err != nil || strings.HasPrefix(u.Scheme, "unix") {
		return "", ip, ""
	}
	ip, _ = netip.ParseAddr(u.Hostname())
	return u.Hostname(), ip.Unmap().WithZone(""), u.Port()
}

// listenURLs returns the URLs that a member must listen on to be reachable at the advertised URLs.
// The only host name that etcd can listen on is localhost (checkBindURLs in
// server/embed/config.go).
func listenURLs(advertised []string) []string {
	var urls []string
	for _, raw := range advertised {
		if host, ip, port := split(raw); host != "localhost" && !ip.IsValid() {
			scheme, _, _ := strings.Cut(raw, "://")
			raw = scheme + "://0.0.0.0:" + port
		}
		if !anyCovers(urls, raw) {
			urls = append(slices.DeleteFunc(urls, func(other string) bool { return covers(raw, other) }), raw)
		}
	}
	return urls
}

// moreClientURLs returns the URLs that the member must listen on in addition to the proxy's URLs,
// which often only contain localhost. URLs of other machines, such as load balancers, are left out.
func moreClientURLs(proxyURLs, advertised []string) []string {
	return listenURLs(slices.DeleteFunc(slices.Clone(advertised), func(raw string) bool {
		_, ip, _ := split(raw) // a name may belong to this machine
		return scope(raw) != everywhere || ip.IsValid() && !member.IsOwnAddress(ip.AsSlice()) || anyCovers(proxyURLs, raw)
	}))
}

func anyCovers(listen []string, advertised string) bool {
	return slices.ContainsFunc(listen, func(one string) bool { return covers(one, advertised) })
}

// covers reports whether a program that listens on the first URL can be reached at the second one.
func covers(listen, advertised string) bool {
	host, ip, port := split(listen)
	toHost, toIP, toPort := split(advertised)
	from := scope(listen)
	return port == toPort && (from == nowhere || from == everywhere && !toIP.IsValid() || host == toHost || ip.IsValid() && ip == toIP)
}
