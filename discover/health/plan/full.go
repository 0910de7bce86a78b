package plan

import (
	"cmp"
	"slices"

	"etcdops/discover/health"
)

// Defrag has the flags that "etcdops defrag" needs.
type Defrag struct{ Compact, AllowDowntime bool }

// full is for the alarm NOSPACE. It stays until it is disarmed, and each member whose file is full raises it again.
func (p *planner) full() {
	voters := p.Members.Voters().Serving().Where(func(m *health.Row) bool { return m.DBSize > 0 })
	if len(voters) == 0 { // auth hides the sizes
		p.steps = append(p.steps, Step{Action: health.Ask, Cause: health.Full})
		return
	}
	if p.Has(health.DataDiffers) || len(MayBeBlocked(p.Verdict)) > 0 { // other steps must come first
		return
	}
	if beyond := p.beyondReach(); len(beyond) > 0 {
		p.add(health.Examine, health.Full, beyond)
		return
	}
	crowded := p.With(health.NearlyFull)
	for _, learner := range crowded.Without(crowded.Voters()...) { // etcd doesn't defragment learners
		p.add(health.Remove, health.Full, health.Rows{learner})
	}
	largest := slices.MaxFunc(voters, func(a, b health.Row) int { return cmp.Compare(a.DBSize, b.DBSize) })
	step := Step{Action: health.MakeRoom, Cause: health.Full, Members: voters.LeaderLast(), Defrag: &Defrag{Compact: needsCompaction(largest)}}
	if len(crowded.Voters().Serving()) == 0 && slices.ContainsFunc(voters, func(m health.Row) bool { return m.DBQuota > 0 }) {
		step.Action, step.Members, step.Defrag.Compact = health.Disarm, voters, false
	} else if step.Others = MayCrash(p.Verdict); len(step.Others) > 0 { // the operator must look at their disks
		step.Action, step.Defrag.AllowDowntime = health.Examine, true
	}
	p.steps = append(p.steps, step)
}

// beyondReach returns the voters that a defragmentation from this machine would miss, although they probably run.
func (p *planner) beyondReach() health.Rows {
	if p.SoleEntrance() != "" {
		return p.Members.Voters().Without(p.Members.Answering()...)
	}
	return Missed(p.Verdict)
}

// needsCompaction is false if the space in use is unknown.
func needsCompaction(m health.Row) bool { return m.DBInUse > 0 && !m.OnlyNeedsDefrag() }

// nearlyFull is for files that will soon raise the alarm, such as that of a member that was away when the others
// were defragmented. If the free space in them isn't enough, it is up to the operator what to delete.
func (p *planner) nearlyFull() {
	crowded := p.With(health.NearlyFull)
	if len(crowded) == 0 {
		return
	}
	voters := crowded.Voters().Serving()
	step := Step{Action: health.Examine, Cause: health.NearlyFull, Members: crowded}
	hasDowntime := slices.ContainsFunc(voters, func(m health.Row) bool { return Downtime(p.Verdict, &m) != "" })
	isUnavoidable := p.Voters <= 2 || len(Unseen(p.Verdict)) == p.Voters-1
	if len(voters) > 0 && !p.defragMustWait() && (!hasDowntime || isUnavoidable) {
		step.Defrag = &Defrag{Compact: slices.ContainsFunc(voters, needsCompaction), AllowDowntime: hasDowntime}
		if len(voters.Where((*health.Row).OnlyNeedsDefrag)) == len(crowded) {
			step.Action, step.Members = health.MakeRoom, voters.LeaderLast()
		}
	}
	p.steps = append(p.steps, step)
}

// defragMustWait reports whether other steps must come first: "etcdops defrag" would refuse, or miss a voter that then
// raises the alarm again.
func (p *planner) defragMustWait() bool {
	return p.Has(health.DataDiffers) || len(Missed(p.Verdict)) > 0 || len(MayBeBlocked(p.Verdict)) > 0
}
