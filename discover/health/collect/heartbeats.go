package collect

import (
	"math"
	"slices"
	"time"

	"etcdops/discover/health"
	"etcdops/discover/member"
)

// If a link drops all packets, etcd 3.5 and later may report it as up until TCP gives up. But a member receives
// heartbeats at a fixed rate on each link that it has opened (server/etcdserver/api/rafthttp/stream.go). etcd counts
// the heartbeats of all links together, so the count proves that all links are alive, or that some link isn't.
//
// etcd may also report a live link as down for good: a message to a member's old process can fail after the new one
// has connected (etcd-io/etcd#14523). Raft messages don't show that. They also arrive behind a one-way firewall, on
// connections that the sender opens.

const (
	beat      = 5 * time.Second / 3   // the time between two heartbeats, with the default --raft-read-timeout
	beatSlack = 60 * time.Millisecond // the allowance for heartbeats that arrive late

	// minBeatSpan is more than the time between two quick readings, and less than that between two slow ones.
	minBeatSpan = 950 * time.Millisecond

	// disproofSpan is the time between two readings that shows a dead link in a cluster of any size. It is just above a
	// whole number of beats, because hearsTooFew can only expect those.
	disproofSpan = 4*beat + beatSlack

	streamsPerLink = 2 // each stream has its own heartbeats

	heartbeatSender member.MemberID = 0 // etcd counts the heartbeats of all links as bytes from this ID
)

// beatSizes has the bytes that each minor version counts for one heartbeat.
var beatSizes = map[int]float64{3004: 30, 3005: 30, 3006: 20, 3007: 2, 3008: 2}

// readingInterval returns the time between the starts of two readings that take this long. The shortest proof needs
// three readings within two beats: 2*interval + took + beatSlack <= 2*beat. That allows a beat minus half of took.
// Subtracting three quarters leaves room for a slower reading, and the limit keeps slow members from being asked
// without a pause.
//
// That proof fails if one heartbeat falls into the small rest of the two beats, and a beat later it often fails again.
// So members that answer quickly are also read in between.
func readingInterval(took time.Duration) time.Duration {
	interval := beat - min(took, beat/2)*3/4 - beatSlack
	if took < beat/4 {
		return interval / 2
	}
	return interval
}

// heard returns a member's links, as the heartbeats that it receives show them. During the grace period, a link without
// proof stays unconfirmed, because more readings may prove it. After that, it is down or silent.
func (l *linkReader) heard(m *health.Row, inGracePeriod bool) []health.Link {
	links := l.reported(m)
	inGracePeriod = inGracePeriod && !l.isConclusive(m)
	if beatSizes[health.MinorOf(m.Version)] == 0 || (!inGracePeriod && l.beatsSlowly()) {
		m.Uncounted = true
		return links
	}

	count := l.countHeartbeats(m, inGracePeriod)
	m.HidesLoss = false
	// The heartbeats may be another link's if etcd reports a link as lost and there aren't enough for it too, or if more
	// arrive than we expect.
	m.Ambiguous = len(count.doubtful) > 0 || l.mayOvercount(m, count.senders)
	for n, reported := range links {
		links[n].State = l.stateOf(m, reported, count)
		if reported.State == health.LinkUp && links[n].State != health.LinkUp && l.rows.ByID(reported.To).Serves {
			m.HidesLoss = true
		}
	}
	return links
}

// isConclusive reports whether a member's count has proved or disproved all that countHeartbeats asks after the grace
// period, so that more readings wouldn't change its links.
func (l *linkReader) isConclusive(m *health.Row) bool {
	first, last, isKnown := l.span(m.ID)
	if !isKnown || last.asked.Sub(first.answered) < disproofSpan || l.beatsSlowly() {
		return false
	}

	isDecided := func(senders health.Rows) bool {
		return len(senders) == 0 || l.hearsAll(m, senders) || l.hearsTooFew(m, senders)
	}
	senders := l.senders(m, false)
	return isDecided(senders) && isDecided(slices.Concat(senders, l.reportedLost(m).Without(senders...)))
}

// heartbeatCount is what the number of heartbeats at one member shows about the other members.
type heartbeatCount struct {
	senders  health.Rows // the heartbeats of these members may arrive
	isProven bool        // enough heartbeats have arrived for all senders
	suspects health.Rows // unless isProven: the senders whose heartbeats may be the missing ones
	doubtful health.Rows // these aren't senders: etcd reports their links as lost, and the count hasn't disproved that

	inGracePeriod bool
}

func (l *linkReader) countHeartbeats(m *health.Row, inGracePeriod bool) heartbeatCount {
	c := heartbeatCount{senders: l.senders(m, inGracePeriod), inGracePeriod: inGracePeriod}

	// Links that etcd reports as lost are up if their heartbeats arrive in addition to all others.
	c.doubtful = l.reportedLost(m).Without(c.senders...)
	if all := slices.Concat(c.senders, c.doubtful); l.hearsAll(m, all) {
		c.senders = all
		c.doubtful = nil
	}

	c.isProven = l.hearsAll(m, c.senders)
	if !c.isProven {
		c.suspects = l.suspects(m, c.senders)
	}
	return c
}

// mayOvercount reports whether a member may receive more bytes of heartbeats than we expect from these senders. The
// surplus would look like the heartbeats of a dead link.
func (l *linkReader) mayOvercount(m *health.Row, senders health.Rows) bool {
	// During a rolling upgrade, a member that can't be asked may have the earlier version, whose heartbeats may be larger.
	maySizesDiffer := beatSizes[health.MinorOf(m.ClusterVersion)] != beatSizes[health.MinorOf(m.Version)]
	if maySizesDiffer && slices.ContainsFunc(senders, func(sender health.Row) bool { return sender.Version == "" }) {
		return true
	}

	// If auth hides the member list, ours may lack a member. That shows in bytes that were sent to none of those we know.
	first, last, _ := l.span(m.ID)
	grown := last.Since(first.Metrics)
	toUnlisted := grown.SentToAll()
	for _, listed := range l.rows {
		toUnlisted -= grown.Sent(listed.ID)
	}
	return toUnlisted > 0
}

// stateOf returns the state of one of a member's links, from what etcd reports and from the count.
func (l *linkReader) stateOf(m *health.Row, reported health.Link, c heartbeatCount) string {
	other := reported.To
	if c.inGracePeriod && c.doubtful.Serving().ByID(other) != nil { // more readings may disprove the reported loss
		return health.LinkUnconfirmed
	}
	if c.senders.ByID(other) == nil {
		return health.LinkDown
	}

	if c.isProven {
		// The count only overrules a reported loss if the heartbeats can't be another link's.
		if reported.State != health.LinkUp && m.Ambiguous {
			return health.LinkDown
		}
		return health.LinkUp
	}

	// Some heartbeats are missing. This only concerns the suspects.
	if c.suspects.ByID(other) == nil {
		return reported.State
	}
	return l.stateOfSuspect(m, reported, c)
}

// stateOfSuspect is stateOf for a link whose heartbeats may be the missing ones.
func (l *linkReader) stateOfSuspect(m *health.Row, reported health.Link, c heartbeatCount) string {
	switch {
	case c.inGracePeriod:
		return health.LinkUnconfirmed
	case len(c.suspects) == 1:
		return health.LinkDown
	case l.latest(m.ID).IsLeader() && !l.getsMessages(m.ID, reported.To): // the leader gets messages over each link that works
		return health.LinkDown
	case reported.State == health.LinkUp: // any of the suspects may be the silent one
		return health.LinkSilent
	}
	return reported.State
}

// suspects returns the senders whose heartbeats a member may be missing.
func (l *linkReader) suspects(m *health.Row, senders health.Rows) health.Rows {
	// Usually, a dead link brings no messages either.
	quiet := senders.Where(func(sender *health.Row) bool { return !l.getsMessages(m.ID, sender.ID) })
	if len(quiet) > 0 {
		return quiet
	}

	// Messages arrive from all senders, so one of them sends over connections of its own, as behind a one-way firewall.
	// Other members then probably miss its heartbeats too.
	missed := senders.Where(func(sender *health.Row) bool { return l.isMissedBy(senders.Without(*sender), sender) })
	if len(missed) > 0 {
		return missed
	}
	return senders
}

// isMissedBy reports whether the metrics of one of the members show that it gets no heartbeats from the sender.
func (l *linkReader) isMissedBy(members health.Rows, sender *health.Row) bool {
	return slices.ContainsFunc(members, func(m health.Row) bool {
		return l.latest(m.ID).Metrics != nil && !l.senders(&m, false).Has(sender)
	})
}

// senders returns the members whose heartbeats may arrive at a member. After the grace period, it leaves out those
// that have sent that member nothing since the first reading.
func (l *linkReader) senders(m *health.Row, inGracePeriod bool) health.Rows {
	return l.candidateSenders(m).Where(func(sender *health.Row) bool {
		return !l.isGone(sender) && (inGracePeriod || !l.sendsNothing(sender, m))
	})
}

// sendsNothing reports whether a member is known to have sent another nothing since the first reading.
func (l *linkReader) sendsNothing(from, to *health.Row) bool {
	first, last, isKnown := l.span(from.ID)
	return isKnown && last.Sent(to.ID) == first.Sent(to.ID)
}

// candidateSenders returns the members to which a member reports a link, and those that still send heartbeats on a
// link that it reports as lost. Some of them may be gone.
func (l *linkReader) candidateSenders(m *health.Row) health.Rows {
	return l.rows.Where(func(sender *health.Row) bool {
		isUp, losses := l.latest(m.ID).Link(m.ID, sender.ID)
		wasEverLinked := losses > 0
		before, last := l.lastBeat(sender.ID)
		sendsOnlyHeartbeats := last.Sent(m.ID) > before.Sent(m.ID) && !l.getsMessages(m.ID, sender.ID)
		return isUp || (wasEverLinked && sendsOnlyHeartbeats)
	})
}

// reportedLost returns the members whose links a member reports as lost, although they run and may send heartbeats.
func (l *linkReader) reportedLost(m *health.Row) health.Rows {
	return l.rows.Where(func(sender *health.Row) bool {
		isUp, losses := l.latest(m.ID).Link(m.ID, sender.ID)
		isHeard := slices.ContainsFunc(l.rows, func(other health.Row) bool { return l.getsMessages(other.ID, sender.ID) })
		return !isUp && losses > 0 && (sender.Runs() || isHeard) && !l.sendsNothing(sender, m)
	})
}

// isGone reports whether a member is frozen, or its machine is off: it answers at neither port, and nobody hears it.
func (l *linkReader) isGone(m *health.Row) bool {
	if !isSilent(m) || m.PeerCertificate != nil { // a process that shows its peer certificate isn't frozen
		return false
	}
	return !slices.ContainsFunc(l.rows, func(other health.Row) bool { return l.hears(&other, m) })
}

// isSilent reports whether requests to the member's client URLs get no reaction, not even a refusal.
func isSilent(r *health.Row) bool {
	return r.Problem == health.Hangs || r.Problem == health.NoConnection
}

// hears reports whether a member gets messages or heartbeats from a sender.
func (l *linkReader) hears(m, sender *health.Row) bool {
	if l.getsMessages(m.ID, sender.ID) {
		return true
	}

	// Heartbeats don't name their sender, so they only count if there are enough for all possible senders.
	possible := l.candidateSenders(m)
	if l.latest(m.ID).IsLeader() {
		// Suppose that the sender is frozen, and the leader wrongly reports its link to a third member as lost. The
		// heartbeats of that link would pass for the sender's, so there must be enough for both.
		possible = append(possible, l.reportedLost(m).Without(possible...)...)
	}
	return possible.Has(sender) && l.hearsAll(m, possible)
}

// hearsAll reports whether, between some pair of readings, a member has received more heartbeats than could arrive if
// one sender were silent.
func (l *linkReader) hearsAll(m *health.Row, senders health.Rows) bool {
	if len(senders) == 0 {
		return false
	}

	useful := l.readingsOnlyOf(m, senders)
	fromAll, fromSmallest := bytesPerBeat(m, senders)
	for n, first := range useful {
		for _, last := range useful[n+1:] {
			received := last.Received(heartbeatSender) - first.Received(heartbeatSender)
			beats := math.Ceil(float64(last.answered.Sub(first.asked)+beatSlack) / float64(beat))
			maxIfOneIsSilent := beats * (fromAll - fromSmallest)
			if received > maxIfOneIsSilent+fromSmallest { // one extra heartbeat, in case one was very late
				return true
			}
		}
	}
	return false
}

// hearsTooFew reports whether, since its first reading, a member has received fewer heartbeats than must arrive if no
// sender is silent.
func (l *linkReader) hearsTooFew(m *health.Row, senders health.Rows) bool {
	first, last, _ := l.span(m.ID)
	fromAll, fromSmallest := bytesPerBeat(m, senders)
	beats := float64((last.asked.Sub(first.answered) - beatSlack) / beat)
	received := last.Received(heartbeatSender) - first.Received(heartbeatSender)
	return received < beats*fromAll-fromSmallest // one heartbeat may be very late
}

// readingsOnlyOf returns those of a member's readings at which no link but the senders' may have brought heartbeats.
func (l *linkReader) readingsOnlyOf(m *health.Row, senders health.Rows) (useful []reading) {
	others := l.rows.Without(senders...).Where(func(other *health.Row) bool { return !isSilent(other) && !l.sendsNothing(other, m) })
	for _, r := range l.readings[m.ID] {
		isLinked := func(other health.Row) bool {
			isUp, _ := r.Link(m.ID, other.ID)
			return isUp
		}
		if r.err == nil && !slices.ContainsFunc(others, isLinked) {
			useful = append(useful, r)
		}
	}
	return useful
}

// beatsSlowly reports whether a member has a --raft-read-timeout that isn't the default, so that the counts prove
// nothing.
func (l *linkReader) beatsSlowly() bool {
	if slices.ContainsFunc(l.rows, l.sendsTooFew) {
		return true
	}

	// Two followers send each other nothing but heartbeats, so sendsTooFew would have noticed a low rate there.
	if len(l.rows) > 2 && slices.ContainsFunc(l.rows, l.sendsToFellowFollower) {
		return false
	}

	// On the leader's links, messages hide the rate. The only sign is then that no member gets enough heartbeats.
	return !slices.ContainsFunc(l.rows, func(m health.Row) bool { return l.hearsAll(&m, l.senders(&m, true)) })
}

// sendsTooFew reports whether, on a link that has stayed up, a member has sent less than its heartbeats alone should be.
func (l *linkReader) sendsTooFew(m health.Row) bool {
	first, last, isKnown := l.span(m.ID)
	beats := math.Floor(float64(last.asked.Sub(first.answered)) / float64(beat))
	expected := (beats - 1) * streamsPerLink * beatSizes[health.MinorOf(m.Version)] // one heartbeat may be late

	return isKnown && slices.ContainsFunc(l.rows, func(to health.Row) bool {
		wasUp, earlierLosses := first.Link(m.ID, to.ID)
		isUp, losses := last.Link(m.ID, to.ID)
		hasStayedUp := wasUp && isUp && losses == earlierLosses
		sent := last.Sent(to.ID) - first.Sent(to.ID)
		return hasStayedUp && sent > 0 && sent < expected
	})
}

// sendsToFellowFollower reports whether a member that doesn't lead has sent anything to another such member.
func (l *linkReader) sendsToFellowFollower(m health.Row) bool {
	first, last, isKnown := l.span(m.ID)
	return isKnown && !last.IsLeader() && slices.ContainsFunc(l.rows, func(to health.Row) bool {
		return !l.latest(to.ID).IsLeader() && last.Sent(to.ID) > first.Sent(to.ID)
	})
}

// span returns a member's first and last reading, and whether both are from the same process.
func (l *linkReader) span(id member.MemberID) (first, last reading, isKnown bool) {
	all := l.readings[id]
	if len(all) < 2 {
		return first, last, false
	}
	first, last = all[0], all[len(all)-1]
	return first, last, first.err == nil && last.err == nil && !last.RestartedSince(first.Metrics)
}

// bytesPerBeat returns what a member counts for one heartbeat from all senders, and from the smallest. On one of a
// link's two streams, a heartbeat from an earlier version counts with that version's size.
func bytesPerBeat(m *health.Row, senders health.Rows) (fromAll, fromSmallest float64) {
	own := beatSizes[health.MinorOf(m.Version)]
	fromSmallest = math.Inf(1)
	for _, sender := range senders {
		size := own + max(own, beatSizes[health.MinorOf(sender.Version)])
		fromAll += size
		fromSmallest = min(fromSmallest, size)
	}
	return fromAll, fromSmallest
}

// getsMessages reports whether a member has just received raft messages from another. Unlike heartbeats, messages are
// counted for each sender, but they only flow between the leader and the other members.
func (l *linkReader) getsMessages(id, from member.MemberID) bool {
	before, last := l.lastBeat(id)
	return from != heartbeatSender && last.Received(from) > before.Received(from)
}

// lastBeat returns a member's last reading and the one about a beat before it, or empty ones unless both have succeeded.
func (l *linkReader) lastBeat(id member.MemberID) (before, last reading) {
	last = l.latest(id)
	for _, r := range l.readings[id] {
		if last.asked.Sub(r.asked) > minBeatSpan {
			before = r
		}
	}
	if before.Metrics == nil || before.err != nil || last.err != nil {
		return reading{}, reading{}
	}
	return before, last
}
