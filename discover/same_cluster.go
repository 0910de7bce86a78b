package discover

import (
	"errors"
	"net/url"
	"slices"
	"strings"

	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// This file has law 7 for URLs at which any cluster may answer: they may be another way to the cluster that the
// operator means, but never lead to another one.

// Description tells one cluster from others without knowing its ID, as a member's settings do.
type Description interface {
	// WhyNot returns why the cluster at a URL may be another one, or "". members is empty if the list needs a login.
	WhyNot(url string, members []member.Member) prose.Text
}

// isLastResort reports whether a source consists of Config.LastEndpoints.
func (s *search) isLastResort(source string) bool {
	return source == SourceEndpoints && len(s.config.LastEndpoints) > 0
}

// whyIgnored returns why an answer doesn't count for the source that is being tried, or "".
func (s *search) whyIgnored(a *PeerAnswer) (why prose.Text) {
	listed := a.list[:a.Members] // without those of addMembers
	isSaved := a.ClusterID == s.file.ClusterID && s.file.Flags == s.config.canonicalFlags()
	isKnown, isLast := a.ClusterID == s.pin || isSaved, s.isLastResort(s.trying)
	if isLast && a.ClusterID == member.StockClusterID {
		isKnown = isKnown && slices.ContainsFunc(s.sources, func(s Source) bool { return s.hasFailedAt(machineOf(a.URL)) })
	}
	if a.err != nil || isKnown {
		return ""
	}
	if isLast {
		why = whyClusterMayDiffer(s.sources, a.ClusterID, listed)
	}
	if why == "" && s.config.Expected != nil && (s.trying == SourceInitialCluster || s.trying == SourceEndpoints) {
		why = s.config.Expected.WhyNot(a.URL, listed)
	}
	return why
}

// ErrPeerScheme explains an ignored answer from a member that was switched to TLS without "member update".
var ErrPeerScheme = errors.New("the member list there still has peer URLs with http, but etcd listens with https")

// listsItselfWithoutTLS reports whether a peer has answered at an https URL that its own member list has with http.
func (a *PeerAnswer) listsItselfWithoutTLS() bool {
	address, isSecure := strings.CutPrefix(a.URL, "https://")
	return isSecure && slices.ContainsFunc(a.list[:a.Members], func(m member.Member) bool { return slices.Contains(m.PeerURLs, "http://"+address) })
}

func (s *Source) hasFailedAt(host string) bool {
	return s.State == SourceFailed && slices.ContainsFunc(s.URLs, func(u string) bool { return machineOf(u) == host })
}

// machineOf returns a URL's host, with one name for this machine.
func machineOf(raw string) string {
	u, err := url.Parse(raw)
	switch {
	case err != nil:
		return raw
	case u.Hostname() == "127.0.0.1", u.Hostname() == "::1":
		return "localhost"
	}
	return u.Hostname()
}

// whyClusterMayDiffer returns why the cluster at ETCD_ENDPOINTS may be different from that of the failed sources, or "".
func whyClusterMayDiffer(sources []Source, id member.ClusterID, listed []member.Member) prose.Text {
	why := "shows its members only after a login"
	for _, m := range listed {
		why = "has no peer URL that identifies it as the configured one"
		if slices.ContainsFunc(sources, func(s Source) bool { return s.sharedPeer(member.PeerURLSet(m.PeerURLs)) != "" }) {
			return ""
		}
	}
	return prose.F("ETCD_ENDPOINTS is ignored, because cluster %s %s; --endpoints would use it", id.String(), why)
}

// sharedPeer returns one of the peer URLs if a source that has failed names it too, or "". The default ones don't
// count, because any cluster may have them.
func (s *Source) sharedPeer(peerURLs []string) string {
	for _, peerURL := range s.URLs {
		if s.State == SourceFailed && slices.Contains(peerURLs, peerURL) && !member.IsDefaultURL(peerURL) {
			return peerURL
		}
	}
	return ""
}
