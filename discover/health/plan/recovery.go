package plan

import (
	"cmp"
	"slices"

	"etcdops/discover/health"
	"etcdops/discover/member"
)

// recovery returns the steps that lead from the survivors to a new cluster. If it is unclear which survivor to recover,
// there is only the first step.
func (p *planner) recovery(survivors health.Rows) []Step {
	first := p.chooseSurvivor(slices.Concat(survivors, LearnersAhead(p.Members, survivors)))
	steps := []Step{first}
	if len(first.Members) == 0 {
		return steps
	}
	others := p.Members.Without(first.Members...).Where(func(m *health.Row) bool { return first.Others.Has(m) || m.Runs() }) // also learners
	if len(others) > 0 {
		steps = append(steps, Step{Action: health.DiscardData, Cause: health.NoQuorum, Members: others})
	}
	return append(steps, Step{Action: health.Grow, Cause: health.NoQuorum})
}

// LearnersAhead returns the learners among the members that run, and may have newer data than all of the survivors.
func LearnersAhead(members, survivors health.Rows) health.Rows {
	return members.Where(func(m *health.Row) bool {
		newest := Newest(slices.Concat(survivors, health.Rows{*m}))
		isRunningLearner := m.Role == health.RoleLearner && m.Status != member.Unstarted && m.Runs()
		return isRunningLearner && len(survivors) > 0 && (newest == nil || newest.ID == m.ID)
	})
}

// chooseSurvivor returns the step that makes the survivor with the newest data a cluster of one. Among several
// survivors, it chooses none if any of them can't be asked, or if the newest data may be wrong. It never chooses a
// member that may be retired.
func (p *planner) chooseSurvivor(survivors health.Rows) Step {
	slices.SortStableFunc(survivors, func(a, b health.Row) int { return cmp.Compare(Lead(survivors, &b, &a), 0) })
	step := Step{Action: health.Recover, Cause: health.NoQuorum, Others: survivors}
	switch {
	case len(survivors) == 0: // there is no member to choose, so the step names none
	case len(survivors) > 1 && (p.Has(health.Corrupt) || survivors.MayDiffer()):
		step.Cause = health.DataDiffers
	case MayBeRetired(p.Verdict).Has(&survivors[0]):
		step.Cause = Retired
	case len(survivors) == 1 || !slices.ContainsFunc(survivors, hasUnknownData):
		step.Members, step.Others = survivors[:1], survivors[1:]
	}
	return step
}

// Missing returns the members that only the earlier list has. They may have newer data than any survivor. No step
// starts them, because a recovery may have removed them, and they would then split the cluster.
func Missing(v *health.Verdict) health.Rows {
	return earlierMembers(v).Where(func(m *health.Row) bool { return v.Members.ByID(m.ID) == nil && m.Status != member.Unstarted })
}

// MayBeRetired returns the members that the earlier list lacks. Without a quorum, nobody can confirm which list is newer.
func MayBeRetired(v *health.Verdict) health.Rows {
	earlier := earlierMembers(v)
	return v.Members.Where(func(m *health.Row) bool { return len(earlier) > 0 && earlier.ByID(m.ID) == nil })
}

// earlierMembers leaves out the entries of cluster files from before 1.0.0, which have no IDs.
func earlierMembers(v *health.Verdict) health.Rows {
	return health.RowsOf(v.Evidence().Earlier).Where(func(m *health.Row) bool { return m.ID != 0 })
}

// Newest returns the first of the survivors with the newest data, or nil if one of them can't be asked or may be wrong.
func Newest(survivors health.Rows) *health.Row {
	if slices.ContainsFunc(survivors, hasUnknownData) || survivors.MayDiffer() {
		return nil
	}
	return new(slices.MaxFunc(survivors, func(a, b health.Row) int { return cmp.Compare(Lead(survivors, &a, &b), 0) }))
}

func hasUnknownData(m health.Row) bool { return m.Revision == 0 && m.RaftIndex == 0 }

// Lead returns by how much one survivor is ahead of another: in entries of the log if ByEntries, or else in revisions.
func Lead(survivors health.Rows, one, other *health.Row) int64 {
	if ByEntries(survivors) {
		return int64(one.RaftIndex) - int64(other.RaftIndex)
	}
	return one.Revision - other.Revision
}

// ByEntries reports whether the survivors' logs can be compared. Without a quorum nobody can log in, so with auth
// only the revisions may be known.
func ByEntries(survivors health.Rows) bool {
	return !slices.ContainsFunc(survivors, func(m health.Row) bool { return m.RaftIndex == 0 })
}
