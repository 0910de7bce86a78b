package discover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// The states of the leader's link to a healthy member.
const (
	LinkUp          = "up"
	LinkDown        = "down"        // the member works as long as it can connect to the leader, but others can't connect to it
	LinkUnconfirmed = "unconfirmed" // no sign of a problem
)

const (
	linksInterval = time.Minute     // between two requests for metrics, which are expensive for the leader
	linksTimeout  = 8 * time.Second // for one reading
	linkSettles   = 5 * time.Second // after a member's start, its link may be in either state; see remote.Metrics.Link
)

// Links knows which members the leader can reach at their peer URLs. It gets the leader's metrics at most
// once a minute, even if that fails. The zero value is ready for concurrent use.
type Links struct {
	mu       sync.Mutex
	last     linkReading
	troubled map[member.MemberID]time.Time // when members were last seen down or starting, since shortly before the last reading
}

// linkReading is the result of one request for the leader's metrics.
type linkReading struct {
	at      time.Time
	leader  MemberStatus
	members []MemberStatus
	metrics remote.Metrics
	err     error
}

// Mark sets PeerLink and PeerLinkReason for the healthy members other than the leader. The rows must be
// a recent result of the inspector.
func (l *Links) Mark(ctx context.Context, inspector *Inspector, rows []MemberStatus) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noteTrouble(rows)
	leader := Members(rows).Leader()
	for n := range rows {
		row := &rows[n]
		if len(rows) == 1 || row == leader || row.Status != member.Healthy {
			continue
		}
		if time.Since(l.last.at) >= linksInterval {
			if why := whyUnreadable(leader, rows); why != "" {
				row.PeerLink, row.PeerLinkReason = LinkUnconfirmed, notConfirmed+why
				continue
			}
			l.read(ctx, inspector, leader, rows)
		}
		row.PeerLink, row.PeerLinkReason = l.judge(row, leader)
	}
}

const notConfirmed = "not confirmed that the leader can reach it: "

func (l *Links) noteTrouble(rows []MemberStatus) {
	if l.troubled == nil {
		l.troubled = map[member.MemberID]time.Time{}
	}
	for _, row := range rows {
		if row.Status != member.Healthy {
			l.troubled[row.ID] = time.Now()
		}
	}
}

// whyUnreadable returns why it is useless to request the leader's metrics, or "".
func whyUnreadable(leader *MemberStatus, rows []MemberStatus) string {
	switch {
	case leader == nil && slices.ContainsFunc(rows, func(r MemberStatus) bool { return r.NeedsUser }):
		return "without a user, the leader is unknown"
	case leader == nil:
		return "the leader is unknown, or can't be reached from here"
	case leader.ID == 0:
		return "the member list is unknown"
	case leader.GRPCOnly:
		return "the leader's client URL serves no /metrics"
	}
	return ""
}

// read replaces the last reading.
func (l *Links) read(ctx context.Context, inspector *Inspector, leader *MemberStatus, rows []MemberStatus) {
	ctx, cancel := context.WithTimeout(ctx, linksTimeout)
	defer cancel()
	maps.DeleteFunc(l.troubled, func(_ member.MemberID, at time.Time) bool { return time.Since(at) > linkSettles })
	l.last = linkReading{at: time.Now(), leader: *leader, members: slices.Clone(rows)}
	l.last.metrics, l.last.err = inspector.impatientDialer(leader.serverName).Metrics(ctx, leader.ID, leader.AnsweredAt)
	if errors.Is(l.last.err, remote.ErrOtherMember) {
		l.last.err = errors.New("another server answered at its URL")
	}

	// A link is also down if the member has stopped since it was inspected.
	var suspects []member.Member
	for _, row := range rows {
		if isUp, _ := l.last.metrics.Link(leader.ID, row.ID); l.last.err == nil && !isUp && row.ID != leader.ID && row.Status == member.Healthy {
			suspects = append(suspects, member.Member{ID: row.ID, Name: row.Name, IsLearner: row.Role == RoleLearner, ClientURLs: []string{row.AnsweredAt}, ServerName: row.serverName})
		}
	}
	l.noteTrouble(inspector.Inspect(ctx, suspects))
}

// judge returns what the last reading says about a healthy member. leader is nil if it is unknown now.
func (l *Links) judge(row, leader *MemberStatus) (link, reason string) {
	last := &l.last
	age := ""
	if since := time.Since(last.at).Truncate(time.Second); since > 0 {
		age = fmt.Sprintf(" (asked %v ago, and at most once a minute)", since)
	}
	then := slices.IndexFunc(last.members, func(r MemberStatus) bool { return r.ID == row.ID })
	_, wasTroubled := l.troubled[row.ID]
	switch isUp, _ := last.metrics.Link(last.leader.ID, row.ID); {
	case last.err != nil:
		reason = fmt.Sprintf("can't read the metrics of %s: %v", last.leader.Name, last.err)
	case leader != nil && leader.ID != last.leader.ID:
		reason = "the leader has changed"
	case row.ID == last.leader.ID:
		return "", ""
	case then < 0 || row.ID == 0:
		reason = "it is new"
	case wasTroubled:
		reason = "it was down or starting"
	case !slices.Equal(row.PeerURLs, last.members[then].PeerURLs):
		reason = "its peer URL has changed"
	case isUp:
		return LinkUp, ""
	default:
		return LinkDown, fmt.Sprintf("the leader can't reach it at %s%s. Open port %s in the firewall, or correct a wrong peer URL: etcdctl member update %s --peer-urls URL",
			strings.Join(row.PeerURLs, ", "), age, portsOf(row.PeerURLs), row.ID)
	}
	return LinkUnconfirmed, notConfirmed + reason + age
}

func portsOf(urls []string) string {
	var ports []string
	for _, raw := range urls {
		if u, err := url.Parse(raw); err == nil && !slices.Contains(ports, u.Port()) {
			ports = append(ports, u.Port())
		}
	}
	return strings.Join(ports, ", ")
}
