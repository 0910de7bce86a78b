package health

import (
	"math"
	"slices"
	"time"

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
)

// beatSizes has the bytes that each minor version counts for one heartbeat.
var beatSizes = map[int]float64{3004: 30, 3005: 30, 3006: 20, 3007: 2, 3008: 2}

// readingInterval returns the time between two readings that take this long. Three readings then fit into two
// beats, which is the shortest proof.
func readingInterval(took time.Duration) time.Duration {
	return beat - min(took, beat/2)*3/4 - beatSlack
}

// heard returns a member's links as its heartbeats show them. If not all links are proven to be alive, the suspects'
// links are unconfirmed while inGracePeriod is set. After that, they are down or silent.
func (l *listener) heard(from *Row, inGracePeriod bool) []Link {
	links := l.reported(from)
	if beatSizes[MinorOf(from.Version)] == 0 || (!inGracePeriod && l.beatsSlowly()) {
		from.Uncounted = true
		return links
	}

	// Links that etcd reports as lost are up if their heartbeats arrive in addition to all others.
	senders := l.senders(from, inGracePeriod)
	doubtful := l.reportedLost(from).Without(senders...)
	if all := slices.Concat(senders, doubtful); l.hearsAll(from, all) {
		senders, doubtful = all, nil
	}

	isProven := l.hearsAll(from, senders)
	var suspects Rows
	if !isProven {
		suspects = l.suspects(from, senders)
	}

	from.hidesLoss = false
	for n := range links {
		link := &links[n]
		wasUp := link.State == LinkUp
		switch {
		case inGracePeriod && doubtful.Serving().ByID(link.To) != nil:
			link.State = LinkUnconfirmed
		case senders.ByID(link.To) == nil:
			link.State = LinkDown
		case isProven && !wasUp && len(doubtful) > 0: // the heartbeats may be from a doubtful link instead
			link.State = LinkDown
		case isProven:
			link.State = LinkUp // even if etcd reports it as down
		case suspects.ByID(link.To) == nil: // the sender isn't a suspect, so the state that etcd reports stands
		case inGracePeriod:
			link.State = LinkUnconfirmed
		case len(suspects) == 1, l.latest(from.ID).IsLeader() && !l.getsMessages(from.ID, link.To):
			link.State = LinkDown
		case link.State == LinkUp:
			link.State = LinkSilent
		}
		from.hidesLoss = from.hidesLoss || (wasUp && link.State != LinkUp && l.rows.ByID(link.To).Serves)
	}
	return links
}

// suspects returns the senders whose heartbeats a member may be missing: those from which the member gets no messages.
// If messages arrive from all senders, then some sender's messages use a separate connection, and other members probably
// miss that sender's heartbeats too.
func (l *listener) suspects(to *Row, senders Rows) Rows {
	if quiet := senders.Where(func(m *Row) bool { return !l.getsMessages(to.ID, m.ID) }); len(quiet) > 0 {
		return quiet
	}
	missed := senders.Where(func(m *Row) bool {
		return slices.ContainsFunc(senders.Without(*m), func(other Row) bool {
			return l.latest(other.ID).Metrics != nil && !l.senders(&other, false).Has(m)
		})
	})
	if len(missed) > 0 {
		return missed
	}
	return senders
}

// senders returns the members whose heartbeats may arrive at a member. Without inGracePeriod, it leaves out the members
// that have sent that member nothing since the first reading.
func (l *listener) senders(to *Row, inGracePeriod bool) Rows {
	return l.maySend(to).Where(func(m *Row) bool { return !l.isGone(m) && (inGracePeriod || !l.sendsNothing(m, to)) })
}

// sendsNothing reports whether a member is known to have sent another nothing since the first reading.
func (l *listener) sendsNothing(from, to *Row) bool {
	first, last, isKnown := l.span(from.ID)
	return isKnown && last.Sent(to.ID) == first.Sent(to.ID)
}

// maySend returns the members to which a member reports a link, and those that still send heartbeats on a link
// that it reports as lost.
func (l *listener) maySend(to *Row) Rows {
	return l.rows.Where(func(m *Row) bool {
		isUp, losses := l.latest(to.ID).Link(to.ID, m.ID)
		before, last := l.lastTwo(m.ID)
		return isUp || (losses > 0 && last.Sent(to.ID) > before.Sent(to.ID) && !l.getsMessages(to.ID, m.ID))
	})
}

// reportedLost returns the members whose links a member reports as lost, although they run and may send heartbeats.
func (l *listener) reportedLost(to *Row) Rows {
	return l.rows.Where(func(m *Row) bool {
		isUp, losses := l.latest(to.ID).Link(to.ID, m.ID)
		isHeard := slices.ContainsFunc(l.rows, func(other Row) bool { return l.getsMessages(other.ID, m.ID) })
		return !isUp && losses > 0 && (m.Runs() || isHeard) && !l.sendsNothing(m, to)
	})
}

// isGone reports whether a member is frozen, or its machine is off: it answers at neither port, and nobody hears it.
func (l *listener) isGone(m *Row) bool {
	return (m.Problem == Hangs || m.Problem == NoConnection) && m.PeerCertificate == nil && !slices.ContainsFunc(l.rows, func(other Row) bool {
		possible := l.maySend(&other)
		if l.latest(other.ID).IsLeader() { // it would get messages from a live m, so its heartbeats may be from a link that it reports as lost
			possible = append(possible, l.reportedLost(&other).Without(possible...)...)
		}
		return l.getsMessages(other.ID, m.ID) || (possible.Has(m) && l.hearsAll(&other, possible))
	})
}

// hearsAll reports whether, between any two readings, a member has received more heartbeats than would arrive if one
// sender were silent. It demands one extra heartbeat, in case a heartbeat was very late.
func (l *listener) hearsAll(m *Row, senders Rows) bool {
	// A reading is of no use if another link may have brought heartbeats at that time.
	others := l.rows.Without(senders...).Where(func(other *Row) bool {
		return other.Problem != Hangs && other.Problem != NoConnection && !l.sendsNothing(other, m)
	})
	useful := slices.DeleteFunc(slices.Clone(l.readings[m.ID]), func(r reading) bool {
		return r.err != nil || slices.ContainsFunc(others, func(other Row) bool { isUp, _ := r.Link(m.ID, other.ID); return isUp })
	})

	sum, minSize := bytesPerBeat(m, senders)
	for n, first := range useful {
		for _, last := range useful[n+1:] {
			beats := math.Ceil(float64(last.answered.Sub(first.asked)+beatSlack) / float64(beat))
			if len(senders) > 0 && last.Received(0)-first.Received(0) > beats*(sum-minSize)+minSize {
				return true
			}
		}
	}
	return false
}

// beatsSlowly reports whether a member has a --raft-read-timeout that isn't the default, so that the counts prove
// nothing. Such a member sends too few heartbeats on a link that has stayed up. If that can't be seen, the sign is that
// no member gets enough heartbeats.
func (l *listener) beatsSlowly() bool {
	for _, m := range l.rows {
		first, last, isKnown := l.span(m.ID)
		beats := math.Floor(float64(last.asked.Sub(first.answered)) / float64(beat))
		for _, to := range l.rows {
			wasUp, earlierLosses := first.Link(m.ID, to.ID)
			isUp, losses := last.Link(m.ID, to.ID)
			sent := last.Sent(to.ID) - first.Sent(to.ID)
			hasStayedUp := isKnown && wasUp && isUp && losses == earlierLosses
			if hasStayedUp && sent > 0 && sent < (beats-1)*2*beatSizes[MinorOf(m.Version)] {
				return true
			}
		}
	}
	return !slices.ContainsFunc(l.rows, func(m Row) bool {
		return l.hearsAll(&m, l.senders(&m, true)) || (len(l.rows) > 2 && l.sendsHeartbeats(&m))
	})
}

// sendsHeartbeats reports whether a member that doesn't lead has sent anything to another such member.
func (l *listener) sendsHeartbeats(m *Row) bool {
	first, last, isKnown := l.span(m.ID)
	return isKnown && !last.IsLeader() && slices.ContainsFunc(l.rows, func(to Row) bool {
		return !l.latest(to.ID).IsLeader() && last.Sent(to.ID) > first.Sent(to.ID)
	})
}

// span returns a member's first and last reading, and whether both are from the same process.
func (l *listener) span(id member.MemberID) (first, last reading, isKnown bool) {
	all := l.readings[id]
	if len(all) < 2 {
		return first, last, false
	}
	first, last = all[0], all[len(all)-1]
	return first, last, first.err == nil && last.err == nil && !last.RestartedSince(first.Metrics)
}

// bytesPerBeat returns what a member counts for one heartbeat from all senders, and from the smallest. A link has
// two streams. On one of them, a heartbeat from an earlier version counts with that version's size.
func bytesPerBeat(m *Row, senders Rows) (sum, minSize float64) {
	own, minSize := beatSizes[MinorOf(m.Version)], math.Inf(1)
	for _, sender := range senders {
		size := own + max(own, beatSizes[MinorOf(sender.Version)])
		sum, minSize = sum+size, min(minSize, size)
	}
	return sum, minSize
}

// getsMessages reports whether a member has just received raft messages from another. Unlike heartbeats, messages are
// counted for each sender, but they only flow between the leader and the other members.
func (l *listener) getsMessages(id, from member.MemberID) bool {
	before, last := l.lastTwo(id)
	return from != 0 && last.Received(from) > before.Received(from)
}

// lastTwo returns a member's last two readings, or empty ones unless both have succeeded.
func (l *listener) lastTwo(id member.MemberID) (before, last reading) {
	all := l.readings[id]
	if n := len(all); n >= 2 && all[n-2].err == nil && all[n-1].err == nil {
		return all[n-2], all[n-1]
	}
	return reading{}, reading{}
}
