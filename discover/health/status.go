package health

import (
	"etcdops/discover/member"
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

// WhyNoLeader begins the reason of a member that knows no leader.
const WhyNoLeader = "it has no leader"
