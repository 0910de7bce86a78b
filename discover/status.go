package discover

import (
	"cmp"
	"fmt"
	"strings"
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
	Name      string          `json:"name"`     // "unstarted" if it has none
	Status    string          `json:"status"`   // [member.Healthy], …
	Leader    bool            `json:"leader"`   // according to the member itself
	Role      string          `json:"role"`     // RoleVoter or RoleLearner
	Version   string          `json:"version"`  // "" = unknown
	DBSize    int64           `json:"db_size"`  // bytes allocated, or DBSizeUnknown
	DBQuota   int64           `json:"db_quota"` // bytes; 0 = unknown, as with etcd before 3.6
	RaftTerm  uint64          `json:"raft_term"`
	RaftIndex uint64          `json:"raft_index"` // of the last committed entry

	RaftAppliedIndex uint64 `json:"raft_applied_index"` // of the last entry that the member has applied; 0 = unknown, as with etcd before 3.4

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

	Since *time.Time `json:"since,omitempty"` // when it stopped being healthy, if the running proxy saw that

	Fallback string `json:"fallback,omitempty"`  // the URL at which it answered, if not at its own; see member.List.Fallbacks
	GRPCOnly bool   `json:"grpc_only,omitempty"` // it serves no HTTP at its client URL

	// PeerLink is LinkUp, LinkDown or LinkUnconfirmed: see Links. It is "" for the leader, and for
	// members that aren't healthy.
	PeerLink       string `json:"peer_link,omitempty"`
	PeerLinkReason string `json:"peer_link_reason,omitempty"` // why it isn't LinkUp

	OtherClusterID member.ClusterID `json:"other_cluster_id,omitempty"` // the other cluster that answers at its client URL, if any

	limit      string // see member.Health.Limit
	answeredBy member.MemberID
	answeredAt string // a client URL; "" if there was no answer
	serverName string // for the certificate at answeredAt
}

// AnsweredAt returns the client URL at which the member has answered, or "".
func (s *MemberStatus) AnsweredAt() string { return s.answeredAt }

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
	s.DBSize, s.DBQuota = status.DbSize, status.DbSizeQuota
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

// explainNoLeader says why members have no leader, as far as the other members' answers show it.
func explainNoLeader(rows []MemberStatus) {
	h := Health(rows)
	needed, why := h.Voters/2+1, ""
	switch {
	case h.Healthy > 0:
		why = ", but others have one: it has just started, or can't reach their peer URLs"
	case h.Answering < needed:
		why = fmt.Sprintf(": electing one takes %d of the %d members, but only %d can be reached from here", needed, h.Voters, h.Answering)
	default:
		why = ", although enough members are running: if an election doesn't end that within seconds, check their peer URLs"
	}
	for i := range rows {
		if strings.HasPrefix(rows[i].Reason, noLeader) {
			rows[i].Reason = noLeader + why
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

// nearlyFull is the percentage of the quota at which Health warns about the size of a database.
const nearlyFull = 80

// Health counts the voters by status, and reports alarms and warnings of all members.
func Health(members []MemberStatus) member.Health {
	var h member.Health
	for _, m := range members {
		if m.Role == RoleVoter {
			h.Add(m.Status)
			switch m.PeerLink {
			case LinkDown:
				h.CutOff++
			case LinkUnconfirmed:
				h.Unconfirmed++
			}
		}
		h.Limit = cmp.Or(h.Limit, m.limit)
		alarms := strings.Join(m.Alarms, " ")
		switch {
		case strings.Contains(alarms, "CORRUPT"):
			h.Alarm = "Requests fail: members have different data (alarm CORRUPT)."
		case strings.Contains(alarms, "NOSPACE") && h.Alarm == "":
			h.Alarm = "Writes fail: the database is full (alarm NOSPACE)."
		case m.NeedsUser:
			h.Warning = "Alarms are unknown, because auth is enabled."
		case m.DBQuota > 0 && m.DBSize*100/m.DBQuota >= nearlyFull:
			h.Warning = fmt.Sprintf("The database of %s is %d%% full; writes stop at 100%%.", m.Name, m.DBSize*100/m.DBQuota)
		}
	}
	if h.Alarm != "" {
		h.Warning = ""
	}
	return h
}
