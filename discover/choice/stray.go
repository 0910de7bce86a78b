package choice

import (
	"slices"

	"etcdops/discover/member"
)

// This file is about a source that leads to several clusters. That is usually harmless, as during a migration. The
// exception is a stray member: a cluster of one, at an address that a larger cluster with a witness still lists.

// avoidStray is for a search without a pin, after it has asked a source. If the first list is from a stray member, all
// answers are judged again, as if the larger cluster had been pinned and had answered first. If it is from another
// cluster of one, that cluster stays, and avoidStray returns the other clusters at the source's URLs.
func (s *search) avoidStray(source Source) []member.Foreign {
	first := s.peers.First()
	if first == nil || !isAlone(first.Answer) {
		return nil
	}
	lone := first.Answer
	foreign, larger := s.foreignAnswers(lone, targetsAt(source.URLs, source.Access))
	if larger == nil {
		return clustersOf(where(foreign, func(a Answer) bool { return a.ClusterID != lone.ClusterID }), nil)
	}

	s.stray = &lone
	s.pin = Pin{ID: larger.ClusterID, By: BySize}
	answers := []Answer{larger.Answer}
	for n, p := range s.peers {
		if (p.IsGood() || p.IsRefused()) && p.Target != larger.Target {
			s.peers[n].Code = NoTurn // until it is judged again
			answers = append(answers, p.Answer)
		}
	}
	for _, a := range answers {
		s.record(a, source)
	}
	return nil
}

func (s *search) isStray(a Answer) bool { return s.stray != nil && a.URL == s.stray.URL }

// isAlone reports whether an answer is from a cluster of one. A hidden list doesn't show that.
func isAlone(a Answer) bool { return len(a.Listed()) == 1 }

// foreignAnswers returns the answers of other clusters at those named URLs that aren't in our list. If our cluster is
// a stray member, it also returns a witness of the larger cluster.
func (s *search) foreignAnswers(ours Answer, named []Target) (foreign []Answer, larger *Witness) {
	targets := where(named, func(t Target) bool { return t.URL != ours.URL && !listsURL(ours.Members, t.URL) })
	if isAlone(ours) && len(targets) > 0 { // the source may only have an alias of the member
		targets = append(targets, targetsOf(ours.Members, ours.Access)...)
	}
	answers := append(s.answersAt(targets, ours, compareTimeout), ours)

	var ownURLs []string // where our cluster of one answers
	for _, a := range answers {
		isOurs := a.ClusterID == ours.ClusterID
		mayBeHalf := isAlone(ours) && a.IsClient && !a.agrees(ours) // see member.Foreign
		if (!isOurs || mayBeHalf) && !listsURL(ours.Members, a.URL) {
			foreign = append(foreign, a)
		}
		if isOurs && isAlone(ours) && isAlone(a) && !member.IsDefaultURL(a.URL) { // any cluster may list localhost
			ownURLs = append(ownURLs, a.URL)
		}
	}

	listUs := where(foreign, func(a Answer) bool {
		isLarger := a.ClusterID != ours.ClusterID && len(member.Voters(a.Listed())) > 1
		return isLarger && slices.ContainsFunc(ownURLs, func(url string) bool { return listsURL(a.Members, url) })
	})
	if witnesses := s.askForWitnesses(0, listUs...); len(witnesses) > 0 {
		larger = &witnesses[0]
	}
	return foreign, larger
}

// clustersOf returns each cluster in the results of foreignAnswers once.
func clustersOf(foreign []Answer, larger *Witness) (clusters []member.Foreign) {
	for _, a := range foreign {
		if !slices.ContainsFunc(clusters, func(c member.Foreign) bool { return c.ClusterID == a.ClusterID }) {
			listsMember := larger != nil && larger.ClusterID == a.ClusterID
			clusters = append(clusters, member.Foreign{ClusterID: a.ClusterID, URL: a.URL, NeedsUser: a.IsHidden, ListsMember: listsMember})
		}
	}
	return clusters
}

// foreignForProxy returns the other clusters at the source of a running proxy. The proxy keeps its cluster even if
// that is a stray member, because its clients have written there.
func (s *search) foreignForProxy() []member.Foreign {
	ours := Answer{Target: Target{Access: s.known.Access}, ClusterID: s.known.List.ClusterID, Members: s.known.List.Members, IsHidden: s.known.List.IsHidden, Took: s.known.Took}
	named := s.known.Named
	if len(named) == 0 && isAlone(ours) { // the cluster file has spared the proxy the lookup
		named = s.srvTargets()
	}
	return clustersOf(s.foreignAnswers(ours, named))
}
