package choice

import (
	"slices"
	"time"

	"etcdops/discover/member"
)

// This file is step 2: who else is asked for a list, once there is a good one. A list that isn't asked for can't win.

// How much longer than the first answer the others may take.
const (
	compareTimeout      = time.Second
	startCompareTimeout = 100 * time.Millisecond // at a proxy's start
	askAllTimeout       = 3 * time.Second        // for Known.AskAll
)

// targets returns whose lists are compared with the first. A regular refresh must cost the cluster almost nothing, so it
// only asks everybody if it has a reason.
func (s *search) targets(first candidate) []Target {
	if !s.isRefresh() {
		return s.allTargets(first.Answer)
	}

	targets := s.suspectTargets(first.Answer)
	if s.known.Purpose == RefreshAll || s.isStart() || first.rival != nil || s.isUndecided(first.Answer) {
		targets = s.allTargets(first.Answer)
	}
	return slices.Concat(targets, s.unlistedTargets(first.Answer), s.peerTargets(first.Answer))
}

// listsAt returns the lists of our cluster that the targets show soon, apart from the answer that we have.
func (s *search) listsAt(targets []Target, have Answer) []Answer {
	timeout := compareTimeout
	if s.isStart() {
		timeout = startCompareTimeout
	}
	return where(s.answersAt(targets, have, timeout), func(a Answer) bool {
		return !a.IsHidden && a.ClusterID == s.pin.ID && s.checkMark(a) != Fork
	})
}

// needsAnswer reports whether a quick search must wait for a machine that is off or far away. Usually, it has only been
// replaced, or has failed. But it may belong to another half, or know a newer list than ours.
func (s *search) needsAnswer(t Target, ours Answer) bool {
	if len(member.Voters(ours.Listed())) < 2 || len(s.last.Others) > 0 { // we may have a stray member, or know of a split
		return true
	}
	if s.known.AskAll && listsURL(ours.Members, t.URL) { // the operator wants to see each member's answer
		return true
	}

	// If half of the named members have left the list, they may have been removed by force, and still have a quorum.
	if gone := s.notNear(ours); len(gone) > 0 && 2*len(gone) >= len(s.named()) {
		return true
	}

	answers := append(slices.Clone(s.facts.compared), ours)
	for _, p := range s.peers {
		answers = append(answers, p.Answer)
	}
	agreeing := where(answers, func(a Answer) bool { return a.ClusterID == ours.ClusterID && !a.IsHidden && a.agrees(ours) })
	return s.known.Purpose != Foreign && !isQuorum(agreeing, ours.Members) // Foreign doesn't ask the members
}

// notNear returns List.NotNear.
func (s *search) notNear(ours Answer) (urls []string) {
	for _, t := range s.named() {
		if a := s.answerOf(t); a != nil && a.IsNotNear && !listsURL(ours.Members, t.URL) {
			urls = append(urls, t.URL)
		}
	}
	return urls
}

// allTargets returns the source's URLs, and those of all voters, also of other halves and of banned and earlier members.
func (s *search) allTargets(first Answer) []Target {
	var members []member.Member
	for _, m := range slices.Concat(first.Members, s.followed) {
		if !slices.ContainsFunc(members, m.Is) {
			members = append(members, m)
		}
	}
	if len(members) == 1 { // it has answered
		members = nil
	}
	targets := slices.Concat(s.named(), targetsOf(members, first.Access), s.halfTargets(first), targetsOf(s.last.Removed, first.Access))

	// A survivor may only be reachable at a given endpoint.
	if s.isUndecided(first) {
		earlier, _ := s.earlierAndBanned(first)
		targets = slices.Concat(targets, targetsAt(urlsOf(first.Access, earlier...), first.Access), s.givenTargets(first))
	}

	// A member's peer port may be closed to us.
	if !s.isStart() && !first.IsClient {
		targets = append(targets, targetsOf(members, Access{IsClient: true})...)
	}
	return targets
}

// suspectTargets returns what a regular refresh has reason to ask, which is usually nothing. It always asks the other halves.
func (s *search) suspectTargets(first Answer) []Target {
	// A cluster of one may be a half, and the source may lead to the other one.
	if len(s.named()) > 1 && len(member.Voters(first.Members)) == 1 {
		return append(s.halfTargets(first), s.named()...)
	}

	// A voter whose peer URL has just failed may have become a cluster of one, and show that at its client URL.
	failed := where(first.Members, func(m member.Member) bool {
		hasFailed := slices.ContainsFunc(s.peers, func(p Peer) bool { return p.hasFailed() && !p.IsClient && m.IsAt(p.URL) })
		return hasFailed && !m.IsAt(first.URL)
	})
	return append(s.halfTargets(first), targetsOf(failed, Access{IsClient: true})...)
}

// unlistedTargets returns the known URLs that are no voter's, unless the first URL that was asked has given a good list. A
// retired machine gives the same list forever, and the only sign is that the other voters in it are gone.
func (s *search) unlistedTargets(first Answer) []Target {
	if s.isStart() || s.peers[0].IsGood() {
		return nil
	}
	all := slices.Concat(s.named(), s.givenTargets(first), s.srvTargets(), targetsAt(s.allOwnURLs(), Access{}),
		targetsAt(urlsOf(first.Access, first.Members), first.Access))
	voters := member.Voters(first.Members)
	return where(all, func(t Target) bool { return !listsURL(voters, t.URL) })
}

// peerTargets returns the known peer URLs if auth hides the list, and the operator has also named peers. After an outage,
// an endpoint may have answered before them.
func (s *search) peerTargets(first Answer) []Target {
	n := slices.IndexFunc(s.known.Sources, func(source Source) bool { return source.Kind == Static && !source.IsClient })
	if n < 0 || !first.IsHidden {
		return nil
	}
	earlier, _ := s.earlierAndBanned(first)
	return targetsAt(slices.Concat(s.known.Sources[n].URLs, urlsOf(Access{}, append(earlier, first.Members)...)), Access{})
}

// halfTargets returns the URLs of the known other halves.
func (s *search) halfTargets(first Answer) (targets []Target) {
	for _, half := range s.last.Others {
		targets = slices.Concat(targets, targetsOf(half.Members, first.Access), targetsOf(half.Members, clientAccess(first)))
	}
	return targets
}

// srvTargets looks up the SRV records again, because they change with the members.
func (s *search) srvTargets() []Target {
	srv := s.ask(Question{Kind: ReadSRV, Timeout: compareTimeout}).Source
	return targetsAt(srv.URLs, srv.Access)
}

func (s *search) givenTargets(first Answer) []Target {
	return targetsAt(s.given(), clientAccess(first))
}

// given returns Source.Given of the source through which the cluster was found.
func (s *search) given() []string {
	if used := s.attemptWith(Used); used != nil {
		return used.Given
	}
	return s.known.Given
}

// named returns the URLs that the operator has named, in the source through which the cluster was found.
func (s *search) named() (named []Target) {
	switch used := s.attemptWith(Used); {
	case s.known.Purpose == LogIn:
		return targetsAt(s.loginURLs(), s.known.Access)
	case used == nil:
		return s.known.Named
	case used.Kind == Saved && s.file.State == ForSameFlags: // the file stands for the flags
		named = targetsAt(s.file.Registered, Access{})
		for _, source := range where(s.known.Sources, func(source Source) bool { return source.Kind == Static }) {
			named = append(named, targetsAt(source.URLs, source.Access)...)
		}
	case used.Kind != Saved && used.Kind != Default:
		return targetsAt(used.URLs, used.Access)
	}
	return named
}
