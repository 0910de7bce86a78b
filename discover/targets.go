package discover

import (
	"context"
	"slices"

	"etcdops/discover/member"
	"etcdops/discover/source"
)

// This file chooses whom a search asks for more lists, once it has found one.

// target is a URL that can be asked for the member list.
type target struct {
	url string
	access
}

// namedURLs returns the URLs of the source that has answered. For the cluster file, it adds those in the flags.
func (s *search) namedURLs() (named []target) {
	isFile := usedSource(s.sources) == SourceClusterFile && s.file.Flags == s.config.canonicalFlags()
	for _, source := range s.sources {
		isOurs := isFile && !s.isLastResort(source.Name)
		if source.Name != SourceDefault && source.Name != SourceClusterFile && (source.State == SourceUsed || isOurs) {
			named = append(named, targetsAt(source.URLs, source.access)...)
		}
	}
	return named
}

// allTargets returns the named peers and the URLs of all voters, also of removed and earlier ones. A member's peer port may
// be closed to us, so unless clients are waiting for the first list, it is also asked at its client URLs.
func (s *search) allTargets(named []target) []target {
	var members []member.Member
	for _, m := range slices.Concat(s.found.list, s.known) {
		if !slices.ContainsFunc(members, m.Is) {
			members = append(members, m)
		}
	}
	if len(members) == 1 { // it has answered
		members = nil
	}
	targets := slices.Concat(named, targetsOf(members, s.found.access), s.otherTargets(), targetsOf(s.last.Removed, s.found.access))
	if s.isUndecided() { // a survivor may only be reachable at a given endpoint
		earlier, _ := s.decision()
		targets = slices.Concat(targets, targetsAt(urlsOf(s.found.access, earlier...), s.found.access), s.givenTargets())
	}
	if !s.isFirst() && !s.found.isClient {
		targets = append(targets, targetsOf(members, access{isClient: true})...)
	}
	return targets
}

// suspectTargets returns what a regular refresh has reason to ask, which is usually nothing: the other halves, the
// named peers if the list has only one voter, and the client URLs of the voters whose peer URLs have just failed.
func (s *search) suspectTargets(named []target) []target {
	targets := s.otherTargets()
	if len(named) > 1 && len(votersOf(s.found.list)) == 1 {
		return append(targets, named...)
	}
	failed := slices.DeleteFunc(slices.Clone(s.found.list), func(m member.Member) bool {
		return m.IsAt(s.found.URL) || !slices.ContainsFunc(s.peers, func(a PeerAnswer) bool { return a.State == PeerFailed && !a.isClient && m.IsAt(a.URL) })
	})
	return append(targets, targetsOf(failed, access{isClient: true})...)
}

// unlistedTargets returns the known URLs that are no voter's, unless the first peer that was asked has answered. A retired
// machine gives the same list forever, and the only sign is that the other voters in it are gone.
func (s *search) unlistedTargets(ctx context.Context, named []target) []target {
	if s.isFirst() || s.peers[0].State == PeerAnswered {
		return nil
	}
	all := slices.Concat(named, s.givenTargets(), s.srvTargets(ctx), targetsAt(s.ownURLs, access{}),
		targetsAt(urlsOf(s.found.access, s.found.list), s.found.access))
	return slices.DeleteFunc(all, func(t target) bool {
		return slices.ContainsFunc(votersOf(s.found.list), func(m member.Member) bool { return m.IsAt(t.url) })
	})
}

// srvTargets looks up the SRV records again, because they change with the members.
func (s *search) srvTargets(ctx context.Context) []target {
	var srv Source
	if s.config.SRVDomain != "" {
		ctx, cancel := context.WithTimeout(ctx, compareTimeout)
		defer cancel()
		_ = (&search{config: s.config}).readSRV(ctx, &srv) // after an error, it has no URLs
	}
	return targetsAt(srv.URLs, srv.access)
}

// peerTargets returns the known peer URLs if auth hides the list, and the operator has also named peers. After an outage,
// an endpoint may have answered before them.
func (s *search) peerTargets() []target {
	named, _ := source.ParseInitialCluster(s.config.InitialCluster)
	if len(named) == 0 || !s.found.isHidden() {
		return nil
	}
	earlier, _ := s.decision()
	return targetsAt(append(named, urlsOf(access{}, append(earlier, s.found.list)...)...), access{})
}

func (s *search) givenTargets() []target {
	return targetsAt(s.given, access{ServerName: s.found.clientName(), isClient: true})
}

// otherTargets returns the URLs of the known other halves.
func (s *search) otherTargets() (targets []target) {
	for _, half := range s.others {
		targets = slices.Concat(targets, targetsOf(half.Members, s.found.access), targetsOf(half.Members, access{ServerName: s.found.clientName(), isClient: true}))
	}
	return targets
}

func targetsOf(members []member.Member, by access) []target {
	voters, _ := askableURLs(members, by.isClient)
	return targetsAt(voters, by)
}

func targetsAt(urls []string, by access) (targets []target) {
	for _, url := range urls {
		targets = append(targets, target{url, by})
	}
	return targets
}

// urlsOf returns the URLs of the members in these lists. Learners count, because they may have become voters.
func urlsOf(by access, lists ...[]member.Member) (urls []string) {
	for _, list := range lists {
		voters, others := askableURLs(list, by.isClient)
		urls = member.AppendNew(urls, append(voters, others...)...)
	}
	return urls
}
