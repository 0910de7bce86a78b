package sim

import (
	"slices"
	"time"

	"etcdops/scripts/testkit/sim/model"
)

// renewalTime is how long the proxy must have reached a leader before a lease's end, for that loss to be its fault.
const renewalTime = 2 * time.Second

// hasReachedLeader reports whether no fault has hit the leader, a majority, or the proxy's machine in the last
// renewalTime of a lease.
func (w *World) hasReachedLeader(lost lostLease) bool {
	spared := w.Cluster.Voters()
	majority := len(spared)/2 + 1
	for _, f := range w.faults {
		isOver := !f.ended.IsZero() && f.ended.Before(lost.at.Add(-renewalTime))
		if f.member == nil || f.isHarmless || isOver || f.began.After(lost.at) {
			continue
		}
		var c condition
		f.effect(&c)
		if c.isCutOff && f.member.Machine == w.machine {
			return false
		}
		spared = slices.DeleteFunc(spared, func(m *model.Member) bool { return m == f.member })
	}
	return slices.Contains(spared, lost.leader) && len(spared) >= majority
}

// lostLease is a lease that its client has given up.
type lostLease struct {
	at     time.Time
	leader *model.Member // nil unless it had led for renewalTime
}

func (w *World) newLostLease() lostLease {
	lost := lostLease{at: time.Now()}
	if leader := w.Cluster.Leader(); leader != nil && time.Since(leader.LeaderChangedAt()) >= renewalTime {
		lost.leader = leader
	}
	return lost
}

// checkLeases checks that no client of the proxy has lost a lease that the cluster would have renewed.
func (w *World) checkLeases() {
	for _, c := range w.clients {
		for _, lost := range c.lostLeases {
			w.Expect(c.API == Direct || !w.hasReachedLeader(lost), "%s has lost a lease at %.3f, although a leader could be reached", c.Name, seconds(lost.at))
		}
	}
}
