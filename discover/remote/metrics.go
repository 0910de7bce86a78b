package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcdops/discover/member"
)

// Metrics are the values on a member's page /metrics, by their names and labels as etcd prints them.
type Metrics map[string]float64

const startTime = "process_start_time_seconds"

// ErrNoMetrics is wrapped by the error of Dialer.Metrics if the server answers, but not with that page.
var ErrNoMetrics = errors.New("it serves no /metrics")

// Metrics gets a member's metrics, which needs no permissions. Unless id is 0, that member must answer.
func (d Dialer) Metrics(ctx context.Context, id member.MemberID, clientURL string) (Metrics, error) {
	answer, err := d.Get(ctx, clientURL, "/metrics")
	switch {
	case err != nil:
		return nil, Explain(nil, err)
	case answer.Status != http.StatusOK:
		return nil, fmt.Errorf("%w: it has status %d", ErrNoMetrics, answer.Status)
	}
	metrics := Metrics{}
	for line := range strings.Lines(string(answer.Body)) {
		if end := strings.LastIndexByte(line, ' '); end > 0 && (strings.HasPrefix(line, "etcd_") || strings.HasPrefix(line, startTime)) {
			metrics[line[:end]], _ = strconv.ParseFloat(strings.TrimSpace(line[end:]), 64)
		}
	}
	if id != 0 && metrics[fmt.Sprintf(`etcd_server_id{server_id="%x"}`, uint64(id))] == 0 {
		return nil, ErrOtherMember
	}
	return metrics, nil
}

// Link reports whether the member with these metrics, from, is connected to another member, and how
// often it has lost the connection.
//
// A link that is up doesn't prove that from can reach the other member. It also comes up when the other
// member connects, and stays up until from's own attempt to connect has failed. That takes up to one second
// plus the election timeout (PeerDialTimeout in server/config/config.go).
func (m Metrics) Link(from, to member.MemberID) (isUp bool, losses int) {
	labels := fmt.Sprintf(`{Local="%x",Remote="%x"}`, uint64(from), uint64(to))
	return m["etcd_network_active_peers"+labels] > 0, int(m["etcd_network_disconnected_peers_total"+labels])
}

// Received returns how many bytes the member has received from another member. The heartbeats of all its links
// count as bytes from member 0.
func (m Metrics) Received(from member.MemberID) float64 {
	return m[fmt.Sprintf(`etcd_network_peer_received_bytes_total{From="%x"}`, uint64(from))]
}

// Sent returns how many bytes the member has sent to another member, including the heartbeats of their link.
func (m Metrics) Sent(to member.MemberID) float64 {
	return m[fmt.Sprintf(`etcd_network_peer_sent_bytes_total{To="%x"}`, uint64(to))]
}

// SentToAll is like Sent, for all other members together.
func (m Metrics) SentToAll() float64 { return float64(m.Total("etcd_network_peer_sent_bytes_total")) }

// SendsSnapshot reports whether the member is sending its database to another member.
func (m Metrics) SendsSnapshot(to member.MemberID) bool {
	return m[fmt.Sprintf(`etcd_network_snapshot_send_inflights_total{To="%x"}`, uint64(to))] > 0
}

// IsLeader reports whether the member is the leader.
func (m Metrics) IsLeader() bool { return m["etcd_server_is_leader"] > 0 }

// IsLearner reports whether the member has joined as a learner, and hasn't become a voter since.
func (m Metrics) IsLearner() bool { return m["etcd_server_is_learner"] > 0 }

// Quota returns the member's space quota in bytes. It is negative without a limit, and 0 if it is unknown.
func (m Metrics) Quota() int64 { return int64(m["etcd_server_quota_backend_bytes"]) }

// DBSize returns the bytes of the member's database file, and how many of them are in use. Both are 0 if they are unknown.
func (m Metrics) DBSize() (size, inUse int64) {
	return int64(m["etcd_mvcc_db_total_size_in_bytes"]), int64(m["etcd_mvcc_db_total_size_in_use_in_bytes"])
}

// CompactRevision returns the revision before which the history is deleted. It is negative if the history has never been
// compacted, and 0 if that is unknown.
func (m Metrics) CompactRevision() int64 { return int64(m["etcd_debugging_mvcc_compact_revision"]) }

// Started returns when the member's process has started, by its own clock. It is in 1970 if that is unknown.
func (m Metrics) Started() time.Time { return time.UnixMilli(int64(m[startTime] * 1000)) }

// Member returns the ID of the member with these metrics, or 0 if they aren't those of a member.
func (m Metrics) Member() (id member.MemberID) {
	for name := range m {
		if rest, found := strings.CutPrefix(name, `etcd_server_id{server_id="`); found {
			_ = id.UnmarshalText([]byte(strings.TrimSuffix(rest, `"}`)))
		}
	}
	return id
}

// RestartedSince reports whether the member has restarted since it returned the earlier metrics.
func (m Metrics) RestartedSince(earlier Metrics) bool {
	for name, value := range earlier {
		if strings.HasPrefix(name, "etcd_disk_") && strings.Contains(name, "_bucket{") && m[name] < value {
			return true
		}
	}
	// The start time is computed from the time of the boot, which changes by a second if the clock is adjusted.
	return m[startTime]-earlier[startTime] > 1
}

// Since returns by how much each value has grown. That only has a meaning for counters and histograms.
func (m Metrics) Since(earlier Metrics) Metrics {
	grown := Metrics{}
	for name, value := range m {
		grown[name] = value - earlier[name]
	}
	return grown
}

// Total returns the sum of a counter over all its labels.
func (m Metrics) Total(counter string) (total int) {
	for name, value := range m {
		if name == counter || strings.HasPrefix(name, counter+"{") {
			total += int(value)
		}
	}
	return total
}

// Bucket is a part of a histogram.
type Bucket struct {
	UpTo  float64 // +Inf for the last bucket
	Count int     // includes those of the earlier buckets
}

// Buckets returns the buckets of a histogram that has no labels, in ascending order.
func (m Metrics) Buckets(histogram string) (buckets []Bucket) {
	for name, value := range m {
		if rest, found := strings.CutPrefix(name, histogram+`_bucket{le="`); found {
			if upTo, err := strconv.ParseFloat(strings.TrimSuffix(rest, `"}`), 64); err == nil {
				buckets = append(buckets, Bucket{upTo, int(value)})
			}
		}
	}
	slices.SortFunc(buckets, func(a, b Bucket) int { return cmp.Compare(a.UpTo, b.UpTo) })
	return buckets
}

// ProbeTime returns the mean time of a probe of another member, in seconds, or 0 if it is unknown.
// etcd records a moving average every 30 s (server/etcdserver/api/rafthttp/probing_status.go).
func (m Metrics) ProbeTime(to member.MemberID) float64 {
	const name = `etcd_network_peer_round_trip_time_seconds_%s{To="%x"}`
	count := m[fmt.Sprintf(name, "count", uint64(to))]
	if count <= 0 {
		return 0
	}
	return m[fmt.Sprintf(name, "sum", uint64(to))] / count
}
