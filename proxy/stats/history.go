package stats

import (
	"sync"
	"sync/atomic"
	"time"
)

// shortly is the longest time between the evidence for a good and for a bad state at which the proxy
// has seen the change. It leaves some room for monitoring that polls once a minute.
const shortly = 75 * time.Second

// Evidence is what is known about a state that is good or bad, such as "the member can serve".
// The zero value knows nothing.
type Evidence struct {
	Good              time.Time // when the state was last seen to be good
	FirstBad, LastBad time.Time // when it was seen to be bad after that; zero if it wasn't
}

// IsBad reports whether the state was bad when it was last seen.
func (e Evidence) IsBad() bool { return !e.FirstBad.IsZero() }

// Merge returns what follows from both. A bad state ends with any later evidence for the good one.
func (e Evidence) Merge(other Evidence) Evidence {
	merged := Evidence{Good: Later(e.Good, other.Good)}
	for _, bad := range []time.Time{e.FirstBad, e.LastBad, other.FirstBad, other.LastBad} {
		if !bad.After(merged.Good) {
			continue
		}
		if !merged.IsBad() || bad.Before(merged.FirstBad) {
			merged.FirstBad = bad
		}
		merged.LastBad = Later(merged.LastBad, bad)
	}
	return merged
}

// Since returns when the bad state began. It returns nil if the state isn't bad, or if it wasn't
// seen to be good shortly before.
func (e Evidence) Since() *time.Time {
	if !e.IsBad() || e.FirstBad.Sub(e.Good) > shortly {
		return nil
	}
	return &e.FirstBad
}

// Later returns the later of two times.
func Later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// History collects the evidence for one state. The zero value is ready for concurrent use.
type History struct {
	goodAt atomic.Int64 // evidence.Good in Unix seconds, or 0 while the state is bad

	mu       sync.Mutex
	evidence Evidence
}

// Good records that the state was good at that time. While it stays good, only one call per second takes a lock.
func (h *History) Good(at time.Time) {
	if at.Unix() != h.goodAt.Load() {
		h.add(Evidence{Good: at})
	}
}

// Bad records that something that began at that time has just shown the state to be bad.
func (h *History) Bad(began time.Time) { h.add(Evidence{FirstBad: began, LastBad: time.Now()}) }

func (h *History) add(e Evidence) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.evidence = h.evidence.Merge(e); h.evidence.IsBad() {
		h.goodAt.Store(0)
	} else {
		h.goodAt.Store(h.evidence.Good.Unix())
	}
}

// Evidence returns what has been recorded.
func (h *History) Evidence() Evidence {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.evidence
}
