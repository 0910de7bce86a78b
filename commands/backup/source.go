package backup

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"etcdops/commands/console"
	"etcdops/discover/health"
	"etcdops/discover/remote"
)

// chooseSources returns the member to save, and then those to try if that fails. candidates are the members that answer,
// the preferred one first. named is the only member in --endpoints, or nil.
func chooseSources(e health.Evidence, candidates health.Rows, named *health.Row) (health.Rows, error) {
	verdict := health.Judge(e)
	if named != nil {
		if verdict.Has(health.Split) { // the operator has chosen the half
			return health.Rows{*named}, nil
		}
		candidates = slices.Concat(health.Rows{*named}, candidates)
	}

	voters := candidates.Voters().Without(verdict.With(health.OtherHalf)...)
	if len(voters) == 0 {
		return nil, console.Fail(console.ExitNoCluster, errors.New("no voter answers at its client URL"), "see why with: `etcdops members`")
	}

	// A member whose data is known to differ is only saved if there is no other.
	if sound := voters.Without(slices.Concat(verdict.With(health.Corrupt), verdict.With(health.DataDiffers))...); len(sound) > 0 {
		voters = sound
	}

	// A member serves if it has answered a linearizable read, so it has all writes. Without one, the most advanced is the best.
	var sources health.Rows
	for _, m := range voters.Serving() {
		if !sources.Has(&m) && (len(sources) == 0 || named == nil) {
			sources = append(sources, m)
		}
	}
	if len(sources) == 0 {
		sources = append(sources, slices.MaxFunc(voters, func(a, b health.Row) int {
			return cmp.Or(cmp.Compare(a.Revision, b.Revision), cmp.Compare(a.RaftAppliedIndex, b.RaftAppliedIndex))
		}))
	}
	return sources, nil
}

// doubtAbout says why a member's snapshot may lack some of the cluster's data, or returns "". alarms are the snapshot's.
func doubtAbout(from *health.Row, e health.Evidence, alarms []string) string {
	switch {
	case health.Judge(e).Has(health.Split):
		return fmt.Sprintf("the cluster is split, so the backup only has the data of %s's half", from.Name)
	case e.Members.MayDiffer(), slices.Contains(alarms, remote.AlarmCorrupt):
		return fmt.Sprintf("the members have different data (CORRUPT), so the backup from %s may be wrong", from.Name)
	case !from.Serves:
		return fmt.Sprintf("no voter that answers has a quorum, so the backup from %s may lack the last writes", from.Name)
	}
	return ""
}
