package choice

import (
	"slices"
	"time"

	"etcdops/discover/member"
)

// This file keeps an outdated answer from doing lasting harm. etcd 3.4 and 3.5 answer at the peer port while they
// replay their log, and a retired machine that boots has the list of its last day. Usually, nothing in such a list shows
// its age. So a new list that lacks a member is used, but the previous list is kept in member.List.Earlier until a witness
// settles the matter: see decide.

const (
	maxEarlier       = 8 // limits member.List.Earlier, in case no list is confirmed for a long time
	maxDisagreements = 2 // limits Memory.Disagreements
)

// isBehind reports whether a running proxy can see that a member is still replaying the cluster's log from the
// beginning. Each member publishes its client URLs in the log when it starts, and they are never removed (publishV3,
// server/etcdserver/server.go). So if the list lacks the member's own client URLs, or those of a member that we know,
// the member hasn't reached that log entry yet.
func (s *search) isBehind(a Answer) bool {
	return s.isFollowing() && slices.ContainsFunc(a.Members, func(m member.Member) bool {
		hasPublished := slices.ContainsFunc(s.followed, func(known member.Member) bool { return known.ID == m.ID && len(known.ClientURLs) > 0 })
		return len(m.ClientURLs) == 0 && (hasPublished || slices.Contains(member.PeerURLSet(m.PeerURLs), a.URL))
	})
}

// preferEarlierList returns to the oldest list that is still kept, if one of the answers has it. It doesn't if the new
// list has a witness, if a quorum of its voters gives it, or if two voters have disagreed in step 1.
func (s *search) preferEarlierList(best candidate, answers []Answer) candidate {
	earlier, _ := s.earlierAndBanned(best.Answer)
	isBelieved := len(s.witnessesOf(best.Answer)) > 0 || isQuorum(where(answers, best.agrees), best.Members)
	if len(earlier) == 0 || isBelieved || best.rival != nil {
		return best
	}
	if withEarlier := where(answers, Answer{Members: earlier[0]}.agrees); len(withEarlier) > 0 {
		return s.prefer(best, withEarlier[0], EarlierList)
	}
	return best
}

// waitForAgreement leaves a difference between two voters unsettled for two refreshes, which then end with
// VotersDisagree, and keep the last list. At the third, the list that has changed wins. So a voter that is slightly
// behind only delays a change, and a disconnected voter with an old list can't prevent it. If the changed list is the old
// one, preferEarlierList can undo this at a later refresh.
func (s *search) waitForAgreement(best candidate) candidate {
	if best.rival == nil || s.known.Disagreements < maxDisagreements {
		return best
	}
	changed := best.Answer
	if member.SameLists(best.Members, s.known.List.Members) {
		changed = *best.rival
	}
	return candidate{Answer: changed, rule: ChangedList, halves: best.halves}
}

// confirmIfUndecided lets a refresh look for witnesses among the answers, if the next list needs one. Later rules get them
// from witnessesOf. It waits only briefly, because clients may need the new list, and the next refresh asks again.
func (s *search) confirmIfUndecided(next Answer, answers ...Answer) {
	if s.isRefresh() && s.isUndecided(next) {
		s.askForWitnesses(compareTimeout+8*time.Duration(next.Took), answers...)
	}
}

// isUndecided reports whether another witness could change the earlier lists or the bans.
func (s *search) isUndecided(next Answer) bool {
	earlier, _ := s.earlierAndBanned(next)
	return len(earlier) > 0 && !next.IsHidden
}

// earlierAndBanned returns the result of decide for the next list, with its witnesses so far.
func (s *search) earlierAndBanned(next Answer) (earlier [][]member.Member, banned member.Removed) {
	if s.last.ClusterID != 0 && s.last.ClusterID != next.ClusterID { // the file of etcd's own proxy has no ID
		return nil, nil
	}
	earlier, banned = decide(s.last, next.Members, s.witnessesOf(next))

	// If the cluster file is for other flags, the new flags may mean a copy of its cluster. So its members must not be asked.
	if !s.isFollowing() && s.file.State != NoFile && !s.hasTriedFile() {
		for n := range earlier {
			earlier[n] = withoutURLs(earlier[n])
		}
	}
	return earlier, banned
}

// decide returns List.Earlier and List.Removed for the list that follows another of the same cluster. witnesses are the
// voters that have confirmed the next list. For each list that has lost a member:
//
//	the next list    the lost voters    a member of both lists    result
//	has no witness                                                keep the list
//	has a witness    were no quorum                               forget it
//	has a witness    were a quorum      doesn't exist             forget it
//	has a witness    were a quorum      is a witness              forget it, and ban these voters
//	has a witness    were a quorum      is no witness             keep it
//
// A list that turns out to have been outdated itself is forgotten, and bans nobody.
func decide(last member.List, next, witnesses []member.Member) (earlier [][]member.Member, banned member.Removed) {
	lists, banned := slices.Clone(last.Earlier), slices.Clone(last.Removed)
	isKept := slices.ContainsFunc(lists, func(list []member.Member) bool { return hasAll(list, last.Members) })
	// No list is older than a stock etcd's, and its URLs may lead to another etcd with the same IDs.
	if !hasAll(next, last.Members) && !isKept && !member.IsStock(last.Members...) {
		lists = append(lists[:min(len(lists), maxEarlier-1)], member.SortedByID(last.Members))
	}

	if len(lists) == 0 || len(witnesses) == 0 {
		return lists, banned
	}

	// No member leaves and returns. So whoever is in both the oldest and the next list is in each true list between them.
	stayed := where(lists[0], func(m member.Member) bool { return has(next, m) })
	for _, list := range lists {
		isListed := func(m member.Member) bool { return member.HasID(list, m.ID) }
		voters := where(list, func(m member.Member) bool { return !m.IsLearner })
		lost := where(voters, func(m member.Member) bool { return !member.HasID(next, m.ID) })
		switch {
		case !hasAll(list, stayed): // the list was outdated itself, so it is forgotten
		case len(lost) < member.Quorum(len(voters)): // the lost voters can't serve on their own, so the list is forgotten
		case slices.ContainsFunc(witnesses, isListed):
			banned = append(banned, where(lost, func(m member.Member) bool { return !banned.Has(m.ID) })...)
		case slices.ContainsFunc(next, isListed):
			earlier = append(earlier, list)
		default: // without a survivor, all members may have been replaced in the ordinary way, so the list is forgotten
		}
	}
	return earlier, banned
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

func withoutURLs(members []member.Member) (list []member.Member) {
	for _, m := range members {
		list = append(list, member.Member{ID: m.ID, Name: m.Name, IsLearner: m.IsLearner})
	}
	return list
}
