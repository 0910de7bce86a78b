package plan

import (
	"slices"

	"etcdops/discover/health"
)

// quorum adds the steps that lead to a quorum. Until then, etcd changes neither the member list nor an alarm.
func (p *planner) quorum() {
	p.add(health.RenewPeerCertificate, health.PeerRefused, p.Refused())
	voters := p.Members.Voters().Where(func(m *health.Row) bool { return !m.NotVoting })
	p.hidden(voters)
	if len(voters.Answering())+len(p.Hidden().Voters()) < p.Quorum() {
		p.missingVoters(voters.Without(p.With(health.OtherHalf)...))
	} else {
		if len(p.Refused()) == 0 {
			p.add(health.Examine, health.NoLeader, p.With(health.NoLeader).Voters())
			p.add(health.Examine, health.Slow, p.With(health.Slow).Voters())
		}
		p.absent(p.Members.Voters())
	}
	p.otherHalf()
	if p.HasAlarm() {
		p.steps = append(p.steps, Step{Action: health.Ask, Cause: health.NoQuorum})
	}
}

// firstQuorum is for a member list from a cluster that has never had a quorum: a new one, or a restored one.
func (p *planner) firstQuorum() {
	foreign := p.Members.Where(func(m *health.Row) bool { return m.OtherClusterID != 0 })
	ours := p.Members.Where((*health.Row).Runs)
	if len(foreign) > 0 && len(ours) > 0 {
		step := Step{Action: health.Rejoin, Cause: health.NoQuorum, Members: ours, Others: foreign}
		if slices.ContainsFunc(foreign, func(m health.Row) bool { return m.OtherClusterServed }) { // that cluster has data to lose
			step.IfLost = []Step{{Action: health.ChooseData, Cause: health.NoQuorum, Members: ours}}
		}
		p.steps = append(p.steps, step)
		return
	}
	p.add(health.OpenPeerPorts, health.NoQuorum, p.Members)
}

// otherCluster is for a cluster in whose place another cluster answers. Only the operator knows whether that is a
// restored copy. A promoted member can't follow the other cluster.
func (p *planner) otherCluster() {
	voters := p.Members.Voters()
	step := Step{Action: health.Start, Cause: health.OtherCluster, Members: voters.Without(voters.Where((*health.Row).Runs)...)}
	switch replaced := p.With(health.OtherCluster); {
	case p.Fork() != "": // the cluster would take it back with all that has been written there
		p.steps = append(p.steps, Step{Action: health.StopMember, Cause: health.OtherCluster, Members: replaced})
		step.Members = step.Members.Without(replaced...)
	case len(replaced) > 0 || len(voters) == 0:
		step.Action = health.Examine
	}
	if p.Evidence().Own == nil {
		step.IfLost = []Step{{Action: health.AcceptCluster, Cause: health.OtherCluster}}
	}
	p.steps = append(p.steps, step)
}

// missingVoters is for a cluster in which too few voters answer.
func (p *planner) missingVoters(voters health.Rows) {
	answering, running := len(voters.Answering()), voters.Where((*health.Row).Runs)
	foreign := voters.Where(func(m *health.Row) bool { return m.OtherClusterID != 0 })
	hanging := p.With(health.Hangs).Voters()
	gone := p.with(health.Stopped, health.NoConnection, health.NoAddress, health.Unstarted).Voters().Without(running...)

	if len(running)+len(hanging)+len(foreign)+len(p.With(health.Stopped)) == 0 { // the fault may be this machine's
		p.absent(voters)
		return
	}
	if defragmenting := p.With(health.Defragmenting).Voters(); answering+len(defragmenting) >= p.Quorum() {
		p.add(health.Wait, health.Defragmenting, defragmenting)
		return
	}

	p.add(health.Examine, health.Unusable, p.With(health.Unusable).Voters().Without(running...))
	gone = gone.Without(p.failedJoins(voters)...)
	// A member that was started without a quorum only seems to hang, so it comes first if it would complete a quorum.
	if len(gone) == 0 || len(running.Without(hanging...))+len(hanging) >= p.Quorum() {
		p.add(health.Examine, health.Hangs, hanging)
	}
	p.add(health.Start, health.NoQuorum, gone)

	hasKnownCause := slices.ContainsFunc(running, func(m health.Row) bool { return m.PeerOnlyTLS })
	if (answering > 0 || hasKnownCause) && len(running) >= p.Quorum() { // enough voters run, so none has to be given up
		return
	}
	if last := len(p.steps) - 1; last >= 0 && len(gone)+len(hanging)+len(foreign) > 0 {
		survivors := voters.Without(slices.Concat(gone, foreign, p.steps[last].Members.Without(running...))...)
		if len(survivors) == 0 { // they may wait for members that were added after our last list
			survivors = hanging
		}
		p.steps[last].IfLost = p.recovery(survivors)
	}
}
