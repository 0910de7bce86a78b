package promote

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"etcdops/discover/health"
	"etcdops/discover/member"
)

// IsReachable reports whether the other members can probably connect to a URL. If all members are
// on this machine, a loopback address is enough. Names are not resolved, because many machines
// resolve their own name to a loopback address.
func IsReachable(raw string, members []health.Row) bool {
	switch scope(raw) {
	case everywhere:
		return true
	case thisMachine:
		return AreLocal(members)
	}
	return false
}

// AreLocal reports whether the members only have URLs that work on this machine alone.
func AreLocal(members []health.Row) bool {
	return !slices.ContainsFunc(members, func(m health.Row) bool {
		return !member.OnlyLocal(slices.Concat(m.PeerURLs, m.ClientURLs)...)
	})
}

// LoopbackName returns the address of the host name in a URL if it only leads to loopback here, and otherwise "".
// Debian's /etc/hosts has 127.0.1.1 for the machine's own name. Other machines may get another answer, or none.
func LoopbackName(ctx context.Context, raw string) string {
	if !hasName(raw) {
		return ""
	}
	ips, _ := net.DefaultResolver.LookupIP(ctx, "ip", Host(raw))
	if len(ips) == 0 || slices.ContainsFunc(ips, func(ip net.IP) bool { return !ip.IsLoopback() }) {
		return ""
	}
	return ips[0].String()
}

// hasName reports whether the host of a URL is a name other than localhost.
func hasName(raw string) bool {
	_, ip, _ := split(raw)
	return !ip.IsValid() && scope(raw) == everywhere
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
			raw = Scheme(raw) + "://0.0.0.0:" + port
		}
		if !anyCovers(urls, raw) {
			urls = append(slices.DeleteFunc(urls, func(other string) bool { return listensAt(raw, other) }), raw)
		}
	}
	return urls
}

// moreClientURLs returns the URLs that the member must listen on in addition to the proxy's URLs,
// which often only contain localhost. URLs of other machines, such as load balancers, are left out.
func moreClientURLs(proxyURLs []string, plan *Plan) []string {
	var urls []string
	proxyURLs = plan.Hosts.resolve(proxyURLs)
	for _, raw := range plan.AdvertiseClientURLs {
		if scope(raw) == nowhere || anyCovers(proxyURLs, raw) {
			continue
		}

		// If a name or a NAT leads to the peer port, it leads to the same address for clients. That
		// address is also the best guess if etcd can't listen on all addresses.
		isPeerHost := len(plan.PeerURLs) == 1 && Host(plan.PeerURLs[0]) == Host(raw)
		switch external := plan.Hosts[Host(raw)].External; {
		case (isPeerHost || needsAddress(proxyURLs, raw)) && len(plan.ListenPeerURLs) == 1 && scope(plan.ListenPeerURLs[0]) == everywhere:
			raw = withHost(raw, Host(plan.ListenPeerURLs[0]))
		case needsAddress(proxyURLs, raw) && external != "":
			raw = withHost(raw, external)
		case plan.AvoidsWildcard && needsAddress(proxyURLs, raw): // the name doesn't lead here, which the preflight explains
			continue
		case plan.AvoidsWildcard && hasName(raw):
			for _, address := range plan.clientAddresses(raw, isPeerHost) {
				urls = append(urls, withHost(raw, address))
			}
			continue
		case isElsewhere(raw):
			continue
		}

		if !anyCovers(proxyURLs, raw) {
			urls = append(urls, raw)
		}
	}

	for _, raw := range plan.Hosts.resolve(plan.AdvertiseClientURLs) { // for the clients on this machine
		if plan.Hosts.IsLoopbackAlias(raw) && !anyCovers(proxyURLs, raw) {
			urls = append(urls, raw)
		}
	}
	return listenURLs(urls)
}

// clientAddresses returns where the clients of a URL with a name arrive. If that is the name in the peer URL, or leads to a
// NAT or a load balancer, they are expected where the other members arrive. The same applies after a floating address has
// moved away: etcd wouldn't start with that address, and the cluster needs this member's vote.
func (p *Plan) clientAddresses(clientURL string, isPeerHost bool) (addresses []string) {
	at := p.Hosts[Host(clientURL)]
	if own := cmp.Or(at.External, at.Local); own != "" && !isPeerHost && !isElsewhere(withHost(clientURL, own)) {
		return []string{own}
	}
	for _, raw := range p.ListenPeerURLs {
		if scope(raw) != nowhere {
			addresses = append(addresses, Host(raw))
		}
	}
	return member.AppendNew(addresses, p.PeerAddresses...)
}

// needsAddress reports whether an advertised URL has a name, and a port that the proxy only has open on
// localhost. etcd can listen neither on a name nor, beside the proxy, on all addresses.
func needsAddress(proxyURLs []string, advertised string) bool {
	return hasName(advertised) && !anyCovers(proxyURLs, advertised) &&
		slices.ContainsFunc(proxyURLs, func(raw string) bool { return Port(raw) == Port(advertised) })
}

// Listeners returns the URLs in listen at which connections to an advertised URL may arrive.
func Listeners(listen []string, advertised string) []string {
	found := slices.DeleteFunc(slices.Clone(listen), func(one string) bool { return !listensAt(one, advertised) })
	if _, ip, _ := split(advertised); len(found) > 0 || (ip.IsValid() && !isElsewhere(advertised)) {
		return found
	}
	// A NAT or a load balancer may forward to any port that other machines can reach.
	return slices.DeleteFunc(slices.Clone(listen), func(one string) bool { return !IsPublic(one) })
}

// isElsewhere reports whether a URL has an IP address that this machine doesn't have.
func isElsewhere(raw string) bool {
	_, ip, _ := split(raw)
	return ip.IsValid() && !ip.IsLoopback() && !member.IsOwnAddress(ip.AsSlice())
}

// IsPublic reports whether other machines can connect to a program that listens on a URL.
func IsPublic(listen string) bool { return Port(listen) != "" && scope(listen) != thisMachine }

// IsSecure reports whether a URL uses TLS.
func IsSecure(raw string) bool { return strings.HasSuffix(Scheme(raw), "s") }

// Scheme returns the scheme of a URL.
func Scheme(raw string) string {
	scheme, _, _ := strings.Cut(raw, "://")
	return scheme
}

// Host returns the name or address in a URL, or "" for a unix socket.
func Host(raw string) string {
	host, _, _ := split(raw)
	return host
}

// Port returns the port of a URL, or "" for a unix socket.
func Port(raw string) string {
	_, _, port := split(raw)
	return port
}

func splitList(text string) []string { return strings.Fields(strings.ReplaceAll(text, ",", " ")) }

func without(urls, others []string) []string {
	return slices.DeleteFunc(slices.Clone(urls), func(raw string) bool { return slices.Contains(others, raw) })
}

func anyCovers(listen []string, advertised string) bool {
	return slices.ContainsFunc(listen, func(one string) bool { return listensAt(one, advertised) })
}

// listensAt reports whether a program that listens on the first URL can be reached at the second one.
func listensAt(listen, advertised string) bool {
	host, ip, port := split(listen)
	toHost, toIP, toPort := split(advertised)
	from := scope(listen)
	isLocalhost := func(host string) bool { return host == "localhost" || host == "127.0.0.1" || host == "::1" }
	if port != toPort {
		return false
	}
	isLocalhostAlias := isLocalhost(host) && isLocalhost(toHost) && ip.IsValid() != toIP.IsValid()
	mayResolveToListener := isLocalhostAlias || from == nowhere || (from == everywhere && !toIP.IsValid())
	return mayResolveToListener || host == toHost || (ip.IsValid() && ip == toIP)
}
