package h1

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"etcdops/proxy/director"
)

// Requests are addressed to the endpoint, not to the proxy, because an ingress in front of the members may route by name.
//
//	request                              | Host or :authority
//	-------------------------------------+-------------------
//	a probe, or any other gRPC call      | the endpoint's
//	HTTP to an https member              | the endpoint's
//	HTTP to an http member, with a Host  |
//	  that is missing, localhost or an   | the endpoint's
//	  IP address                         |
//	  that is another name               | the client's
//
// In the last case, a web page may have pointed its own name at the proxy (DNS rebinding). The member can refuse that
// name with --host-whitelist. It never applies that list to gRPC or with TLS (server/embed/serve.go, accessController).
// If the list lacks the member's own host, all HTTP requests keep the client's.

// hostFor returns the Host header for an HTTP request that a client has addressed to host, which may be "".
func hostFor(e *director.Endpoint, q *quirks, host string) string {
	if e.TLS || host == "" || (needsNoDNS(host) && !q.refusesOwnHost.Load()) {
		return e.Authority
	}
	return host
}

// allowsOrigin reports whether a request with this Origin and this Host may pass. WebSocket libraries send the URL to
// which they connect as their origin. So does a web page that has pointed its own name at the proxy, but such a name has
// a dot, and isn't in our certificate.
func (r *Relay) allowsOrigin(origin, host string, isTLS bool) bool {
	if slices.Contains(r.CORS, "*") || slices.Contains(r.CORS, origin) {
		return true
	}
	u, err := url.Parse(origin)
	if err != nil || host == "" || !strings.EqualFold(u.Host, host) {
		return false
	}
	isName := func(own string) bool { return strings.EqualFold(own, u.Hostname()) }
	return isTLS || needsNoDNS(host) || !strings.Contains(host, ".") || slices.ContainsFunc(r.HostNames, isName)
}

// needsNoDNS reports whether a Host header is localhost or an IP address, with or without a port.
func needsNoDNS(host string) bool {
	if bracketed, ok := strings.CutPrefix(host, "["); ok {
		host, _, _ = strings.Cut(bracketed, "]")
	} else if host, _, _ = strings.Cut(host, ":"); strings.Trim(host, "0123456789.") != "" { // ParseAddr allocates its error
		return len(host) == len("localhost") && strings.EqualFold(host, "localhost") // the length excludes letters that fold to ASCII
	}
	_, err := netip.ParseAddr(host)
	return err == nil
}
