package discover

import (
	"context"
	"slices"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// This file is about a source that leads to several clusters. That is usually harmless, as during a migration. The
// exception is a stray member: a cluster of one, at an address that a larger, serving cluster still lists. It has
// usually lost its data, so whatever is written there vanishes with its repair.

// listsStray reports whether another cluster's answer has several voters, and lists the URL of one of the lone answers,
// which are from a cluster of one. It does no I/O, so the caller must find out whether the other cluster serves.
func listsStray(other PeerAnswer, lone []PeerAnswer) bool {
	return len(votersOf(other.list[:other.Members])) > 1 && slices.ContainsFunc(lone, func(a PeerAnswer) bool {
		return a.ClusterID != other.ClusterID && !member.IsDefaultURL(a.URL) && listsURL(other.list, a.URL)
	})
}

func listsURL(members []member.Member, url string) bool {
	return slices.ContainsFunc(members, func(m member.Member) bool { return m.IsAt(url) })
}

// askForeign returns the answers of other clusters at the named URLs that the found cluster doesn't list. If the found
// cluster is a stray member, it also returns a witness of the cluster that lists the member.
func (s *search) askForeign(ctx context.Context, named []target) (foreign []PeerAnswer, larger *witness) {
	targets := where(named, func(t target) bool { return t.url != s.found.URL && !listsURL(s.found.list, t.url) })
	isAlone := s.found.Members == 1
	if isAlone && len(targets) > 0 { // the source may only have an alias of the member
		targets = append(targets, targetsOf(s.found.list, s.found.access)...)
	}
	answers := append(s.askSoon(ctx, targets, compareTimeout), *s.found)
	foreign = where(answers, func(a PeerAnswer) bool {
		mayBeHalf := isAlone && a.isClient && !s.agrees(a)
		return (a.ClusterID != s.found.ClusterID || mayBeHalf) && !listsURL(s.found.list, a.URL)
	})
	lone := where(answers, func(a PeerAnswer) bool { return a.Members == 1 && a.ClusterID == s.found.ClusterID && isAlone })

	if witnesses := s.witnesses(ctx, where(foreign, func(a PeerAnswer) bool { return listsStray(a, lone) })); len(witnesses) > 0 {
		larger = &witnesses[0]
	}
	return foreign, larger
}

// avoidStray is for a search that was free to take any cluster, and has found a cluster of one. If that is a stray
// member, the search takes the larger cluster, as if that had answered first.
func (s *search) avoidStray(ctx context.Context, source *Source) {
	first := *s.found
	foreign, larger := s.askForeign(ctx, targetsAt(source.URLs, source.access))
	if larger == nil {
		for _, other := range clustersOf(where(foreign, func(a PeerAnswer) bool { return a.ClusterID != first.ClusterID }), nil) {
			s.log.Warn("the source also leads to another cluster", "cluster_id", first.ClusterID, "other_cluster_id", other.ClusterID, "url", other.URL,
				"hint", prose.F("to follow the other cluster, which lacks the writes to this one, restart with --cluster-id %s", other.ClusterID))
		}
		return
	}

	s.stray, s.found, s.differs = &first, nil, nil
	s.pin, s.pinnedBy = larger.ClusterID, pinnedBySize
	judged := where(s.peers, func(a PeerAnswer) bool { return a.State == PeerAnswered || a.State == PeerRefused })
	for _, a := range append([]PeerAnswer{larger.PeerAnswer}, judged...) {
		a.Reason = ""
		s.record(a)
	}
	s.log.Warn("not following a stray member", "cluster_id", s.pin, "other_cluster_id", first.ClusterID, "url", first.URL, "reason", s.whyStray())
}

// whyStray says why the search has refused s.stray.
func (s *search) whyStray() prose.Text {
	return prose.F("it runs alone as cluster %s, and lacks the newer writes of cluster %s, which serves and still lists it; "+
		"to keep them, see `etcdops help lost-data`; only if you want to lose them, add --cluster-id %s",
		s.stray.ClusterID, s.pin, s.stray.ClusterID)
}

// clustersOf returns each cluster in the results of askForeign once.
func clustersOf(foreign []PeerAnswer, larger *witness) (clusters []member.Foreign) {
	for _, a := range foreign {
		if !slices.ContainsFunc(clusters, func(c member.Foreign) bool { return c.ClusterID == a.ClusterID }) {
			clusters = append(clusters, member.Foreign{
				ClusterID: a.ClusterID, URL: a.URL, NeedsUser: a.isHidden(), ListsMember: larger != nil && larger.ClusterID == a.ClusterID,
			})
		}
	}
	return clusters
}

// Foreign asks the source's URLs for other clusters, as this user if necessary. list is from LastFor. It sends no
// request if the list has all of these URLs.
func (f *Follower) Foreign(ctx context.Context, list member.List, login remote.Credentials) []member.Foreign {
	last, s := f.last.Load(), newSearch(f.Sources(), list.ClusterID, pinnedByProxy)
	s.config.Members.Login = login
	s.found = &PeerAnswer{ClusterID: list.ClusterID, list: list.Members, access: last.access, Took: last.took}
	if !list.IsHidden {
		s.found.Members = len(list.Members)
	}

	named := last.named
	if len(named) == 0 && s.found.Members == 1 { // the cluster file has spared the proxy the lookup
		named = s.srvTargets(ctx)
	}
	return clustersOf(s.askForeign(ctx, named))
}
