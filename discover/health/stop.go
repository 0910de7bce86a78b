package health

import (
	"slices"

	"etcdops/discover/member"
)

// Stop is the answer to the question whether a member may stop.
type Stop struct {
	Name        string      `json:"name"`
	MayStop     bool        `json:"may_stop"`
	Reason      string      `json:"reason"`
	PreventedBy []string    `json:"prevented_by"`   // names of members; empty if the cluster is too small
	Code        Code        `json:"code,omitempty"` // the code of the first problem that prevents the stop
	Unchecked   []Unchecked `json:"unchecked"`
	Successor   *Row        `json:"-"` // with LinksUnknown: a voter that can take over the leadership
}

// MayStop judges the cluster that would be left without a member. That cluster needs a quorum of voters that have all
// the data and could elect a leader. A member that serves must also be able to come back. Peer certificates don't count
// against stopping a member whose data is wrong: the others' connections stay open, and the member won't come back. A
// stray member may stop, whichever of the two clusters was asked.
func (v *Verdict) MayStop(m Row) Stop {
	if v.Has(Stray) {
		return Stop{Name: m.Name, MayStop: true, Reason: v.describeStray() + ". Clients that use only " + m.Name + " lose their endpoint"}
	}

	// Narrow the other voters down to the group that would have to be a quorum. flaws say why that group isn't larger.
	isRepair := v.hasWrongData(&m)
	rest := v.Members.Voters().Without(m)
	ready := v.readyWithout(&m)
	group := largestGroup(ready, v.IsLinked)
	flaws := slices.Concat(v.objections(rest.Without(ready...)), v.linkProblems(ready))

	var against []Problem
	switch refused := v.preventsReturn(&m); {
	case v.Has(Split):
		against = v.Only(Split)
	case v.servesWithoutStray(&m): // its stop changes nothing for this cluster
	case m.Role == RoleVoter && len(rest) < v.Quorum():
		against = []Problem{newProblem(TooFewVoters)}
	case m.Role == RoleVoter && len(group) < v.Quorum():
		against = flaws // never empty: rest is a quorum, and each voter that group lacks has a flaw
	case m.Serves && !isRepair && len(refused) > 0:
		against = []Problem{newProblem(CannotReturn, refused...)}
	}

	stop := Stop{Name: m.Name, MayStop: len(against) == 0}
	if !stop.MayStop {
		stop.Code, stop.PreventedBy, stop.Reason = against[0].Code, blamed(against).names(), v.describeRefusal(against)
		return stop
	}
	if m.Role == RoleLearner { // its stop doesn't depend on the voters, so the answer doesn't mention their flaws or links
		ready, flaws = nil, nil
	}
	stop.Unchecked = v.unchecked(v.Members.Serving(), ready)
	stop.Reason = v.describeConsent(&m, group, flaws, stop.Unchecked)
	return stop
}

// readyWithout returns the other voters that can be counted on while a member stops.
func (v *Verdict) readyWithout(m *Row) Rows {
	return v.Members.Voters().Without(*m).Where(func(other *Row) bool { return v.isReady(other, v.hasWrongData(m)) })
}

// isReady reports whether a voter can be counted on while another member stops. isRepair means that the member which
// stops has wrong data.
func (v *Verdict) isReady(voter *Row, isRepair bool) bool {
	switch v.objection(voter) {
	case "":
		return true
	case PeerRefused:
		return isRepair && v.behind(voter) <= maxBehind
	default:
		return v.isOnlyKnownToLeader(voter)
	}
}

// servesWithoutStray reports whether a member runs as a cluster of one, and has no part in our quorum.
func (v *Verdict) servesWithoutStray(m *Row) bool { return m.Stray && !v.MayRun(m) && v.HasQuorum() }

// isOnlyKnownToLeader reports whether the leader's word has to do for a member, because no other machine can ever ask it.
func (v *Verdict) isOnlyKnownToLeader(m *Row) bool {
	return m.LocalURL && m.Heard && v.objection(m) == Unusable && !v.isRefused(m)
}

// preventsReturn returns the members whose peer certificates would keep a member from reaching the leader after a
// restart. If the leader is unknown, or is the member that stops, each voter counts.
func (v *Verdict) preventsReturn(m *Row) Rows {
	leader := v.Members.Leader()
	return v.Members.Serving().Where(func(other *Row) bool {
		mayLead := other.Role == RoleVoter && (leader == nil || leader.is(*m) || leader.is(*other))
		return v.isRefused(other) && (mayLead || other.is(*m))
	})
}

// AgainstChange returns the reasons not to change the member list now: each problem of the cluster that stays. The
// member with this ID, if there is one, is to be removed, so its own problems don't count. In that case, peer
// certificates don't count either, because the change may be the repair.
func (v *Verdict) AgainstChange(leaving member.MemberID) []Problem {
	if v.Has(Split) {
		return v.Only(Split)
	}
	old := v.Members.ByID(leaving)
	rest := v.Members.Where(func(m *Row) bool { return old == nil || m.ID != leaving })
	problems := slices.Concat(only(v.Problems, Corrupt, Full), v.objections(rest), v.linkProblems(rest.Voters().Serving()))

	// A voter may refuse a change while it misses another voter (mayAddMember in server/etcdserver/server.go). One
	// that misses nobody is enough, because a change is offered to each in turn.
	voters := rest.Voters()
	refusing := voters.Where(func(m *Row) bool { return len(v.Miscounted(m).Where(voters.Has)) > 0 })
	if len(refusing) > 0 && len(refusing) == len(voters) {
		problems = append(problems, newProblem(Miscounted, refusing.LeaderLast()...))
	}

	return slices.DeleteFunc(problems, func(p Problem) bool { return v.allowsChange(p, old) })
}

// allowsChange reports whether the member list may change in spite of a problem. old is the member to remove, or nil.
func (v *Verdict) allowsChange(p Problem, old *Row) bool {
	switch p.Code {
	case Behind: // the member serves, and is catching up
		return true
	case PeerRefused: // the removal may be the repair
		return old != nil
	case Unsettled: // only heartbeats can confirm a link
		return v.evidence.Depth != DepthHeartbeats
	case Silent:
		// One of the receiver's links is dead. If the old member doesn't hear the receiver either, the dead link is
		// between these two, and the removal ends it.
		receiver := &p.Members[0]
		return old != nil && receiver.LinkTo(old.ID) == LinkSilent && old.LinkTo(receiver.ID) != LinkUp
	default:
		return false
	}
}

// Miscounted returns the members that a member's etcd counts as disconnected, although they are linked. etcd only
// corrects that at the next connection between the two. Until then, the member may refuse to change the member list.
func (v *Verdict) Miscounted(by *Row) Rows {
	return v.Members.Serving().Where(func(m *Row) bool { return slices.Contains(by.ReportedDown, m.ID) && v.IsLinked(by, m) })
}

// Reliable returns the voters that have all the data, and a leader.
func (v *Verdict) Reliable() Rows {
	return v.Members.Voters().Where(func(m *Row) bool { return v.objection(m) == "" })
}

// survives returns how many voters may be lost, whichever they are.
func (v *Verdict) survives() (losses int) {
	reliable := v.Reliable()
	for v.canLose(reliable, losses+1) {
		losses++
	}
	return losses
}

// canLose reports whether a linked quorum is left after the loss of any count of these voters.
func (v *Verdict) canLose(voters Rows, count int) bool {
	group := largestGroup(voters, v.IsLinked)
	if len(group) < v.Quorum() {
		return false
	}
	if len(group)-count >= v.Quorum() {
		return true
	}

	// This group may become too small, but another one may take over. Try the loss of each of its members.
	for _, m := range group {
		if !v.canLose(voters.Without(m), count-1) {
			return false
		}
	}
	return true
}

// IsLinked reports whether two members can connect to each other. If a member never shows its links, they count as up,
// and the answer says that they weren't checked.
func (v *Verdict) IsLinked(a, b *Row) bool {
	isUp := func(state string) bool { return state == LinkUp || state == "" }
	return isUp(v.link(a, b)) && isUp(v.link(b, a))
}

// largestGroup returns the largest group of voters that are all linked with each other. If such a group is a quorum, it
// can elect a leader. It isn't enough that one voter is linked with the rest: they refuse that voter if its log is
// shorter.
func largestGroup(voters Rows, isLinked func(a, b *Row) bool) Rows {
	if len(voters) == 0 {
		return nil
	}
	first, rest := voters[0], voters[1:]
	linked := rest.Where(func(m *Row) bool { return isLinked(&first, m) })
	with := append(Rows{first}, largestGroup(linked, isLinked)...)
	if len(with) < len(rest) && len(linked) < len(rest) {
		if without := largestGroup(rest, isLinked); len(without) > len(with) {
			return without
		}
	}
	return with
}

// blamed returns the members that cause problems. For a link that is down or unconfirmed, that is the member that
// isn't reached.
func blamed(problems []Problem) Rows {
	problems = slices.Clone(problems)
	for n, p := range problems {
		if p.Code == Unlinked || p.Code == Unsettled {
			problems[n].Members = p.Members[1:]
		}
	}
	return concerned(problems).sorted()
}
