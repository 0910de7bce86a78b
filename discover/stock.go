package discover

import (
	"context"
	"errors"
	"net"
	"slices"

	"etcdops/discover/choice"
	"etcdops/discover/member"
)

// This file keeps stock etcds apart: see member.IsStock. They have the same IDs and advertise localhost, so only the URL
// at which one has answered shows which one it is.

var errOnlyLocalURLs = errors.New("the etcd there only advertises localhost, which here would be another etcd: " +
	"put its client URL in --endpoints, or correct its --advertise-client-urls")

// locateStock records in the list of a stock etcd where that has answered, so that it isn't looked for anywhere else. It
// returns an error if no client URL is left.
func (a asker) locateStock(ctx context.Context, at choice.Target, members []member.Member) error {
	if !member.IsStock(member.Voters(members)...) {
		return nil
	}
	m := &members[slices.IndexFunc(members, func(m member.Member) bool { return m.Started() && !m.IsLearner })]
	m.IsElsewhere = !isThisMachine(ctx, at.URL)

	switch {
	case len(members) > 1 && !m.IsElsewhere: // the answer may be from a member that is joining it
	case !at.IsClient:
		return locateByPeerURL(m, at.URL, a.config.Endpoints)
	case isAmong(at.URL, m.ClientURLs): // it has answered where it says

	// Even a URL of this machine may lead to another one, through a tunnel or a proxy.
	case member.OnlyLocal(m.ClientURLs...):
		m.Endpoint = at.URL
	case slices.ContainsFunc(m.ClientURLs, member.IsDefaultURL):
		m.IsElsewhere = true
	}
	return nil
}

// locateByPeerURL continues locateStock. endpoints are the client URLs that the operator has given.
func locateByPeerURL(m *member.Member, peerURL string, endpoints []string) error {
	if !isAmong(peerURL, m.PeerURLs) {
		m.PeerEndpoint = peerURL
	}
	if !m.IsElsewhere || !member.OnlyLocal(m.ClientURLs...) {
		return nil
	}

	// A peer port doesn't show where clients connect, but the operator may have named that too.
	for _, endpoint := range endpoints {
		if member.MachineOf(endpoint) == member.MachineOf(peerURL) {
			m.Endpoint = endpoint
			return nil
		}
	}
	return errOnlyLocalURLs
}

// isAmong reports whether a URL is one of those that a member advertises. All names of localhost count as the same.
func isAmong(url string, advertised []string) bool {
	_, port := member.HostPort([]string{url})
	return slices.ContainsFunc(advertised, func(own string) bool {
		_, ownPort := member.HostPort([]string{own})
		return own == url || (member.IsDefaultURL(own) && member.IsDefaultURL(url) && ownPort == port)
	})
}

// lookupIP is replaced in tests, whose machines have no addresses.
var lookupIP = (*net.Resolver).LookupIP

// isThisMachine reports whether all addresses of a URL's host are this machine's.
func isThisMachine(ctx context.Context, url string) bool {
	if member.OnlyLocal(url) {
		return true
	}
	ips, err := lookupIP(net.DefaultResolver, ctx, "ip", member.MachineOf(url))
	return err == nil && !slices.ContainsFunc(ips, func(ip net.IP) bool { return !ip.IsLoopback() && !member.IsOwnAddress(ip) })
}

// savesWrongLocalhost reports whether the file would ask for a stock etcd at its default peer URL, although no flag names
// such a URL. Releases up to 2.0.0 saved it for the etcd of any machine.
func (s *search) savesWrongLocalhost(f clusterFile) bool {
	namesLocalhost := func(source choice.Source) bool { return slices.ContainsFunc(source.URLs, member.IsDefaultURL) }
	isStock := f.ClusterID == member.StockClusterID && member.IsStock(member.Member{PeerURLs: f.PeerURLs})
	return isStock && len(f.ClientURLs) == 0 && !slices.ContainsFunc(s.sources, namesLocalhost)
}
