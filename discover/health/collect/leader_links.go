package collect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

const (
	metricsInterval = time.Minute // the time between two requests for metrics, which are expensive for the leader
	// linkSettles is how long after a member's start its link may be in either state; see remote.Metrics.Link.
	linkSettles = 5 * time.Second
)

// leaderLinks knows which members the leader can reach at their peer URLs. It gets the leader's metrics at most
// once a minute, even if that fails. The zero value is ready for concurrent use.
type leaderLinks struct {
	mu            sync.Mutex
	last          leaderReading
	lastUnhealthy map[member.MemberID]time.Time // when members were last seen down or starting, since shortly before the last reading
}

// leaderReading is the result of one request for the leader's metrics.
type leaderReading struct {
	at       time.Time
	leader   health.Row // the leader's row, with its links and its quota
	members  health.Rows
	err      error
	isTested bool // heartbeats were counted
}

// mark sets PeerLink and PeerLinkReason for the serving members other than the leader.
func (l *leaderLinks) mark(ctx context.Context, inspector *Inspector, rows health.Rows) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recordUnhealthy(rows)
	leader := rows.Leader()
	for n := range rows {
		row := &rows[n]
		if len(rows) == 1 || row == leader || !row.Serves {
			continue
		}
		if time.Since(l.last.at) >= metricsInterval {
			if why := whyUnreadable(leader, rows, ""); why != "" {
				setPeerLink(row, health.LinkUnconfirmed, why)
				continue
			}
			l.read(ctx, inspector, leader, rows)
		}
		l.apply(row, leader)
	}

	// Only the metrics have the quota of an older etcd. It is valid until that member restarts.
	if was := rows.ByID(l.last.leader.ID); was != nil && was.Serves && l.lastUnhealthy[was.ID].IsZero() {
		was.DBQuota = cmp.Or(was.DBQuota, l.last.leader.DBQuota)
	}
}

// remember replaces the last reading with a deeper one. leader may be nil.
func (l *leaderLinks) remember(leader *health.Row, rows health.Rows, isTested bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if leader != nil && len(leader.Links) > 0 {
		l.last, l.lastUnhealthy = leaderReading{at: time.Now(), leader: *leader, members: slices.Clone(rows), isTested: isTested}, nil
	}
	l.recordUnhealthy(rows)
}

func (l *leaderLinks) recordUnhealthy(rows health.Rows) {
	if l.lastUnhealthy == nil {
		l.lastUnhealthy = map[member.MemberID]time.Time{}
	}
	for _, row := range rows {
		if !row.Serves {
			l.lastUnhealthy[row.ID] = time.Now()
		}
	}
}

// whyUnreadable returns why it is useless to request the leader's metrics. If it knows no reason, it returns the
// argument otherwise.
func whyUnreadable(leader *health.Row, rows health.Rows, otherwise string) string {
	switch {
	case leader == nil && slices.ContainsFunc(rows, func(r health.Row) bool { return r.NeedsUser }):
		return "without a user, the leader is unknown"
	case leader == nil:
		return "the leader is unknown, or can't be reached from here"
	case leader.ID == 0:
		return "the member list is unknown"
	case leader.GRPCOnly:
		return "the leader's client URL serves no /metrics"
	}
	return otherwise
}

// read replaces the last reading.
func (l *leaderLinks) read(ctx context.Context, inspector *Inspector, leader *health.Row, rows health.Rows) {
	ctx, cancel := context.WithTimeout(ctx, readingTimeout)
	defer cancel()

	maps.DeleteFunc(l.lastUnhealthy, func(_ member.MemberID, at time.Time) bool { return time.Since(at) > linkSettles })
	r := inspector.readMetricsOf(ctx, leader)
	l.last = leaderReading{at: r.asked, leader: *leader, members: slices.Clone(rows), err: r.err}
	if errors.Is(r.err, remote.ErrOtherMember) {
		l.last.err = errors.New("another server answered at its URL")
	}
	if r.err != nil {
		return
	}

	l.last.leader.Links, l.last.leader.DBQuota = reportedLinks(leader, rows, r.Metrics), r.Quota()

	// A link is also down if the member has stopped since it was inspected.
	var suspects []member.Member
	for _, row := range rows.Serving() {
		if l.last.leader.LinkTo(row.ID) == health.LinkDown {
			suspects = append(suspects, member.Member{ID: row.ID, Name: row.Name, IsLearner: row.Role == health.RoleLearner, ClientURLs: []string{row.AnsweredAt}, ServerName: row.ServerName})
		}
	}
	l.recordUnhealthy(inspector.Inspect(ctx, suspects))
}

// apply sets what the last reading says about a serving member. leader is nil if it is unknown now.
func (l *leaderLinks) apply(row, leader *health.Row) {
	last := &l.last
	age := ""
	if since := time.Since(last.at).Truncate(time.Second); since > 0 {
		age = fmt.Sprintf(" (asked %v ago, and at most once a minute)", since)
	}

	isSameLeader := leader == nil || leader.ID == last.leader.ID
	if row.ID == last.leader.ID && isSameLeader && last.err == nil { // it probably still leads, and has no link to itself
		return
	}
	if reason := l.whyStale(row, isSameLeader); reason != "" {
		setPeerLink(row, health.LinkUnconfirmed, reason+age)
		return
	}

	// etcd may be wrong about a lost link, unless heartbeats or a wrong scheme have confirmed that.
	state := last.leader.LinkTo(row.ID)
	if state == health.LinkDown && !last.isTested && !last.members.ByID(row.ID).PeerNoTLS {
		row.PeerLink, row.PeerLinkUntested = health.LinkDown, true
		row.PeerLinkReason = prose.F("etcd reports that the leader has lost its link to %s%s", strings.Join(row.PeerURLs, ", "), age)
		return
	}
	setPeerLink(row, state, age)
}

// whyStale returns why the last reading doesn't hold for a member, or "".
func (l *leaderLinks) whyStale(row *health.Row, isSameLeader bool) string {
	last := &l.last
	then, state := last.members.ByID(row.ID), last.leader.LinkTo(row.ID)
	switch {
	case last.err != nil:
		return fmt.Sprintf("can't read the metrics of %s: %v", last.leader.Name, last.err)
	case !isSameLeader:
		return "the leader has changed"
	case then == nil:
		return "it is new"
	case !l.lastUnhealthy[row.ID].IsZero(), state == health.LinkUnconfirmed, state == health.LinkSilent, state == "":
		return "it was down or starting"
	case !slices.Equal(row.PeerURLs, then.PeerURLs):
		return "its peer URL has changed"
	}
	return ""
}

// setPeerLink sets the state of the leader's link to the member. detail is the age of the reading, or why the link
// is unconfirmed.
func setPeerLink(r *health.Row, state, detail string) {
	switch state {
	case health.LinkUp:
		r.PeerLink, r.PeerLinkReason = health.LinkUp, ""
	case health.LinkDown:
		r.PeerLink = health.LinkDown
		r.PeerLinkReason = prose.F("the leader can't reach it at %s%s", strings.Join(r.PeerURLs, ", "), detail)
	default:
		r.PeerLink, r.PeerLinkReason = health.LinkUnconfirmed, prose.F("not confirmed that the leader can reach it: %s", cmp.Or(detail, "one of them has just started, or heartbeats are missing"))
	}
}
