package choice

import (
	"slices"

	"etcdops/discover/member"
)

// judge returns the verdict on an answer in step 1. via is the source that has named its URL; it has no name if we knew
// the URL before. The first rule that applies decides.
func (s *search) judge(a Answer, via Source) PeerCode {
	if a.Err != nil {
		return Failed
	}

	// The pin. Another cluster has other data, so it never counts. At a URL where any cluster may answer, something must
	// show that this one is ours.
	if doubt := s.doubtAbout(a, via); doubt != "" {
		return doubt
	}
	if s.isOtherCluster(a) && !s.isStray(a) {
		return OtherCluster
	}

	// A stray member has usually lost its data, and whatever is written there vanishes with its repair.
	if s.isStray(a) {
		return StrayMember
	}

	// Bans. The voters that a recovery has removed don't know it, and their lists would lead us back to them.
	if len(s.bannedIn(a)) > 0 {
		return ListsBanned
	}

	// Halves. Each half takes its own writes, so clients must not move from one to the other.
	if s.isFromOtherHalf(a) {
		return OtherHalf
	}

	// Outdated lists. A member that replays its log gives the lists of the past.
	if s.isBehind(a) {
		return Behind
	}

	// Forks. A member that has lost its data must not displace the members that still have it.
	if doubt := s.checkMark(a); doubt != "" {
		return doubt
	}

	// Step 3 starts with the first good list. A hidden list is better than none, but a shown list replaces it.
	switch first := s.peers.First(); {
	case first == nil, first.IsHidden && !a.IsHidden:
		return FirstList
	case a.IsHidden, a.agrees(first.Answer):
		return Agrees
	}
	return Differs
}

// choose returns the list that wins. It is the first good list, unless one of the rules here prefers another. Each rule
// sees the result of the one before it.
func (s *search) choose(first Answer) candidate {
	best := candidate{Answer: first, rule: FirstAnswer, halves: s.last.Others}
	if differing := s.peers.find(func(p Peer) bool { return p.Code == Differs }); differing != nil {
		best.rival = &differing.Answer
	}
	if s.known.Purpose == Resolve {
		return best
	}

	// Step 2. If a member has left the list, one witness usually settles that, so we don't have to ask the others.
	s.confirmIfUndecided(first, first)
	targets := s.targets(best)
	others := s.listsAt(targets, first)

	// Halves. The lists of a half that we have already passed over don't compete again.
	others, best.halves = withoutKnownHalves(first, others, best.halves)
	all := slices.Concat([]Answer{first}, others)

	// Hidden lists. The members that stand in for a hidden list are only a guess, so a real list is better.
	best = s.preferShownList(best, others)

	// Halves and outdated lists. If the lists differ, only a witness can tell which is current. If several have
	// witnesses, the cluster is split.
	best = s.preferWitnessedList(best, all, targets)

	// Halves. A founder that has lost its data is a half with a witness, even if the other half can't have one yet.
	best = s.avoidEmptyHalf(best)

	if !s.isRefresh() {
		return best
	}

	// Outdated lists. Without a quorum there is no witness, and a retired machine must not displace the members that are left.
	s.confirmIfUndecided(best.Answer, where(others, best.agrees)...)
	best = s.preferEarlierList(best, all)

	// Outdated lists. If two voters still disagree, one of them is probably just about to catch up.
	return s.waitForAgreement(best)
}

// candidate is the list that wins so far.
type candidate struct {
	Answer
	rule   Rule
	rival  *Answer       // another voter's list from step 1, while no rule has settled the difference
	halves []member.Half // the other halves of the cluster
}

// prefer returns the candidate with another list, which settles a difference. The members are still asked in the same
// way. Bans outrank all rules of step 3, so a list with a banned member changes nothing.
func (s *search) prefer(best candidate, a Answer, rule Rule) candidate {
	if len(s.bannedIn(a)) > 0 {
		return best
	}
	a.Access = best.Access
	return candidate{Answer: a, rule: rule, halves: best.halves}
}
