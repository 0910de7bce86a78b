package health

import "slices"

// MayRestart answers --may-stop, after which an operator ends a member's process. It needs more than MayStop, whose
// other callers move the leadership first, keep the process, or leave the last word to --may-stop.
func (v *Verdict) MayRestart(m Row) Stop {
	stop := v.MayStop(m)
	refuse := func(code Code, members Rows) Stop {
		return Stop{Name: m.Name, Code: code, PreventedBy: members.names(), Reason: v.Describe(newProblem(code, members...))}
	}

	switch {
	case m.ForcedBy != "" && len(v.Members) > 1:
		forced := refuse(Forced, Rows{m})
		if !stop.MayStop { // removing the setting may restart the member, as with kubeadm, so name the other obstacles too
			forced.Reason += "; also, " + stop.Reason
		}
		return forced
	case !stop.MayStop, v.Has(Stray), m.Stray, !v.PossibleLeaders().Has(&m):
		return stop
	}

	// The followers' reads show that they reach the leader, but not that they reach each other.
	ready := v.readyWithout(&m)
	if len(largestGroup(ready, v.isProvenLink)) >= v.Quorum() {
		return stop
	}
	group := largestGroup(ready, v.IsLinked) // MayStop has found it to be a quorum
	stop = refuse(LinksUnknown, group)
	stop.Successor = &group[0]
	return stop
}

// PossibleLeaders returns the leader, also if only its followers can be asked. If auth hides the members' status, it
// returns the running voters that no metrics show to be followers.
func (v *Verdict) PossibleLeaders() Rows {
	informed := v.Members.Serving().Where(func(m *Row) bool { return m.LeaderID != 0 })
	return v.Members.Voters().Where(func(m *Row) bool {
		if len(informed) > 0 {
			return slices.ContainsFunc(informed, func(other Row) bool { return other.LeaderID == m.ID })
		}
		isFollower := m.PeerLink == LinkUp || (m.PeerLink != "" && len(m.Links) > 0)
		return (m.Serves || m.PeerAnswers) && !isFollower
	})
}

// isProvenLink reports whether nothing speaks against the link between two members, and heartbeats have arrived on it.
// One direction is enough, because the member that can connect both sends and receives on its own connections.
func (v *Verdict) isProvenLink(a, b *Row) bool {
	hears := func(m, sender *Row) bool { return m.LinkTo(sender.ID) == LinkUp && !m.Uncounted && !m.Ambiguous }
	return v.evidence.Depth == DepthHeartbeats && v.IsLinked(a, b) && (hears(a, b) || hears(b, a))
}
