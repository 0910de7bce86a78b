package plan

import (
	"cmp"
	"slices"

	"etcdops/discover/health"
)

// recovery returns the step that makes the survivor with the newest data a cluster of one. Among several, it chooses
// none if one can't be asked, or if the newest data may be wrong.
func (p *planner) recovery(survivors health.Rows) Step {
	slices.SortStableFunc(survivors, func(a, b health.Row) int { return cmp.Compare(Lead(survivors, &b, &a), 0) })
	step := Step{Action: health.Recover, Cause: health.NoQuorum, Others: survivors}
	isUnknown := func(m health.Row) bool { return m.Revision == 0 && m.RaftIndex == 0 }
	switch {
	case len(survivors) == 0:
	case len(survivors) > 1 && (p.Has(health.Corrupt) || slices.ContainsFunc(survivors, func(m health.Row) bool { return m.Problem == health.DataDiffers })):
		step.Cause = health.DataDiffers
	case len(survivors) == 1 || !slices.ContainsFunc(survivors, isUnknown):
		step.Members, step.Others = survivors[:1], survivors[1:]
	}
	return step
}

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
