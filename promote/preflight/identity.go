package preflight

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/promote"
)

// This file proposes a name and a peer URL for a request that lacks them. The operator gets them in a line to paste;
// they are never used unasked.

// identity is what is known about this machine.
type identity struct {
	settings map[string]string // the settings of the proxy, which may have been started with a member's flags
	hostname string
	address  string // the address at which the members reach this machine
}

// readIdentity finds this machine's host name and address. It sends no requests, except to DNS.
func (c *check) readIdentity(ctx context.Context) identity {
	var memberURLs []string
	for _, m := range slices.Concat(c.healthy(), c.members) {
		memberURLs = slices.Concat(memberURLs, m.PeerURLs, m.ClientURLs)
	}
	id := identity{settings: c.promoter.Settings}
	id.hostname, _ = os.Hostname()
	switch listener := promote.Host(cmp.Or(c.promoter.ClientURLs...)); {
	case !promote.AreLocal(c.members):
		id.address = cmp.Or(promote.SourceAddress(ctx, memberURLs), "ADDRESS")
	case net.ParseIP(listener).IsLoopback():
		id.address = listener
	default:
		id.address = "127.0.0.1"
	}
	return id
}

// complete returns the request with a name and a peer URL that none of the members has.
func (id identity) complete(r promote.Request, members health.Rows) promote.Request {
	// A lost member leaves its name and URLs to its replacement. An unstarted member may have been added for this machine.
	others := members.Where(func(m *health.Row) bool {
		return m.Status == member.Healthy || (m.Status != member.Unstarted && m.Name != r.Replace && m.ID.String() != r.Replace)
	})
	r.Name = cmp.Or(r.Name, id.name(others))
	if len(r.PeerURLs) > 0 {
		return r
	}

	r.PeerURLs = reachable(id.settings["initial-advertise-peer-urls"], members)
	if len(r.PeerURLs) == 0 {
		r.PeerURLs = []string{id.peerURL(others)}
		return r
	}
	if listen := id.settings["listen-peer-urls"]; listen != "" && listen != strings.Join(r.PeerURLs, ",") {
		r.ListenPeerURLs = strings.Split(listen, ",")
	}
	if len(r.AdvertiseClientURLs) == 0 {
		r.AdvertiseClientURLs = reachable(id.settings["advertise-client-urls"], members)
	}
	return r
}

// reachable returns the URLs of a setting that the members can connect to.
func reachable(setting string, members health.Rows) []string {
	return slices.DeleteFunc(strings.Split(setting, ","), func(raw string) bool { return !promote.IsReachable(raw, members) })
}

func (id identity) name(others health.Rows) string {
	base := id.settings["name"]
	if base == "" || base == "default" {
		base, _, _ = strings.Cut(cmp.Or(id.hostname, "NAME"), ".")
	}
	name := base
	for n := 2; slices.ContainsFunc(others, func(m health.Row) bool { return m.Name == name }); n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	return name
}

// peerURL returns a URL with the scheme and the port of another member's peer URL. If members on this machine use
// that port, the URL has the next port that none of them uses.
func (id identity) peerURL(others health.Rows) string {
	var peerURLs, clientURLs []string
	for _, m := range others {
		peerURLs, clientURLs = append(peerURLs, m.PeerURLs...), append(clientURLs, m.ClientURLs...)
	}
	all := slices.Concat(peerURLs, clientURLs) // without a login, only client URLs may be known
	port, _ := strconv.Atoi(cmp.Or(promote.Port(cmp.Or(peerURLs...)), peerPort))
	isTaken := func(raw string) bool {
		return promote.Port(raw) == strconv.Itoa(port) && (promote.Host(raw) == id.address || promote.Host(raw) == "localhost")
	}
	for slices.ContainsFunc(all, isTaken) {
		port++
	}
	return cmp.Or(promote.Scheme(cmp.Or(all...)), "http") + "://" + net.JoinHostPort(id.address, strconv.Itoa(port))
}
