package life

import "slices"

// Duty is what a proxy must do soon after a step. The next step waits for that. The zero value demands nothing.
type Duty struct {
	// Serves means that its writes arrive in the living cluster, that it has the true member list, and that it bans
	// none of these members.
	Serves bool
	// MayBeHidden means that auth may hide the list. The proxy then has to say that its own is unconfirmed, and to
	// get the true one for a user.
	MayBeHidden bool
	// MayNeedAccept means that there was a restore. If the proxy's file has another cluster ID, or bans a living
	// member, an operator runs accept-cluster first.
	MayNeedAccept bool

	Bans   []int // the machines whose members it must have banned, when it serves
	Avoids []int // the machines of an old half that has a quorum, and must get no request
}

// view is the least that a proxy knows.
type view struct {
	Proxy
	isOn          bool
	known         []Member // its last good list, or a part of it
	isWhole       bool     // known is the whole list
	banned        []Member
	missedRestore bool
}

// advance updates the view after a step, and returns the proxy's duty. The exceptions are the limits in
// docs/reference/discovery.md.
func (v *view) advance(step Step, oldHalf []Member, oldHalfRuns bool) Duty {
	if step.Action == Restore {
		v.missedRestore, v.isWhole, v.banned = true, false, nil
	}
	isBanned := func(m Member) bool { return has(v.banned, m) }
	switch {
	case !v.isOn:
		return Duty{}
	case oldHalfRuns && len(where(oldHalf, isBanned)) == len(oldHalf):
		return Duty{Avoids: MachinesOf(oldHalf)}
	case !oldHalfRuns && step.Serving() == nil:
		return Duty{}
	case !slices.ContainsFunc(step.Serving(), v.reaches):
		v.known, v.isWhole = nil, false // it may follow the old half, or find the cluster through a retired machine
		return Duty{}
	}
	duty := Duty{Serves: true, MayBeHidden: v.ByClient && step.HasAuth, MayNeedAccept: v.missedRestore}
	if duty.MayBeHidden { // that depends on etcd's version, so only the addresses in both lists are certain
		v.known = where(v.known, func(m Member) bool { return isVoter(m) && slices.Contains(MachinesOf(step.Members), m.Machine) })
		v.isWhole = false
		return duty
	}
	if v.seesRecovery(step.Cluster) {
		v.banned = append(v.banned, where(v.known, func(m Member) bool { return isVoter(m) && has(oldHalf, m) })...)
	}
	duty.Bans = MachinesOf(where(oldHalf, isBanned))
	v.known, v.isWhole, v.missedRestore = step.Members, true, false
	return duty
}

func (v *view) reaches(machine int) bool {
	return slices.Contains(v.Named, machine) || slices.Contains(MachinesOf(v.known), machine)
}

// seesRecovery reports whether a member that the proxy knew serves without a quorum of the voters that it knew.
func (v *view) seesRecovery(now Cluster) bool {
	voters := where(v.known, isVoter)
	gone := where(voters, func(m Member) bool { return !has(now.Members, m) })
	hasSurvivor := slices.ContainsFunc(now.Members, func(m Member) bool { return isVoter(m) && m.IsRunning && has(v.known, m) })
	return v.isWhole && isQuorum(gone, voters) && hasSurvivor
}
