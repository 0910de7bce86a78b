package director

import (
	"errors"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/stats"
)

// leaderLag is how long a link may stay open after its member has lost the leader.
const leaderLag = 15 * time.Second

// Evidence returns what the director has seen, which doesn't include Space.
func (d *Director) Evidence() member.ClusterSightings {
	all := member.ClusterSightings{Members: map[member.MemberID]member.Sightings{}, Quorum: d.quorum.Evidence()}
	for _, e := range d.Endpoints() {
		seen := e.history.Evidence()
		if other, ok := all.Members[e.MemberID]; ok { // a member fails when its last URL does
			both := member.Sightings{Good: member.Later(seen.Good, other.Good)}
			if seen.IsBad() && other.IsBad() {
				both.FirstBad, both.LastBad = member.Later(seen.FirstBad, other.FirstBad), member.Later(seen.LastBad, other.LastBad)
			}
			seen = both
		}
		all.Members[e.MemberID] = seen
	}
	return all
}

// Record records the outcome of a request that began at that time, and that this endpoint has answered.
func (o *RelayOptions) Record(e *Endpoint, kind Kind, outcome stats.Outcome, began time.Time) {
	o.Outcomes.Add(outcome, began)
	switch outcome {
	case stats.Stored:
		e.sawServing(began)
		e.writeStored()
	case stats.Failed:
		e.Failed(kind, began, member.Errors)
	case stats.TimedOut:
		e.Failed(kind, began, member.NoAnswer)
	default:
	}
	// A removed member gives no notice, and fails all writes until it has exited.
	if l := e.link.Load(); outcome == stats.Stopped && l != nil && l.ctx.Err() == nil {
		e.setHealth(reachable, errGone)
		l.cancel()
	}
}

func (e *Endpoint) sawServing(at time.Time) {
	e.history.Good(at)
	e.d.quorum.Good(at)
}

// recordCheck records the result of a check that began at that time. Call it after setHealth.
func (e *Endpoint) recordCheck(began time.Time, h health, reason error) {
	if h == serving {
		e.sawServing(time.Now())
		return
	}
	e.history.Bad(began)
	e.d.mu.RLock()
	defer e.d.mu.RUnlock()
	// Members that hang may still count as serving, but compare has just asked them in vain.
	nobodyReads := h == reachable && errors.Is(reason, errSilent) && !e.otherAnswered.Load() && !e.isEnding
	if nobodyReads || e.d.outage() != nil {
		e.d.quorum.Bad(began)
	}
}

// recordOpen records that the member has kept the link open until now, so it had a leader a moment ago.
// A member that hangs does that too, so the link doesn't prove that an outage has ended.
func (l *link) recordOpen() {
	if l.ctx.Err() != nil {
		return
	}
	at := time.Now().Add(-leaderLag)
	if l.e.history.Good(at); !l.e.d.quorum.Evidence().IsBad() {
		l.e.d.quorum.Good(at)
	}
}
