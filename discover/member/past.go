package member

import (
	"cmp"
	"math/bits"
	"slices"
	"time"
)

// Mark is how far a member had come when it answered. Each response header has these numbers, even without a login. A
// member only opens its client port after it has replayed its log, so it never answers behind its own mark unless it
// has lost data.
type Mark struct {
	Member   MemberID `json:"member"`
	Term     uint64   `json:"term"`
	Revision int64    `json:"revision"`

	// IsFork means that the member has been refused: see Past.IsFork. Its own clients may raise its revision above the
	// mark, and it would then look like a recovered member.
	IsFork bool `json:"fork,omitempty"`

	// IsWitness means that the member has served a linearizable read since the last fork was found. Otherwise it may be
	// cut off, and its mark says nothing about its cluster.
	IsWitness bool `json:"-"`
}

func (m Mark) isBehind(earlier Mark) bool {
	return m.Term < earlier.Term || m.Revision < earlier.Revision
}

// Past is what a proxy has seen of its cluster's history. It has a mark for each member, and none for the cluster,
// because --force-new-cluster keeps only the survivor's own log, which may lack the last writes. The zero value knows
// nothing, and no method changes a Past.
type Past struct {
	ClusterID ClusterID `json:"-"`
	Voters    int       `json:"-"` // how many voters the cluster is known to have

	Marks    []Mark    `json:"marks,omitempty"` // the highest for each member, sorted by its ID
	Rollback *Rollback `json:"went_back,omitempty"`
}

// Rollback records that a cluster has returned to an earlier state, as after a restore with the old token.
type Rollback struct {
	At   time.Time `json:"at"` // when the proxy noticed it
	From int64     `json:"from_revision"`
	To   int64     `json:"to_revision"`
}

// MayFork reports whether a member's list is so short that a quorum of the known voters could exist beside it. That is
// one of three, or two of five, and never so in a cluster of one or two.
func (p Past) MayFork(list []Member) bool {
	return len(p.Marks) > 0 && len(list) > 0 && p.leavesQuorum(len(Voters(list)))
}

func (p Past) leavesQuorum(apart int) bool { return p.Voters-apart >= Quorum(p.Voters) }

// firstTerm is the term in which a new or restored cluster elects its first leader. A recovery needs a later one.
const firstTerm = 2

// IsSuspect reports whether a member is behind its own mark, or has been refused. One without a mark must look new, and be
// behind all others.
func (p Past) IsSuspect(now Mark) bool {
	if own := p.MarkOf(now.Member); own.Member != 0 {
		return own.IsFork || now.isBehind(own)
	}
	looksNew := now.Term <= firstTerm || now.Revision == EmptyRevision
	return looksNew && len(p.Marks) > 0 && !slices.ContainsFunc(p.Marks, func(other Mark) bool { return !now.isBehind(other) })
}

// IsFork reports whether a member has lost data, and runs apart from a quorum that may still have it. A cluster's first
// member does that if it starts without its data, because its flags name only itself, and etcd derives the IDs from them.
// list is the member's own, and is empty if auth hides it.
func (p Past) IsFork(now Mark, list []Member) bool {
	if len(list) > 0 {
		return p.MayFork(list) && p.IsSuspect(now)
	}

	// A fork's refusal ends when it keeps up with a witness, as it does if it is back in its cluster, or new members have joined it.
	isApart := p.HasGoneBack(now)
	if p.MarkOf(now.Member).IsFork {
		isApart = !slices.ContainsFunc(p.Marks, func(m Mark) bool { return m.IsWitness && m.Term == now.Term && !now.isBehind(m) })
	}

	// After a restore of all members, the others soon answer behind their marks, too.
	otherForks := slices.DeleteFunc(slices.Clone(p.Marks), func(m Mark) bool { return !m.IsFork || m.Member == now.Member })
	return isApart && p.leavesQuorum(1+len(otherForks))
}

// NeedsWitness reports whether there is a fork, and this member isn't a witness yet.
func (p Past) NeedsWitness(id MemberID) bool {
	return !p.MarkOf(id).IsWitness && slices.ContainsFunc(p.Marks, func(m Mark) bool { return m.IsFork })
}

// HasGoneBack reports whether a member is behind its own mark.
func (p Past) HasGoneBack(now Mark) bool { return now.isBehind(p.MarkOf(now.Member)) }

// MarkOf returns a member's mark, or the zero value.
func (p Past) MarkOf(id MemberID) Mark {
	if n := slices.IndexFunc(p.Marks, func(m Mark) bool { return m.Member == id }); n >= 0 {
		return p.Marks[n]
	}
	return Mark{}
}

// With returns the Past after an answer. The member's mark never falls, but takes IsFork from the answer. A fork's
// own writes don't raise it, or the member would seem to have gone back when it returns with its data.
func (p Past) With(now Mark) Past {
	own := p.MarkOf(now.Member)
	if now.IsFork && own.Member != 0 {
		now.Term, now.Revision = own.Term, own.Revision
	}
	now.Term, now.Revision = max(now.Term, own.Term), max(now.Revision, own.Revision)
	now.IsWitness = !now.IsFork && (now.IsWitness || own.IsWitness)

	p.Marks = slices.DeleteFunc(slices.Clone(p.Marks), func(m Mark) bool { return m == own })
	p.Marks = append(p.Marks, now)
	slices.SortFunc(p.Marks, func(a, b Mark) int { return cmp.Compare(a.Member, b.Member) })
	if now.IsFork && !own.IsFork {
		for n := range p.Marks {
			p.Marks[n].IsWitness = false
		}
	}
	return p
}

// For returns the Past of the cluster with this list, without the marks of members that have left. While the list may be
// outdated, the earlier lists count too.
func (p Past) For(list List) Past {
	if p.ClusterID != list.ClusterID {
		p = Past{ClusterID: list.ClusterID}
	}

	// Unstarted voters count too, because a member that replays its log lists the later members like that.
	p.Voters = 0
	for _, members := range append(slices.Clone(list.Earlier), list.Members) {
		p.Voters = max(p.Voters, len(slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return m.IsLearner })))
	}

	switch {
	case !slices.ContainsFunc(list.Members, func(m Member) bool { return m.ID != 0 }):
		// Endpoints stand in for a hidden list, and may not be all. If two members have answered, there may be a third.
		if len(p.Marks) > 1 {
			p.Voters = max(p.Voters, 3)
		}
	case len(list.Earlier) == 0:
		p.Marks = slices.DeleteFunc(slices.Clone(p.Marks), func(m Mark) bool { return !HasID(list.Members, m.Member) })
	}
	return p
}

// Rounded returns the Past with each revision rounded down to a power of two, so that it rarely needs to be saved.
func (p Past) Rounded() Past {
	p.Marks = slices.Clone(p.Marks)
	for n, m := range p.Marks {
		p.Marks[n].Revision = 1 << bits.Len64(uint64(m.Revision)) >> 1
	}
	return p
}
