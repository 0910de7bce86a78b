package health

import (
	"math"
	"slices"
	"time"

	"etcdops/discover/member"
)

// If a link drops all packets, etcd 3.5 and later report it as up until TCP gives up. But each link that a member
// has opened brings it heartbeats at a fixed rate (server/etcdserver/api/rafthttp/stream.go). etcd counts those of
// all links together, so the count proves that all are alive, or that one isn't.

const (
	beat      = 5 * time.Second / 3   // between two heartbeats, with the default --raft-read-timeout
	beatSlack = 60 * time.Millisecond // for heartbeats that arrive late
)

// beatSizes has the bytes that each minor version counts for one heartbeat.
var beatSizes = map[int]float64{3004: 30, 3005: 30, 3006: 20, 3007: 2}

// readingInterval returns the time between two readings that take this long. Three readings then fit into two
// beats, which is the shortest proof.
func readingInterval(took time.Duration) time.Duration {
	return beat - min(took, beat/2)*3/4 - beatSlack
}

// heard returns a member's links as its heartbeats show them. While isPatient is set, links without a
// proof are unconfirmed. After that, they are the suspects.
func (l *listener) heard(from *Row, isPatient bool) []Link {
	links := l.reported(from)
	if beatSizes[MinorOf(from.Version)] == 0 || !isPatient && l.beatsSlowly() {
		from.Uncounted = true
		return links
	}
	senders := l.senders(from)
	isProven := l.hearsAll(from, senders)
	var suspects []*Link
	for n := range links {
		switch link := &links[n]; {
		case senders.ByID(link.To) == nil:
			link.State = LinkDown
		case isProven:
			link.State = LinkUp // even if etcd has missed that it is up again
		case link.State != LinkUp || !l.getsMessages(from.ID, link.To):
			suspects = append(suspects, link)
		}
	}
	for _, link := range suspects {
		switch {
		case isPatient:
			link.State = LinkUnconfirmed
		case len(suspects) == 1:
			link.State = LinkDown
		case link.State == LinkUp:
			link.State = LinkSilent
		}
	}
	return links
}

// senders returns the members whose heartbeats may arrive at a member.
func (l *listener) senders(to *Row) Rows {
	return l.maySend(to).Where(func(m *Row) bool { return !l.isGone(m) })
}

// maySend returns the members to which a member reports a link, and those that still send heartbeats on a link
// that it reports as lost.
func (l *listener) maySend(to *Row) Rows {
	return l.rows.Where(func(m *Row) bool {
		isUp, losses := l.latest(to.ID).Link(to.ID, m.ID)
		before, last := l.lastTwo(m.ID)
		return isUp || losses > 0 && last.Sent(to.ID) > before.Sent(to.ID) && !l.getsMessages(to.ID, m.ID)
	})
}

// isGone reports whether a member is frozen, or its machine is off: it answers at neither port, and nobody hears it.
func (l *listener) isGone(m *Row) bool {
	return (m.Problem == Hangs || m.Problem == NoConnection) && m.PeerCertificate == nil && !slices.ContainsFunc(l.rows, func(other Row) bool {
		possible := l.maySend(&other)
		return l.getsMessages(other.ID, m.ID) || possible.Has(m) && l.hearsAll(&other, possible)
	})
}

// hearsAll reports whether, between any two readings, a member has received more heartbeats than all senders but
// one can have sent. It demands one beat more than that, in case one was very late.
func (l *listener) hearsAll(m *Row, senders Rows) bool {
	// A reading is of no use if another link may have brought heartbeats at that time.
	others := l.rows.Without(senders...).Where(func(other *Row) bool { return other.Problem != Hangs && other.Problem != NoConnection })
	useful := slices.DeleteFunc(slices.Clone(l.readings[m.ID]), func(r reading) bool {
		return r.err != nil || slices.ContainsFunc(others, func(other Row) bool { isUp, _ := r.Link(m.ID, other.ID); return isUp })
	})
	sum, least := bytesPerBeat(m, senders)
	for n, first := range useful {
		for _, last := range useful[n+1:] {
			beats := math.Ceil(float64(last.answered.Sub(first.asked)+beatSlack) / float64(beat))
			if len(senders) > 0 && last.Received(0)-first.Received(0) > beats*(sum-least)+least {
				return true
			}
		}
	}
	return false
}

// beatsSlowly reports whether the leader gets too few heartbeats from members whose links certainly work. Then
// --raft-read-timeout isn't the default, and the counts prove nothing.
func (l *listener) beatsSlowly() bool {
	return slices.ContainsFunc(l.rows, func(m Row) bool {
		last := l.latest(m.ID)
		if !last.IsLeader() {
			return false
		}
		first := l.readings[m.ID][0]
		sum, _ := bytesPerBeat(&m, l.rows.Where(func(other *Row) bool {
			wasUp, earlierLosses := first.Link(m.ID, other.ID)
			isUp, losses := last.Link(m.ID, other.ID)
			return wasUp && isUp && losses == earlierLosses && l.getsMessages(m.ID, other.ID)
		}))
		beats := math.Floor(float64(last.asked.Sub(first.answered)) / float64(beat))
		return !last.RestartedSince(first.Metrics) && last.Received(0)-first.Received(0) < (beats-1)*sum
	})
}

// bytesPerBeat returns what a member counts for one heartbeat from all senders, and from the smallest. A link has
// two streams. On one of them, a heartbeat from an earlier version counts with that version's size.
func bytesPerBeat(m *Row, senders Rows) (sum, least float64) {
	own, least := beatSizes[MinorOf(m.Version)], math.Inf(1)
	for _, sender := range senders {
		size := own + max(own, beatSizes[MinorOf(sender.Version)])
		sum, least = sum+size, min(least, size)
	}
	return sum, least
}

// getsMessages reports whether a member has just received raft messages from another. These are counted for each
// sender, but only flow between the leader and the others.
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
