package plan

import (
	"cmp"
	"fmt"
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
	if p.defragMustWait() {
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

// needsCompaction is false if the space in use is unknown, as with the agent of an earlier release.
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

// Unseen returns the voters that run, but can't be asked.
func Unseen(v *health.Verdict) health.Rows {
	return v.Members.Voters().Where(func(m *health.Row) bool { return m.Runs() && !m.Answers() })
}

// Missed is like Unseen, without the members that advertise only localhost. Those need the command on each machine.
func Missed(v *health.Verdict) health.Rows {
	return Unseen(v).Where(func(m *health.Row) bool { return !m.LocalURL })
}

// Downtime returns why clients may not be served while a member is defragmented, or "".
func Downtime(v *health.Verdict, m *health.Row) string {
	// The member isn't restarted, so it keeps its connections, whatever the certificates are.
	if stop := v.MayStop(*m); !stop.MayStop && stop.Code != health.CannotReturn {
		return stop.Reason
	}
	if unseen := Unseen(v); len(unseen) > 0 {
		return "this machine can't see whether " + unseen.Names("or") + " is being defragmented"
	}
	if m.Leader && Successor(v) == nil {
		return "no member can take over as the leader"
	}
	return ""
}

// CrashesWithoutSpace reports whether a member's etcd crashes after a defragmentation that has run out of disk space.
// That was fixed in 3.4.35 and 3.5.17.
func CrashesWithoutSpace(m *health.Row) bool {
	var minor, patch int
	_, err := fmt.Sscanf(m.Version, "3.%d.%d", &minor, &patch)
	return err == nil && (minor < 4 || minor == 4 && patch < 35 || minor == 5 && patch < 17)
}

// MayCrash returns the members whose defragmentation could cost the quorum for good, so that not even NOSPACE
// justifies it. The voter that is down may have crashed in that way, and members usually have equal disks.
func MayCrash(v *health.Verdict) health.Rows {
	voters := v.Members.Voters()
	if len(voters.Serving())+len(Unseen(v)) == len(voters) {
		return nil
	}
	return voters.Serving().Where(func(m *health.Row) bool { return CrashesWithoutSpace(m) && Downtime(v, m) != "" })
}

// MayBeBlocked returns the voters that look as they would during a defragmentation. That goes on if the command
// that has begun it ends.
func MayBeBlocked(v *health.Verdict) health.Rows {
	return v.Members.Voters().Where(func(m *health.Row) bool {
		return slices.Contains([]health.Code{health.Hangs, health.Slow, health.Defragmenting}, m.Problem)
	})
}

// Successor returns the follower that should take over before the leader is defragmented, or nil. It is the one that
// is linked with most voters, if they are a quorum. Only the leader renews leases, and it doesn't while it is
// defragmented (server/lease/leasehttp/http.go).
func Successor(v *health.Verdict) (best *health.Row) {
	maxLinks, leader := v.Quorum()-1, v.Members.Leader()
	if leader == nil {
		return nil
	}
	for _, m := range v.Reliable().Without(*leader) {
		linked := v.Members.Voters().Serving().Where(func(other *health.Row) bool { return other.ID == m.ID || v.IsLinked(&m, other) })
		if len(linked) > maxLinks && linked.Has(leader) {
			best, maxLinks = &m, len(linked)
		}
	}
	return best
}
