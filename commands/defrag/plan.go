package defrag

import (
	"slices"

	"etcdops/discover/health"
)

// This file decides which members are worth defragmenting, without I/O. Whether that is safe is decided in
// discover/health/plan/defrag.go.

const (
	minGain        = 1_000_000 // bytes
	minGainPercent = 10        // of the file
	roomPercent    = 95        // of the quota; a larger file would raise the alarm again with the next writes
)

// skip returns why a member isn't defragmented, or "".
func skip(v *health.Verdict, m *health.Row, opts Options) Outcome {
	free, isCrowded := m.DBSize-m.DBInUse, v.With(health.NearlyFull).Has(m)
	switch {
	case m.Role == health.RoleLearner:
		return Learner
	case !m.Serves:
		return Unavailable
	case v.Has(health.Full) && (isCrowded || m.DBQuota == 0): // without writes, etcd may not have counted the free space
		return ""
	case opts.All, opts.Compact && isCrowded: // "in use" includes the pages that are half empty
		return ""
	case IsLittleGain(free, m.DBSize, isCrowded):
		return LittleGain
	}
	return ""
}

// IsLittleGain reports whether the free pages of a file, in bytes, aren't worth a defragmentation.
func IsLittleGain(free, size int64, isNearlyFull bool) bool {
	return free*100 < size*minGainPercent || (free < minGain && !isNearlyFull)
}

// withoutRoom returns the members that are known to raise the alarm again. One that doesn't serve gets no writes.
func withoutRoom(v *health.Verdict) health.Rows {
	return v.Members.Serving().Where(func(m *health.Row) bool { return m.DBQuota > 0 && m.DBSize*100 >= m.DBQuota*roomPercent })
}

// revision returns the latest revision that a voter has reported.
func revision(v *health.Verdict) (latest int64) {
	for _, m := range v.Members.Voters().Serving() {
		latest = max(latest, m.Revision)
	}
	return latest
}

// isOverQuota reports whether the next write would raise the alarm.
func isOverQuota(v *health.Verdict) bool {
	return slices.ContainsFunc(v.Members, func(m health.Row) bool { return m.DBQuota > 0 && m.DBSize >= m.DBQuota })
}
