package stats

import (
	"sync"
	"sync/atomic"
	"time"

	"etcdops/discover/member"
)

// History collects the evidence for one state. The zero value is ready for concurrent use.
type History struct {
	goodAt atomic.Int64 // evidence.Good in Unix seconds, or 0 while the state is bad

	mu       sync.Mutex
	evidence member.History
}

// Good records that the state was good at that time. While it stays good, only one call per second takes a lock.
func (h *History) Good(at time.Time) {
	if at.Unix() != h.goodAt.Load() {
		h.add(member.History{Good: at})
	}
}

// Bad records that something that began at that time has just shown the state to be bad.
func (h *History) Bad(began time.Time) { h.add(member.History{FirstBad: began, LastBad: time.Now()}) }

func (h *History) add(e member.History) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.evidence = h.evidence.Merge(e); h.evidence.IsBad() {
		h.goodAt.Store(0)
	} else {
		h.goodAt.Store(h.evidence.Good.Unix())
	}
}

// Evidence returns what has been recorded.
func (h *History) Evidence() member.History {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.evidence
}
