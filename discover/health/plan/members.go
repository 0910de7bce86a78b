package plan

import (
	"slices"

	"etcdops/discover/health"
	"etcdops/discover/member"
)

// members adds the steps for single members of a cluster that has a quorum. Waiting comes last.
func (p *planner) members() {
	p.add(health.RenewPeerCertificate, health.PeerRefused, p.Refused())
	p.otherHalf()
	for _, m := range p.With(health.LocalPeerURL) {
		switch {
		case m.Status == member.Unstarted || m.Role == health.RoleLearner: // a new URL could make it NotVoting
			p.add(health.Remove, health.LocalPeerURL, health.Rows{m})
		case m.PeerLink == health.LinkDown && m.ReachablePeerURL() == "":
			p.add(health.Examine, health.LocalPeerURL, health.Rows{m})
		case m.PeerLink == health.LinkDown:
			p.add(health.SetPeerURL, health.LocalPeerURL, health.Rows{m})
		}
	}
	rest := p.Members.Without(p.With(health.LocalPeerURL)...).Without(p.Moved()...).Where(func(m *health.Row) bool { return !m.Promoting })
	p.absent(rest)
	p.hidden(rest)
	rest = rest.Where(func(m *health.Row) bool { return !p.isLockedOut(m) })
	p.links(rest)
	p.add(health.Examine, health.NoLeader, p.With(health.NoLeader).Where(rest.Has))
	p.add(health.Examine, health.Slow, p.With(health.Slow).Without(p.cutOff()...).Where(rest.Has))
	p.notVoting()

	p.solve(health.Snapshot, health.Wait)
	p.solve(health.Defragmenting, health.Wait)
	p.add(health.Wait, health.Unstarted, p.With(health.Unstarted).Where(isHeard))
	p.add(health.Wait, health.Hangs, p.With(health.Hangs).Where(isHeard))
	p.add(health.Wait, health.Learner, p.Members.Where(func(m *health.Row) bool {
		return m.Promoting && !m.Heard && (!m.Serves || m.PeerLink == health.LinkDown)
	}))
	p.solve(health.Unsettled, health.Wait)
	if odd := p.With(health.DataDiffers); p.mustStay(odd) {
		p.add(health.Wait, health.DataDiffers, odd)
	}
}

func isHeard(m *health.Row) bool { return m.Heard }

// staleLearnerFlag is the last version that still calls itself a learner after a snapshot has made it a voter.
const staleLearnerFlag = 3005

func (p *planner) notVoting() {
	for _, m := range p.With(health.NotVoting) {
		var steps []Step
		if len(p.Members.Voters().Serving().Without(m)) >= member.Quorum(p.Voters-1) { // otherwise, etcd refuses
			steps = []Step{{Action: health.Remove, Cause: health.NotVoting, Members: health.Rows{m}}}
		}
		if minor := health.MinorOf(m.Version); minor != 0 && minor <= staleLearnerFlag {
			steps = []Step{{Action: health.Restart, Cause: health.NotVoting, Members: health.Rows{m}, IfLost: steps}}
		}
		p.steps = append(p.steps, steps...)
	}
}

// hidden adds the steps for those of the members that run, although their client URLs can't be reached.
func (p *planner) hidden(members health.Rows) {
	hidden := p.unreached().Where(members.Has).Without(p.With(health.Corrupt)...)
	local := hidden.Where(func(m *health.Row) bool { return m.LocalURL })
	p.add(health.Reach, health.Unusable, hidden.Without(local...))
	p.add(health.Reach, health.Unusable, local)
}

// unreached returns the members that are hidden. Behind a load balancer, the others look as if their machines were off.
func (p *planner) unreached() health.Rows {
	return p.Members.Where(func(m *health.Row) bool {
		return p.Hidden().Has(m) || (p.SoleEntrance() != "" && p.With(health.NoConnection).Has(m))
	})
}

// absent adds the steps for those of the members that neither answer, nor are hidden, nor are heard by the leader.
func (p *planner) absent(members health.Rows) {
	members = members.Without(p.unreached()...).Without(p.With(health.Corrupt)...) // for these, see wrongData
	members = members.Without(p.failedJoins(members)...)
	for _, kind := range []struct {
		cause  health.Code
		action health.Action
	}{
		{health.Stopped, health.Start},
		{health.NoConnection, health.Reach},
		{health.NoAddress, health.Reach},
		{health.Unstarted, health.Start},
		{health.Hangs, health.Examine},
		{health.Unusable, health.Examine},
	} {
		found := p.With(kind.cause).Where(members.Has).Where(func(m *health.Row) bool {
			isAbsent := !m.Heard && m.Status != member.Unknown
			return isAbsent && (kind.cause != health.Hangs || m.PeerCertificate == nil || !p.isLockedOut(m))
		})
		if len(found) > 0 {
			instead := append(p.ifLost(kind.cause, found), p.takeOtherData(kind.cause, found[0])...)
			p.steps = append(p.steps, Step{Action: kind.action, Cause: kind.cause, Members: found, IfLost: instead})
		}
	}
}

// takeOtherData returns the step that gives up our cluster for another, which answers in a member's place. It must
// follow the steps that keep our cluster. There is none on a promoted member, which can't change its cluster.
func (p *planner) takeOtherData(cause health.Code, m health.Row) []Step {
	isReplaced := cause == health.Unusable && m.OtherClusterID != 0 && !m.IsFork
	if !isReplaced || !p.HasQuorum() || p.Evidence().Own != nil {
		return nil
	}
	return []Step{{Action: health.ChooseData, Cause: health.OtherCluster, Members: health.Rows{m}}}
}

// failedJoins adds the steps for those of the members that were added and started, but haven't joined. It returns them.
func (p *planner) failedJoins(members health.Rows) (started health.Rows) {
	for _, m := range p.With(health.Unstarted).Where(members.Has) {
		one := health.Rows{m}
		switch {
		case m.OtherClusterID != 0:
			p.steps = append(p.steps, Step{Action: health.Rejoin, Cause: health.Unstarted, Members: one, IfLost: p.ifLost(health.Unstarted, one)})
		case m.PeerAnswers && !m.Heard:
			p.add(health.Examine, health.Unstarted, one)
		default:
			continue
		}
		started = append(started, m)
	}
	return started
}

// ifLost returns what to do instead for members that won't come back as they were.
func (p *planner) ifLost(cause health.Code, members health.Rows) (steps []Step) {
	var onLiveMachines health.Rows
	for _, m := range members {
		action := IfLost(p.Verdict, &m)
		if action == "" {
			continue
		}
		steps = append(steps, Step{Action: action, Cause: cause, Members: health.Rows{m}})
		if cause == health.Stopped || (m.OtherClusterID != 0 && cause != health.Unstarted) {
			onLiveMachines = append(onLiveMachines, m)
		}
	}
	if len(onLiveMachines) > 0 && !p.Evidence().Managed { // there, joining again follows each removal
		steps = append(steps, Step{Action: health.Rejoin, Cause: cause, Members: onLiveMachines})
	}
	return steps
}

// IfLost returns how to get rid of a member that won't come back: Replace if a promotion would be accepted now, or
// else Remove, which never costs a quorum. It returns "" if the member list can't be changed now, or if
// the member may be a part of the quorum.
func IfLost(v *health.Verdict, m *health.Row) health.Action {
	rest := v.Members.Without(*m)
	isUnknown := m.ID == 0 || m.Status == member.Unknown
	switch {
	case isUnknown || v.MayRun(m) || !v.HasQuorum() || v.Has(health.Split):
		return ""
	case !v.ExplainsQuorum() && !m.IsOnlyAdded():
		return ""
	case m.Role == health.RoleLearner, m.IsOnlyAdded(), v.Has(health.SameName), // the member needs no replacement, or is already being replaced
		len(rest.Voters()) < len(rest), len(v.Refused().Without(*m)) > 0, len(v.AgainstChange(m.ID)) > 0, v.Evidence().Managed,
		slices.ContainsFunc(rest, func(other health.Row) bool { return other.Downgrading }): // then etcd lets nobody join
		return health.Remove
	}
	return health.Replace
}

// MayCountAsConnected reports whether etcd may still count a lost voter as connected, because nothing has closed its
// connections. It then refuses the removal until a quorum of the others has been connected for 5 seconds
// (mayRemoveMember, server/etcdserver/server.go). No metric says how long they have been.
func MayCountAsConnected(m *health.Row) bool {
	return m.Role != health.RoleLearner && m.Status != member.Unstarted && m.Problem != health.Stopped
}

// otherHalf is for members that have been a cluster of their own, and are down now.
func (p *planner) otherHalf() { p.solve(health.OtherHalf, health.StopMember) }

// isLockedOut reports whether a peer certificate is enough to keep a member from the leader.
func (p *planner) isLockedOut(m *health.Row) bool {
	leader := p.Members.Leader()
	return p.Refused().Has(m) || (leader != nil && p.Refused().Has(leader))
}

// cutOff returns the members that hear the leader, although it can't reach them. One whose peer port was closed while
// it ran only looks slow: it keeps sending its messages on the leader's old connection.
func (p *planner) cutOff() health.Rows {
	leader := p.Members.Leader()
	return slices.Concat(p.With(health.CutOff), p.With(health.Slow).Where(func(m *health.Row) bool {
		return leader != nil && slices.Contains(leader.Links, health.Link{To: m.ID, State: health.LinkDown})
	}))
}

// links adds the steps for those of the members that answer, but can't be reached by others.
func (p *planner) links(members health.Rows) {
	for _, m := range p.cutOff().Where(members.Has) {
		p.add(health.OpenPeerPorts, health.CutOff, append(health.Rows{m}, p.Members.Voters().Serving().Without(m)...))
	}
	problems := slices.Concat(p.Only(health.Unlinked), p.Only(health.Silent))
	done := p.cutOff()
	for _, from := range members.Without(done...) {
		var to health.Rows
		for _, problem := range problems {
			if problem.Members[:1].Has(&from) {
				to = append(to, problem.Members[1:].Where(members.Has).Without(done...)...)
			}
		}
		if len(to) > 0 {
			p.add(health.OpenPeerPorts, health.Unlinked, append(health.Rows{from}, to...))
		}
	}
}

// failsForNoReason reports whether the calls that fail at a member don't say why. For a missing API, they do.
func failsForNoReason(m *health.Row) bool {
	return m.Failing[0].Failure == member.NoAnswer || m.Failing[0].Failure == member.Errors
}
