package collect

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"etcdops/discover/clock"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

const (
	// settleTime is how long after a member's start a link may be down for no other reason.
	settleTime = 15 * time.Second
	// silenceTime is how long to wait for a link's heartbeats while their count is inconclusive. The proof takes
	// longer in a large cluster.
	silenceTime = 10 * time.Second
	// minReadings and minCountTime are how often and how long the metrics are read before the links may count as settled.
	minReadings, minCountTime = 3, 2800 * time.Millisecond
	// answerTime is usually enough for a member to answer one of the leader's heartbeats.
	answerTime = 600 * time.Millisecond
	// answerRounds is how often to wait for answerTime. The total also covers --heartbeat-interval 1000.
	answerRounds = 2
	// snapshotRounds is how often to wait for answerTime if a snapshot fills the network.
	snapshotRounds = 5
)

// reading is the result of one request for a member's metrics.
type reading struct {
	asked, answered time.Time
	remote.Metrics
	err error
}

// linkReader finds out the states of the links from the members' metrics.
type linkReader struct {
	rows     health.Rows
	readings map[member.MemberID][]reading // the readings of each member that offers metrics, oldest first
}

// readLinks sets the links of the rows, and what else only the metrics have. It reads them once or, with
// forHeartbeats, until all links between serving members are confirmed or down. expectsLoss means that an earlier count
// has found a dead link. It returns the leader, or nil.
func (i *Inspector) readLinks(ctx context.Context, rows health.Rows, forHeartbeats, expectsLoss bool) (leader *health.Row) {
	l := &linkReader{rows: rows, readings: map[member.MemberID][]reading{}}
	forHeartbeats = forHeartbeats && len(rows.Serving()) > 1 && rows[0].ID != 0 // without IDs, the metrics only show who leads
	gracePeriod := max(silenceTime, time.Duration(len(rows)+2)*beat)            // each member makes the proof one beat longer
	gracePeriod = min(gracePeriod, settleTime)

	began := time.Now()
	var firstAnswered time.Time
	for count := 1; ctx.Err() == nil; count++ {
		asked := time.Now()
		l.read(ctx, i, count == 1)
		firstAnswered = cmp.Or(firstAnswered, time.Now())
		if !forHeartbeats {
			l.setLinks(l.reported)
			break
		}

		inGracePeriod := time.Since(began) < gracePeriod
		l.setLinks(func(from *health.Row) []health.Link { return l.heard(from, inGracePeriod) })
		if len(l.readings) == 0 { // no member offers metrics
			break
		}
		if took := time.Since(began); count >= minReadings && took >= minCountTime && (l.isSettled() || took >= settleTime) {
			break
		}

		// The usual interval is best for proving that a link is up. If one is probably dead, a reading that would come
		// just too early to show that is put off.
		next, disproof := asked.Add(readingInterval(time.Since(asked))), firstAnswered.Add(disproofSpan)
		if (expectsLoss || hasReportedLoss(rows)) && next.Before(disproof) && disproof.Sub(next) < beat/2 {
			next = disproof
		}
		_ = clock.Sleep(ctx, time.Until(next))
	}
	return l.finish(ctx, i)
}

// read adds a reading of each member. The first time, it finds out which members offer metrics.
func (l *linkReader) read(ctx context.Context, i *Inspector, isFirst bool) {
	ctx, cancel := context.WithTimeout(ctx, readingTimeout)
	defer cancel()
	results := make([]*reading, len(l.rows))
	var all sync.WaitGroup
	for n, row := range l.rows {
		if (isFirst && row.Answers() && knownID(&row) != 0) || len(l.readings[knownID(&row)]) > 0 {
			all.Go(func() { results[n] = new(i.readMetricsOf(ctx, &l.rows[n])) })
		}
	}
	all.Wait()

	for n, r := range results {
		if r == nil || (isFirst && r.offersNoMetrics()) { // a member without readings isn't asked again
			continue
		}
		id := knownID(&l.rows[n])
		l.readings[id] = append(l.readings[id], *r)
	}
}

// offersNoMetrics reports whether the member's client URL has no metrics, or those of another server.
func (r *reading) offersNoMetrics() bool {
	return errors.Is(r.err, remote.ErrNoMetrics) || errors.Is(r.err, remote.ErrOtherMember)
}

// readMetricsOf reads a member's metrics. If they aren't at its client URL, the row remembers where they are.
func (i *Inspector) readMetricsOf(ctx context.Context, row *health.Row) reading {
	r := reading{asked: time.Now(), err: remote.ErrNoMetrics}
	if !row.GRPCOnly || row.MetricsURL != "" {
		r.Metrics, r.err = i.InteractiveDialer(row.ServerName).Metrics(ctx, knownID(row), cmp.Or(row.MetricsURL, row.AnsweredAt))
	}
	if errors.Is(r.err, remote.ErrNoMetrics) {
		if metrics, at := i.LocalMetrics(ctx, row.ID); metrics != nil {
			r.Metrics, r.err, row.MetricsURL = metrics, nil, at
		}
	}
	r.answered = time.Now()
	return r
}

// LocalMetrics returns the metrics of a member that answers at one of MetricsURLs, or nil.
func (i *Inspector) LocalMetrics(ctx context.Context, id member.MemberID) (_ remote.Metrics, at string) {
	if id == 0 { // any member's metrics would be accepted
		return nil, ""
	}
	for _, at := range i.MetricsURLs {
		if metrics, err := i.InteractiveDialer("").Metrics(ctx, id, at); err == nil {
			return metrics, at
		}
	}
	return nil, ""
}

// latest returns a member's last reading. It is empty if the member offers no metrics.
func (l *linkReader) latest(id member.MemberID) reading {
	if all := l.readings[id]; len(all) > 0 {
		return all[len(all)-1]
	}
	return reading{}
}

// setLinks sets the links of each member that offers metrics.
func (l *linkReader) setLinks(linksOf func(from *health.Row) []health.Link) {
	for n := range l.rows {
		from := &l.rows[n]
		switch last := l.latest(from.ID); {
		case last.err != nil:
			from.Links = unconfirmedLinks(from, l.rows)
		case last.Metrics != nil:
			from.Links, from.ReportedDown = linksOf(from), downIn(l.reported(from))
		}
		for k, link := range from.Links {
			switch to := l.rows.ByID(link.To); {
			case to.PeerNoTLS: // the connection is from before its URL was changed
				from.Links[k].State = health.LinkDown
			case link.State != health.LinkUp && (l.isStarting(from) || l.isStarting(to)):
				from.Links[k].State = health.LinkUnconfirmed
			}
		}
	}
}

// isStarting reports whether a member has just started, or has stopped answering since it was inspected.
func (l *linkReader) isStarting(m *health.Row) bool {
	last := l.latest(m.ID)
	age := last.answered.Add(time.Duration(m.ClockOffset) * time.Second).Sub(last.Started())
	return last.err != nil || (last.Metrics != nil && age < settleTime)
}

// reported returns a member's links as etcd reports them. A link that drops all packets may stay up for minutes.
func (l *linkReader) reported(from *health.Row) []health.Link {
	return reportedLinks(from, l.rows, l.latest(from.ID).Metrics)
}

func reportedLinks(from *health.Row, all health.Rows, metrics remote.Metrics) []health.Link {
	links := unconfirmedLinks(from, all)
	for n, link := range links {
		links[n].State = health.LinkDown
		if isUp, _ := metrics.Link(from.ID, link.To); isUp {
			links[n].State = health.LinkUp
		}
	}
	return links
}

// downIn returns the members to which the links are down.
func downIn(links []health.Link) (ids []member.MemberID) {
	for _, link := range links {
		if link.State == health.LinkDown {
			ids = append(ids, link.To)
		}
	}
	return ids
}

func unconfirmedLinks(from *health.Row, all health.Rows) (links []health.Link) {
	for _, to := range all {
		if to.ID != from.ID && to.ID != 0 {
			links = append(links, health.Link{To: to.ID, State: health.LinkUnconfirmed})
		}
	}
	return links
}

// isSettled reports whether no link from a serving voter to a serving member is unconfirmed.
func (l *linkReader) isSettled() bool {
	serving := l.rows.Serving()
	return !slices.ContainsFunc(serving.Voters(), func(from health.Row) bool {
		return slices.ContainsFunc(serving, func(to health.Row) bool { return from.LinkTo(to.ID) == health.LinkUnconfirmed })
	})
}

// finish adds the quotas and the leader's links to the rows, and returns the leader, or nil.
func (l *linkReader) finish(ctx context.Context, i *Inspector) (leader *health.Row) {
	leads := func(m *health.Row) bool { return l.latest(knownID(m)).IsLeader() }
	leaders := l.rows.Serving().Where(leads)
	if len(leaders) > 1 { // the leader may just have changed
		l.read(ctx, i, false)
		leaders = leaders.Where(leads)
	}

	for n := range l.rows {
		row := &l.rows[n]
		l.setSizes(row)
		row.CompactRevision = l.latest(row.ID).CompactRevision()
		row.NotVoting = row.Role == health.RoleVoter && l.latest(row.ID).IsLearner() && !leads(row)

		// Auth hides the status that names a member's leader. Several leaders are a split, which the judge finds by LeaderID.
		if row.NeedsUser && len(leaders) > 1 && leaders.Has(row) {
			row.LeaderID = knownID(row)
		}
	}

	if leader = l.rows.Leader(); leader == nil && len(leaders) > 0 { // without a user, only the metrics name the leader
		leader = l.rows.ByID(leaders[0].ID)
	}
	for n := range l.rows {
		switch row := &l.rows[n]; {
		case len(l.rows) == 1 || row == leader || !row.Serves: // only serving members other than the leader have a PeerLink
		case leader == nil || len(leader.Links) == 0:
			setPeerLink(row, health.LinkUnconfirmed, whyUnreadable(leader, l.rows, "the leader's client URL serves no /metrics"))
		default:
			setPeerLink(row, leader.LinkTo(row.ID), "")
		}
	}

	if leader != nil {
		l.findRunning(ctx, i, leader)
	}
	return leader
}

// setSizes sets the quota and the size of a member's file, if its status hasn't shown them.
func (l *linkReader) setSizes(row *health.Row) {
	last := l.latest(knownID(row))
	if row.DBQuota == 0 { // the status only has it since etcd 3.6.6
		row.DBQuota = last.Quota()
	}
	if size, inUse := last.DBSize(); row.NeedsUser && size > 0 {
		row.DBSize, row.DBInUse = size, inUse
	}
}

// findRunning sets Heard and GetsSnapshot for the members that don't serve. A link and a transfer both stay open if the
// member is frozen or its machine is off, so they only count if the leader also gets messages from the member.
func (l *linkReader) findRunning(ctx context.Context, i *Inspector, leader *health.Row) {
	first := l.latest(leader.ID)
	isOpen := func(m *health.Row) bool {
		isUp, _ := first.Link(leader.ID, m.ID)
		return isUp && !m.Serves && !m.Heard
	}
	for round := range snapshotRounds {
		open := l.rows.Where(isOpen)
		mayBeDelayed := slices.ContainsFunc(open, func(m health.Row) bool { return first.SendsSnapshot(m.ID) })
		if len(open) == 0 || (round >= answerRounds && !mayBeDelayed) {
			return
		}
		if clock.Sleep(ctx, answerTime) != nil {
			return
		}

		asking, cancel := context.WithTimeout(ctx, readingTimeout)
		last := i.readMetricsOf(asking, leader)
		cancel()
		for _, m := range open {
			row := l.rows.ByID(m.ID)
			row.Heard = last.Received(m.ID) > first.Received(m.ID)
			row.GetsSnapshot = row.Heard && (first.SendsSnapshot(m.ID) || last.SendsSnapshot(m.ID))
		}
	}
}
