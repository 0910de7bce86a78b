package plan

import (
	"slices"

	"etcdops/discover/health"
	"etcdops/discover/member"
)

// This file has the rules for a safe defragmentation, which "etcdops defrag" and the advice share.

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
	return member.IsVersionIn(m.Version, "3.0", "3.4.35") || member.IsVersionIn(m.Version, "3.5", "3.5.17")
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
