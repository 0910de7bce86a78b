package member

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// ParseURL reads a client or peer URL: http://host:port, https://host:port, unix://path or
// unixs://path. The rules are etcd's (NewURLs in client/pkg/types/urls.go), except that a path
// after the port is allowed and ignored, as in etcd's proxy. The error doesn't contain the URL.
func ParseURL(raw string) (*url.URL, error) {
	u, err := url.Parse(raw)
	var invalid *url.Error
	switch {
	case errors.As(err, &invalid) && !strings.Contains(err.Error(), "first path segment"):
		return nil, fmt.Errorf("the URL is not valid: %w", invalid.Err)
	case err != nil && strings.Contains(raw, "://"):
		return nil, errors.New("the URL has a quote or other text before its scheme")
	case err != nil, !strings.Contains(raw, "://"):
		return nil, errors.New("the URL has no scheme: http:// or https:// is missing")
	case u.Scheme == "unix", u.Scheme == "unixs":
		if u.Host+u.Path == "" {
			return nil, errors.New("the URL has no socket path")
		}
		return u, nil
	case u.Scheme != "http" && u.Scheme != "https":
		return nil, fmt.Errorf("the scheme of the URL is %q, not http or https", u.Scheme)
	case u.Hostname() == "":
		return nil, errors.New("the URL has no host")
	case u.Port() == "":
		return nil, errors.New("the URL has no port")
	}

	if port, err := strconv.ParseUint(u.Port(), 10, 16); err != nil || port == 0 {
		return nil, fmt.Errorf("port %s is not between 1 and 65535", u.Port())
	}
	return u, nil
}

// Address returns the network and address of a URL from ParseURL: "tcp" and host:port, or "unix"
// and a path. If a unix URL has a relative path, url.Parse treats the first part of the path as the
// host.
func Address(u *url.URL) (network, address string) {
	if strings.HasPrefix(u.Scheme, "unix") {
		return "unix", u.Host + u.Path
	}
	return "tcp", u.Host
}

// IsSecure reports whether a URL uses TLS.
func IsSecure(u *url.URL) bool { return u.Scheme == "https" || u.Scheme == "unixs" }

// UsesTLS is like IsSecure, for the text of a URL.
func UsesTLS(raw string) bool {
	scheme, _, _ := strings.Cut(raw, "://")
	return strings.EqualFold(scheme, "https") || strings.EqualFold(scheme, "unixs")
}

// SecureURLs returns the URLs that use TLS.
func SecureURLs(urls []string) []string {
	return slices.DeleteFunc(slices.Clone(urls), func(raw string) bool {
		u, err := ParseURL(raw)
		return err != nil || !IsSecure(u)
	})
}

// These explain why OwnURLs leaves out a URL.
const (
	WhyShared = "several members advertise this URL, so their own URLs are used"
	WhyLocal  = "the URL only works on the member's machine, so another one is used"
)

// OwnURLs returns the member's client URLs without those that it shares with other members of the list, such as the URL
// of a load balancer. If no valid URL would be left, it returns all client URLs. If m.Endpoint is set, it returns only
// that URL. With m.IsElsewhere, it leaves out the local URLs.
func (m Member) OwnURLs(members []Member) []string {
	switch {
	case m.Endpoint != "":
		return []string{m.Endpoint}
	case m.IsElsewhere:
		return slices.DeleteFunc(slices.Clone(m.ClientURLs), func(raw string) bool { return OnlyLocal(raw) })
	}
	own := slices.DeleteFunc(slices.Clone(m.ClientURLs), func(raw string) bool { return Advertisers(members, raw) > 1 })
	if slices.ContainsFunc(own, func(raw string) bool { _, err := ParseURL(raw); return err == nil }) {
		return own
	}
	return m.ClientURLs
}

// Advertisers returns how many members advertise a client URL.
func Advertisers(members []Member, clientURL string) (count int) {
	for _, m := range members {
		if slices.ContainsFunc(m.ClientURLs, func(raw string) bool { return strings.EqualFold(raw, clientURL) }) {
			count++
		}
	}
	return count
}

// AdvertiseHint tells the operator how to correct a client URL that the member advertises. Only the plan
// advises the restart that this needs. The zero Member stands for an endpoint that the operator gave.
func (m Member) AdvertiseHint(clientURL string) string {
	if !m.Started() {
		return "correct --endpoints"
	}
	u, err := ParseURL(clientURL)
	if err != nil || u.Port() == "" {
		u = &url.URL{Scheme: "http", Host: ":2379"}
	}
	host := m.RemoteHost()
	if host == "" || m.advertisesPeerHost() {
		host = "HOST"
	}
	return fmt.Sprintf("%s needs its own address in --advertise-client-urls, such as %s://%s", m.Name, u.Scheme, net.JoinHostPort(host, u.Port()))
}

// advertisesPeerHost reports whether a client URL already has the host at which the other members reach the member.
func (m Member) advertisesPeerHost() bool {
	return slices.ContainsFunc(m.ClientURLs, func(raw string) bool {
		host, _ := HostPort([]string{raw})
		return host != "" && strings.EqualFold(host, m.RemoteHost())
	})
}

// URLHint returns an AdvertiseHint if a client URL failed with err because only the member's own
// machine can use that URL. For example, etcd advertises localhost by default. If the URL isn't the
// reason, URLHint returns "".
func (m Member) URLHint(clientURL string, err error) string {
	u, parseErr := ParseURL(clientURL)
	if parseErr != nil {
		return ""
	}
	if unknown, ok := errors.AsType[*net.DNSError](err); ok && unknown.IsNotFound && !m.advertisesPeerHost() {
		return "add that name to DNS; otherwise, " + m.AdvertiseHint(clientURL)
	}
	if leadsHere(u) && m.RemoteHost() != "" {
		return "that URL points to this machine, not to " + m.Name + ": " + m.AdvertiseHint(clientURL)
	}
	return ""
}

// RemoteHost returns the host of a peer URL that points to another machine, or "".
func (m Member) RemoteHost() string {
	for _, raw := range m.PeerURLs {
		if u, err := ParseURL(raw); err == nil && !leadsHere(u) {
			return u.Hostname()
		}
	}
	return ""
}

// leadsHere reports whether a URL points to this machine. Host names aren't resolved.
func leadsHere(u *url.URL) bool {
	ip := net.ParseIP(u.Hostname())
	if ip == nil {
		return u.Port() == "" || u.Hostname() == "localhost" // a unix socket has no port
	}
	return ip.IsLoopback() || ip.IsUnspecified() || IsOwnAddress(ip)
}

// OnlyLocal reports whether none of the URLs can be used on another machine. Host names aren't resolved.
func OnlyLocal(urls ...string) bool {
	return !slices.ContainsFunc(urls, func(raw string) bool {
		host, _ := HostPort([]string{raw})
		ip := net.ParseIP(host)
		return host != "" && host != "localhost" && !ip.IsLoopback() && !ip.IsUnspecified()
	})
}

// IsOwnAddress reports whether one of this machine's network interfaces has an address.
func IsOwnAddress(ip net.IP) bool {
	own, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(own, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(ip)
	})
}

// plainHost matches the names and addresses that are safe on a screen and as a program's argument.
var plainHost = regexp.MustCompile(`^[\w:][\w.:%-]*$`)

// HostPort returns the address in the first of the URLs that has one, or "". For a member's machine, pass its
// peer URLs first, because a client URL may be that of a load balancer, or localhost.
func HostPort(urls ...[]string) (host, port string) {
	for _, raw := range slices.Concat(urls...) {
		if u, err := ParseURL(raw); err == nil && strings.HasPrefix(u.Scheme, "http") && plainHost.MatchString(u.Hostname()) {
			return u.Hostname(), u.Port()
		}
	}
	return "", ""
}

// AppendNew appends the URLs or addresses that a list doesn't contain yet.
func AppendNew(list []string, more ...string) []string {
	for _, text := range more {
		if !slices.Contains(list, text) {
			list = append(list, text)
		}
	}
	return list
}

// MachineOf returns a URL's host, with one name for this machine.
func MachineOf(raw string) string {
	u, err := url.Parse(raw)
	switch {
	case err != nil:
		return raw
	case u.Hostname() == "127.0.0.1", u.Hostname() == "::1":
		return "localhost"
	}
	return u.Hostname()
}
