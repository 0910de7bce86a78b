package discover

import (
	"context"
	"slices"
	"time"

	"etcdops/discover/member"
)

// This file keeps an outdated answer from doing lasting harm. etcd 3.4 and 3.5 answer at the peer port while they
// replay their log, and a retired machine that boots has the list of its last day. Nothing in such a list shows its
// age. So a new list that lacks a member is used, but the previous list is kept in member.List.Earlier until a witness
// confirms the new list.

// maxEarlier limits member.List.Earlier, in case no list is confirmed for a long time.
const maxEarlier = 8

// decide returns List.Earlier and List.Removed for the list that follows another of the same cluster. serving are the
// voters that have confirmed the next list. It does no I/O. For each list that has lost a member:
//
//	the next list    the lost voters    a member of both lists    result
//	is unconfirmed                                                keep the list
//	is confirmed     were no quorum                               forget it
//	is confirmed     were a quorum      doesn't exist             forget it
//	is confirmed     were a quorum      serves                    forget it, and ban these voters
//	is confirmed     were a quorum      doesn't serve             keep it
func decide(last member.List, next, serving []member.Member) (earlier [][]member.Member, removed member.Removed) {
	lists, removed := slices.Clone(last.Earlier), slices.Clone(last.Removed)
	isKept := slices.ContainsFunc(lists, func(list []member.Member) bool { return hasAll(list, last.Members) })
	// No list is older than a stock etcd's, and its URLs may lead to another etcd with the same IDs.
	if !hasAll(next, last.Members) && !isKept && !member.IsStock(last.Members...) {
		lists = append(lists[:min(len(lists), maxEarlier-1)], byID(last.Members))
	}

	if len(lists) == 0 || len(serving) == 0 {
		return lists, removed
	}

	stayed := where(lists[0], func(m member.Member) bool { return has(next, m) })
	for _, list := range lists {
		isListed := func(m member.Member) bool { return member.HasID(list, m.ID) }
		voters := where(list, func(m member.Member) bool { return !m.IsLearner })
		lost := where(voters, func(m member.Member) bool { return !member.HasID(next, m.ID) })
		switch {
		case !hasAll(list, stayed): // the list was outdated, because no member leaves and returns
		case len(lost) < member.Quorum(len(voters)): // the lost voters can't serve on their own, so the list is forgotten
		case slices.ContainsFunc(serving, isListed):
			removed = append(removed, where(lost, func(m member.Member) bool { return !removed.Has(m.ID) })...)
		case slices.ContainsFunc(next, isListed):
			earlier = append(earlier, list)
		}
	}
	return earlier, removed
}

// has reports whether a list contains m with all its peer URLs and, unless m is a learner, as a voter. If m has no ID,
// only the peer URLs identify it.
func has(list []member.Member, m member.Member) bool {
	return slices.ContainsFunc(list, func(now member.Member) bool {
		hasMoved := slices.ContainsFunc(member.PeerURLSet(m.PeerURLs), func(url string) bool { return !now.IsAt(url) })
		matchesID := m.ID == 0 || m.ID == now.ID
		return matchesID && (m.IsLearner || !now.IsLearner) && !hasMoved
	})
}

func hasAll(list, members []member.Member) bool {
	return !slices.ContainsFunc(members, func(m member.Member) bool { return !has(list, m) })
}

// decision returns the result of decide for the list that was found, with the witnesses so far.
func (s *search) decision() (earlier [][]member.Member, removed member.Removed) {
	if s.last.ClusterID != 0 && s.last.ClusterID != s.found.ClusterID { // the file of etcd's own proxy has no ID
		return nil, nil
	}

	var serving []member.Member
	for _, w := range s.heard {
		if s.agrees(w.PeerAnswer) {
			serving = append(serving, w.self)
		}
	}
	earlier, removed = decide(s.last, s.found.list, serving)

	if len(s.known) == 0 && len(s.sources) > 0 && s.sources[0].State == SourceNotUsed {
		// The cluster file is for other flags. The new flags may mean a copy of the file's cluster, so the file's
		// members must not be asked.
		for n := range earlier {
			earlier[n] = withoutURLs(earlier[n])
		}
	}
	return earlier, removed
}

func withoutURLs(members []member.Member) (list []member.Member) {
	for _, m := range members {
		list = append(list, member.Member{ID: m.ID, Name: m.Name, IsLearner: m.IsLearner})
	}
	return list
}

// isUndecided reports whether another witness could change the decision.
func (s *search) isUndecided() bool {
	earlier, _ := s.decision()
	return len(earlier) > 0 && !s.found.isHidden()
}

// review gathers the facts for the decision, and may replace the list that was found. It compares the lists of all
// members if it has to, or if asksAll is set. An ordinary removal costs one read, at the member that has answered.
func (s *search) review(ctx context.Context, named []target, asksAll bool) {
	s.confirmIfUndecided(ctx, *s.found)
	targets := s.suspectTargets(named)
	if asksAll || s.isUndecided() {
		targets = s.allTargets(named)
	}
	answers := s.compareLists(ctx, slices.Concat(targets, s.unlistedTargets(ctx, named), s.peerTargets()))
	s.confirmIfUndecided(ctx, where(answers[1:], s.agrees)...)

	// Without a quorum, nobody can confirm a list. A retired machine must not displace the members that are left.
	isConfirmed := slices.ContainsFunc(s.heard, func(w witness) bool { return s.agrees(w.PeerAnswer) })
	if earlier, _ := s.decision(); len(earlier) > 0 && !isConfirmed && !isMajority(where(answers, s.agrees), s.found.list) {
		if n := slices.IndexFunc(answers, func(a PeerAnswer) bool { return sameMembers(a.list, earlier[0]) }); n >= 0 && s.differs == nil {
			s.use(answers[n])
		}
	}
}

// confirmIfUndecided looks for witnesses, but only briefly: clients may need the new list, and the next refresh asks again.
func (s *search) confirmIfUndecided(ctx context.Context, answers ...PeerAnswer) {
	if s.isUndecided() {
		ctx, cancel := context.WithTimeout(ctx, compareTimeout+8*time.Duration(s.found.Took))
		defer cancel()
		s.witnesses(ctx, answers)
	}
}
