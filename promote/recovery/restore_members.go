package recovery

import (
	"cmp"
	"slices"

	"etcdops/discover/member"
)

// chooseMembers returns a plan that says which member is restored, and which must stay off. id and stored are from the
// old data, and may be missing.
func chooseMembers(id member.MemberID, stored []member.Member, settings Settings, snapshot *Snapshot) *Plan {
	own := settings.Own
	own.ID = cmp.Or(id, own.ID)
	for _, m := range stored {
		// "member update" only changes the data. But a package starts etcd with the default URL before it has settings.
		if m.ID == own.ID && len(m.PeerURLs) > 0 && (len(own.PeerURLs) == 0 || !hasDefaultURL(m)) {
			own.PeerURLs = m.PeerURLs
		}
	}

	// A snapshot has no cluster ID. Its members only matter if it shares an address with this cluster.
	known := slices.Concat([]member.Member{own}, stored, settings.Members)
	if slices.ContainsFunc(snapshot.Members, func(m member.Member) bool { return hasPeerURL(known, m) && !hasDefaultURL(m) }) {
		known = append(known, snapshot.Members...)
	}
	merged := merge(merge(known)) // the first pass may only give a URL to an ID from the log

	plan := &Plan{Member: merged[0], Snapshot: snapshot}
	plan.Member.Name = cmp.Or(plan.Member.Name, "default")
	plan.Removed = slices.DeleteFunc(merged[1:], func(m member.Member) bool { return len(m.PeerURLs) == 0 || sharePeerURL(m, settings.Own) })
	slices.SortStableFunc(plan.Removed, func(a, b member.Member) int { return cmp.Compare(a.Name, b.Name) })

	if len(stored) > 0 {
		plan.MembersDiffer = !hasAll(stored, snapshot.Members) || !hasAll(snapshot.Members, stored)
	} else { // settings don't have the members that have joined later
		plan.MembersDiffer = !hasAll(snapshot.Members, append(slices.Clone(settings.Members), own))
	}
	return plan
}

// merge returns each member once, with the first value that is known for each field. It leaves out the cluster ID,
// because any etcd at a member's address matters, such as one that was restored too.
func merge(members []member.Member) (merged []member.Member) {
	for _, m := range members {
		n := slices.IndexFunc(merged, func(other member.Member) bool { return sharePeerURL(m, other) || (m.ID != 0 && m.ID == other.ID) })
		if n < 0 {
			n = len(merged)
			merged = append(merged, member.Member{IsLearner: m.IsLearner})
		}
		to := &merged[n]
		to.ID, to.Name = cmp.Or(to.ID, m.ID), cmp.Or(to.Name, m.Name)
		if len(to.PeerURLs) == 0 {
			to.PeerURLs = m.PeerURLs
		}
		if len(to.ClientURLs) == 0 {
			to.ClientURLs = m.ClientURLs
		}
	}
	return merged
}

func hasDefaultURL(m member.Member) bool { return slices.ContainsFunc(m.PeerURLs, member.IsDefaultURL) }

func sharePeerURL(a, b member.Member) bool {
	others := member.PeerURLSet(b.PeerURLs)
	return slices.ContainsFunc(member.PeerURLSet(a.PeerURLs), func(url string) bool { return slices.Contains(others, url) })
}

func hasPeerURL(list []member.Member, m member.Member) bool {
	return slices.ContainsFunc(list, func(other member.Member) bool { return sharePeerURL(m, other) })
}

// hasAll reports whether a list has all wanted members. A log without its database may only have their IDs.
func hasAll(list, wanted []member.Member) bool {
	return !slices.ContainsFunc(wanted, func(m member.Member) bool { return !hasPeerURL(list, m) && !member.HasID(list, m.ID) })
}
