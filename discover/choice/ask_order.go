package choice

import (
	"slices"
	"time"

	"etcdops/discover/member"
)

// This file is step 1: who is asked for the first list, and in which order.

// How long a refresh that already has a list waits.
const (
	secondVoterTimeout = 3 * time.Second
	findSourceTimeout  = 3 * time.Second
)

// findFirst returns the first good list, or why there is none.
func (s *search) findFirst() (Answer, Failure) {
	switch s.known.Purpose {
	case Resolve, Compare:
		s.trySources()
	case LogIn:
		s.askInTurn(s.loginURLs(), Source{Access: s.known.Access}, 0)
	default:
		s.askKnownURLs()
		s.trySourcesIfNeeded()
	}

	// Expired certificates or a firewall may close the peer URLs, and an operator needs the list just then. A proxy at
	// client URLs doesn't use the operator's login, because its list would come and go with the user.
	s.asUser = s.known.Purpose == RefreshAll && !s.known.Access.IsClient
	first := s.peers.First()
	if first == nil || (first.IsHidden && s.known.Purpose == LogIn) {
		failure := s.failure()
		if shown := s.askAtClientURLs(); shown != nil {
			return *shown, Failure{}
		}
		return Answer{}, failure
	}

	// If the operator accepts the cluster that the proxy already follows, the proxy stays in its half while that has a leader.
	if s.known.Purpose == Accept && s.known.Accepted == s.known.List.ClusterID {
		s.followed = s.known.List.Members
	}
	return first.Answer, Failure{}
}

// askKnownURLs asks the URLs that a proxy knows without a source, until one gives a good list.
func (s *search) askKnownURLs() {
	// This machine's own member needs neither a source nor a login.
	if len(s.known.List.Members) == 0 || s.known.List.IsHidden {
		s.askPeersIfNoList(s.known.OwnURLs)
		s.askPeersIfNoList(s.known.JoinedURLs)
	}
	if len(s.known.List.Members) > 0 && s.peers.First() == nil {
		s.askMembers()
	}

	// The last list may have been an old one, with none of today's members.
	s.askPeersIfNoList(s.allOwnURLs())
}

func (s *search) allOwnURLs() []string {
	return member.AppendNew(slices.Clone(s.known.OwnURLs), s.known.JoinedURLs...)
}

// askMembers asks the members of the last list. Usually, one voter gives the same list again, and that is all.
func (s *search) askMembers() {
	// Assumed is for Accept. The accepted cluster may have more members than the last list.
	via := Source{Access: s.known.Access, Assumed: member.AppendNew(member.ClientURLsOf(s.known.List.Members), s.known.Given...)}
	voters, others := s.memberURLs(s.next.Round)
	s.next.Round++

	s.askInTurn(voters, via, 0)
	switch first := s.peers.First(); {
	case first == nil: // a learner may be a voter by now, and the last list may have been outdated
		s.askInTurn(member.AppendNew(others, urlsOf(s.known.Access, s.known.List.Earlier...)...), via, 0)
	case s.needsSecondVoter(first.Answer):
		s.askInTurn(voters, via, secondVoterTimeout)
	}
}

// needsSecondVoter reports whether the list has changed, or two voters have disagreed at the last refresh.
func (s *search) needsSecondVoter(first Answer) bool {
	isNewlyHidden := first.IsHidden && !s.known.List.IsHidden
	return !member.SameLists(first.Members, s.known.List.Members) || isNewlyHidden || s.known.Disagreements > 0
}

// memberURLs returns the URLs of the last list to ask in a round, and those to ask if none of them answers. Each round
// starts with another voter, to spread the load and to notice an outdated list soon.
func (s *search) memberURLs(round int) (first, others []string) {
	rotate := func(urls []string) []string {
		turn := round % max(len(urls), 1)
		return slices.Concat(urls[turn:], urls[:turn])
	}
	voters, others := member.AskableURLs(s.known.List.Members, s.known.Access.IsClient)
	fallbacks := member.ClientURLsOf(s.known.List.Fallbacks)
	switch {
	case s.known.Access.IsClient && s.known.UsesFallback: // the advertised URLs don't work here
		return rotate(fallbacks), append(voters, others...)
	case s.known.Access.IsClient:
		return member.AppendNew(rotate(voters), fallbacks...), others
	case len(voters)+len(others) == 0: // see urlsToSave
		return rotate(s.known.List.PeerURLs), nil
	}
	return rotate(voters), others
}

// loginURLs returns all URLs at which a user may get the list that auth hides from the proxy.
func (s *search) loginURLs() []string {
	first, others := s.memberURLs(0)
	return member.AppendNew(first, slices.Concat(others, s.known.Given)...)
}

// trySourcesIfNeeded tries the sources if no known URL has given a list. Otherwise, the proxy only needs a source to report
// it, and only if it has found its cluster through its own member.
func (s *search) trySourcesIfNeeded() {
	switch first := s.peers.First(); {
	case first == nil:
		s.trySources()
	case s.next.Source == "":
		s.next.Source = s.ask(Question{Kind: FindSource, Answers: []Answer{first.Answer}, Timeout: findSourceTimeout}).Source.Name
	}
}

// askAtClientURLs asks the known voters as the operator, if that is allowed. It returns their list, or nil.
func (s *search) askAtClientURLs() *Answer {
	if !s.asUser {
		return nil
	}
	voters, _ := member.AskableURLs(s.known.List.Members, true)
	s.askInTurn(voters, Source{Access: Access{IsClient: true}}, 0)

	first := s.peers.First()
	if first == nil || first.IsHidden {
		return nil
	}
	shown := first.Answer
	shown.Access = s.known.Access // the next refresh has no user, and tries the peer URLs again
	return &shown
}

func (s *search) askPeersIfNoList(peerURLs []string) {
	if s.peers.First() == nil {
		s.askInTurn(peerURLs, Source{}, 0)
	}
}

// askInTurn asks one URL after another until one gives a good list, and judges each answer as it arrives. A URL that
// has already answered or failed in this search isn't asked again. One that is named twice gets two turns, because a load
// balancer may pass the second connection to another member.
func (s *search) askInTurn(urls []string, via Source, timeout time.Duration) {
	q := Question{Kind: AskInTurn, Source: via.Name, Timeout: timeout, IsKnown: s.isFollowing() && via.Kind != LastResort}
	for _, t := range targetsAt(urls, via.Access) {
		if s.peers.Of(t) == nil {
			s.peers = append(s.peers, Peer{Answer: Answer{Target: t}, Code: NoTurn, mayAsk: true})
		}
		if s.peers.Of(t).mayAsk {
			q.Targets = append(q.Targets, t)
		}
	}

	fact := Fact{HasMore: true}
	for fact.HasMore {
		fact = s.ask(q)
		for _, a := range fact.Answers {
			p := s.receive(a, via)
			// If we have a list, another hidden one is no reason to stop.
			q.HasList = q.HasList || p.Code == FirstList || (p.IsGood() && !p.IsHidden)
		}
	}
	if s.known.AskAll && q.HasList {
		s.askRest(q.Targets, via)
	}
	s.explainUnasked(fact)
}

// askRest asks and judges the targets that weren't needed for the first list.
func (s *search) askRest(targets []Target, via Source) {
	rest := where(targets, func(t Target) bool { return s.peers.Of(t).mayAsk })
	first := s.peers.First().Answer
	later := where(s.allTargets(first), func(t Target) bool { return !slices.Contains(rest, t) }) // so that a dead machine costs only one wait
	s.askAtOnce(slices.Concat(rest, later), first, askAllTimeout)
	for _, t := range rest {
		if a := s.answerOf(t); a != nil {
			s.receive(*a, via)
		}
	}
}

// receive is record for an answer that has just arrived.
func (s *search) receive(a Answer, via Source) Peer {
	a = s.fillInIfHidden(a, via)
	s.liftBansIfRestored(a)
	return s.record(a, via)
}

// record judges an answer, and stores the result. Without a pin, the first good list pins its cluster.
func (s *search) record(a Answer, via Source) Peer {
	p := Peer{Answer: a, Code: s.judge(a, via), Banned: s.bannedIn(a)}
	if first := s.peers.First(); first != nil {
		p.First = first.URL
		p.mayAsk = a.IsAbandoned || a.IsNotNear
	}
	// If a URL gets two turns, only a better list replaces the first good one.
	if entry := s.peers.Of(a.Target); entry.Code != FirstList || p.Code == FirstList {
		*entry = p
	}

	if p.Code == FirstList && s.pin.ID == 0 {
		s.pin = Pin{ID: a.ClusterID, By: ByAnswer, Basis: Found}
	}
	return p
}

// explainUnasked gives the URLs that have had no turn their code. end is the last fact of an AskInTurn.
func (s *search) explainUnasked(end Fact) {
	first := s.peers.First()
	for n := range s.peers {
		switch p := &s.peers[n]; {
		case p.WasAsked():
		case first != nil:
			p.Code = NotNeeded
			p.First = first.URL
		case end.TimedOut:
			p.Code = OutOfTime
		default:
			p.Code = NoTurn
		}
	}
}

// failure returns why nobody has given a good list.
func (s *search) failure() Failure {
	if s.facts.latest.IsCancelled {
		return Failure{Code: Cancelled}
	}
	if waiting := s.attemptWith(Waiting); waiting != nil {
		return Failure{Code: NoBootstrap, Source: waiting.Name}
	}
	if refused := where(s.peers, Peer.IsRefused); len(refused) > 0 {
		last := refused[len(refused)-1]
		if last.Code == Fork {
			return Failure{Code: WrongCluster, Seen: last.ClusterID, Fork: member.ByID(last.Members, s.forks[len(s.forks)-1].Member).Name}
		}
		return Failure{Code: WrongCluster, Seen: last.ClusterID}
	}
	if removed := s.onlyRemoved(); removed != nil {
		return Failure{Code: OnlyRemoved, Removed: removed}
	}
	return Failure{Code: NoMember}
}
