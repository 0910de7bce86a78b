package choice

import (
	"cmp"
	"slices"

	"etcdops/discover/member"
)

// This file is about lists that differ, although they have the same cluster ID. Usually, only one of them has a
// witness. If several have, the cluster is split into halves: see member.Half.

// preferWitnessedList settles a difference between the lists. asked are the targets of step 2. The known list is that of
// previousMembers. If there is none, the first good list takes its place, except that a quorum doesn't help it.
//
//	another list    the known list                    the winner
//	has no witness  has no witness                    stays
//	has no witness  has a witness                     is the known list: KnownList, unless it was the winner anyway
//	has a witness   has none, but a quorum gives it   is the known list, whose voters may be electing a leader: KnownMajority
//	has a witness   has none, and no quorum gives it  is the other list or, of several, the preferred half: WitnessedList
//	has a witness   has a witness                     is the preferred half: WitnessedList
//
// The second row doesn't apply if two voters have disagreed in step 1. That is left to waitForAgreement.
func (s *search) preferWitnessedList(best candidate, answers []Answer, asked []Target) candidate {
	lists := where(answers, func(a Answer) bool { return !a.IsHidden })
	if len(where(lists, best.agrees)) == len(lists) {
		return best
	}

	// The rule counts the voters that agree, so each of them must have been asked.
	unasked := where(targetsOf(best.Members, best.Access), func(t Target) bool { return !slices.Contains(asked, t) })
	lists = append(lists, where(s.listsAt(unasked, best.Answer), best.agrees)...)

	previous := s.previousMembers()
	known := Answer{Members: previous}
	if len(previous) == 0 {
		known = best.Answer
	}
	withKnown := where(lists, known.agrees)
	withOther := where(lists, func(a Answer) bool { return !known.agrees(a) })

	// A witness costs a read that needs a quorum, so at first only the members that differ are asked for one.
	otherWitnesses := s.askForWitnesses(0, withOther...)
	if len(otherWitnesses) == 0 {
		if best.rival == nil && !best.agrees(known) && len(s.askForWitnesses(0, withKnown...)) > 0 {
			return s.prefer(best, withKnown[0], KnownList)
		}
		return best
	}

	knownWitnesses := s.askForWitnesses(0, withKnown...)
	if len(knownWitnesses) == 0 && isQuorum(withKnown, previous) {
		return s.prefer(best, withKnown[0], KnownMajority)
	}

	halves := groupHalves(slices.Concat(knownWitnesses, otherWitnesses))
	slices.SortStableFunc(halves, s.compareHalves)
	best = s.prefer(best, halves[0][0].Answer, WitnessedList)
	for _, witnesses := range halves[1:] {
		best.halves = append(best.halves, newHalf(witnesses, best.Members))
	}
	return best
}

// avoidEmptyHalf is like avoidStray, for the member that has founded the cluster. Its flags still name only itself, so
// without its data, it starts as a cluster of one with the same IDs. A proxy that already follows that half stays there.
func (s *search) avoidEmptyHalf(best candidate) candidate {
	isFollowed := s.last.ClusterID == best.ClusterID && member.SameLists(s.last.Members, best.Members)
	if !isAlone(best.Answer) || isFollowed || s.known.Purpose == Accept || member.IsDefaultURL(best.URL) {
		return best
	}

	// A list of two doesn't count, because a member that has just been removed still gives it.
	answers := s.answersAt(slices.Concat(s.named(), targetsOf(s.previousMembers(), best.Access)), best.Answer, compareTimeout)
	claimants := where(answers, func(a Answer) bool {
		listsIt := len(member.Voters(a.Listed())) > 2 && listsURL(a.Members, best.URL)
		return a.ClusterID == best.ClusterID && a.Access == best.Access && (a.IsHidden || listsIt) && len(s.bannedIn(a)) == 0
	})
	if len(claimants) == 0 || s.askForRevision(best.Answer).Revision != member.EmptyRevision {
		return best
	}
	best.halves = []member.Half{{Members: best.Members, AskedAt: []string{best.URL}, Answers: true}}
	via := cmp.Or(s.attemptWith(Used), new(Attempt)).Source // a running proxy knows the members without a source
	return s.prefer(best, s.fillInIfHidden(claimants[0], via), OtherIsEmpty)
}

// previousMembers returns the running proxy's members, or else those in the cluster file if that was used.
func (s *search) previousMembers() []member.Member {
	if s.isFollowing() || !s.isFromFile() {
		return s.followed
	}
	return where(s.file.List.Members, isIdentified)
}

// groupHalves puts witnesses that list each other into one group.
func groupHalves(witnesses []Witness) (halves [][]Witness) {
	for _, w := range witnesses {
		n := slices.IndexFunc(halves, func(half []Witness) bool {
			return slices.ContainsFunc(half[0].Members, w.Self.Is) && slices.ContainsFunc(w.Members, half[0].Self.Is)
		})
		if n < 0 {
			n = len(halves)
			halves = append(halves, nil)
		}
		halves[n] = append(halves[n], w)
	}
	return halves
}

// compareHalves sorts the preferred half first. If two are equal, the one with the known list wins, and otherwise the
// one that was asked first.
func (s *search) compareHalves(a, b []Witness) int {
	return cmp.Or(
		len(s.bannedIn(a[0].Answer))-len(s.bannedIn(b[0].Answer)),         // fewer banned members
		s.countKnown(b)-s.countKnown(a),                                   // more witnesses that we knew: our clients have written there
		len(member.Voters(b[0].Members))-len(member.Voters(a[0].Members)), // more voters
	)
}

// countKnown returns how many of the witnesses were in the last list, or in the cluster file.
func (s *search) countKnown(half []Witness) int {
	return len(where(half[0].Members, func(m member.Member) bool {
		isSaved := s.isFromFile() && slices.ContainsFunc(s.file.List.PeerURLs, m.IsAt)
		return (isSaved || slices.ContainsFunc(s.followed, m.Is)) && isWitness(m, half)
	}))
}

func isWitness(m member.Member, witnesses []Witness) bool {
	return slices.ContainsFunc(witnesses, func(w Witness) bool { return w.Self.Is(m) })
}

// newHalf returns the half of these witnesses. A member that is in both their list and ours only counts if it is a
// witness itself, because only its own answer shows where it belongs.
func newHalf(witnesses []Witness, ours []member.Member) member.Half {
	half := member.Half{Answers: true}
	for _, m := range witnesses[0].Members {
		if !slices.ContainsFunc(ours, m.Is) || isWitness(m, witnesses) {
			half.Members = append(half.Members, m)
		}
	}
	for _, w := range witnesses {
		half.AskedAt = member.AppendNew(half.AskedAt, w.URL)
	}
	return half
}

// isFromOtherHalf reports whether an answer comes from a half that an earlier search has passed over.
func (s *search) isFromOtherHalf(a Answer) bool {
	return slices.ContainsFunc(s.last.Others, func(h member.Half) bool { return isFromHalf(a, h, s.followed) })
}

// isFromHalf reports whether an answer comes from another half. ours is our half's list, which may still contain the
// members of the other half. ours is empty if it is unknown.
func isFromHalf(a Answer, half member.Half, ours []member.Member) bool {
	if member.SameLists(a.Members, ours) || !slices.ContainsFunc(a.Members, half.Has) {
		return false
	}
	// It lists members of that half. If our list has none of them, that is proof enough. Otherwise, only the URL tells.
	listsStrangers := len(ours) > 0 && !slices.ContainsFunc(ours, half.Has)
	return listsStrangers || half.IsAt(a.URL)
}

// withoutKnownHalves returns the answers that aren't from one of these halves, and the halves as they are now. A half
// is remembered even while it is silent. It only loses the members that have joined our half again, or were replaced.
func withoutKnownHalves(first Answer, answers []Answer, halves []member.Half) (rest []Answer, remaining []member.Half) {
	rest = answers
	for _, half := range halves {
		if first.IsHidden && slices.Contains(half.AskedAt, first.URL) { // the half had no auth, so its member has joined ours
			continue
		}
		notFromHalf := where(rest, func(a Answer) bool { return !isFromHalf(a, half, first.Members) })
		half.Answers = len(notFromHalf) < len(rest)
		rest = notFromHalf

		apart := where(half.Members, func(m member.Member) bool { return !hasLeftItsHalf(m, first, rest) })
		if len(apart) < len(half.Members) {
			half.Members = apart
			half.AskedAt = nil // these URLs may lead to our half now
		}
		if len(apart) > 0 {
			remaining = append(remaining, half)
		}
	}
	return rest, remaining
}

// hasLeftItsHalf reports whether a member of another half is back in ours, or was replaced there. first and others are
// answers from our half.
func hasLeftItsHalf(m member.Member, first Answer, others []Answer) bool {
	isFromIt := func(a Answer) bool { return m.IsAt(a.URL) && slices.ContainsFunc(a.Members, m.Is) }
	replacesIt := func(now member.Member) bool {
		return isIdentified(now) && now.ID != m.ID && slices.ContainsFunc(now.ClientURLs, m.IsAt)
	}
	return isFromIt(first) || slices.ContainsFunc(others, isFromIt) || slices.ContainsFunc(first.Members, replacesIt)
}
