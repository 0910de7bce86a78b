package plan

import (
	"slices"

	"etcdops/discover/health"
)

// full is for the alarm NOSPACE. It stays until it is disarmed, and each member whose file is full raises it again.
func (p *planner) full() {
	voters := p.Members.Voters().Serving().Where(func(m *health.Row) bool { return m.DBSize > 0 })
	if len(voters) == 0 { // auth hides the sizes
		p.steps = append(p.steps, Step{Action: health.Ask, Cause: health.Full})
		return
	}
	if p.defragMustWait() {
		return
	}
	crowded := p.With(health.NearlyFull)
	for _, learner := range crowded.Without(crowded.Voters()...) { // etcd doesn't defragment learners
		p.add(health.Remove, health.Full, health.Rows{learner})
	}
	if len(crowded.Voters().Serving()) == 0 && slices.ContainsFunc(voters, func(m health.Row) bool { return m.DBQuota > 0 }) {
		p.add(health.Disarm, health.Full, voters)
		return
	}
	p.makeRoom(health.Full, voters)
}

// nearlyFull is for files that will soon raise the alarm, such as that of a member that was away when the others
// were defragmented. If the free space in them isn't enough, it is up to the operator what to delete.
func (p *planner) nearlyFull() {
	crowded := p.With(health.NearlyFull)
	ready := crowded.Voters().Serving().Where(func(m *health.Row) bool {
		stop := p.MayStop(*m)
		return m.OnlyNeedsDefrag() && (stop.MayStop || stop.Code == health.TooFewVoters)
	})
	if len(ready) == len(crowded) && !p.defragMustWait() {
		p.makeRoom(health.NearlyFull, crowded)
		return
	}
	p.add(health.Examine, health.NearlyFull, crowded)
}

// defragMustWait reports whether other steps must come first: "etcdops defrag" would refuse, or miss a voter that runs
// and so raises the alarm again. Members that only advertise localhost need the command on each machine instead.
func (p *planner) defragMustWait() bool {
	missed := p.Members.Voters().Where(func(m *health.Row) bool { return m.Runs() && !m.Answers() && !m.LocalURL })
	return p.Has(health.DataDiffers) || len(missed) > 0 || len(MayBeBlocked(p.Verdict)) > 0
}

// MayBeBlocked returns the voters that look as they would during a defragmentation. That goes on if the command
// that has begun it ends.
func MayBeBlocked(v *health.Verdict) health.Rows {
	return v.Members.Voters().Where(func(m *health.Row) bool {
		return slices.Contains([]health.Code{health.Hangs, health.Slow, health.Defragmenting}, m.Problem)
	})
}

// makeRoom adds the step that defragments some voters, the leader last.
func (p *planner) makeRoom(cause health.Code, voters health.Rows) {
	if leader := voters.Leader(); leader != nil {
		voters = append(voters.Without(*leader), *leader)
	}
	p.add(health.MakeRoom, cause, voters)
}

// Successor returns the follower that should take over before the leader is defragmented, or nil. It is the one that
// is linked with most voters, if they are a quorum. Only the leader renews leases, and it doesn't while it is
// defragmented (server/lease/leasehttp/http.go).
func Successor(v *health.Verdict) (best *health.Row) {
	most, leader := v.Quorum()-1, v.Members.Leader()
	if leader == nil {
		return nil
	}
	for _, m := range v.Reliable().Without(*leader) {
		linked := v.Members.Voters().Serving().Where(func(other *health.Row) bool { return other.ID == m.ID || v.IsLinked(&m, other) })
		if len(linked) > most && linked.Has(leader) {
			best, most = &m, len(linked)
		}
	}
	return best
}
