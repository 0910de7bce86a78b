package cluster

import (
	"cmp"
	"slices"
	"time"
)

const paceWindow = 5 * time.Second // rates are averaged over this period

// Progress is the progress of a learner that is catching up.
type Progress struct {
	// Behind is the number of log entries that the learner still has to apply. Unknown is set while etcd
	// doesn't answer, for example because it is receiving a snapshot.
	Behind  uint64
	Unknown bool
	// SnapshotBytes is how much of the snapshot was received. SnapshotTotal is the size of the
	// leader's database, which is about the size of the snapshot. Both are 0 if no snapshot was sent.
	SnapshotBytes, SnapshotTotal int64
	// Rate is the number of applied entries per second or, if Unknown, of received bytes per
	// second, averaged over paceWindow. -1 means that it isn't known yet.
	Rate float64
	// Left is the estimated remaining time, or 0 if it is unknown.
	Left time.Duration
}

type sample struct {
	at       time.Time
	known    bool   // the learner has answered
	applied  uint64 // index of the last entry that the learner has applied
	index    uint64 // index of the last entry that the voters have committed
	received received
}

// behind returns how many entries the learner is behind the voters' last known index. If the
// learner is ahead of it, behind returns 0.
func (s sample) behind() uint64 {
	return s.index - min(s.index, s.applied)
}

// pace measures how fast a learner catches up, and for how long it has made no progress.
type pace struct {
	window []sample // the newest is the last
	best   sample   // the highest value of each field
	moved  time.Time
}

// add adds the next sample. The voters' index never decreases, even if only a voter with an old index
// answers. Once the learner is close enough to become a voter, newly applied entries don't count as
// progress. There are always some, for example from our own logins, so a learner that the cluster never
// accepts as a voter would never seem to stall.
func (p *pace) add(s sample) {
	best, got := p.best, s.received
	s.index = max(s.index, best.index)
	isApplied := got.database != 0 && got.database != best.received.database
	if isApplied {
		best.received.snapshot = 0 // so that the next snapshot counts as progress from its first byte
	}
	isBaseline := len(p.window) == 0 || (s.known && !best.known)
	hasReceivedMore := got.snapshot > best.received.snapshot || got.log > best.received.log || isApplied
	if isBaseline || (s.applied > best.applied && s.behind() > readyBehind) || hasReceivedMore {
		p.moved = s.at
	}
	p.best = sample{known: s.known || best.known, applied: max(s.applied, best.applied), index: s.index, received: received{
		max(got.snapshot, best.received.snapshot), max(got.log, best.received.log), cmp.Or(got.database, best.received.database),
	}}
	p.window = append(p.window, s)
	p.window = slices.DeleteFunc(p.window, func(old sample) bool {
		// Don't mix samples that count entries with samples that count bytes.
		return s.at.Sub(old.at) > paceWindow || old.known != s.known
	})
}

// idle returns how long the learner had gone without progress at the time of the last sample.
func (p *pace) idle() time.Duration {
	return p.window[len(p.window)-1].at.Sub(p.moved)
}

// progress returns the current progress. dbSize is the size of the leader's database, in bytes.
func (p *pace) progress(dbSize int64) Progress {
	first, last := p.window[0], p.window[len(p.window)-1]
	now := Progress{Unknown: !last.known, SnapshotBytes: p.best.received.snapshot, Rate: -1}
	if now.SnapshotBytes > 0 {
		now.SnapshotTotal = max(dbSize, now.SnapshotBytes)
	}
	done := float64(last.received.snapshot - first.received.snapshot)
	closed, left := done, float64(now.SnapshotTotal-now.SnapshotBytes)
	if last.known {
		now.Behind = last.behind()
		done = float64(last.applied) - float64(first.applied)
		closed, left = float64(first.behind())-float64(now.Behind), float64(now.Behind)
	}
	if seconds := last.at.Sub(first.at).Seconds(); seconds >= 1 {
		now.Rate = max(0, done) / seconds
		if closed > 0 {
			now.Left = time.Duration(left * seconds / closed * float64(time.Second))
		}
	}
	return now
}
