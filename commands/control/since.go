package control

import (
	"slices"
	"sync"
	"time"

	"etcdops/discover"
	"etcdops/discover/member"
	"etcdops/proxy"
)

// timeline knows since when the cluster's problems have lasted. It combines the results of the
// "members" requests, called polls here, with what the proxy has seen between them. The zero value
// is ready for concurrent use.
type timeline struct {
	mu      sync.Mutex
	members map[memberKey]memberEvidence
	quorum  proxy.Evidence // whether any member can serve
	alarms  proxy.Evidence // whether the cluster is free of alarms
}

// memberKey includes the name, because the ID is 0 if the member list is unknown.
type memberKey struct {
	id   member.MemberID
	name string
}

type memberEvidence struct {
	serves proxy.Evidence // apart from alarms
	link   proxy.Evidence // whether the leader can reach it
}

// mark records a poll that began at that time, and sets the times in its report. seen is empty if no proxy is running.
func (t *timeline) mark(report *Members, began time.Time, seen proxy.ClusterEvidence) {
	t.mu.Lock()
	defer t.mu.Unlock()
	rows := report.Members
	hasAlarm := slices.ContainsFunc(rows, func(m discover.MemberStatus) bool { return len(m.Alarms) > 0 })
	hasLeader := slices.ContainsFunc(rows, func(m discover.MemberStatus) bool { return m.Leader })
	showsAlarms := slices.ContainsFunc(rows, func(m discover.MemberStatus) bool {
		return m.Status == member.Healthy && m.DBSize != discover.DBSizeUnknown
	})
	if hasAlarm || showsAlarms {
		t.alarms = afterPoll(t.alarms, !hasAlarm, began, seen.Space)
	} else {
		t.alarms = extend(t.alarms, seen.Space)
	}
	if seen.Space.LastBad.After(t.alarms.Good) {
		report.RefusedAsFull = &seen.Space.LastBad
	}

	hasQuorum, members := false, map[memberKey]memberEvidence{}
	for i := range rows {
		row, key := &rows[i], memberKey{rows[i].ID, rows[i].Name}
		m := t.members[key]
		serves := row.Status == member.Healthy || len(row.Alarms) > 0 && hasLeader // with an alarm, it wasn't asked to read
		hasQuorum = hasQuorum || serves && row.Role == discover.RoleVoter
		m.serves = afterPoll(m.serves, serves, began, seen.Members[row.ID])
		switch {
		case row.Status != member.Healthy:
			m.link = proxy.Evidence{}
		case row.PeerLink != discover.LinkUnconfirmed:
			m.link = afterPoll(m.link, row.PeerLink != discover.LinkDown, began, proxy.Evidence{})
		}
		switch members[key] = m; {
		case !serves:
			row.Since = m.serves.Since()
		case len(row.Alarms) > 0:
			row.Since = t.alarms.Since()
		case row.PeerLink == discover.LinkDown:
			row.Since = m.link.Since()
		}
	}
	t.members, t.quorum = members, afterPoll(t.quorum, hasQuorum, began, seen.Quorum)

	switch {
	case hasAlarm, hasQuorum && report.RefusedAsFull != nil: // a cluster can't raise an alarm after it has lost its quorum
		report.WritesFailSince = t.alarms.Since()
	case !hasQuorum:
		report.WritesFailSince = t.quorum.Since()
	}
}

// afterPoll adds the result of a poll, and what the proxy has seen, to the evidence for a state.
func afterPoll(old proxy.Evidence, isGood bool, began time.Time, seen proxy.Evidence) proxy.Evidence {
	if isGood {
		return old.Merge(proxy.Evidence{Good: began})
	}
	if !seen.IsBad() && seen.Good.After(began) { // the proxy disagrees; otherwise each poll would be a new beginning
		seen = proxy.Evidence{}
	}
	return extend(old, seen.Merge(proxy.Evidence{FirstBad: began, LastBad: began}))
}

// extend merges the evidence, but keeps the beginning of a bad state that hasn't ended, so that it never changes.
func extend(old, more proxy.Evidence) proxy.Evidence {
	merged := old.Merge(more)
	if old.IsBad() && merged.Good.Before(old.FirstBad) {
		merged.Good, merged.FirstBad = old.Good, old.FirstBad
	}
	return merged
}
