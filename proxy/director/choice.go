package director

import (
	"cmp"
	"slices"
	"time"

	"etcdops/discover/member"
)

const (
	// steadyTime is how long a member must have served again before clients return to it.
	steadyTime = time.Minute
	// firstChecksTime limits AwaitChecks.
	firstChecksTime = 200 * time.Millisecond
)

// Preference says which members clients use while all are healthy. The zero value prefers the near ones.
type Preference struct {
	Names []string // of members that come before all others; IDs work, too
	None  bool     // all members are equal
}

// candidates returns the best endpoints of a list for a client that makes these kinds of calls. They are equally good.
func (d *Director) candidates(list []*Endpoint, kinds []Kind) []*Endpoint {
	list = narrow(list, (*Endpoint).Usable)
	if !d.hasQuorum() {
		return unbeaten(list, (*Endpoint).hasNewerData)
	}
	list = suited(list, kinds)
	steady := where(list, (*Endpoint).isSteady)
	list = narrow(list, func(e *Endpoint) bool { // one that has just come back may join the others, but not replace them
		return e.isSteady() || slices.ContainsFunc(steady, func(other *Endpoint) bool { return !e.isBetter(other) })
	})
	return unbeaten(list, (*Endpoint).isBetter)
}

// isBetter reports whether clients should use this endpoint rather than the other one, if both are healthy.
func (e *Endpoint) isBetter(other *Endpoint) bool { return e.advantage(other) != "" }

// advantage returns why the endpoint is better than the other one, or "". Distance counts before the address,
// because a port on this machine may be a tunnel.
func (e *Endpoint) advantage(other *Endpoint) member.Why {
	switch {
	case e.d.Prefer.None, other.isNamed && !e.isNamed:
	case e.isNamed && !other.isNamed:
		return member.Named
	case isMuchLonger(e.Distance(), other.Distance()):
	case e.isLocal.Load() && !other.isLocal.Load():
		return member.Local
	case isMuchLonger(other.Distance(), e.Distance()):
		return member.Near
	}
	return ""
}

// hasNewerData compares two members of a cluster without a quorum: by their revisions, or by which one served last.
func (e *Endpoint) hasNewerData(other *Endpoint) bool {
	return cmp.Or(cmp.Compare(e.revision.Load(), other.revision.Load()), cmp.Compare(e.servedUntil.Load(), other.servedUntil.Load())) > 0
}

// suited returns the endpoints without those at which alone these kinds of calls fail, as far as there are any.
func suited(list []*Endpoint, kinds []Kind) []*Endpoint {
	for _, kind := range kinds {
		list = narrow(list, func(e *Endpoint) bool { return !e.failsAlone(kind) })
	}
	return list
}

func where(list []*Endpoint, is func(*Endpoint) bool) []*Endpoint {
	return slices.DeleteFunc(slices.Clone(list), func(e *Endpoint) bool { return !is(e) })
}

// narrow is like where, but returns the whole list if nothing would be left: an attempt does no harm.
func narrow(list []*Endpoint, is func(*Endpoint) bool) []*Endpoint {
	if some := where(list, is); len(some) > 0 {
		return some
	}
	return list
}

// unbeaten returns the endpoints that no other one in the list beats.
func unbeaten(list []*Endpoint, beats func(a, b *Endpoint) bool) []*Endpoint {
	return narrow(list, func(e *Endpoint) bool {
		return !slices.ContainsFunc(list, func(other *Endpoint) bool { return beats(other, e) })
	})
}

// choose returns one of the candidates that haven't been tried: the least loaded one or, if inTurn is set, the next
// one. Requests that fail at the same time use inTurn, because otherwise they would all move to the same endpoint.
func (d *Director) choose(tried []*Endpoint, kinds []Kind, inTurn bool) (*Endpoint, error) {
	list := slices.DeleteFunc(d.Endpoints(), func(e *Endpoint) bool { return slices.Contains(tried, e) })
	if len(list) == 0 {
		return nil, ErrNoEndpoints
	}
	list = d.candidates(list, kinds)
	if inTurn {
		return list[d.turn.Add(1)%uint64(len(list))], nil
	}
	return d.leastLoaded(list), nil
}

func (d *Director) leastLoaded(list []*Endpoint) *Endpoint {
	first := int(d.turn.Add(1) % uint64(len(list)))
	return slices.MinFunc(slices.Concat(list[first:], list[:first]), func(a, b *Endpoint) int { return cmp.Compare(a.load.Load(), b.load.Load()) })
}

func (d *Director) hasQuorum() bool { return health(d.best.Load()) == serving }

func (e *Endpoint) isSteady() bool { return e.steadyIn() == 0 }

// steadyIn returns the rest of steadyTime.
func (e *Endpoint) steadyIn() time.Duration {
	if at := e.steadyAt.Load(); at != 0 {
		return max(0, time.Duration(at-sinceEpoch()))
	}
	return 0
}

// beginSteadyTime makes clients wait for steadyTime before they return to the member.
func (e *Endpoint) beginSteadyTime() {
	e.steadyAt.Store(sinceEpoch() + int64(steadyTime))
	time.AfterFunc(steadyTime, e.d.reconsider)
}

// reconsider makes each session look for a better member at its next call.
func (d *Director) reconsider() { d.news.Add(1) }

// AwaitChecks blocks briefly, until all endpoints have been checked. Otherwise, the first clients would get the
// member that answers first, and their watches and tokens would stay there.
func (d *Director) AwaitChecks() {
	for began := time.Now(); !d.Prefer.None && time.Since(began) < firstChecksTime; time.Sleep(firstCheckPoll) {
		d.mu.RLock()
		isOpen := len(d.order) > 1 && slices.ContainsFunc(d.order, (*Endpoint).isUnchecked)
		d.mu.RUnlock()
		if !isOpen {
			return
		}
	}
}

// Route returns which members new clients get, and why. It returns nil if no member answers.
func (d *Director) Route() *member.Route {
	usable := where(d.Endpoints(), (*Endpoint).Usable)
	if len(usable) == 0 {
		return nil
	}
	slices.SortFunc(usable, func(a, b *Endpoint) int { return cmp.Compare(a.label(), b.label()) })
	chosen, r := d.candidates(usable, nil), &member.Route{Why: member.Equal, Unknown: d.UnknownNames()}
	for _, e := range chosen {
		r.Members = append(r.Members, e.label())
	}
	r.Members = slices.Compact(r.Members)
	for _, e := range where(usable, func(e *Endpoint) bool { return !slices.Contains(r.Members, e.label()) }) {
		other := member.Standby{Name: e.label(), Clients: e.load.Load(), Why: member.Newest}
		if d.hasQuorum() {
			other.Why = chosen[0].advantage(e)
		}
		switch {
		case other.Why == member.Near:
			other.RoundTrip = e.Distance().Seconds()
		case other.Why == "" && !e.isSteady():
			other.Why, other.ReturnIn = member.JustBack, e.steadyIn().Seconds()
		case other.Why == "": // only another of the chosen ones is better
			other.Why, other.RoundTrip = member.Near, e.Distance().Seconds()
		}
		r.Add(other)
	}
	return r
}

// label is like Name, but returns the URL of a fallback, at which any member may answer.
func (e *Endpoint) label() string {
	if e.Fallback {
		return e.URL
	}
	return e.Name()
}

// UnknownNames returns the preferred names that no voter has.
func (d *Director) UnknownNames() []string {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return slices.DeleteFunc(slices.Clone(d.Prefer.Names), func(name string) bool {
		return slices.ContainsFunc(d.members, func(m member.Member) bool { return isCalled(m, name) })
	})
}

func isCalled(m member.Member, name string) bool {
	var id member.MemberID
	return name == m.Name || id.UnmarshalText([]byte(name)) == nil && id == m.ID && id != 0
}
