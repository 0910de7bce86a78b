package h1

import (
	"net/netip"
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
