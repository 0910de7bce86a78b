package collect

import (
	"context"
	"slices"

	"etcdops/discover/health"
	"etcdops/discover/member"
)

// loadMargin is how many entries a busy member may apply while it writes one status response.
const loadMargin = 100

// confirm asks all members again if their answers contradict each other, because they weren't given at the
// same moment. It sets DataDiffers if both answers show that, and keeps only those leaders that were named twice.
func (i *Inspector) confirm(ctx context.Context, members []member.Member, rows health.Rows) {
	if !slices.Contains(differing(rows), true) && len(rows.ByLeader()) < 2 {
		return
	}
	first, second := slices.Clone(rows), i.Inspect(ctx, members)
	for n := range second {
		if first[n].LaterRevision == 0 {
			first[n].LaterRevision = second[n].Revision
		}
	}
	was, is := differing(first), differing(second)
	for n, again := range second {
		if was[n] && is[n] {
			rows[n].Problem = health.DataDiffers
		}

		// Another leader in the second answer means an election, not a split.
		if again.LeaderID != rows[n].LeaderID || !again.Serves {
			rows[n].LeaderID = 0          // so the member belongs to no half
			rows[n].Leader = again.Leader // the later answer is right
		}
	}
}

// differing reports for each member whether it is blamed for differing data. If only two members are compared, both are.
func differing(rows health.Rows) []bool {
	conflicts, maxConflicts := make([]int, len(rows)), 0
	for a := range rows {
		for b := range rows {
			if isAhead(&rows[a], &rows[b]) || isAhead(&rows[b], &rows[a]) {
				conflicts[a]++
			}
		}
		maxConflicts = max(maxConflicts, conflicts[a])
	}

	known := 0 // the members that have shown their status
	for _, row := range rows {
		if row.RaftAppliedIndex != 0 {
			known++
		}
	}

	differs := make([]bool, len(rows))
	for n, count := range conflicts {
		hasMostConflicts := count == maxConflicts
		contradictsHalf := 2*count >= known
		differs[n] = count > 0 && (hasMostConflicts || contradictsHalf)
	}
	return differs
}

// isAhead reports whether a's revision is further ahead of b's than its log is. Each entry of the log raises
// the revision by one at most, so this can't happen with the same data.
//
// etcd doesn't read a status in one step, but the revision first (server/etcdserver/api/v3rpc/maintenance.go).
// So a's revision comes from entries up to its committed index, but b may have applied entries that its
// revision doesn't show yet. A later revision of b includes them.
func isAhead(a, b *health.Row) bool {
	if a.RaftAppliedIndex == 0 || b.RaftAppliedIndex == 0 {
		return false
	}
	committed := max(a.RaftIndex, a.RaftAppliedIndex)
	leadInLog := max(int64(committed)-int64(b.RaftAppliedIndex), 0)

	revisionOfB := max(b.Revision, b.LaterRevision)
	hasLoad := a.RaftAppliedIndex != b.RaftAppliedIndex // in an idle cluster, all members have applied the same entries
	if hasLoad && b.LaterRevision == 0 {                // b's revision may be outdated, and there is no later one
		revisionOfB += loadMargin
	}
	leadInRevisions := a.Revision - revisionOfB
	return leadInRevisions > leadInLog
}
