package choice

import (
	"slices"

	"etcdops/discover/member"
)

// result returns the Choice for the list that has won.
func (s *search) result(winner candidate) Choice {
	choice := Choice{Rule: winner.rule, Winner: winner.Answer, ClientURLs: urlsToSave(winner.Answer, true)}
	if s.known.Purpose == Compare {
		choice.Foreign = s.clustersOf(s.foreignAnswers(winner.Answer, s.named()))
	}

	s.pin = s.checkedPin(winner.Answer)
	earlier, banned := s.earlierAndBanned(winner.Answer)
	choice.NewBans = banned[min(len(s.last.Removed), len(banned)):]
	list := member.List{
		ClusterID: winner.ClusterID, Members: winner.Members, PeerURLs: urlsToSave(winner.Answer, false), IsHidden: winner.IsHidden,
		Earlier: earlier, Others: winner.halves, Removed: banned, IsChosen: s.pin.Basis != Found, StrayOf: s.pin.StrayOf,
	}
	list.Silent = s.silentBeside(winner.Answer)
	list.NotNear = s.notNear(winner.Answer)
	list.Fallbacks = s.fallbacks(list, winner.Answer)

	choice.Next = Memory{
		List: list, Access: winner.Access, Took: winner.Took, Pin: s.pin,
		Source: s.next.Source, Named: s.named(), Given: s.given(), Round: s.next.Round,
	}
	if used := s.attemptWith(Used); used != nil {
		choice.Next.Source = used.Name
	}
	return choice
}

// urlsToSave returns the peer URLs or the client URLs at which the members of a list can be asked.
func urlsToSave(a Answer, ofClients bool) []string {
	urls := urlsOf(Access{IsClient: ofClients}, a.Members)
	if len(urls) == 0 && a.IsClient == ofClients {
		// The members advertise only unix sockets, and we don't ask those. So the only usable URL is the one that answered.
		return []string{a.URL}
	}
	return urls
}

// fallbacks returns List.Fallbacks: the given URLs that no member advertises, and the URLs that several members share.
// The caller of Choose finds out which member is behind each.
func (s *search) fallbacks(list member.List, winner Answer) (fallbacks []member.Member) {
	for _, clientURL := range member.AppendNew(nil, slices.Concat(s.given(), member.ClientURLsOf(list.Members))...) {
		count := member.Advertisers(list.Members, clientURL)
		// If the list is hidden, a new member may have a banned member's address. The director tells the two apart by
		// their IDs.
		isBanned := count == 0 && member.Advertisers(list.Removed, clientURL) > 0 && !list.IsHidden
		if _, err := member.ParseURL(clientURL); err == nil && count != 1 && !isBanned && !list.IsInOtherHalf(clientURL) {
			fallbacks = append(fallbacks, unknownMember(winner, clientURL))
		}
	}
	return fallbacks
}
