package life

import "slices"

// minForkVoters is the size of the smallest cluster that has a quorum without its founder.
const minForkVoters = 3

// Duty is what a proxy must do soon after a step. The next step waits for that. The zero value demands nothing.
type Duty struct {
	// Serves means that its writes arrive in the living cluster, that it has the true member list, and that it bans
	// none of these members.
	Serves bool
	// MayBeHidden means that auth may hide the list. The proxy then has to say that its own is unconfirmed, and to
	// get the true one for a user.
	MayBeHidden bool
	// MayNeedAccept means that there was a restore, or that the proxy may have followed a wiped founder. If its file
	// has another cluster ID, or bans a living member, an operator runs accept-cluster first.
	MayNeedAccept bool
	// MayLookWiped means that the cluster is also so small that the proxy may refuse it like a wiped founder, as after
	// a restore on the founder alone. The operator then runs accept-cluster, too.
	MayLookWiped bool
	// ReportsRollback means that it must say that the cluster has gone back, unless it has needed accept-cluster.
	ReportsRollback bool

	// RefusesWiped means that it sends no request to Cluster.Wiped, and that its list and its bans stay as they were.
	// With --endpoints, the old list may instead be among the earlier lists, which the proxy still asks.
	RefusesWiped bool

	NoRollback bool // it must never have reported that the cluster has gone back
	NoFork     bool // it must never have refused a member for having lost data

	Bans   []int // the machines whose members it must have banned, when it serves
	Marks  []int // the machines for whose members it must have saved marks from after a Work, when it serves
	Avoids []int // the machines of an old half that has a quorum, and must get no request
}

// view is the least that a proxy knows.
type view struct {
	Proxy
	isOn          bool
	known         []Member // its last good list, or a part of it
	isWhole       bool     // known is the whole list
	banned        []Member
	missedRestore bool // or it may have followed a wiped founder

	marked  []Member // it has saved marks for them that are far from an empty member's
	refused []Member // the founder, if it has refused that member, and hasn't seen it serve since
	wiped   []Action // what has happened to the founder that runs without its data now

	mayReportRollback bool
	mayReportFork     bool
}

// advance updates the view after a step, and returns the proxy's duty. The exceptions are the limits in
// docs/reference/discovery.md.
func (v *view) advance(step Step, oldHalf []Member, oldHalfRuns bool) Duty {
	goesBack := step.Action == Restore && slices.ContainsFunc(step.Members, v.hasMark)
	if step.Action == Restore {
		v.loseHistory(step.Token == 0)
	}

	var duty Duty
	if step.Wiped != 0 {
		duty = v.besideWiped(step)
	} else {
		v.wiped = nil
		duty = v.follow(step, oldHalf, oldHalfRuns)
	}

	if step.Action == Work && duty.Serves && !v.missedRestore {
		v.marked = where(step.Members, func(m Member) bool { return slices.Contains(MachinesOf(v.known), m.Machine) })
		duty.Marks = MachinesOf(v.marked)
	}
	duty.ReportsRollback = goesBack && duty.Serves
	duty.NoRollback = !v.mayReportRollback
	duty.NoFork = !v.mayReportFork
	return duty
}

// loseHistory is for a proxy that may meet another history than the one that it knows. hasSameID reports whether that
// history may have the cluster ID in its file.
func (v *view) loseHistory(hasSameID bool) {
	v.missedRestore, v.isWhole = true, false
	v.banned, v.marked = nil, nil
	if hasSameID {
		v.mayReportRollback, v.mayReportFork = true, true
	}
}

// besideWiped returns the duty while only a founder runs, without its data.
func (v *view) besideWiped(step Step) Duty {
	v.wiped = append(v.wiped, step.Action)
	if !v.isOn {
		return Duty{}
	}
	founder := where(step.Members, func(m Member) bool { return m.Machine == step.Wiped })[0]
	if !v.canRefuse(founder) {
		v.loseHistory(true)
		v.known = nil
		return Duty{}
	}
	v.refused, v.mayReportFork = []Member{founder}, true
	return Duty{RefusesWiped: true}
}

// canRefuse reports whether the proxy can tell that the founder runs without its data.
func (v *view) canRefuse(founder Member) bool {
	switch {
	case !v.hasMark(founder) || len(where(v.known, isVoter)) < minForkVoters:
		return false
	case !slices.Contains(v.wiped, FillWiped):
		return true
	}

	// A member that has passed its mark looks like a recovered one, unless the proxy has seen it behind.
	return has(v.refused, founder)
}

// follow returns the duty while all members that run have their data.
func (v *view) follow(step Step, oldHalf []Member, oldHalfRuns bool) Duty {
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

	// A refusal only ends when the proxy sees the founder with a longer list.
	isSmall := 2*len(where(step.Members, isVoter)) < maxVoters
	if isSmall && slices.ContainsFunc(v.refused, func(m Member) bool { return has(step.Members, m) }) {
		v.loseHistory(true)
	}
	v.refused = where(v.refused, func(m Member) bool { return !slices.Contains(step.Serving(), m.Machine) })

	duty := Duty{Serves: true, MayBeHidden: v.ByClient && step.HasAuth, MayNeedAccept: v.missedRestore}
	duty.MayLookWiped = v.missedRestore && v.mayReportFork && isSmall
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

func (v *view) hasMark(m Member) bool { return has(v.marked, m) }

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
