package stats

import (
	"sync"
	"time"
)

// HoldCause is why writes had to wait for a leader.
type HoldCause string

// The causes, as the JSON of "proxy status" has them.
const (
	LeaderStopped HoldCause = "leader_stopped" // the leader has begun to stop
	MemberStopped HoldCause = "member_stopped" // a member has begun to stop, and isn't known to be the leader
	MemberLost    HoldCause = "member_lost"    // the link to a member has ended without notice
	NoAnswer      HoldCause = "no_answer"      // a member hasn't answered a leader check in time
)

// eventGap is how long no write must have waited before the next one belongs to another event. The two holds
// for a stopping member are 7 s apart, so this is shorter only if the member differs.
const eventGap, otherMemberGap = 8 * time.Second, 2 * time.Second

// HoldEvent describes the writes that have waited because of one event.
type HoldEvent struct {
	At      time.Time // when it happened
	Cause   HoldCause
	Member  string
	Writes  int64
	MaxWait time.Duration
}

// HeldWrites counts the writes that have waited for a leader.
type HeldWrites struct {
	mu            sync.Mutex
	sent, notSent int64
	waited        time.Duration
	last          HoldEvent
	lastEnd       time.Time
}

// Add counts a write that began to wait at since, because of what happened at an earlier time. It reports whether this
// write is the first of an event.
func (h *HeldWrites) Add(at, since time.Time, waited time.Duration, cause HoldCause, member string, isSent bool) (first bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	gap := since.Sub(h.lastEnd)
	first = gap > eventGap || (gap > otherMemberGap && member != h.last.Member)
	if first {
		h.last = HoldEvent{At: at, Cause: cause, Member: member}
	}
	if h.last.Cause == NoAnswer || cause == LeaderStopped { // this write may know more
		h.last.Cause, h.last.Member = cause, member
	}
	h.lastEnd = time.Now()
	h.waited += waited
	h.last.Writes++
	h.last.MaxWait = max(h.last.MaxWait, waited)
	if at.Before(h.last.At) {
		h.last.At = at
	}
	if isSent {
		h.sent++
	} else {
		h.notSent++
	}
	return first
}

// Totals returns how many writes were sent after waiting, how many weren't, the sum of their waits, and the last event.
func (h *HeldWrites) Totals() (sent, notSent int64, waited time.Duration, last HoldEvent) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.sent, h.notSent, h.waited, h.last
}
