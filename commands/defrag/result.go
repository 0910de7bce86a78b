package defrag

import (
	"slices"

	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// Result is the plan, and how far it has got. It is the command's JSON.
type Result struct {
	State     State            `json:"state"`
	ClusterID member.ClusterID `json:"cluster_id"`
	Members   []Member         `json:"members"` // all members, in the planned order
	Risks     []Risk           `json:"risks"`

	Revision  int64 `json:"compact_revision,omitempty"` // the revision before which --compact deletes the history
	Compacted bool  `json:"compacted"`
	Alarm     bool  `json:"alarm"` // NOSPACE was active when the members were last asked
	Disarmed  bool  `json:"disarmed"`

	Refusals []prose.Problem `json:"refusals,omitempty"`
}

// State says how the command has ended.
type State string

// The states.
const (
	StatePlanned State = "planned"
	StateRefused State = "refused" // before the plan was confirmed
	StateDone    State = "done"
	StateFailed  State = "failed"
)

// Member is one member's part in the plan.
type Member struct {
	ID      member.MemberID `json:"id"`
	Name    string          `json:"name"`
	Outcome Outcome         `json:"outcome"`
	Size    int64           `json:"db_size"` // the size before the defragmentation; see health.Row
	InUse   int64           `json:"db_in_use"`

	SizeAfter int64   `json:"db_size_after,omitempty"`
	Seconds   float64 `json:"seconds,omitempty"`
	Successor string  `json:"handed_over_to,omitempty"` // the member that has taken over its leadership
}

// Outcome is the status of a member's defragmentation.
type Outcome string

// The outcomes. With the last three, the member is skipped.
const (
	Pending      Outcome = "pending"
	Started      Outcome = "started" // the member was asked, and hasn't reported success
	Defragmented Outcome = "defragmented"
	LittleGain   Outcome = "little_gain"
	Learner      Outcome = "learner" // etcd refuses the call
	Unavailable  Outcome = "unavailable"
)

// Risk is something that the plan warns about.
type Risk string

// The risks.
const (
	RiskHistory  Risk = "history"
	RiskHandOver Risk = "hand_over"
	RiskDowntime Risk = "downtime"
	RiskNoLock   Risk = "no_lock"
)

// newResult returns the plan for a cluster. What a compaction frees is only known afterwards.
func newResult(id member.ClusterID, v *health.Verdict, opts Options) *Result {
	r := &Result{State: StatePlanned, ClusterID: id, Alarm: v.Has(health.Full)}
	for _, m := range v.Members.LeaderLast() {
		outcome := skip(v, &m, opts)
		if outcome == "" || (outcome == LittleGain && opts.Compact) {
			outcome = Pending
		}
		r.Members = append(r.Members, Member{ID: m.ID, Name: m.Name, Outcome: outcome, Size: m.DBSize, InUse: m.DBInUse})
	}

	if opts.Compact {
		r.Revision, r.Risks = revision(v), []Risk{RiskHistory}
	}

	pending := r.with(Pending, v)
	if pending.Leader() != nil && plan.Successor(v) != nil {
		r.Risks = append(r.Risks, RiskHandOver)
	}
	if slices.ContainsFunc(pending, func(m health.Row) bool { return plan.Downtime(v, &m) != "" }) {
		r.Risks = append(r.Risks, RiskDowntime)
	}
	needsLock := len(pending) > 0 && v.Voters > 1
	if needsLock && (r.Alarm || isOverQuota(v) || len(plan.Unseen(v)) > 0) {
		r.Risks = append(r.Risks, RiskNoLock)
	}
	return r
}

// with returns the evidence about the members with an outcome, the leader last. All runs have this order, so two runs
// without a lock choose the same member.
func (r *Result) with(outcome Outcome, v *health.Verdict) health.Rows {
	return v.Members.Where(func(m *health.Row) bool {
		return slices.ContainsFunc(r.Members, func(own Member) bool { return own.ID == m.ID && own.Outcome == outcome })
	}).LeaderLast()
}

// member returns the entry of a member that is in the plan.
func (r *Result) member(id member.MemberID) *Member {
	return &r.Members[slices.IndexFunc(r.Members, func(m Member) bool { return m.ID == id })]
}

// names returns the members with an outcome.
func (r *Result) names(outcome Outcome) (names []string) {
	for _, m := range r.Members {
		if m.Outcome == outcome {
			names = append(names, m.Name)
		}
	}
	return names
}
