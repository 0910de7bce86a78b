package sim

import (
	"slices"
	"time"

	"etcdops/scripts/testkit/sim/model"
)

// renewalTime is how long the proxy must have reached a leader before a lease's end, for that loss to be its fault.
const renewalTime = 2 * time.Second

// farDelay is the delay from which a direct client loses a lease of 10 s to any silent member: a round trip of 300 ms.
const farDelay = 150 * time.Millisecond

// lastFaults returns the harmful faults of members in the last renewalTime of a lease.
func (w *World) lastFaults(lost lostLease) []*Fault {
	return slices.DeleteFunc(slices.Clone(w.faults), func(f *Fault) bool {
		isOver := !f.ended.IsZero() && f.ended.Before(lost.at.Add(-renewalTime))
		return f.member == nil || f.isHarmless || isOver || f.began.After(lost.at)
	})
}

// hasReachedLeader reports whether no fault has hit the leader, a majority, or the proxy's machine in the last
// renewalTime of a lease.
func (w *World) hasReachedLeader(lost lostLease) bool {
	spared := w.Cluster.Voters()
	majority := len(spared)/2 + 1
	for _, f := range w.lastFaults(lost) {
		var c condition
		f.effect(&c)
		if c.isCutOff && f.member.Machine == w.machine {
			return false
		}
		spared = slices.DeleteFunc(spared, func(m *model.Member) bool { return m == f.member })
	}
	return slices.Contains(spared, lost.leader) && len(spared) >= majority
}

// hasWaitedForFarMember reports whether a member was both far and paused, while clients have simple tokens. Their renewals
// then wait for its check, because only that member may know the token. A direct client waits even longer.
func (w *World) hasWaitedForFarMember(lost lostLease) bool {
	return w.config.Auth && slices.ContainsFunc(w.Cluster.Members, func(m *model.Member) bool {
		var c condition
		for _, f := range w.lastFaults(lost) {
			if f.member == m {
				f.effect(&c)
			}
		}
		return c.isPaused && c.toClients.Delay >= farDelay
	})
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
			isExcused := c.API == Direct || !w.hasReachedLeader(lost) || w.hasWaitedForFarMember(lost)
			w.Expect(isExcused, "%s has lost a lease at %.3f, although a leader could be reached", c.Name, seconds(lost.at))
		}
	}
}
