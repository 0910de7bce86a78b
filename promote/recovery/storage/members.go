package storage

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v2store"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"etcdops/discover/member"
)

// memberList has the members by their IDs.
type memberList map[uint64]membership.Member

// readMembers applies the log's changes to the members of the snapshot. The database's list isn't enough: it lacks
// the last changes, and after a restore with etcd 3.4, it is the old cluster's list.
func (d *Data) readMembers() error {
	list, err := d.snapshotMembers()
	if err != nil {
		return err
	}

	d.MaxLearners = list.learners()
	awaited := memberList{} // the members whose removal only the database records as committed
	for n, entry := range d.log.entries {
		if entry.GetType() != raftpb.EntryConfChange {
			continue
		}
		change := new(raftpb.ConfChange)
		if err := proto.Unmarshal(entry.GetData(), change); err != nil {
			return err
		}

		if change.GetType() == raftpb.ConfChangeRemoveNode && entry.GetIndex() > d.Committed() { // that member still votes
			d.log.entries[n] = emptyEntry(entry.GetTerm(), entry.GetIndex())
			continue
		}
		if m, isListed := list[change.GetNodeId()]; isListed && change.GetType() == raftpb.ConfChangeRemoveNode && entry.GetIndex() > d.log.state.GetCommit() {
			awaited[change.GetNodeId()] = m
		}
		if err := list.apply(change, d.db, entry.GetIndex() <= d.db.applied); err != nil {
			return err
		}
		d.MaxLearners = max(d.MaxLearners, list.learners())
	}

	if _, isMember := list[uint64(d.ID)]; isMember && len(list) == 1 { // etcd 3.4 to 3.6 would still wait for their votes
		maps.Copy(list, awaited)
	}

	for _, id := range slices.Sorted(maps.Keys(list)) {
		d.Members = append(d.Members, memberOf(d.ClusterID, id, list[id]))
	}
	slices.SortStableFunc(d.Members, func(a, b member.Member) int { return cmp.Compare(a.Name, b.Name) })
	return nil
}

func memberOf(cluster member.ClusterID, id uint64, m membership.Member) member.Member {
	return member.Member{ClusterID: cluster, ID: member.MemberID(id), Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs, IsLearner: m.IsLearner}
}

func (d *Data) snapshotMembers() (memberList, error) {
	list, store, roles := memberList{}, v2store.New(), d.log.start.GetConfState()
	if len(d.log.v2) > 0 {
		if err := store.Recovery(d.log.v2); err != nil {
			return nil, err
		}
	}
	for _, id := range slices.Concat(roles.GetVoters(), roles.GetLearners()) {
		m, isStored := d.db.members[id]
		if dir, err := store.Get(membership.MemberStoreKey(types.ID(id)), true, false); err == nil && !isStored {
			for _, attributes := range dir.Node.Nodes {
				if err := json.Unmarshal([]byte(*attributes.Value), &m); err != nil {
					return nil, err
				}
			}
		}
		m.IsLearner = slices.Contains(roles.GetLearners(), id)
		list[id] = m
	}
	return list, nil
}

// apply makes a change, unless etcd has rejected it or will. The log also has the rejected changes.
func (l memberList) apply(change *raftpb.ConfChange, db *database, isApplied bool) error {
	id := change.GetNodeId()
	if change.GetType() == raftpb.ConfChangeRemoveNode {
		delete(l, id)
		return nil
	}

	var wanted membership.ConfigChangeContext
	if err := json.Unmarshal(change.GetContext(), &wanted); err != nil {
		return err
	}

	m, isListed := l[id]
	stored, isStored := db.members[id]
	isAddition := !isListed && !wanted.IsPromote && change.GetType() != raftpb.ConfChangeUpdateNode
	willPass := !isApplied && !l.hasPeerURL(wanted.PeerURLs)
	switch {
	case isAddition && isStored:
		m = stored
		m.IsLearner = wanted.IsLearner
	case isAddition && (willPass || slices.Contains(db.removed, types.ID(id).String())):
		m = wanted.Member
	case !isListed:
		return nil
	case wanted.IsPromote:
		m.IsLearner = false
	case change.GetType() == raftpb.ConfChangeUpdateNode && willPass:
		m.PeerURLs = wanted.PeerURLs
	}
	l[id] = m
	return nil
}

func (l memberList) hasPeerURL(urls []string) bool {
	for _, m := range l {
		if slices.ContainsFunc(m.PeerURLs, func(url string) bool { return slices.Contains(urls, url) }) {
			return true
		}
	}
	return false
}

func (l memberList) learners() (count int) {
	for _, m := range l {
		if m.IsLearner {
			count++
		}
	}
	return count
}
