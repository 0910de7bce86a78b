// Package collect asks the members of a cluster, and returns the evidence that health.Judge needs.
//
// Call [Collector.Collect]. [Inspector.Inspect] is its first step, and is enough for a caller that only needs each
// member's status.
//
// inspector.go asks a member at its client URLs, peer_port.go at its peer port, and differ.go asks again if the answers
// contradict each other. links.go, heartbeats.go and leader_links.go find the links between the members in their
// metrics. alarms.go reads the alarms that auth hides, or else the sizes of the files.
package collect

import (
	"context"
	"slices"
	"sync"
	"time"

	"etcdops/discover/dial"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// linksMaxAge is how long DepthLinks may reuse the links and peer certificates.
const linksMaxAge = 5 * time.Second

// Collector collects evidence. It remembers its last readings, so that frequent commands cost the members
// little. The zero value is ready for concurrent use.
type Collector struct {
	leaderLinks leaderLinks
	sizes       sizeReadings

	mu     sync.Mutex
	readAt time.Time // when the reading in last began
	last   health.Rows
}

// Collect asks the members of a list. It needs no quorum.
func (c *Collector) Collect(ctx context.Context, i *Inspector, list member.List, depth health.Depth) health.Evidence {
	e := health.Evidence{Depth: depth, Halves: list.Others, ListUnconfirmed: list.IsHidden, Silent: list.Silent, IsChosen: list.IsChosen, StrayOf: list.StrayOf, OnlyTLS: i.OnlyTLS, Members: i.inspectList(ctx, list, depth)}
	if len(list.Earlier) > 0 {
		e.Earlier = list.Earlier[0]
	}
	if i.ThroughProxy {
		e.Limit = limitOf(e.Members)
	}

	needsHeartbeats := false
	switch {
	case e.Limit != health.NoLimit: // only the proxy can be asked, so there are no links to read
	case depth == health.DepthNear, depth == health.DepthAnswers: // an endpoint is chosen without them
	case depth == health.DepthHeartbeats, depth >= health.DepthLinks && c.knowsHiddenLoss():
		needsHeartbeats = true
	case depth == health.DepthFreshLinks:
		c.read(ctx, i, e.Members, false)
		needsHeartbeats = hasReportedLoss(e.Members)
	case depth == health.DepthLinks:
		c.readCached(ctx, i, e.Members)
		needsHeartbeats = hasReportedLoss(e.Members)
	default:
		e.Depth = health.DepthStatus
		c.leaderLinks.mark(ctx, i, e.Members)
	}
	if needsHeartbeats {
		e.Depth, e.Members = health.DepthHeartbeats, c.readHeartbeats(ctx, i, list, e.Members)
	}

	for n, m := range e.Members {
		if list.IsInOtherHalf(m.AnsweredAt) {
			e.Members[n].Used, e.Members[n].Why = false, member.WhyOtherHalf
		}
	}
	e.At = time.Now()
	return e
}

// AddForeign adds other clusters to the evidence. A cluster with our ID only counts if it serves beside our member, as
// another half. This finds a founding member that has lost its data, while auth hides the other members' list.
func (i *Inspector) AddForeign(ctx context.Context, e *health.Evidence, ours member.ClusterID, others []member.Foreign) {
	for _, other := range others {
		switch {
		case other.ClusterID != ours:
			e.Foreign = append(e.Foreign, other)
		case len(e.Halves) == 0 && len(e.Members.Serving()) > 0:
			half := []member.Member{{ClusterID: other.ClusterID, Name: other.URL, ClientURLs: []string{other.URL}}}
			if row := i.Inspect(ctx, half)[0]; row.Serves && row.Role == health.RoleVoter && e.Members.ByID(row.AnsweredBy) == nil {
				e.Halves = []member.Half{{Members: half, AskedAt: half[0].ClientURLs, Answers: true}}
			}
		}
	}
}

// knowsHiddenLoss reports whether the links that etcd reports would contradict the last reading.
func (c *Collector) knowsHiddenLoss() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.last, func(m health.Row) bool { return m.HidesLoss })
}

// hasReportedLoss reports whether etcd reports a link as down that the verdict depends on, and heartbeats haven't
// disproved that. These are the links between serving voters, and those to a serving learner that the leader
// isn't known to reach.
func hasReportedLoss(rs health.Rows) bool {
	serving := rs.Serving()
	for _, from := range serving.Voters() {
		for _, id := range from.ReportedDown {
			to := serving.ByID(id)
			if to == nil || from.LinkTo(id) == health.LinkUp {
				continue
			}
			isLearnerWithLeader := to.Role != health.RoleVoter && to.PeerLink == health.LinkUp // it needs no other link
			if !isLearnerWithLeader {
				return true
			}
		}
	}
	return false
}

// readCached adds the last reading to the rows. It takes a new reading if the last is old, or a member has changed
// since.
func (c *Collector) readCached(ctx context.Context, i *Inspector, rows health.Rows) {
	c.mu.Lock()
	readAt, last := c.readAt, c.last
	c.mu.Unlock()
	if time.Since(readAt) >= linksMaxAge || !slices.EqualFunc(rows, last, sameState) {
		c.read(ctx, i, rows, false)
		return
	}

	for n, was := range last {
		rows[n].Observation, rows[n].DBQuota = was.Observation, was.DBQuota
		if rows[n].NeedsUser && was.NeedsUser { // the sizes are from the metrics
			rows[n].DBSize, rows[n].DBInUse = was.DBSize, was.DBInUse
		}
	}
}

// readHeartbeats returns the rows with links that were confirmed by heartbeats. That takes seconds, so it then asks the
// members again, and starts over if a member has changed.
func (c *Collector) readHeartbeats(ctx context.Context, i *Inspector, list member.List, rows health.Rows) health.Rows {
	for range 2 {
		c.read(ctx, i, rows, true)
		if len(rows.Serving()) < 2 {
			return rows
		}
		now := i.inspectList(ctx, list, health.DepthHeartbeats)
		if slices.EqualFunc(rows, now, sameState) {
			return rows
		}
		rows = now
	}

	// The members keep changing. Give up, and report their links as unconfirmed.
	c.read(ctx, i, rows, false)
	for n := range rows {
		if len(rows[n].Links) > 0 {
			rows[n].Links = unconfirmedLinks(&rows[n], rows)
		}
	}
	return rows
}

// read adds new links and peer certificates to the rows.
func (c *Collector) read(ctx context.Context, i *Inspector, rows health.Rows, forHeartbeats bool) {
	began, asked := time.Now(), slices.Clone(rows)
	i.readPeerCertificates(ctx, rows)
	leader := i.readLinks(ctx, rows, forHeartbeats, c.knowsHiddenLoss())
	i.findPeerTLS(ctx, rows)
	if ctx.Err() != nil {
		return
	}

	c.leaderLinks.remember(leader, rows, forHeartbeats)
	c.mu.Lock()
	defer c.mu.Unlock()
	// With auth, readLinks may have found a split, and has then changed LeaderID. An Observation doesn't have that field,
	// so such a reading can't be reused.
	if slices.EqualFunc(rows, asked, sameState) {
		c.readAt, c.last = began, slices.Clone(rows)
	}
}

// sameState reports whether a member has given the same answers, apart from its progress.
func sameState(a, b health.Row) bool {
	sameHealth := a.Status == b.Status && a.Serves == b.Serves && a.Problem == b.Problem
	if !(health.Rows{a}).Has(&b) || !sameHealth || a.LeaderID != b.LeaderID {
		return false
	}
	return slices.Equal(a.PeerURLs, b.PeerURLs) && (len(a.Alarms) > 0) == (len(b.Alarms) > 0) && a.PeerAnswers == b.PeerAnswers
}

// inspectList is like Inspect, but also compares the members' answers. If no voter answers at a URL of its own, it does
// what the proxy does, and asks at the fallbacks.
func (i *Inspector) inspectList(ctx context.Context, list member.List, depth health.Depth) health.Rows {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	members, fallbacks := list.Members, slices.Clone(list.Fallbacks)
	for n := range fallbacks {
		fallbacks[n].ID = 0 // it may be a load balancer, so accept any member
	}
	answers := make(chan health.Rows, 1)
	go func() { answers <- i.Inspect(ctx, fallbacks) }() // concurrently, so that the time limits don't add up

	onServingVoter := func() {}
	asking := ctx
	if depth == health.DepthNear {
		asking, onServingVoter = dial.OnlyNearLater(ctx)
	}
	rows := i.inspectAll(asking, members, onServingVoter)
	i.askAfterElection(ctx, members, rows)
	isVoterAtOwnURL := func(r health.Row) bool { return r.Used && member.Advertisers(members, r.AnsweredAt) == 1 } // learners aren't Used
	if !slices.ContainsFunc(rows, isVoterAtOwnURL) {
		return withFallbacks(rows, <-answers, list)
	}
	markHiddenLeader(rows)
	i.confirm(ctx, members, rows)
	return rows
}

// withFallbacks returns the rows of a list's members, completed with the answers at its fallbacks.
func withFallbacks(rs health.Rows, answers health.Rows, list member.List) health.Rows {
	answers = answers.Where(func(r *health.Row) bool { return !list.Removed.Has(r.AnsweredBy) })
	hasIDs := slices.ContainsFunc(list.Members, func(m member.Member) bool { return m.ID != 0 })
	if !hasIDs && len(answers.Answering()) > 0 { // auth hides the list, so the answers can't be matched with its members
		return answers
	}
	for _, answer := range answers.Answering() {
		rs = withFallback(rs, answer)
	}
	markHiddenLeader(rs)
	return rs
}

// withFallback returns the rows with an answer at a fallback, which replaces the row of its unreachable member.
func withFallback(rs health.Rows, answer health.Row) health.Rows {
	answer.Fallback = answer.AnsweredAt
	n := slices.IndexFunc(rs, func(r health.Row) bool { return r.ID == answer.AnsweredBy })
	if n < 0 { // the list is outdated
		return append(rs, answer)
	}

	if listed := rs[n]; listed.Status == member.Unreachable {
		// Keep what the member list says. The failure at the member's own URLs becomes the reason why those aren't used.
		answer.ID, answer.Name, answer.Role = listed.ID, listed.Name, listed.Role
		answer.PeerURLs, answer.ClientURLs = listed.PeerURLs, listed.ClientURLs
		answer.Used, answer.Why = listed.Used, prose.Of(listed.Reason)
		answer.WantsCertificate = answer.WantsCertificate || listed.WantsCertificate
		rs[n] = answer
	}
	return rs
}

// limitOf returns what a caller with Inspector.ThroughProxy doesn't know, and removes from the rows what only
// seems to be wrong for that reason.
func limitOf(rows health.Rows) (limit health.Limit) {
	for n := range rows {
		switch row := &rows[n]; {
		case row.ID == 0: // it is the proxy itself
			limit = health.NeedsLogin
		case row.Fallback != "":
			row.Fallback, row.Why = "", ""
		case row.FailedTLS:
			row.Status, row.Problem, row.Reason = member.Unknown, "", ""
			limit = health.NeedsCertificates
		}
	}
	return limit
}
