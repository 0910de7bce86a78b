package choice

import (
	"cmp"
	"strings"

	"etcdops/discover/member"
)

// This file is about auth. With it, a client URL returns the list only to a user, and the proxy has none. The answer
// still shows that the cluster is there. Peer URLs never hide the list.

// fillInIfHidden gives an answer without a list its members: those that the running proxy knows or, if there are none,
// one for each client URL that the source assumes.
func (s *search) fillInIfHidden(a Answer, via Source) Answer {
	switch {
	case !a.IsHidden || a.Err != nil:
	case s.isFollowing():
		a.Members = s.followed
		a.ClusterID = cmp.Or(a.ClusterID, s.followed[0].ClusterID) // see Question.IsKnown
	default:
		for _, clientURL := range via.Assumed {
			a.Members = append(a.Members, unknownMember(a, clientURL))
		}
	}
	return a
}

// unknownMember returns a member of the answer's cluster of which only a client URL is known.
func unknownMember(a Answer, clientURL string) member.Member {
	_, host, _ := strings.Cut(clientURL, "://")
	return member.Member{ClusterID: a.ClusterID, Name: host, ClientURLs: []string{clientURL}, ServerName: a.ClientName()}
}

// isIdentified reports whether a member is from a member list, and not from unknownMember.
func isIdentified(m member.Member) bool { return m.ID != 0 }

// preferShownList replaces a hidden list with the first of the others that has no banned member. From then on, the
// members are asked in the way that has shown the list.
func (s *search) preferShownList(best candidate, others []Answer) candidate {
	if !best.IsHidden {
		return best
	}
	for _, a := range others {
		// A peer port also answers while its member replays the log, so its list needs a witness.
		if len(s.bannedIn(a)) == 0 && (a.IsClient || len(s.askForWitnesses(0, a)) > 0) {
			return candidate{Answer: a, rule: ShownList, halves: best.halves}
		}
	}
	return best
}
