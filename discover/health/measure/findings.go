package measure

import (
	"cmp"
	"math"
	"slices"
	"time"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// The limits of a measurement. Those for disks apply to the 99th percentile, and are from etcd's FAQ.
const (
	LogWriteLimit  = member.Milliseconds(10 * time.Millisecond)
	DBCommitLimit  = member.Milliseconds(25 * time.Millisecond)
	RoundTripLimit = member.Milliseconds(50 * time.Millisecond) // half of etcd's default time between heartbeats
	EnoughWrites   = 100                                        // with fewer, a 99th percentile says little
)

// The problems that a measurement finds.
const (
	SlowDisk    = "slow disk"
	Stalled     = "stalled"      // it took no part in the cluster's writes
	SlowNetwork = "slow network" // all others are far from this member
	SlowLinks   = "slow links"   // between these members, but no single one is the cause
	Overloaded  = "overloaded"   // slow applies or late heartbeats, which none of the above explains
)

// Finding is a problem that a measurement has found.
type Finding struct {
	Problem   string              `json:"problem"`                 // SlowDisk, …
	Members   []string            `json:"members"`                 // names; only SlowLinks has more than one
	RoundTrip member.Milliseconds `json:"round_trip_ms,omitempty"` // the shortest of the slow round trips
}

// How a Latency compares with its limit.
const (
	LatencyOK      = "ok"
	LatencySlow    = "slow"
	LatencyNear    = "near"    // the limit is inside the range
	LatencyUnknown = "unknown" // it is above the limit, but there are too few samples to rely on that
)

// Latency is the 99th percentile of the time for an operation. etcd only counts operations in
// histogram buckets, so it is a range.
type Latency struct {
	Over  member.Milliseconds `json:"over_ms"`            // the start of the range of etcd's histogram that has the slow operations
	UpTo  member.Milliseconds `json:"up_to_ms,omitempty"` // 0 = etcd has no range for such a long time
	Count int                 `json:"count"`              // the number of all operations
	Slow  int                 `json:"count_over"`         // the number of operations that took longer than Over
	State string              `json:"state"`              // LatencyOK, …
}

// Trip is an estimate of the mean time of a round trip to another member.
type Trip struct {
	To   string              `json:"to"`
	Time member.Milliseconds `json:"time_ms"`
	// SinceStart means that etcd recorded no time during the measurement. Time is then the mean since
	// the member's start.
	SinceStart bool `json:"since_start"`
}

const committed = "etcd_server_proposals_committed_total" // the index of the last committed entry

// compare returns what happened between the readings, which are d apart.
func compare(all []readings, d time.Duration) Measurement {
	// A member that catches up commits more entries than the cluster, so only the newest ones count.
	var before, after float64
	for _, r := range all {
		before, after = max(before, r.first[committed]), max(after, r.second[committed])
	}
	m := Measurement{Seconds: d.Seconds(), Writes: int(after - before), Enough: after-before >= EnoughWrites}

	for _, r := range all {
		row := r.row(all, d, m.Enough)
		if row.Measured && m.Enough && row.LogWrite == nil && r.second[committed] == r.first[committed] {
			row.Leader = false // a stalled member that claims to lead has missed the election
			m.add(Stalled, 0, row.Name)
		}
		m.Members = append(m.Members, row)
	}

	m.judgeDisks()
	m.judgeNetwork()

	if len(m.Findings) > 0 || !m.Enough { // one slow member delays the requests at the others too
		return m
	}
	for _, row := range m.Members {
		if row.Measured && (*row.LateHeartbeats > 0 || *row.SlowApplies*100 > m.Writes) {
			m.add(Overloaded, 0, row.Name)
		}
	}
	return m
}

func (m *Measurement) add(problem string, roundTrip member.Milliseconds, names ...string) {
	m.Findings = append(m.Findings, Finding{problem, names, roundTrip})
}

// name returns the member's name, or else its ID.
func (r readings) name() string { return cmp.Or(r.Name, r.ID.String()) }

// row returns the figures of one member. isEnough says that the cluster has made EnoughWrites.
func (r readings) row(all []readings, d time.Duration, isEnough bool) MeasuredMember {
	row := MeasuredMember{ID: r.ID, Name: r.name(), Role: health.RoleVoter}
	row.Host, _ = member.HostPort(r.PeerURLs, r.ClientURLs)
	if r.IsLearner || r.second["etcd_server_is_learner"] > 0 {
		row.Role = health.RoleLearner
	}
	if r.err != nil {
		row.Reason, row.NeedsCertificate = r.err.Error(), remote.TLSCause(r.err) != ""
		return row
	}

	grown := r.second.Since(r.first)
	row.Measured, row.Leader = true, r.second.IsLeader()
	row.LogWrite = latency(grown, "etcd_disk_wal_fsync_duration_seconds", LogWriteLimit, d, isEnough)
	row.DBCommit = latency(grown, "etcd_disk_backend_commit_duration_seconds", DBCommitLimit, d, isEnough)
	row.SlowApplies = new(grown.Total("etcd_server_slow_apply_total"))
	row.LateHeartbeats = new(grown.Total("etcd_server_heartbeat_send_failures_total"))
	for _, other := range all {
		if trip := r.trip(grown, other.Member); trip.Time > 0 {
			trip.To = other.name()
			row.ToPeers = append(row.ToPeers, trip)
		}
	}

	switch {
	case r.second["etcd_server_has_leader"] == 0:
		row.Reason = health.WhyNoLeader
	case row.LogWrite == nil && grown[committed] >= EnoughWrites:
		row.Reason = "it doesn't wait for its disk (--unsafe-no-fsync)"
	}
	return row
}

// trip returns the time to another member, or 0 if it is unknown.
func (r readings) trip(grown remote.Metrics, to member.Member) Trip {
	if isUp, _ := r.second.Link(r.ID, to.ID); !isUp { // etcd keeps recording the last time that it knew
		return Trip{}
	}
	if recent := grown.ProbeTime(to.ID); recent > 0 {
		return Trip{Time: fromSeconds(recent / tripsPerProbe(to))}
	}
	return Trip{Time: fromSeconds(r.second.ProbeTime(to.ID) / tripsPerProbe(to)), SinceStart: true}
}

// tripsPerProbe returns how many round trips etcd's probes of a member take on average. Half of them use an open
// connection. The others open one, which takes one more round trip, or two with TLS
// (server/etcdserver/api/rafthttp/transport.go).
func tripsPerProbe(to member.Member) float64 {
	if len(member.SecureURLs(to.PeerURLs)) > 0 {
		return 2
	}
	return 1.5
}

func fromSeconds(seconds float64) member.Milliseconds {
	return member.Milliseconds(time.Duration(math.Round(seconds*1e6)) * time.Microsecond)
}

// latency judges what a histogram has counted during d. It returns nil if that is nothing.
func latency(grown remote.Metrics, histogram string, limit member.Milliseconds, d time.Duration, isEnough bool) *Latency {
	buckets := grown.Buckets(histogram)
	if len(buckets) == 0 || buckets[len(buckets)-1].Count <= 0 {
		return nil
	}

	count := buckets[len(buckets)-1].Count
	l := &Latency{Count: count, Slow: count}
	overLimit := 0 // operations that certainly took longer than the limit
	for _, b := range buckets {
		if b.Count*100 >= count*99 { // the 99th percentile is in this bucket
			if !math.IsInf(b.UpTo, 1) {
				l.UpTo = fromSeconds(b.UpTo)
			}
			break
		}

		// The percentile is above this bucket, which is therefore its lower bound so far.
		l.Over = fromSeconds(b.UpTo)
		l.Slow = count - b.Count
		if l.Over >= limit {
			overLimit = max(overLimit, l.Slow)
		}
	}

	// A very slow disk is itself the reason why there are few operations.
	isAlwaysSlow := overLimit*2 > count && grown[histogram+"_sum"] >= d.Seconds()/2
	switch {
	case l.UpTo != 0 && l.UpTo <= limit:
		l.State = LatencyOK
	case l.Over < limit:
		l.State = LatencyNear
	case isAlwaysSlow, isEnough && overLimit > 1:
		l.State = LatencySlow
	default:
		l.State = LatencyUnknown
	}
	return l
}

// IsSlow reports whether the operation is certainly too slow. l may be nil.
func (l *Latency) IsSlow() bool { return l != nil && l.State == LatencySlow }

// judgeDisks names the members with slow disks. Those with the slowest log writes come first.
func (m *Measurement) judgeDisks() {
	slow := slices.DeleteFunc(slices.Clone(m.Members), func(row MeasuredMember) bool { return !row.LogWrite.IsSlow() && !row.DBCommit.IsSlow() })
	slices.SortStableFunc(slow, func(a, b MeasuredMember) int {
		return cmp.Compare(cmp.Or(b.LogWrite, &Latency{}).Over, cmp.Or(a.LogWrite, &Latency{}).Over)
	})
	for _, row := range slow {
		m.add(SlowDisk, 0, row.Name)
	}
}

// judgeNetwork names the members that all others see as slow, if they are a minority. For the
// remaining slow round trips, it names both ends.
func (m *Measurement) judgeNetwork() {
	seen := map[string][]member.Milliseconds{}
	for _, row := range m.Members {
		for _, trip := range row.ToPeers {
			seen[trip.To] = append(seen[trip.To], trip.Time)
		}
	}

	var far []string
	for _, row := range m.Members {
		if times := seen[row.Name]; len(times) > 1 && slices.Min(times) > RoundTripLimit {
			far = append(far, row.Name)
		}
	}
	if len(far)*2 >= len(seen) {
		far = nil
	}
	for _, name := range far {
		m.add(SlowNetwork, slices.Min(seen[name]), name)
	}

	var ends []string
	var times []member.Milliseconds
	for _, row := range m.Members {
		for _, trip := range row.ToPeers {
			if trip.Time > RoundTripLimit && !slices.Contains(far, row.Name) && !slices.Contains(far, trip.To) {
				ends, times = append(ends, row.Name, trip.To), append(times, trip.Time)
			}
		}
	}
	if len(ends) > 0 {
		m.add(SlowLinks, slices.Min(times), slices.Compact(slices.Sorted(slices.Values(ends)))...)
	}
}
