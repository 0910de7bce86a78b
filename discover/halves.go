package discover

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"etcdops/discover/member"
)

// How much longer than the first peer the others may take to return their lists.
const (
	compareTimeout      = time.Second
	firstCompareTimeout = 100 * time.Millisecond // at a proxy's start
)

// isFirst reports whether this is a proxy's first search.
func (s *search) isFirst() bool { return len(s.known) == 0 && !s.config.CompareLists }

// compareLists asks for more lists, and uses the best. It returns the answers, beginning with the answer that was found
// before.
func (s *search) compareLists(ctx context.Context, targets []target) []PeerAnswer {
	answers := s.withoutOthers(s.askAll(ctx, targets))
	lists := where(answers, func(a PeerAnswer) bool { return !a.isHidden() })
	for _, a := range lists {
		// A peer port may give an outdated list, so its answer needs a witness.
		if s.found.isHidden() && len(s.removedIn(&a)) == 0 && (a.isClient || len(s.witnesses(ctx, []PeerAnswer{a})) > 0) {
			s.found = &a
		}
	}
	if len(where(lists, s.agrees)) < len(lists) {
		// The choice counts the voters that agree, so each of them must have been asked.
		unasked := where(targetsOf(s.found.list, s.found.access), func(t target) bool { return !slices.Contains(targets, t) })
		s.chooseList(ctx, append(lists, where(s.askAll(ctx, unasked)[1:], s.agrees)...))
	}
	return answers
}

// agrees reports whether an answer has the list that was found.
func (s *search) agrees(a PeerAnswer) bool { return sameMembers(a.list, s.found.list) }

// chooseList finds out which of the differing lists are from members that have a leader, and uses such a list. If two
// of these members don't both list each other, the cluster is split. The search then stays with the half that it knows,
// or else takes the largest half, and adds the other halves to s.others.
func (s *search) chooseList(ctx context.Context, answers []PeerAnswer) {
	last := s.known
	if len(last) == 0 && usedSource(s.sources) == SourceClusterFile {
		last = where(s.file.Members, func(m member.Member) bool { return m.ID != 0 })
	}
	known := last
	if len(known) == 0 {
		known = s.found.list
	}
	usual := slices.DeleteFunc(slices.Clone(answers), func(a PeerAnswer) bool { return !sameMembers(a.list, known) })
	odd := slices.DeleteFunc(answers, func(a PeerAnswer) bool { return sameMembers(a.list, known) })

	// Only a difference costs a read that needs a quorum, and at first only at the members that differ.
	witnesses := s.witnesses(ctx, odd)
	if len(witnesses) == 0 {
		if s.differs == nil && !sameMembers(s.found.list, known) && len(s.witnesses(ctx, usual)) > 0 {
			s.use(usual[0])
		}
		return
	}
	ours := s.witnesses(ctx, usual)
	if len(ours) == 0 && isMajority(usual, last) { // they may be electing a leader
		s.use(usual[0])
		return
	}

	halves := groupHalves(append(ours, witnesses...))
	slices.SortStableFunc(halves, func(a, b []witness) int {
		return cmp.Or(len(s.removedIn(&a[0].PeerAnswer))-len(s.removedIn(&b[0].PeerAnswer)),
			s.countKnown(b)-s.countKnown(a), len(votersOf(b[0].list))-len(votersOf(a[0].list)))
	})
	s.use(halves[0][0].PeerAnswer)
	for _, half := range halves[1:] {
		s.others = append(s.others, newHalf(half, s.found.list))
	}
}

// use replaces the list that was found, but never with that of removed members. The members are still asked in the same way.
func (s *search) use(a PeerAnswer) {
	if len(s.removedIn(&a)) == 0 {
		a.access = s.found.access
		s.found, s.differs = &a, nil
	}
}

// isMajority reports whether the answers are from a quorum of the voters in a list.
func isMajority(answers []PeerAnswer, list []member.Member) bool {
	voters := votersOf(list)
	answered := slices.DeleteFunc(slices.Clone(voters), func(m member.Member) bool {
		return !slices.ContainsFunc(answers, func(a PeerAnswer) bool { return m.IsAt(a.URL) })
	})
	return len(answered) >= member.Quorum(len(voters))
}

// askAll returns s.found, and the lists of this cluster that the targets return soon.
func (s *search) askAll(ctx context.Context, targets []target) []PeerAnswer {
	timeout := compareTimeout
	if s.isFirst() {
		timeout = firstCompareTimeout
	}
	lists := where(s.askSoon(ctx, targets, timeout), func(a PeerAnswer) bool { return !a.isHidden() && a.ClusterID == s.pin })
	return append([]PeerAnswer{*s.found}, lists...)
}

// askSoon returns the answers of any cluster that the targets give within the timeout, apart from s.found. A search
// only waits once for each target.
func (s *search) askSoon(ctx context.Context, targets []target, timeout time.Duration) []PeerAnswer {
	ctx, cancel := context.WithTimeout(ctx, timeout+2*time.Duration(s.found.Took))
	defer cancel()
	answers, unbiased := make([]PeerAnswer, len(targets)), &search{config: s.config} // it checks each cluster ID, and doesn't wait for a stopped member

	var all sync.WaitGroup
	for n, t := range targets {
		earlier := where(slices.Concat(s.peers, s.compared), func(a PeerAnswer) bool {
			return t == target{a.URL, a.access} && a.State != PeerNotAsked && !a.cancelled
		})
		switch {
		case t.url == s.found.URL, slices.Contains(targets[:n], t): // s.found or an earlier target already has this answer
		case len(earlier) > 0:
			answers[n] = earlier[0]
		default:
			all.Go(func() { answers[n] = unbiased.askOne(ctx, t.url, t.access) })
		}
	}
	all.Wait()

	s.compared = append(s.compared, answers...)
	return where(answers, func(a PeerAnswer) bool { return a.err == nil && a.ClusterID != 0 })
}

// withoutOthers returns the answers that aren't from a known other half, and records which of those halves answer. It
// forgets the members that have joined our half again.
func (s *search) withoutOthers(answers []PeerAnswer) []PeerAnswer {
	var others []member.Half
	for _, half := range s.others {
		isFromHalf := func(a PeerAnswer) bool { return a.isFrom(half, s.found.list) }
		half.Answers = slices.ContainsFunc(answers[1:], isFromHalf)
		answers = append(answers[:1], slices.DeleteFunc(answers[1:], isFromHalf)...)
		rest := slices.DeleteFunc(slices.Clone(half.Members), func(m member.Member) bool {
			isReplaced := func(now member.Member) bool { return now.ID != m.ID && slices.ContainsFunc(now.ClientURLs, m.IsAt) }
			isBack := func(a PeerAnswer) bool { return m.IsAt(a.URL) && slices.ContainsFunc(a.list, m.Is) }
			return slices.ContainsFunc(s.found.list, isReplaced) || slices.ContainsFunc(answers, isBack)
		})
		if len(rest) < len(half.Members) {
			half.Members, half.AskedAt = rest, nil
		}
		if len(rest) > 0 {
			others = append(others, half)
		}
	}
	s.others = others
	return answers
}

// isFrom reports whether an answer comes from another half. ours is our half's list, which may still contain the
// members of the other half. ours is empty if it is unknown.
func (a *PeerAnswer) isFrom(half member.Half, ours []member.Member) bool {
	if sameMembers(a.list, ours) || !slices.ContainsFunc(a.list, half.Has) {
		return false
	}
	return half.IsAt(a.URL) || (len(ours) > 0 && !slices.ContainsFunc(ours, half.Has))
}

// groupHalves puts witnesses that list each other into one group.
func groupHalves(witnesses []witness) (halves [][]witness) {
	for _, w := range witnesses {
		n := slices.IndexFunc(halves, func(half []witness) bool {
			return slices.ContainsFunc(half[0].list, w.self.Is) && slices.ContainsFunc(w.list, half[0].self.Is)
		})
		if n < 0 {
			n, halves = len(halves), append(halves, nil)
		}
		halves[n] = append(halves[n], w)
	}
	return halves
}

// countKnown returns how many of the witnesses were in the last list, or in the cluster file.
func (s *search) countKnown(half []witness) int {
	isSaved := usedSource(s.sources) == SourceClusterFile
	return len(slices.DeleteFunc(slices.Clone(half[0].list), func(m member.Member) bool {
		isKnown := slices.ContainsFunc(s.known, m.Is) || (isSaved && slices.ContainsFunc(s.file.PeerURLs, m.IsAt))
		return !isKnown || !slices.ContainsFunc(half, func(w witness) bool { return w.self.Is(m) })
	}))
}

// newHalf returns the half of these witnesses. A member that is in both their list and ours only counts if it is a
// witness itself, because only its own answer shows where it belongs.
func newHalf(witnesses []witness, ours []member.Member) member.Half {
	half := member.Half{Answers: true}
	for _, m := range witnesses[0].list {
		if !slices.ContainsFunc(ours, m.Is) || slices.ContainsFunc(witnesses, func(w witness) bool { return w.self.Is(m) }) {
			half.Members = append(half.Members, m)
		}
	}
	for _, w := range witnesses {
		half.AskedAt = member.AppendNew(half.AskedAt, w.URL)
	}
	return half
}

// where returns a copy of a list with only the items that match.
func where[T any](list []T, matches func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(item T) bool { return !matches(item) })
}

func votersOf(members []member.Member) []member.Member {
	return slices.DeleteFunc(slices.Clone(members), func(m member.Member) bool { return m.IsLearner || !m.Started() })
}

// without returns the members that are in none of the halves.
func without(members []member.Member, halves []member.Half) []member.Member {
	return slices.DeleteFunc(slices.Clone(members), func(m member.Member) bool {
		return slices.ContainsFunc(halves, func(h member.Half) bool { return h.Has(m) })
	})
}

// halfNames names the members of the halves for the log.
func halfNames(halves []member.Half) string {
	var texts []string
	for _, half := range halves {
		texts = append(texts, names(half.Members))
	}
	return strings.Join(texts, "; ")
}
