package source

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"path"
	"regexp"
	"strings"

	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// badSource returns the error of all Parse functions: why the value of a source flag can't be used.
func badSource(value, reason string, hint prose.Text) *prose.Problem {
	if at := strings.LastIndex(value, "@"); at >= 0 {
		value = "…" + value[at:] // without a password in the URL
	}
	return &prose.Problem{Message: fmt.Sprintf("%q: %s", value, reason), Hint: hint}
}

// ParseDiscoveryURL reads a v2 discovery URL. Its path is the token's key, in a discovery service
// (https://discovery.example.org/TOKEN) or in an etcd cluster
// (http://host:2379/v2/keys/_etcd/registry/TOKEN).
func ParseDiscoveryURL(raw string) (*url.URL, error) {
	u, err := url.Parse(strings.TrimSpace(raw))
	reason := ""
	switch {
	case err != nil || (u.Scheme != "http" && u.Scheme != "https"):
		reason = "it is not an http or https URL"
	case u.Hostname() == "":
		reason = "it has no host"
	case path.Join("/", u.Path) == "/":
		reason = "it has no token after the host"
	case u.RawQuery != "" || u.Fragment != "":
		reason = "it must end with the token"
	default:
		u.Path, u.RawPath, u.ForceQuery = path.Join("/", u.Path), "", false
		return u, nil
	}
	return nil, badSource(raw, reason, "use http://host:2379/v2/keys/_etcd/registry/TOKEN, or the URL that your discovery service gave you")
}

// ParseDiscoveryProxy parses the value of --discovery-proxy. The default scheme is http (etcd 3.5,
// v2discovery, newProxyFunc).
func ParseDiscoveryProxy(raw string) (*url.URL, error) {
	u, err := url.Parse(raw)
	if err != nil || !strings.HasPrefix(u.Scheme, "http") {
		u, err = url.Parse("http://" + raw)
	}
	if err != nil || u.Hostname() == "" {
		return nil, badSource(raw, "it is not the URL of an HTTP proxy", "for example: http://host:3128")
	}
	return u, nil
}

// ParseEndpoint parses an entry of --endpoints or --discovery-endpoints: a client URL, or host:port.
// For host:port, the scheme is https if secure is set, otherwise http. ParseEndpoint returns the
// canonical form of the URL.
func ParseEndpoint(raw string, secure bool) (string, error) {
	endpoint := endpointURL(raw, secure)
	u, err := member.ParseURL(endpoint)
	name, _, hasName := strings.Cut(raw, "=")
	switch {
	case hasName && !strings.Contains(name, "/"):
		return "", badSource(raw, "it has a name", prose.F("use only the URL, without %s=", name))
	case err != nil:
		return "", badSource(raw, err.Error(), "use client URLs such as http://10.0.0.1:2379, separated by commas")
	case u.User != nil:
		return "", badSource(raw, "it has a user name", "remove the user name; for --discovery-endpoints, use --discovery-user")
	case strings.HasPrefix(u.Scheme, "http"):
		endpoint = u.Scheme + "://" + strings.ToLower(u.Host)
	}
	return endpoint, nil
}

func endpointURL(endpoint string, secure bool) string {
	endpoint = strings.TrimSpace(endpoint)
	switch {
	case strings.Contains(endpoint, "://"):
		return endpoint
	case secure:
		return "https://" + endpoint
	}
	return "http://" + endpoint
}

var (
	domainLabel   = regexp.MustCompile(`^[a-zA-Z0-9_-]{1,63}$`)
	serviceLabels = regexp.MustCompile(`^(_[^.]*\.?)+`)
)

// ParseSRVDomain checks the value of --discovery-srv or --discovery-srv-name.
func ParseSRVDomain(raw string) error {
	const hint = "use a DNS domain such as example.org; its _etcd-server._tcp records must name the peers"
	name := strings.TrimSuffix(raw, ".")
	_, notAddress := netip.ParseAddr(name)
	switch {
	case strings.Contains(raw, "://"):
		return badSource(raw, "it is a URL, not a domain", hint)
	case notAddress == nil:
		return badSource(raw, "it is an address, not a domain", hint)
	case len(name) > 220: // a full name, with the service name, has at most 253 (RFC 1035 2.3.4)
		return badSource(raw, "it is too long for a domain name", hint)
	}
	for label := range strings.SplitSeq(name, ".") {
		if !domainLabel.MatchString(label) {
			return badSource(raw, fmt.Sprintf("%.60q is not a valid part of a domain name", label), hint)
		}
	}
	if domain := serviceLabels.ReplaceAllString(name, ""); domain != name {
		return badSource(raw, "it includes the service name", prose.F("leave out the parts that begin with _: --discovery-srv %s", domain))
	}
	return nil
}

// ParseInitialCluster returns the peer URLs in the value of --initial-cluster, in the given order
// and without duplicates. As in etcd, names may be repeated, entries may be surrounded by white
// space, and empty entries are ignored (client/pkg/types/urlsmap.go). Unlike in etcd, names may be
// left out, because the peers tell the real ones.
func ParseInitialCluster(value string) ([]string, error) {
	var peerURLs []string
	for entry := range strings.SplitSeq(value, ",") {
		if entry = strings.TrimSpace(entry); entry == "" {
			continue
		}
		_, peerURL, err := parseEntry(entry)
		if err != nil {
			return nil, err
		}
		peerURLs = member.AppendNew(peerURLs, peerURL)
	}
	if len(peerURLs) == 0 {
		return nil, badSource(strings.TrimSpace(value), "it lists no members", "use --initial-cluster http://host:2380,… or leave it out")
	}
	return peerURLs, nil
}

// parseEntry reads name=peerURL, or only a peer URL. An error is a *prose.Problem.
func parseEntry(entry string) (name, peerURL string, err error) {
	name, rawURL, found := strings.Cut(entry, "=")
	if !found {
		name, rawURL = "", entry
	}
	if rawURL = strings.TrimSpace(rawURL); rawURL == "" {
		err = errors.New(`it has no peer URL after the "="`)
	} else {
		peerURL, err = member.ParsePeerURL(rawURL)
	}
	if err != nil {
		return "", "", badEntry(entry, err.Error())
	}
	return strings.TrimSpace(name), peerURL, nil
}

func badEntry(entry, reason string) *prose.Problem {
	bad := badSource(entry, reason, "use the form http://host:2380 or name=http://host:2380")
	bad.Message = "bad entry " + bad.Message
	return bad
}
