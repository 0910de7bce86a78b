package state

import (
	"cmp"
	"slices"
	"time"

	"etcdops/discover/member"
)

// Preference says which members clients use while all are healthy. The zero value prefers the near ones.
type Preference struct {
	Names []string // the names or IDs of the members that come before all others
	None  bool     // all members are equal
}

// Candidates returns the best endpoints of a list for a client that makes these kinds of calls. They are equally good.
// Each step keeps the whole list if nothing would be left, because an attempt does no harm.
func (s *Snapshot) Candidates(list []*Status, kinds []Kind) []*Status {
	list = narrow(list, isUsable)
	if !s.HasQuorum {
		return unbeaten(list, hasNewerData)
	}
	list = quick(s.suited(list, kinds))
	warm := Filter(list, func(e *Status) bool { return e.isWarm })
	list = narrow(list, func(e *Status) bool { // a member that has just come back may join the others, but not replace them
		return e.isWarm || slices.ContainsFunc(warm, func(other *Status) bool { return !s.isBetter(e, other) })
	})
	return unbeaten(list, s.isBetter)
}

// Client is what MoveTargets has to know about a session.
type Client struct {
	At       *Status
	Kinds    []Kind // the kinds of the client's calls that have failed at any member
	HasToken bool   // the client has a simple token
	IsIdle   bool   // the client is idle, and the list has been updated since it chose its member
}

// MoveTargets returns the endpoints to which a client may move although its own endpoint is usable. isForced means that
// the client's calls fail there. Without a quorum nobody moves, because no member can show that it has the client's
// writes.
func (s *Snapshot) MoveTargets(c Client) (list []*Status, isForced bool) {
	if !s.HasQuorum || !c.At.IsUsable {
		return nil, false
	}
	usable := Filter(s.Endpoints, isUsable)
	list = s.Candidates(usable, c.Kinds)
	switch suited := s.suited(usable, c.Kinds); {
	case !slices.Contains(suited, c.At):
		return list, true
	case c.HasToken && !c.IsIdle:
		return nil, false
	case !slices.Contains(quick(suited), c.At):
		return list, false
	case c.IsIdle:
		return Filter(list, func(e *Status) bool { return !s.isBetter(c.At, e) }), false
	}
	return Filter(list, func(e *Status) bool {
		why := s.advantage(e, c.At)
		return e.isWarm && why != "" && (why != member.Near || !c.At.isRTTUncertain)
	}), false
}

// Substitutes returns the best endpoints for a call whose own endpoint is ejected for its kind. Otherwise, and if all
// are ejected, it returns none.
func (s *Snapshot) Substitutes(own ID, kind Kind) []*Status {
	if !s.IsEjected(own, kind) {
		return nil
	}
	return s.Candidates(Filter(s.Endpoints, func(e *Status) bool { return e.IsUsable && !s.IsEjected(e.ID, kind) }), nil)
}

// AcceptsMoves reports whether the endpoint is usable, and hasn't failed recently.
func (e *Status) AcceptsMoves() bool { return e.IsUsable && e.isWarm }

func isUsable(e *Status) bool { return e.IsUsable }

func (s *Snapshot) isBetter(e, other *Status) bool { return s.advantage(e, other) != "" }

// advantage returns why one healthy endpoint is better than another, or "". Distance counts before the address, because
// a port on this machine may be a tunnel.
func (s *Snapshot) advantage(e, other *Status) member.Why {
	switch {
	case s.prefer.None, other.isPreferred && !e.isPreferred: // the operator wants no preference, or prefers the other endpoint
	case e.isPreferred && !other.isPreferred:
		return member.Named
	case isMuchLonger(e.RTT, other.RTT): // e is much farther away, so a local address doesn't count
	case e.IsLocal && !other.IsLocal:
		return member.Local
	case isMuchLonger(other.RTT, e.RTT):
		return member.Near
	}
	return ""
}

// hasNewerData compares two members of a cluster without a quorum: by their revisions, or by which one served last.
func hasNewerData(e, other *Status) bool {
	return cmp.Or(cmp.Compare(e.Revision, other.Revision), e.servedUntil.Compare(other.servedUntil)) > 0
}

// suited leaves out the endpoints with a confirmed ejection for one of the kinds.
func (s *Snapshot) suited(list []*Status, kinds []Kind) []*Status {
	for _, kind := range kinds {
		list = narrow(list, func(e *Status) bool {
			return !s.hasFailure(kind, func(f *failure) bool { return f.endpoint == e.ID && f.isConfirmed })
		})
	}
	return list
}

// quick leaves out the stalled endpoints, and then the slow ones.
func quick(list []*Status) []*Status {
	list = narrow(list, func(e *Status) bool { return !e.IsStalled })
	return narrow(list, func(e *Status) bool { return !e.isSlow })
}

// narrow is like Filter, but returns the whole list if nothing would be left.
func narrow(list []*Status, matches func(*Status) bool) []*Status {
	if some := Filter(list, matches); len(some) > 0 {
		return some
	}
	return list
}

// unbeaten returns the endpoints that no other one in the list beats.
func unbeaten(list []*Status, beats func(a, b *Status) bool) []*Status {
	return narrow(list, func(e *Status) bool {
		return !slices.ContainsFunc(list, func(other *Status) bool { return beats(other, e) })
	})
}

// Route returns which members new clients get, and why. It returns nil if no member answers.
func (s *Snapshot) Route(now time.Time, sessions func(*Status) int64) *member.Route {
	usable := Filter(s.Endpoints, isUsable)
	if len(usable) == 0 {
		return nil
	}

	slices.SortFunc(usable, func(a, b *Status) int { return cmp.Compare(a.label, b.label) })
	chosen, r := s.Candidates(usable, nil), &member.Route{Why: member.Equal, Unknown: s.UnknownNames()}
	for _, e := range chosen {
		r.Members = append(r.Members, e.label)
	}
	r.Members = slices.Compact(r.Members)

	for _, e := range Filter(usable, func(e *Status) bool { return !slices.Contains(r.Members, e.label) }) {
		other := member.Standby{Name: e.label, Clients: sessions(e), Why: member.Newest}
		if s.HasQuorum {
			other.Why = s.advantage(chosen[0], e)
		}
		switch {
		case s.HasQuorum && (e.isSlow || e.IsStalled):
			other.Why, other.Read, other.ReadElsewhere = member.Slow, e.lastLoss.took.Seconds(), e.lastLoss.elsewhere.Seconds()
		case other.Why == "" && !e.isWarm:
			other.Why, other.ReturnIn = member.JustBack, max(0, e.warmAt.Sub(now)).Seconds()
		case other.Why == "", other.Why == member.Near: // if it is "", only another of the chosen ones is better
			other.Why, other.RoundTrip = member.Near, e.RTT.Seconds()
		}
		r.Add(other)
	}
	return r
}

// UnknownNames returns the preferred names that no voter has.
func (s *Snapshot) UnknownNames() []string {
	return Filter(s.prefer.Names, func(name string) bool {
		return !slices.ContainsFunc(s.members, func(m member.Member) bool { return hasName(m, name) })
	})
}

func hasName(m member.Member, name string) bool {
	var id member.MemberID
	return name == m.Name || (id.UnmarshalText([]byte(name)) == nil && id == m.ID && id != 0)
}
