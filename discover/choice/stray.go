package choice

import (
	"slices"

	"etcdops/discover/member"
)

// This file is about a source that leads to several clusters. That is usually harmless, as during a migration. The
// exception is a stray member: a cluster of one, at an address that a larger cluster still lists. It has usually lost its
// data. But it may also have been restored, or be the only one with data, so neither size nor revision decides alone.

// avoidStray is for a search that had no pin, after it has asked a source. If the first list is from a cluster of one that
// another cluster outranks, all answers are judged again, as if the other cluster had been pinned and had answered first.
// Otherwise, the cluster of one stays, and avoidStray returns the other clusters at the source's URLs.
func (s *search) avoidStray(source Source) (beside []member.Foreign) {
	first := s.peers.First()
	if first == nil || !isAlone(first.Answer) || s.pin.Basis == Chosen {
		return nil
	}
	lone := first.Answer
	foreign, claimants := s.foreignAnswers(lone, targetsAt(source.URLs, source.Access))
	for _, other := range claimants {
		if s.outranks(other, s.askForRevision(lone).Revision) {
			s.stray = &lone
			s.judgeAgain(Pin{ID: other.ClusterID, By: BySize, Basis: Found}, source, s.fillInIfHidden(other, source))
			return nil
		}
	}
	return s.clustersOf(where(foreign, func(a Answer) bool { return a.ClusterID != lone.ClusterID }), nil)
}

// outranks reports whether a search without a pin prefers a claimant to a cluster of one with this revision.
func (s *search) outranks(claimant Answer, lone int64) bool {
	// A member that has never stored a key has nothing to lose, so the claimant needn't prove anything.
	if lone == member.EmptyRevision {
		return true
	}
	// Members that were started with the lone member's name, but never added, form an empty cluster that lists it.
	return s.isConfirmed(claimant) && s.askForRevision(claimant).Revision != member.EmptyRevision
}

// checkedPin returns the pin for the list that has won, with StrayOf and FoundAt. A proxy that has found a stray member
// can't just leave it, because clients may have written there. But it must not add to these writes, once another cluster
// is known to have more than the member had before them.
func (s *search) checkedPin(ours Answer) Pin {
	pin := s.pin
	if len(ours.Listed()) > 1 {
		pin.FoundAt = 0
	}
	isDecided := pin.Basis != Found || len(s.known.OwnURLs) > 0 // a promotion is a choice, too
	if pin.StrayOf != 0 || isDecided || !s.isRefresh() || !isAlone(ours) {
		return pin
	}

	named := s.namedOrSRV(ours)
	isNew := s.known.Pin.ID == 0 && pin.By == ByAnswer
	if isNew && len(named) > 1 { // no client has written yet
		pin.FoundAt = max(s.askForRevision(ours).Revision, member.EmptyRevision)
	}

	own := pin.FoundAt
	_, claimants := s.foreignAnswers(ours, named)
	for _, other := range claimants {
		theirs := s.askForRevision(other).Revision
		if own == 0 {
			own = s.askForRevision(ours).Revision
		}
		switch {
		case own == 0 || theirs == 0: // one of the client ports is still closed
		case theirs <= own: // both clusters may grow from now on, so only their present revisions can be compared
			pin.FoundAt = 0
		case other.IsHidden || s.isConfirmed(other): // a hidden list can't have a witness
			pin.StrayOf = other.ClusterID
			return pin
		}
	}
	return pin
}

// silentBeside returns List.Silent. It asks nobody: step 2 has asked the named URLs of a cluster of one.
func (s *search) silentBeside(ours Answer) (urls []string) {
	for _, t := range s.named() {
		if a := s.answerOf(t); isAlone(ours) && a != nil && a.Err != nil && !listsURL(ours.Members, t.URL) {
			urls = append(urls, t.URL)
		}
	}
	return urls
}

// isConfirmed reports whether an answer shows a list, and that has a witness.
func (s *search) isConfirmed(a Answer) bool { return !a.IsHidden && len(s.askForWitnesses(0, a)) > 0 }

func (s *search) isStray(a Answer) bool { return s.stray != nil && a.URL == s.stray.URL }

// isAlone reports whether an answer is from a cluster of one. A hidden list doesn't show that.
func isAlone(a Answer) bool { return len(a.Listed()) == 1 }

// isLargerWith reports whether an answer's list has several voters, and one of these URLs.
func isLargerWith(a Answer, urls []string) bool {
	return len(member.Voters(a.Listed())) > 1 && slices.ContainsFunc(urls, func(url string) bool { return listsURL(a.Members, url) })
}

// foreignAnswers returns the answers of other clusters at those named URLs that aren't in our list. If our cluster has one
// member, the claimants are those of them to which it may belong: they are larger and list it, or auth hides their list.
func (s *search) foreignAnswers(ours Answer, named []Target) (foreign, claimants []Answer) {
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

	return foreign, where(foreign, func(a Answer) bool {
		return a.ClusterID != ours.ClusterID && len(ownURLs) > 0 && (a.IsHidden || isLargerWith(a, ownURLs))
	})
}

// clustersOf returns each cluster in the results of foreignAnswers once.
func (s *search) clustersOf(foreign, claimants []Answer) (clusters []member.Foreign) {
	witnesses := s.askForWitnesses(0, where(claimants, func(a Answer) bool { return !a.IsHidden })...)
	for _, a := range foreign {
		if slices.ContainsFunc(clusters, func(c member.Foreign) bool { return c.ClusterID == a.ClusterID }) {
			continue
		}
		other := member.Foreign{ClusterID: a.ClusterID, URL: a.URL, NeedsUser: a.IsHidden}
		other.ListsMember = slices.ContainsFunc(witnesses, func(w Witness) bool { return w.ClusterID == a.ClusterID })
		if slices.ContainsFunc(claimants, func(c Answer) bool { return c.Target == a.Target }) {
			position := s.askForRevision(a)
			other.Revision, other.ClientURL = position.Revision, position.ClientURL
		}
		clusters = append(clusters, other)
	}
	return clusters
}

// foreignForProxy returns the other clusters at the source of a running proxy.
func (s *search) foreignForProxy() []member.Foreign {
	ours := Answer{Target: Target{Access: s.known.Access}, ClusterID: s.known.List.ClusterID, Members: s.known.List.Members, IsHidden: s.known.List.IsHidden, Took: s.known.Took}
	return s.clustersOf(s.foreignAnswers(ours, s.namedOrSRV(ours)))
}

// namedOrSRV is like named, but reads the SRV records for a cluster of one if the cluster file has spared the proxy the lookup.
func (s *search) namedOrSRV(ours Answer) []Target {
	if named := s.named(); len(named) > 0 || !isAlone(ours) {
		return named
	}
	return s.srvTargets()
}
