package health

import (
	"slices"

	"etcdops/discover/member"
)

// State is the state of a cluster.
type State string

// The states.
const (
	Good     State = "good"     // there are at most warnings
	Degraded State = "degraded" // writes work, but there are problems, or most members couldn't be asked
	Failing  State = "failing"  // writes fail, or probably do
)

// Verdict is what follows from the evidence. Learners don't count in its numbers.
type Verdict struct {
	State State `json:"state"`
	member.Tally
	CutOff      int `json:"cut_off,omitempty"`     // healthy voters that the leader can't reach at their peer URLs
	Unconfirmed int `json:"unconfirmed,omitempty"` // healthy voters for which that is unknown
	Survives    int `json:"survives"`              // writes are known to survive the loss of any this many voters

	Problems  []Problem   `json:"problems"`
	Unchecked []Unchecked `json:"-"`
	Members   Rows        `json:"-"` // sorted by name
	Halves    []Rows      `json:"-"` // if the cluster is split: the voters of each half, ours first

	OtherCluster member.ClusterID `json:"-"` // set with the problems OtherCluster, Stray and NotChosen, and BesideEmpty if the member is ours

	Sentences

	evidence Evidence
}

// Writes reports whether the cluster accepts writes.
func (v *Verdict) Writes() bool { return v.State == Good || v.State == Degraded }

// HasQuorum reports whether the cluster can agree on a change. One voter's read proves that.
func (v *Verdict) HasQuorum() bool {
	return len(v.Members.Voters().Serving().Without(v.With(OtherHalf)...)) > 0
}

// IsMinority reports whether there are some members, and the voters that are left without them are a quorum.
func (v *Verdict) IsMinority(members Rows) bool {
	return len(members) > 0 && v.Voters-len(members.Voters()) >= v.Quorum()
}

// Refused returns the members whose peer certificates aren't valid, also if that is why they don't serve.
func (v *Verdict) Refused() Rows { return v.Members.Where(v.isRefused) }

// HasAlarm reports whether the cluster has an alarm.
func (v *Verdict) HasAlarm() bool { return v.Has(Full) || v.Has(Corrupt) }

// RefusesWrites reports whether writes fail, or probably do, for a reason that a quorum doesn't end.
func (v *Verdict) RefusesWrites() bool { return v.HasAlarm() || v.Has(AtQuota) || v.Has(WritesFail) }

// Has reports whether there is a problem with this code.
func (v *Verdict) Has(code Code) bool { return len(v.Only(code)) > 0 }

// Only returns the problems with this code.
func (v *Verdict) Only(code Code) []Problem { return only(v.Problems, code) }

func only(problems []Problem, codes ...Code) []Problem {
	return slices.DeleteFunc(slices.Clone(problems), func(p Problem) bool { return !slices.Contains(codes, p.Code) })
}

// With returns the members that the problems with this code concern.
func (v *Verdict) With(code Code) Rows { return concerned(v.Only(code)) }

func concerned(problems []Problem) (members Rows) {
	for _, p := range problems {
		members = append(members, p.Members.Without(members...)...)
	}
	return members
}

// MayRun reports whether a member must not be treated as lost.
func (v *Verdict) MayRun(m *Row) bool {
	if m.Runs() {
		return true
	}
	if m.LocalURL { // its client URL never answers here, so only its peer port or the leader can show that it runs
		return false
	}

	// A follower's link may stay up for minutes after a machine has died, so it only counts if the leader, which knows
	// better, can't be asked. The collector has set Heard for such a leader.
	isLeaderHidden := v.Members.Leader() == nil && slices.ContainsFunc(v.Members, func(other Row) bool { return other.Heard })
	isLinked := slices.ContainsFunc(v.Members.Serving(), func(other Row) bool { return other.LinkTo(m.ID) == LinkUp })
	return isLeaderHidden && isLinked
}

// ExplainsQuorum reports whether the voters that are known to take part are enough for a quorum. If a cluster serves
// although they aren't, some of the voters that seem lost are running.
func (v *Verdict) ExplainsQuorum() bool {
	takesPart := func(m *Row) bool {
		if m.Problem == NoLeader { // it runs, but outside the quorum
			return false
		}
		isHeardByLeader := m.Heard && v.Members.Leader() != nil // only the leader's own answer shows whom it doesn't hear
		return m.Answers() || m.PeerAnswers || isHeardByLeader
	}
	return len(v.Members.Voters().Where(takesPart)) >= v.Quorum()
}

// Hidden returns the members that run, but whose client URLs this machine can't reach.
func (v *Verdict) Hidden() Rows {
	return v.Members.Where(func(m *Row) bool {
		return m.Status == member.Unreachable && v.MayRun(m) && slices.Contains([]Code{Stopped, NoConnection, NoAddress, Unusable}, v.objection(m))
	})
}

// SoleEntrance returns the URL through which this machine reaches one member and no other, if that isn't the member's own,
// as with a load balancer. Otherwise, it returns "". The member serves, so others run, even if nothing shows which.
func (v *Verdict) SoleEntrance() string {
	answering := v.Members.Answering()
	isLocal := func(m Row) bool { return m.LocalURL } // no machine reaches all of those
	if len(answering) != 1 || !answering[0].Serves || slices.ContainsFunc(v.Members, isLocal) {
		return ""
	}
	return answering[0].Fallback
}

// Evidence returns what was judged.
func (v *Verdict) Evidence() *Evidence { return &v.evidence }

// PortTaken returns the member at whose port a proxy listens, if there is one.
func (v *Verdict) PortTaken() Rows {
	return v.Members.Where(func(m *Row) bool { return m.ID != 0 && m.ID == v.evidence.PortTaken })
}
