package director

import (
	"cmp"
	"net/netip"
	"strings"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// Requests are addressed to the endpoint, not to the proxy, because an ingress in front of the members may route by name.
//
//	request                              | Host or :authority
//	-------------------------------------+-------------------
//	a check, or any other gRPC call      | the endpoint's
//	HTTP to an https member              | the endpoint's
//	HTTP to an http member, with a Host  |
//	  that is missing, localhost or an   | the endpoint's
//	  IP address                         |
//	  that is another name               | the client's
//
// In the last case, a web page may have pointed its own name at the proxy (DNS rebinding). The member can refuse that
// name with --host-whitelist. It never applies that list to gRPC or with TLS (server/embed/serve.go, accessController).
// If the list lacks the member's own host, all HTTP requests keep the client's.

// hostHeader returns the host and port of a URL, even if certificates are checked for another name. The zone of
// an IPv6 address only has a meaning on this machine (RFC 6874 section 4).
func hostHeader(network, address string) string {
	if network == "unix" {
		return "localhost"
	}
	if zoned, err := netip.ParseAddrPort(address); err == nil && zoned.Addr().Zone() != "" {
		return netip.AddrPortFrom(zoned.Addr().WithZone(""), zoned.Port()).String()
	}
	return address
}

// HostHeader returns the endpoint's own name, for Host and :authority.
func (e *Endpoint) HostHeader() string { return cmp.Or(e.hostHeader, e.Address) }

// HostFor returns the Host header for an HTTP request that a client has addressed to host, which may be "".
func (e *Endpoint) HostFor(host string) string {
	if e.TLS || host == "" || needsNoDNS(host) && !e.RefusesOwnHost.Load() {
		return e.HostHeader()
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

// Scheme returns the :scheme of HTTP/2 requests to the endpoint.
func (e *Endpoint) Scheme() string {
	if e.TLS {
		return "https"
	}
	return "http"
}

// checkCredentials returns credentials that add no handshake, and give checks the :scheme of clients' requests.
func (e *Endpoint) checkCredentials() credentials.TransportCredentials {
	if e.TLS {
		return alreadyTLS{insecure.NewCredentials()}
	}
	return insecure.NewCredentials()
}

// alreadyTLS tells gRPC that the connection from its dialer has TLS.
type alreadyTLS struct {
	credentials.TransportCredentials
}

// Info implements credentials.TransportCredentials.
func (alreadyTLS) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

// Clone implements credentials.TransportCredentials.
func (c alreadyTLS) Clone() credentials.TransportCredentials { return c }
