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

// target is a URL that can be asked for the member list.
type target struct {
	url string
	access
}

// witness is a voter that has a leader, and the list that it gave before and after it had served a read. So
// that list is up to date.
type witness struct {
	PeerAnswer
	self member.Member
}

// namedURLs returns the URLs of the source that has answered. For the cluster file, it adds those in the flags.
func (s *search) namedURLs() (named []target) {
	isFile := usedSource(s.sources) == SourceClusterFile && s.file.Flags == s.config.canonicalFlags()
	for _, source := range s.sources {
		isOurs := isFile && !s.isLastResort(source.Name)
		if source.Name != SourceDefault && source.Name != SourceClusterFile && (source.State == SourceUsed || isOurs) {
			for _, url := range source.URLs {
				named = append(named, target{url, source.access})
			}
		}
	}
	return named
}

// allTargets returns the named peers and the URLs of all voters, also of removed ones. A member's peer port may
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

// otherTargets returns the URLs of the known other halves.
func (s *search) otherTargets() (targets []target) {
	for _, half := range s.others {
		targets = slices.Concat(targets, targetsOf(half.Members, s.found.access), targetsOf(half.Members, access{ServerName: s.found.clientName(), isClient: true}))
	}
	return targets
}

func targetsOf(members []member.Member, by access) (targets []target) {
	voters, _ := askableURLs(members, by.isClient)
	for _, url := range voters {
		targets = append(targets, target{url, by})
	}
	return targets
}

// isFirst reports whether this is a proxy's first search.
func (s *search) isFirst() bool { return len(s.known) == 0 && !s.config.CompareLists }

// compareLists asks for more lists. If these differ, it finds out which are from members that have a leader, and
// uses such a list. If two of these members don't both list each other, the cluster is split. It then stays with the
// half that it knows, or else takes the largest, and adds the rest to s.others.
func (s *search) compareLists(ctx context.Context, targets []target) {
	answers := s.withoutOthers(s.askAll(ctx, targets))
	if !slices.ContainsFunc(answers, func(a PeerAnswer) bool { return !sameMembers(a.list, s.found.list) }) {
		return
	}
	known := s.known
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
	if len(ours) == 0 && isMajority(usual, s.known) { // they may be electing a leader
		s.use(usual[0])
		return
	}
	halves := groupHalves(append(ours, witnesses...))
	slices.SortStableFunc(halves, func(a, b []witness) int {
		return cmp.Or(s.countKnown(b)-s.countKnown(a), len(votersOf(b[0].list))-len(votersOf(a[0].list)))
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
	ctx, cancel := context.WithTimeout(ctx, timeout+2*time.Duration(s.found.Took))
	defer cancel()
	answers, unbiased := make([]PeerAnswer, len(targets)), &search{config: s.config} // it checks each cluster ID, and doesn't wait for a stopped member
	var all sync.WaitGroup
	for n, t := range targets {
		switch earlier := s.answer(t.url, t.access); {
		case t.url == s.found.URL, slices.Contains(targets[:n], t):
		case earlier != nil && earlier.State != PeerNotAsked && !earlier.cancelled:
			answers[n] = *earlier
		default:
			all.Go(func() { answers[n] = unbiased.askOne(ctx, t.url, t.access) })
		}
	}
	all.Wait()
	return append([]PeerAnswer{*s.found}, slices.DeleteFunc(answers, func(a PeerAnswer) bool {
		return a.err != nil || a.Members == 0 || a.ClusterID != s.pin
	})...)
}

// withoutOthers returns the answers that aren't from a known other half, and records which of those answer. It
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
// members of that half. It is empty if it is unknown.
func (a *PeerAnswer) isFrom(half member.Half, ours []member.Member) bool {
	return !sameMembers(a.list, ours) && slices.ContainsFunc(a.list, half.Has) &&
		(half.IsAt(a.URL) || len(ours) > 0 && !slices.ContainsFunc(ours, half.Has))
}

// witnesses returns those of the answers that are from voters with a leader.
func (s *search) witnesses(ctx context.Context, answers []PeerAnswer) []witness {
	found := make([]witness, len(answers))
	var all sync.WaitGroup
	for n, a := range answers {
		all.Go(func() { found[n] = witness{a, s.confirm(ctx, a)} })
	}
	all.Wait()
	return slices.DeleteFunc(found, func(w witness) bool { return w.self.ID == 0 })
}

// confirm returns the voter that has given an answer, if it serves a read and then gives the same list again.
// Otherwise, it returns the zero value.
func (s *search) confirm(ctx context.Context, a PeerAnswer) member.Member {
	voters := votersOf(a.list)
	advertisers := slices.DeleteFunc(slices.Clone(voters), func(m member.Member) bool { return !m.IsAt(a.URL) })
	isCertain := len(advertisers) == 1
	if isCertain {
		voters = advertisers
	}
	if len(voters) != 1 {
		return member.Member{}
	}
	asked := voters[0]
	if a.isClient { // it may advertise a URL that only works on its own machine
		asked.ClientURLs = []string{a.URL}
	}
	row := s.config.Inspector().Inspect(ctx, []member.Member{asked})[0]
	if !row.Serves {
		return member.Member{}
	}
	// The only voter in a list may not be the one that gave it: a new member begins with the cluster's first list.
	// So the voter is asked itself. If auth prevents that, the same host has to do.
	var again PeerAnswer
	if !isCertain {
		again = s.askOne(ctx, row.AnsweredAt, access{ServerName: voters[0].ServerName, isClient: true})
	}
	giver, _ := member.HostPort([]string{a.URL})
	if host, _ := member.HostPort(row.ClientURLs); isCertain || again.Members == 0 && giver == host {
		again = s.askOne(ctx, a.URL, a.access)
	}
	if !sameMembers(again.list, a.list) {
		return member.Member{}
	}
	return voters[0]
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
		isKnown := slices.ContainsFunc(s.known, m.Is) || isSaved && slices.ContainsFunc(s.file.PeerURLs, m.IsAt)
		return !isKnown || !slices.ContainsFunc(half, func(w witness) bool { return w.self.Is(m) })
	}))
}

// newHalf returns the half of these witnesses. If our list has a member of theirs too, only its own answer shows
// where it belongs.
func newHalf(witnesses []witness, ours []member.Member) member.Half {
	half := member.Half{Answers: true}
	for _, m := range witnesses[0].list {
		if !slices.ContainsFunc(ours, m.Is) || slices.ContainsFunc(witnesses, func(w witness) bool { return w.self.Is(m) }) {
			half.Members = append(half.Members, m)
		}
	}
	for _, w := range witnesses {
		half.AskedAt = appendNew(half.AskedAt, w.URL)
	}
	return half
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
