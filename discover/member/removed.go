package member

import (
	"slices"

	"github.com/dustin/go-humanize/english"

	"etcdops/discover/prose"
)

// Removed are voters that have left the member list together, and were a quorum. After a recovery, they don't know
// that they have left, so they can go on as a second cluster with the same ID. Only a restore brings an ID back.
type Removed []Member

// Has reports whether one of them has this ID.
func (r Removed) Has(id MemberID) bool { return HasID(r, id) }

// In returns those of the members that were removed.
func (r Removed) In(members []Member) Removed {
	return slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return !r.Has(m.ID) })
}

// HasID reports whether one of the members has this ID. No member has the ID 0.
func HasID(members []Member, id MemberID) bool {
	return id != 0 && slices.ContainsFunc(members, func(m Member) bool { return m.ID == id })
}

// ByID returns the first member with this ID, or the zero value.
func ByID(members []Member, id MemberID) Member {
	if n := slices.IndexFunc(members, func(m Member) bool { return m.ID == id }); n >= 0 {
		return members[n]
	}
	return Member{}
}

// OnlyRemovedError reports that only removed members answer.
type OnlyRemovedError struct {
	ClusterID ClusterID `json:"cluster_id"`
	Removed   []Member  `json:"removed"`   // all that they list, even if some are silent
	Survivors []Member  `json:"survivors"` // the voters of the last list
}

func (e *OnlyRemovedError) Error() string {
	return "only removed members answer (" + series(e.Removed) + "), and the proxy refuses them"
}

// RecoveryCondition begins the advice to stop removed members. A ban that 1.0.0 has saved may concern the living members,
// and only the operator can tell.
const RecoveryCondition prose.Text = "somebody ran member recover, --force-new-cluster or k3s's --cluster-reset"

// Hint says what to do. flags select the proxy, and are "" or begin with a space.
func (e *OnlyRemovedError) Hint(flags string) prose.Text {
	return prose.F("if %s, stop etcd on %s, which gives up any writes that only they have, and start it on %s; "+
		"if nobody did, or if the recovered data is lost, follow the members that answer, which lack all writes since a recovery: `etcdops proxy accept-cluster %s%s`",
		RecoveryCondition, series(e.Removed), series(e.Survivors), e.ClusterID, flags)
}

func series(members []Member) string {
	var names []string
	for _, m := range members {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	return english.WordSeries(names, "and")
}
