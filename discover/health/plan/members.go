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
	rest := p.Members.Without(p.With(health.LocalPeerURL)...).Where(func(m *health.Row) bool { return !m.Promoting })
	p.absent(rest)
	rest = rest.Where(func(m *health.Row) bool { return !p.isLockedOut(m) })
	p.links(rest)
	p.add(health.Examine, health.NoLeader, p.With(health.NoLeader).Where(rest.Has))
	p.add(health.Examine, health.Slow, p.With(health.Slow).Where(rest.Has))

	for _, m := range p.With(health.NotVoting) {
		if len(p.Members.Voters().Serving().Without(m)) >= member.Quorum(p.Voters-1) { // otherwise, etcd refuses
			p.add(health.Remove, health.NotVoting, health.Rows{m})
		}
	}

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

// absent adds the steps for those of the members that don't answer. One that the others hear isn't lost.
func (p *planner) absent(members health.Rows) {
	members = members.Without(p.With(health.Corrupt)...) // see wrongData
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
			return !m.Heard && m.Status != member.Unknown && (kind.cause != health.Hangs || m.PeerCertificate == nil || !p.isLockedOut(m))
		})
		if len(found) == 0 {
			continue
		}
		step := Step{Action: kind.action, Cause: kind.cause, Members: found}
		for _, m := range found.Without(found.Answering()...) {
			if action := IfLost(p.Verdict, &m); action != "" {
				step.IfLost = append(step.IfLost, Step{Action: action, Cause: kind.cause, Members: health.Rows{m}})
			}
		}
		p.steps = append(p.steps, step)
	}
	p.add(health.Reach, health.Unusable, p.with(health.Stopped, health.NoConnection, health.NoAddress, health.Unusable).Where(members.Has).Where(isHeard))
}

// IfLost returns how to get rid of a member that won't come back: Replace if a promotion would be accepted now, or
// else Remove, which never costs a quorum. It returns "" if the member list can't be changed now.
func IfLost(v *health.Verdict, m *health.Row) health.Action {
	rest := v.Members.Without(*m)
	switch {
	case m.ID == 0 || m.Heard || !v.HasQuorum() || v.Has(health.Split):
		return ""
	case m.Role == health.RoleLearner, m.Status == member.Unstarted, v.Has(health.SameName), // it needs no successor, or has one
		len(rest.Voters()) < len(rest), len(v.Refused().Without(*m)) > 0, len(v.AgainstChange(m.ID)) > 0, !versionsAllowReplace(rest),
		v.IsManaged():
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

// WithoutSharing is the version that can't listen beside a proxy, as health.MinorOf returns it.
const WithoutSharing = 3004

// versionsAllowReplace reports whether a promoted proxy could join these members. etcd lets nobody join during a
// downgrade. And 3.4 can't share a proxy's ports, so it is only added with --stage env, which replaces nobody.
func versionsAllowReplace(members health.Rows) bool {
	newest := 0
	for _, m := range members {
		if m.Downgrading {
			return false
		}
		newest = max(newest, health.MinorOf(m.Version))
	}
	return newest != WithoutSharing
}

// otherHalf is for members that have been a cluster of their own, and are down now.
func (p *planner) otherHalf() { p.solve(health.OtherHalf, health.StopMember) }

// isLockedOut reports whether a peer certificate is enough to keep a member from the leader.
func (p *planner) isLockedOut(m *health.Row) bool {
	leader := p.Members.Leader()
	return p.Refused().Has(m) || leader != nil && p.Refused().Has(leader)
}

// links adds the steps for those of the members that serve, but can't be reached by others.
func (p *planner) links(members health.Rows) {
	for _, m := range p.With(health.CutOff).Where(members.Has) {
		p.add(health.OpenPeerPorts, health.CutOff, append(health.Rows{m}, p.Members.Voters().Serving().Without(m)...))
	}
	problems := slices.Concat(p.Only(health.Unlinked), p.Only(health.Silent))
	done := p.With(health.CutOff)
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
