package member

import (
	"cmp"
	"slices"
)

// AskableURLs returns the peer URLs or client URLs of the members, without duplicates. The URLs of
// started voters are returned separately, because learners and joining members may still have an
// outdated list.
func AskableURLs(members []Member, ofClients bool) (voters, others []string) {
	for _, m := range members {
		urls := m.PeerURLs
		switch {
		case ofClients:
			urls = m.OwnURLs(members)
		case m.PeerEndpoint != "", m.IsElsewhere:
			urls = []string{m.PeerEndpoint} // if it is empty, there is no peer URL to ask
		}
		for _, raw := range urls {
			askable, err := ParsePeerURL(raw)
			switch {
			case err != nil || slices.Contains(voters, askable) || slices.Contains(others, askable):
				// The URL can't be asked, or is a duplicate.
			case m.Started() && !m.IsLearner:
				voters = append(voters, askable)
			default:
				others = append(others, askable)
			}
		}
	}
	return voters, others
}

// ClientURLsOf returns all client URLs that may lead to the members, without duplicates.
func ClientURLsOf(members []Member) (urls []string) {
	for _, m := range members {
		if !m.IsElsewhere {
			urls = AppendNew(urls, m.ClientURLs...)
		}
		urls = AppendNew(urls, m.OwnURLs(members)...)
	}
	return urls
}

// Voters returns the members that have started, and are no learners.
func Voters(members []Member) []Member {
	return slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return m.IsLearner || !m.Started() })
}

// SameLists reports whether two lists have the same entries, in any order.
func SameLists(a, b []Member) bool {
	return slices.EqualFunc(SortedByID(a), SortedByID(b), func(a, b Member) bool {
		sameIdentity := a.ID == b.ID && a.Name == b.Name
		return sameIdentity && a.IsLearner == b.IsLearner &&
			slices.Equal(a.PeerURLs, b.PeerURLs) && slices.Equal(a.ClientURLs, b.ClientURLs)
	})
}

// SortedByID returns a sorted copy of a list.
func SortedByID(members []Member) []Member {
	return slices.SortedFunc(slices.Values(members), func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
}
