package discover

import (
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/discover/member"
)

// The roles of a member.
const (
	RoleVoter   = "voter"
	RoleLearner = "learner"
)

// DBSizeUnknown is the DBSize of a member whose status is unknown.
const DBSizeUnknown = -1

// MemberStatus is a row of the members table.
type MemberStatus struct {
	ID        member.MemberID `json:"id"`
	Name      string          `json:"name"`      // "unstarted" if it has none
	Status    string          `json:"status"`    // [member.Healthy], …
	Leader    bool            `json:"leader"`    // according to the member itself
	Role      string          `json:"role"`      // RoleVoter or RoleLearner
	Version   string          `json:"version"`   // "" = unknown
	DBSize    int64           `json:"db_size"`   // bytes allocated, or DBSizeUnknown
	DBInUse   int64           `json:"db_in_use"` // bytes that a defragmentation would leave; 0 = unknown
	DBQuota   int64           `json:"db_quota"`  // bytes; 0 = unknown, as with etcd before 3.6
	RaftTerm  uint64          `json:"raft_term"`
	RaftIndex uint64          `json:"raft_index"` // of the last committed entry

	RaftAppliedIndex uint64 `json:"raft_applied_index"` // of the last entry that the member has applied; 0 = unknown, as with etcd before 3.4
	Revision         int64  `json:"revision"`           // of its data; 0 = unknown

	PeerURLs   Array[string] `json:"peer_urls"`
	ClientURLs Array[string] `json:"client_urls"`

	// Alarms are the cluster's active alarms, as reported by this member. Each has a kind and the ID
	// of the member that raised it, such as "NOSPACE 8e9e05c52164694d".
	Alarms Array[string] `json:"alarms"`

	Used      bool   `json:"used"`           // whether the proxy sends requests to it
	Why       string `json:"why"`            // why the proxy doesn't
	Reason    string `json:"reason"`         // why the member isn't healthy, or why fields are unknown
	Skew      string `json:"skew,omitempty"` // names a member whose version differs by more than one minor version
	NeedsUser bool   `json:"needs_user"`     // fields are unknown, because auth is enabled and there is no user, or a wrong one

	Problem Problem    `json:"problem,omitempty"` // only DataDiffers leaves a member healthy
	Since   *time.Time `json:"since,omitempty"`   // when it stopped being healthy, if the running proxy saw that

	Auth        bool               `json:"auth,omitempty"`                 // it has refused a request without a user
	ClockOffset int64              `json:"clock_offset_seconds,omitempty"` // how far its clock is ahead, if that is certainly more than a second
	Certificate *MemberCertificate `json:"certificate,omitempty"`          // nil without TLS

	AnsweredAt string `json:"answered_at,omitempty"` // a client URL; "" if there was no answer
	Fallback   string `json:"fallback,omitempty"`    // the URL at which it answered, if not at its own; see member.List.Fallbacks
	GRPCOnly   bool   `json:"grpc_only,omitempty"`   // it serves no HTTP at its client URL

	// PeerLink is LinkUp, LinkDown or LinkUnconfirmed: see Links. It is "" for the leader, and for
	// members that aren't healthy.
	PeerLink       string `json:"peer_link,omitempty"`
	PeerLinkReason string `json:"peer_link_reason,omitempty"` // why it isn't LinkUp

	OtherClusterID member.ClusterID `json:"other_cluster_id,omitempty"` // the other cluster that answers at its client URL, if any

	limit         string // see member.Health.Limit
	answeredBy    member.MemberID
	serverName    string // for the certificate at AnsweredAt
	laterRevision int64  // from a response after the status; 0 = unknown
}

// MemberCertificate is the certificate at a member's client URL.
type MemberCertificate struct {
	NotAfter  time.Time `json:"not_after"`
	OtherName bool      `json:"other_name,omitempty"` // it isn't valid for the URL's host, but for a name in our settings
}

// EndsSoon reports whether the certificate expires within 30 days. c may be nil.
func (c *MemberCertificate) EndsSoon() bool {
	return c != nil && time.Until(c.NotAfter) < 30*24*time.Hour
}

func newMemberStatus(m member.Member) MemberStatus {
	row := MemberStatus{
		ID: m.ID, Name: m.Name, Status: member.Unknown, Role: RoleVoter, DBSize: DBSizeUnknown,
		PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs,
	}
	row.Used, row.Why = m.Usable()
	if m.IsLearner {
		row.Role = RoleLearner
	}
	switch {
	case !m.Started():
		row.Name, row.Status = "unstarted", member.Unstarted
		row.Reason = "it was added, but has never started"
	case len(m.ClientURLs) == 0:
		row.Reason = "it advertises no client URL to ask"
	}
	return row
}

func (s *MemberStatus) fill(status *clientv3.StatusResponse) {
	s.Leader, s.Version = status.Leader == status.Header.GetMemberId(), status.Version
	s.DBSize, s.DBInUse, s.DBQuota, s.Revision = status.DbSize, status.DbSizeInUse, status.DbSizeQuota, status.Header.GetRevision()
	s.RaftTerm, s.RaftIndex, s.RaftAppliedIndex = status.RaftTerm, status.RaftIndex, status.RaftAppliedIndex
	s.Alarms = alarms(status.Errors)
}

// markSkew sets Skew for members whose versions are more than one minor version apart, because etcd
// must be upgraded one minor version at a time (https://etcd.io/docs/v3.6/upgrades/).
func markSkew(rows []MemberStatus) {
	for i := range rows {
		worst, own := 1, MinorOf(rows[i].Version)
		for _, other := range rows {
			theirs := MinorOf(other.Version)
			if distance := max(own-theirs, theirs-own); own > 0 && theirs > 0 && distance > worst {
				worst = distance
				rows[i].Skew = fmt.Sprintf("version %s, but %s has %s: members may only be one minor version apart", rows[i].Version, other.Name, other.Version)
			}
		}
	}
}

// noLeader begins the reason of a member that knows no leader.
const noLeader = "it has no leader"

// explainNoLeader says why a member has no leader if others have one. Otherwise, Health says why.
func explainNoLeader(rows []MemberStatus) {
	if Health(rows).Healthy == 0 {
		return
	}
	for i := range rows {
		if rows[i].Problem == NoLeader {
			rows[i].Reason = noLeader + ", but others have one: it has just started, or can't reach their peer URLs"
		}
	}
}

// MinorOf returns a number for the major and minor version, or 0 if it is unknown.
func MinorOf(version string) int {
	var major, minor int
	if n, _ := fmt.Sscanf(version, "%d.%d", &major, &minor); n < 2 {
		return 0
	}
	return major*1000 + minor
}
