package health

import (
	"cmp"
	"slices"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

const (
	// maxBehind is how many entries a member may lack. With more, etcd refuses new writes at that member
	// (maxGapBetweenApplyAndCommitIndex in server/etcdserver/v3_server.go).
	maxBehind = 5000
	// refusalCounts is how long a client's refused write proves that the database is full, or its timeout leaves a doubt.
	refusalCounts = time.Minute
	// atQuota is the per cent of its quota at which a file may have raised the alarm NOSPACE. It is below 100, because
	// etcd refuses the write that would exceed the quota.
	atQuota = 99
)

// Judge returns the verdict about a cluster. It does no I/O, and doesn't read the clock.
func Judge(e Evidence) *Verdict {
	v := &Verdict{evidence: e, Members: e.Members.sorted()}
	v.findWhoAnswersInstead()
	v.findStray()
	v.findHalves()
	v.count()
	v.findAlarms()
	if e.Probe != nil && e.Probe.Failure != "" && v.HasQuorum() {
		v.add(WritesFail, v.PossibleLeaders()...)
	}
	v.findMemberProblems()
	v.findLinkProblems()
	if shared := v.PortTaken().Where((*Row).Runs); len(shared) > 0 {
		v.add(PortShared, shared...)
	}
	v.findWarnings()
	v.Unchecked = v.unchecked(v.Members.Answering(), v.Members.Voters().Serving())

	switch {
	case !v.HasQuorum() || v.RefusesWrites() || v.Has(NotChosen):
		v.State = Failing
	case e.Limit != NoLimit || slices.ContainsFunc(v.Problems, func(p Problem) bool { return !p.Warning }):
		v.State = Degraded
	default:
		v.State = Good
	}
	if v.Writes() && e.Depth != DepthStatus && !v.Has(Split) {
		v.Survives = v.survives()
	}
	v.explain()
	return v
}

// objection returns why the cluster can't rely on a member, or "". This is where a member is judged.
func (v *Verdict) objection(m *Row) Code {
	switch {
	case v.isInOtherHalf(m):
		return OtherHalf
	case m.GetsSnapshot:
		return Snapshot
	case m.Status == member.Unstarted:
		return Unstarted
	case !m.Serves: // a read needs a leader and all the data; an alarm isn't the fault of those that report it
		return cmp.Or(m.Problem, Unusable)
	case v.hasWrongData(m):
		return DataDiffers
	case m.NotVoting:
		return NotVoting
	case v.isRefused(m):
		return PeerRefused
	case v.behind(m) > maxBehind:
		return Behind
	}
	return ""
}

// hasWrongData reports whether a member's data differs from the others'. If the revisions don't show that, it trusts
// the alarm CORRUPT, as long as the alarm names a minority. A leader with wrong data names all other members
// (etcd-io/etcd#14849).
func (v *Verdict) hasWrongData(m *Row) bool {
	if slices.ContainsFunc(v.Members, func(other Row) bool { return other.Problem == DataDiffers }) {
		return m.Problem == DataDiffers
	}
	named := v.With(Corrupt)
	return named.Has(m) && v.IsMinority(named)
}

// behind returns how many of the leader's entries a member hasn't applied, or 0 if that is unknown.
func (v *Verdict) behind(m *Row) int64 {
	if leader := v.Members.Leader(); leader != nil && m.RaftAppliedIndex != 0 {
		return int64(leader.RaftIndex) - int64(m.RaftAppliedIndex)
	}
	return 0
}

// isRefused reports whether the other members would refuse a member's peer certificate. Open connections stay.
func (v *Verdict) isRefused(m *Row) bool { return v.certificateFlaw(m) != sound }

// flaw is what is wrong with a peer certificate.
type flaw int

const (
	sound flaw = iota
	expired
	notYetValid
	wrongName
)

// certificateFlaw judges a peer certificate by its member's clock. With DNS discovery, the members don't expect their
// hosts in certificates. So a name only counts as wrong if another member's certificate has the right name.
func (v *Verdict) certificateFlaw(m *Row) flaw {
	c, now := m.PeerCertificate, v.evidence.At.Add(time.Duration(m.ClockOffset)*time.Second)
	switch {
	case c == nil || c.AutoTLS || len(v.Members) == 1:
		return sound
	case c.NotAfter.Before(now):
		return expired
	case c.NotBefore.After(now):
		return notYetValid
	case c.OtherName && slices.ContainsFunc(v.Members, func(other Row) bool { return other.PeerCertificate != nil && !other.PeerCertificate.OtherName }):
		return wrongName
	}
	return sound
}

// link returns the state of one member's link to another, or "" if there is no evidence.
func (v *Verdict) link(from, to *Row) string {
	if state := from.LinkTo(to.ID); state != "" || to.PeerLink != LinkDown {
		return state
	}
	return LinkDown // what keeps the leader out probably keeps the others out, too
}

// findWhoAnswersInstead is for a cluster that doesn't serve, while removed members or another cluster answer. Any
// etcd may answer at the address of a member that has never joined, so that doesn't count.
func (v *Verdict) findWhoAnswersInstead() {
	e, voters := &v.evidence, v.Members.Voters()
	foreign := voters.Where(func(m *Row) bool { return m.OtherClusterID != 0 && m.Status != member.Unstarted })
	isSilent := len(voters.Where((*Row).Runs)) == 0
	switch {
	case len(voters.Serving()) > 0: // our cluster serves, so nobody answers in its place
	case isSilent && e.OnlyRemoved != nil:
		v.add(OnlyRemoved, RowsOf(e.OnlyRemoved.Removed)...)
	case len(foreign) >= member.Quorum(len(voters)), isSilent && len(foreign) > 0:
		v.OtherCluster = foreign[0].OtherClusterID
		v.add(OtherCluster, foreign...)
	case isSilent && e.WrongCluster != nil:
		v.OtherCluster = e.WrongCluster.Seen
		v.add(OtherCluster)
	}
}

// findHalves sets Halves if members with this cluster ID follow different leaders, and all of them serve.
func (v *Verdict) findHalves() {
	ours := v.Members.Voters().Where(func(m *Row) bool { return !v.isInOtherHalf(m) && m.Status != member.Unknown })
	v.Halves = ours.ByLeader()
	if len(v.Halves) < 2 {
		v.Halves = []Rows{ours}
	}
	for _, half := range v.evidence.Halves {
		if v.isAlive(half) {
			v.Halves = append(v.Halves, RowsOf(half.Members))
		}
	}

	if len(v.Halves) < 2 {
		v.Halves = nil
		return
	}

	v.add(Split, slices.Concat(v.Halves...)...)
	for n := range v.Members { // these problems follow from the split, and fixing them would join the halves
		m := &v.Members[n]
		m.PeerLink, m.PeerLinkReason = "", ""
		if m.Status == member.Healthy {
			m.Since = nil
		}
		if m.Problem == DataDiffers {
			m.Problem = ""
		}
	}
}

// isAlive reports whether a half that the search for the members knows of still runs beside ours.
func (v *Verdict) isAlive(half member.Half) bool {
	// If only removed members answer, they run instead of our cluster, which isn't a split.
	if half.Answers && !v.Has(OnlyRemoved) {
		return true
	}
	// Our list may still have one of its members, which has then just served our read.
	return len(v.Members.Serving().Where(RowsOf(half.Members).Has)) > 0
}

// isInOtherHalf reports whether a member has been seen in another half than ours, even if that is down now.
func (v *Verdict) isInOtherHalf(m *Row) bool {
	return slices.ContainsFunc(v.evidence.Halves, func(half member.Half) bool {
		return half.Has(member.Member{ID: m.ID, Name: m.Name, ClientURLs: m.ClientURLs})
	}) || (len(v.Halves) > 1 && slices.Concat(v.Halves[1:]...).Has(m))
}

// count counts the voters.
func (v *Verdict) count() {
	voters := v.Members.Voters()
	v.Learners = len(v.Members) - len(voters)
	for _, m := range voters {
		v.Add(m.Status)
		switch {
		case m.Status != member.Healthy: // CutOff and Unconfirmed only count healthy voters
		case m.PeerLink == LinkDown:
			v.CutOff++
		case m.PeerLink == LinkUnconfirmed:
			v.Unconfirmed++
		}
	}
	if v.Voters > 0 && len(voters.Serving()) == 0 && v.Answering < v.Quorum() {
		v.add(NoQuorum, voters.Without(voters.Answering()...)...)
	}
}

// findAlarms adds the cluster's alarms. If auth hides them, /health may have shown one, or the proxy may have seen a write fail.
func (v *Verdict) findAlarms() {
	e := &v.evidence
	hidden := cmp.Or(e.Alarm, new(AlarmReading)).Kind
	if named, isActive := v.Members.alarm(remote.AlarmCorrupt); isActive || hidden == remote.AlarmCorrupt {
		v.add(Corrupt, named...)
	}

	areHidden := v.Healthy > 0 && len(v.Members.Where((*Row).HasStatus)) == 0
	wasRefused := areHidden && e.RefusedAsFull != nil && e.At.Sub(*e.RefusedAsFull) < refusalCounts
	if named, isActive := v.Members.alarm(remote.AlarmNoSpace); isActive || wasRefused || hidden == remote.AlarmNoSpace {
		v.add(Full, named...)
		return
	}

	// If nothing shows the alarms, as with etcd 3.5's --enable-v2, the sizes in the metrics are the only sign of NOSPACE.
	areUnknown := areHidden && e.Alarm == nil
	if full := v.Members.filledTo(atQuota); areUnknown && len(full) > 0 {
		v.add(AtQuota, full...)
	}
}

// findMemberProblems adds a problem for each kind of objection.
func (v *Verdict) findMemberProblems() {
	for _, p := range v.objections(v.Members) {
		p.Warning = p.Code == Behind // it has served a read, so it was only asked earlier than the leader, or is catching up
		v.Problems = append(v.Problems, p)
	}
}

// objections groups members by the objections to them.
func (v *Verdict) objections(members Rows) (problems []Problem) {
	for _, same := range members.GroupBy(func(m *Row) string { return string(v.objection(m)) }) {
		problems = append(problems, newProblem(v.objection(&same[0]), same...))
	}
	return problems
}

// findLinkProblems adds the links that aren't up although both members serve.
func (v *Verdict) findLinkProblems() {
	if v.Has(Split) {
		return
	}
	serving := v.Members.Serving()
	cutOff := serving.Where(func(m *Row) bool { return m.PeerLink == LinkDown })
	if len(cutOff) > 0 {
		v.add(CutOff, cutOff...)
	}

	problems := v.linkProblems(serving.Voters())
	for _, p := range problems {
		hasSameReceiver := func(other Problem) bool { return other.Members[0].is(p.Members[0]) }
		switch {
		case p.Code == Unlinked && cutOff.Has(&p.Members[1]): // CutOff says that already
		case p.Code == Silent && slices.ContainsFunc(only(problems, Unlinked), hasSameReceiver): // the missing heartbeats are probably those of the dead link
		default:
			v.Problems = append(v.Problems, p)
		}
	}
}

// linkProblems returns a problem for each link between these members that is known not to be up.
func (v *Verdict) linkProblems(members Rows) (problems []Problem) {
	for _, from := range members {
		silent := Rows{from}
		for _, to := range members.Without(from) {
			switch v.link(&from, &to) {
			case LinkDown:
				problems = append(problems, newProblem(Unlinked, from, to))
			case LinkSilent:
				silent = append(silent, to)
			case LinkUp, "": // the link works, or there is no evidence against it
			default:
				problems = append(problems, newProblem(Unsettled, from, to))
			}
		}
		if len(silent) > 1 {
			problems = append(problems, newProblem(Silent, silent...))
		}
	}
	return problems
}

func (v *Verdict) add(code Code, members ...Row) {
	v.Problems = append(v.Problems, newProblem(code, members...))
}
