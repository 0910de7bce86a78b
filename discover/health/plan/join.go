package plan

import (
	"slices"

	"etcdops/discover/health"
	"etcdops/discover/member"
)

// This file decides who may start with an empty data directory under an entry that a cluster already has. The entry
// must be known never to have started, because etcd panics if the leader remembers data that the member has lost.

// ListToJoin returns the member list with which the cluster's unstarted members can join it. It returns nil if that
// list may be outdated, because they may have started since. Members that were only added have no names.
func ListToJoin(v *health.Verdict) (list []member.Member) {
	if v.Evidence().OldList || v.Evidence().ListUnconfirmed {
		return nil
	}
	for _, m := range v.Members {
		if m.IsOnlyAdded() {
			m.Name = ""
		}
		list = append(list, member.Member{Name: m.Name, PeerURLs: m.PeerURLs})
	}
	return list
}

// OtherListToJoin is like ListToJoin, for members that were started as a cluster of their own. The right cluster
// answers at the peer ports of others. It returns nil unless each of those lists all joining members as unstarted.
func OtherListToJoin(joining, others health.Rows) (list []member.Member) {
	for _, other := range others {
		list = slices.Clone(other.OtherMembers)
		for _, m := range joining {
			n := slices.IndexFunc(list, func(entry member.Member) bool { return member.SamePeerURLs(entry.PeerURLs, m.PeerURLs) })
			if n < 0 || len(list[n].ClientURLs) > 0 || other.OtherClusterID != others[0].OtherClusterID {
				return nil
			}
			list[n].Name = m.Name
		}
	}
	return list
}
