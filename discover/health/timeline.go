package health

import (
	"slices"
	"sync"
	"time"

	"etcdops/discover/member"
)

// Timeline knows since when the cluster's problems have lasted. It combines the results of the
// collector, called polls here, with what the proxy has seen between them. The zero value
// is ready for concurrent use.
type Timeline struct {
	mu      sync.Mutex
	members map[memberKey]memberHistory
	quorum  member.History // whether any member can serve
	alarms  member.History // whether the cluster is free of alarms
}

// memberKey includes the name, because the ID is 0 if the member list is unknown.
type memberKey struct {
	id   member.MemberID
	name string
}

type memberHistory struct {
	serves member.History // apart from alarms
	link   member.History // whether the leader can reach it
}

// Mark records a poll that began at that time, and sets the times in its evidence. seen is empty if no proxy is running.
func (t *Timeline) Mark(e *Evidence, began time.Time, seen member.ClusterHistory) {
	t.mu.Lock()
	defer t.mu.Unlock()
	rows := e.Members
	hasAlarm := Judge(Evidence{Members: rows}).HasAlarm()
	hasQuorum := len(rows.Voters().Serving()) > 0

	t.recordAlarms(rows, hasAlarm, began, seen.Space.Merge(e.Alarm.history()))
	if e.Alarm != nil && !t.alarms.IsBad() { // a later write or status has shown that the alarm is over
		e.Alarm.Kind = ""
	}
	t.markMembers(rows, began, seen.Members)
	t.quorum = afterPoll(t.quorum, hasQuorum, began, seen.Quorum)

	// A write that was refused as "full" shows an alarm, even if auth hides it.
	if seen.Space.LastBad.After(t.alarms.Good) {
		e.RefusedAsFull = &seen.Space.LastBad
	}
	hasHiddenAlarm := hasQuorum && (e.RefusedAsFull != nil || e.Alarm.history().IsBad())

	// If there is both an alarm and no quorum, the alarm came first, because raising one needs a quorum.
	switch {
	case hasAlarm, hasHiddenAlarm:
		e.WritesFailSince = t.alarms.Since()
	case !hasQuorum:
		e.WritesFailSince = t.quorum.Since()
	}
}

// recordAlarms updates the history of the alarms.
func (t *Timeline) recordAlarms(rows Rows, hasAlarm bool, began time.Time, seen member.History) {
	hasStatus := func(m Row) bool { return m.Status == member.Healthy && m.HasStatus() }
	if !hasAlarm && !slices.ContainsFunc(rows, hasStatus) { // the poll says nothing about alarms, as with auth
		t.alarms = extend(t.alarms, seen)
		return
	}
	t.alarms = afterPoll(t.alarms, !hasAlarm, began, seen)
}

// markMembers updates the histories of the members, forgets those that have left, and sets Since in the rows.
func (t *Timeline) markMembers(rows Rows, began time.Time, seen map[member.MemberID]member.History) {
	members := map[memberKey]memberHistory{}
	for i := range rows {
		row := &rows[i]
		key := memberKey{row.ID, row.Name}

		m := t.members[key]
		m.serves = afterPoll(m.serves, row.Serves, began, seen[row.ID])
		switch {
		case row.Status != member.Healthy:
			m.link = member.History{}
		case row.PeerLink != LinkUnconfirmed:
			m.link = afterPoll(m.link, row.PeerLink != LinkDown, began, member.History{})
		}
		members[key] = m

		switch {
		case !row.Serves:
			row.Since = m.serves.Since()
		case len(row.Alarms) > 0:
			row.Since = t.alarms.Since()
		case row.PeerLink == LinkDown:
			row.Since = m.link.Since()
		}
	}
	t.members = members
}

// afterPoll adds the result of a poll, and what the proxy has seen, to the evidence for a state.
func afterPoll(old member.History, isGood bool, began time.Time, seen member.History) member.History {
	if isGood {
		return old.Merge(member.History{Good: began})
	}

	// The poll has failed. If the proxy has succeeded since the poll began, leave out what it has seen: its success would
	// end the bad state, so that the problem would seem to begin again with each poll.
	if !seen.IsBad() && seen.Good.After(began) {
		seen = member.History{}
	}
	return extend(old, seen.Merge(member.History{FirstBad: began, LastBad: began}))
}

// extend merges the evidence. While a bad state lasts, the time that was shown as its beginning never changes.
func extend(old, more member.History) member.History {
	merged := old.Merge(more)
	isSameBadState := old.IsBad() && merged.Good.Before(old.FirstBad) // nothing good has been seen since it began
	if isSameBadState {
		// Older evidence may arrive late. History.Since depends on both times, so both are kept.
		merged.Good, merged.FirstBad = old.Good, old.FirstBad
	}
	return merged
}

// history returns what a reading, which may be nil, says about whether the cluster is free of alarms.
func (r *AlarmReading) history() member.History {
	switch {
	case r == nil:
		return member.History{}
	case r.Kind == "":
		return member.History{Good: r.At}
	}
	return member.History{FirstBad: r.At, LastBad: r.At}
}
