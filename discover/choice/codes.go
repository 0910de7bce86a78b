package choice

import (
	"slices"

	"etcdops/discover/member"
)

// Rule is why a list has won: the last call in choose that has replaced the winner.
type Rule string

// The rules.
const (
	FirstAnswer   Rule = "first answer"   // it is the first good list, apart from a stray member's, and no rule prefers another
	ShownList     Rule = "shown list"     // auth has hidden the first list, but another member shows one
	KnownList     Rule = "known list"     // the first list is new, but only the known list has a witness
	KnownMajority Rule = "known majority" // another list has a witness, but a quorum of the known voters still gives the known list
	WitnessedList Rule = "witnessed list" // the lists differ, and this one has a witness; of several halves, it is the preferred one
	OtherIsEmpty  Rule = "other is empty" // the first list is from a half of one member that has never stored a key
	EarlierList   Rule = "earlier list"   // nobody confirms the new list, and a member still gives the earlier one
	ChangedList   Rule = "changed list"   // two voters have disagreed for too long, so the list that has changed wins
)

// Peer is a URL from step 1, and what has become of it.
type Peer struct {
	Answer
	Code   PeerCode
	First  string         // the URL of the first good list, for Differs and NotNeeded
	Banned member.Removed // the banned members in its list

	mayAsk bool // it wasn't asked, or was abandoned because another one was faster or nearer
}

// PeerCode is the verdict on an answer: that it counts, or why it doesn't. See judge.
type PeerCode string

// The codes of a good answer.
const (
	FirstList PeerCode = "first list" // it is the first, or the first that isn't hidden
	Agrees    PeerCode = "agrees"     // it has the first list, or hides its own
	Differs   PeerCode = "differs"
)

// The codes of an answer that doesn't count.
const (
	Failed        PeerCode = "failed"       // see Answer.Err
	Unidentified  PeerCode = "unidentified" // nothing shows that the last resort leads to the configured cluster
	Unexpected    PeerCode = "unexpected"   // see Answer.IsUnexpected
	WrongScheme   PeerCode = "wrong scheme" // it is Unidentified or Unexpected, but lists its own address with http
	OtherCluster  PeerCode = "other cluster"
	StrayMember   PeerCode = "stray member"
	NotRegistered PeerCode = "not registered" // it is this machine's stock etcd, at a URL from a discovery service
	ListsBanned   PeerCode = "lists banned"
	OtherHalf     PeerCode = "other half"
	Behind        PeerCode = "behind"
	Fork          PeerCode = "fork"
	NoMark        PeerCode = "no mark" // it may be a Fork, but its client port hasn't answered
)

// The codes of a URL that wasn't asked.
const (
	NotNeeded PeerCode = "not needed"
	OutOfTime PeerCode = "out of time"
	NoTurn    PeerCode = "no turn" // the asking ended for another reason
)

// IsGood reports whether its list counts.
func (p Peer) IsGood() bool { return p.Code == FirstList || p.Code == Agrees || p.Code == Differs }

// IsRefused reports whether it has other data than the pinned cluster.
func (p Peer) IsRefused() bool {
	return p.Code == OtherCluster || p.Code == StrayMember || p.Code == Fork
}

// WasAsked reports whether it got its turn.
func (p Peer) WasAsked() bool { return p.Code != NotNeeded && p.Code != OutOfTime && p.Code != NoTurn }

// hasFailed reports whether it was asked, but has given neither a good list nor that of another cluster.
func (p Peer) hasFailed() bool { return p.WasAsked() && !p.IsGood() && !p.IsRefused() }

// Peers has each target once, in the order of their turns.
type Peers []Peer

// Of returns a target's entry, or nil.
func (peers Peers) Of(t Target) *Peer {
	return peers.find(func(p Peer) bool { return p.Target == t })
}

// First returns the entry with the first good list, or nil. A hidden list only counts if there is no other.
func (peers Peers) First() *Peer {
	if shown := peers.find(func(p Peer) bool { return p.Code == FirstList && !p.IsHidden }); shown != nil {
		return shown
	}
	return peers.find(func(p Peer) bool { return p.Code == FirstList })
}

func (peers Peers) find(matches func(Peer) bool) *Peer {
	if n := slices.IndexFunc(peers, matches); n >= 0 {
		return &peers[n]
	}
	return nil
}

// Attempt is a source, and what has become of it. The file of etcd's own proxy may get a second attempt.
type Attempt struct {
	Source
	Code    SourceCode
	IsFinal bool // no later flag is tried because of it
	Took    member.Milliseconds

	Peers   Peers            // as they were at the end of the attempt
	Beside  []member.Foreign // other clusters at its URLs, if it has found a cluster of one that isn't stray
	Voucher *Voucher         // why the file of etcd's own proxy gets its second attempt; otherwise nil
}

// SourceCode is what has become of a source.
type SourceCode string

// The codes of a source.
const (
	Used       SourceCode = "used"       // one of its URLs has given the first good list
	NoList     SourceCode = "no list"    // none of its URLs has
	Unreadable SourceCode = "unreadable" // it has given no URLs
	TokenGone  SourceCode = "token gone" // like Unreadable, because the token of --discovery doesn't exist
	Waiting    SourceCode = "waiting"    // its cluster hasn't bootstrapped yet
	Skipped    SourceCode = "skipped"    // an earlier attempt was final, or the search was cancelled
	Ignored    SourceCode = "ignored"    // the cluster file doesn't fit the flags, or the default gives way to the file
)

func (a Attempt) hasFailed() bool {
	return a.Code == NoList || a.Code == Unreadable || a.Code == TokenGone
}

// Failure is why no list has won.
type Failure struct {
	Code    FailureCode
	Source  string                   // the source that waits, for NoBootstrap
	Seen    member.ClusterID         // the cluster that has answered, for WrongCluster
	Fork    string                   // the name of the member that has answered, if that is a fork
	Removed *member.OnlyRemovedError // who has answered, for OnlyRemoved
}

// FailureCode is the kind of a Failure.
type FailureCode string

// The codes of a failure. All but the last mean that no answer was good. If several apply, the first one counts.
const (
	Cancelled      FailureCode = "cancelled"
	NoBootstrap    FailureCode = "no bootstrap"    // a source is Waiting
	WrongCluster   FailureCode = "wrong cluster"   // at least one answer is from a fork, or from another cluster than the pinned one
	OnlyRemoved    FailureCode = "only removed"    // an answer lists banned members, and no survivor does so too
	NoMember       FailureCode = "no member"       // any other cause
	VotersDisagree FailureCode = "voters disagree" // see waitForAgreement
)
