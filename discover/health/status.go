package health

import (
	"cmp"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// RowsOf returns what a member list says about its members, sorted by name.
func RowsOf(members []member.Member) (rows Rows) {
	for _, m := range members {
		rows = append(rows, newRow(m))
	}
	return rows.sorted()
}

// newRow returns what the member list says about a member.
func newRow(m member.Member) Row {
	row := Row{
		ID: m.ID, Name: m.Name, Status: member.Unknown, Role: RoleVoter, DBSize: DBSizeUnknown,
		PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs, IsElsewhere: m.IsElsewhere,
	}
	row.Used, row.Why = m.Usable()
	if m.IsLearner {
		row.Role = RoleLearner
	}
	switch {
	case !m.Started():
		row.Name, row.Status = noName, member.Unstarted
		row.Reason = "it was added, but has never started"
	case len(m.ClientURLs) == 0: // a member publishes them when it first has a quorum
		row.Status, row.Why, row.Reason = member.Unstarted, member.Unstarted, "it is a founding member, but has never joined"
	}
	return row
}

// noName is shown for a member that has no name yet.
const noName = "unstarted"

// IsOnlyAdded reports whether the member was added to a running cluster, and has never started. The members with
// which a cluster was founded have their names before they start.
func (r *Row) IsOnlyAdded() bool { return r.Status == member.Unstarted && r.Name == noName }

// HasStatus reports whether the member has shown its status, which has the alarms and the position in the log.
func (r *Row) HasStatus() bool { return r.DBSize != DBSizeUnknown && !r.NeedsUser }

// noLeader begins the reason of a member that knows no leader.
const noLeader = "it has no leader"

// fill adds a member's status to the result of its read.
func (r *Row) fill(status *clientv3.StatusResponse) {
	r.Leader, r.LeaderID, r.Version = status.Leader == status.Header.GetMemberId(), member.MemberID(status.Leader), status.Version
	r.DBSize, r.DBInUse, r.DBQuota = status.DbSize, status.DbSizeInUse, status.DbSizeQuota
	r.Revision = status.Header.GetRevision()
	r.RaftTerm, r.RaftIndex, r.RaftAppliedIndex = status.RaftTerm, status.RaftIndex, status.RaftAppliedIndex
	r.Alarms, r.Downgrading = remote.ParseAlarms(status.Errors), status.DowngradeInfo.GetEnabled()
	switch {
	case status.Leader == 0:
		r.Status, r.Serves = member.Unhealthy, false
		r.Problem, r.Reason = NoLeader, noLeader
	case r.Serves && len(status.Errors) > 0:
		r.Status, r.Serves = member.Unhealthy, len(status.Errors) == len(r.Alarms)
		r.Problem, r.Reason = describeErrors(status.Errors)
	}
}

// describeErrors returns the problem in the errors of a status response.
func describeErrors(errors []string) (problem Code, reason string) {
	var reasons []string
	for _, text := range errors {
		switch {
		case strings.Contains(text, remote.AlarmNoSpace):
			problem, text = cmp.Or(problem, Full), "alarm NOSPACE: the database has reached its space quota"
		case strings.Contains(text, remote.AlarmCorrupt):
			problem, text = Corrupt, "alarm CORRUPT: members have different data"
		}
		if text = remote.Excerpt(text); !slices.Contains(reasons, text) { // each member may have raised the alarm
			reasons = append(reasons, text)
		}
	}
	return problem, strings.Join(reasons, "; ")
}
