// Package choice decides which member list wins. It uses no network, clock or log, and makes no sentences: package
// discover asks its questions, and puts its codes into words.
//
// Start with [Choose]. A search has three steps:
//
//  1. Find the first good list. ask_order.go and sources.go say who is asked, and in which order.
//  2. Ask others for their lists if there is a reason to, which usually there isn't: see targets.go.
//  3. Choose among the lists, and decide what to remember for the next search.
//
// rules.go has the rules in their order: judge decides which answers count in step 1, and choose which list wins in
// step 3. The winner's witnesses then decide who is banned: see decide in outdated.go. The details of each rule are in a
// file of its name:
//
//	pin.go       only one cluster counts
//	stray.go     a member that runs alone doesn't get the requests for the cluster that still lists it
//	forks.go     a member that has lost its data, and has its old IDs again, isn't taken for a recovery
//	bans.go      the voters that a recovery has removed don't come back
//	halves.go    of two halves with a leader each, the proxy stays with one
//	outdated.go  an old list does no lasting harm
//	hidden.go    if auth hides the list, the known members stand in for it
//
// Many rules need a [Witness], which is the only proof that a list is up to date.
package choice

import (
	"etcdops/discover/member"
)

// Choose returns the choice that follows from what we knew before, and from the facts. If it needs another fact, it
// returns the question for it, and the choice means nothing yet. The caller then appends the reply to the facts, and
// calls Choose again, which starts from the beginning. Choose changes neither of its arguments.
func Choose(known Known, facts []Fact) (Choice, *Question) {
	s := newSearch(known, facts)
	choice := s.run()

	// These say how the search went, whether it has found a list or not.
	choice.Pin = s.pin
	choice.Peers = s.peers
	choice.Attempts = s.attempts
	choice.Stray = s.stray
	choice.Forks = s.forks
	return choice, s.facts.missing
}

// Known is what a search begins with: its purpose, the settings, and what the last search has left.
type Known struct {
	Purpose Purpose
	Memory
	Past member.Past // what a running proxy has seen of its cluster

	// Sources are the sources that are set, in their order of precedence, or else only the default. The cluster file
	// isn't among them. If a flag is invalid, there are none.
	Sources []Source

	OwnURLs    []string // the peer URLs of the member on this machine, if there is one
	JoinedURLs []string // the peer URLs of the cluster that this member has joined

	Accepted     member.ClusterID // the cluster that the operator has named; only for Accept
	UsesFallback bool             // the proxy's requests go to List.Fallbacks now
	PreferFile   bool             // the cluster file counts even if it was written for other flags
	AnyCluster   bool             // the cluster file doesn't pin its cluster
	Strict       bool             // after a source has failed, no other flag is tried
	AskAll       bool             // all URLs of the source that has given the first list are asked and judged
	IsQuick      bool             // the operator only looks, so the search doesn't wait for each machine: see needsAnswer
}

// Purpose is why a search is made. It decides who is asked, and which rules apply.
type Purpose string

// The purposes.
const (
	Refresh    Purpose = "refresh"     // a proxy starts, or refreshes its list
	RefreshAll Purpose = "refresh all" // like Refresh, for an operator who is about to act: all members are asked
	Accept     Purpose = "accept"      // the operator names the cluster to follow; bans and other halves are forgotten
	Resolve    Purpose = "resolve"     // a command takes the first good list from the sources
	Compare    Purpose = "compare"     // like Resolve, but the command also asks all members, and looks for other clusters
	LogIn      Purpose = "log in"      // a command asks as a user for the list that auth hides from the proxy
	Foreign    Purpose = "foreign"     // a command only looks for other clusters at the proxy's source
)

// Memory is what one search leaves for the next. A proxy that starts only has Pin, and only with --cluster-id.
type Memory struct {
	List   member.List         // the last good list, with the earlier lists, the bans and the other halves
	Access Access              // how its members are asked
	Took   member.Milliseconds // how long a member took to return it
	Pin    Pin

	Source string   // the name of the source through which the cluster was last found
	Named  []Target // the URLs in that source
	Given  []string // see Source.Given

	Round         int // how often the known voters have been asked; it decides whose turn it is
	Disagreements int // how many refreshes have ended with VotersDisagree since a list has last won
}

// Choice is the result of a search.
type Choice struct {
	Failure Failure // its Code is "" if a list has won
	Rule    Rule    // why the list has won
	Winner  Answer  // the answer with that list
	Rival   Answer  // the other voter's answer; only for VotersDisagree

	// Next is the memory for the next search. Next.List is the new list, but without its time. After a failure, it is
	// still the last good list.
	Next       Memory
	ClientURLs []string       // where the members of the new list can be asked, apart from their peer URLs
	NewBans    member.Removed // those of Next.List.Removed that this search has banned

	Pin      Pin
	Peers    Peers            // what has become of each URL in step 1
	Attempts []Attempt        // what has become of each source; empty if known members have answered
	Stray    *Answer          // the stray member that the search has passed over, or nil
	Forks    []member.Mark    // the forks that the search has passed over
	Foreign  []member.Foreign // other clusters at the source's URLs; only for Compare and Foreign
}

// search is one evaluation of the rules. Step 1 derives the fields below facts. Steps 2 and 3 only read them,
// apart from forks, Pin.StrayOf and Pin.FoundAt.
//
//	the search is for                     followed      last
//	a running proxy                       its members   its list
//	a start or a command, same flags      none          the file's list
//	a start or a command, other flags     none          the file's list without its halves, so it can still cause bans
//	Accept                                none (*)      none
//
// (*) After step 1, they are the proxy's members if the cluster is the same.
type search struct {
	known Known
	facts factReader

	pin      Pin
	followed []member.Member // the members that the running proxy follows; empty at its start, and for a command
	last     member.List     // the list that the new one follows: the running proxy's, or else the one in the cluster file
	file     File            // zero unless the sources were needed

	peers    Peers
	attempts []Attempt
	stray    *Answer
	forks    []member.Mark
	asUser   bool   // see Question.AsUser
	next     Memory // known.Memory with what changes even after a failure: Round and Source
}

func newSearch(known Known, facts []Fact) *search {
	s := &search{known: known, facts: factReader{unread: facts}, pin: known.Pin, next: known.Memory}
	switch known.Purpose {
	case Refresh, RefreshAll:
		s.followed = known.List.Members
		s.last = known.List
	case LogIn: // the proxy's members may only be a guess, so they aren't compared with the user's list
		s.last = known.List
	case Accept:
		s.pin = Pin{ID: known.Accepted, By: ByOperator, Basis: Chosen}
	}
	return s
}

func (s *search) run() Choice {
	if s.known.Purpose == Foreign {
		return Choice{Foreign: s.foreignForProxy()}
	}

	first, failure := s.findFirst()
	if failure.Code != "" || s.facts.missing != nil {
		return Choice{Failure: failure, Next: s.next}
	}

	winner := s.choose(first)
	if winner.rival != nil && s.isRefresh() {
		next := s.next
		next.Disagreements++
		return Choice{Failure: Failure{Code: VotersDisagree}, Winner: winner.Answer, Rival: *winner.rival, Next: next}
	}
	return s.result(winner)
}

// isRefresh reports whether a proxy looks for its next list by itself.
func (s *search) isRefresh() bool { return s.known.Purpose == Refresh || s.known.Purpose == RefreshAll }

// isFollowing reports whether the search is for a running proxy that already has a list.
func (s *search) isFollowing() bool { return len(s.followed) > 0 }

// isStart reports whether a proxy has no list of this cluster yet, so that its clients are waiting.
func (s *search) isStart() bool {
	return !s.isFollowing() && s.known.Purpose != Compare && s.known.Purpose != LogIn
}
