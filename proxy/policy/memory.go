package policy

import "sync/atomic"

// These are the budgets for Memory.Replay, Memory.Windows and Memory.Watches, in bytes.
const (
	ReplayLimit  = 64 << 20
	windowsLimit = 256 << 20
	watchesLimit = windowsLimit / 2
)

// Memory counts the bytes that all clients of one proxy use together. The zero value is ready to use.
type Memory struct {
	Replay  atomic.Int64 // requests that are buffered to inspect them, or to send them again
	Windows atomic.Int64 // the growth of the windows of HTTP/2 streams and connections
	Watches atomic.Int64 // the part of Windows that watches keep while they are idle
	Waiting atomic.Int64 // data in long queues for HTTP/2 connections; package h2 limits it
	Backlog atomic.Int64 // data of far members that waits for clients, or may still arrive; package h2 limits it

	WatchBacklog atomic.Int64 // like Backlog, for the part of watches' windows that Watches doesn't count
}

// Used returns the sum of all counts. It is 0 once all connections are closed.
func (m *Memory) Used() int64 {
	return m.Replay.Load() + m.Windows.Load() + m.Waiting.Load() + m.Backlog.Load() + m.WatchBacklog.Load()
}

// ReplayShare returns a new client's share of m.Replay.
func (m *Memory) ReplayShare() Share { return Share{total: &m.Replay, limit: ReplayLimit} }

// WindowsShare returns a new client's share of m.Windows.
func (m *Memory) WindowsShare() Share { return Share{total: &m.Windows, limit: windowsLimit} }

// WatchesShare returns a new client's share of m.Watches.
func (m *Memory) WatchesShare() Share { return Share{total: &m.Watches, limit: watchesLimit} }

// Share is the part of a budget that one client connection uses.
type Share struct {
	total *atomic.Int64 // what all clients use
	limit int64         // the budget for total
	used  atomic.Int64
}

// Add counts n more bytes.
func (s *Share) Add(n int) {
	if n != 0 {
		s.used.Add(int64(n))
		s.total.Add(int64(n))
	}
}

// MinShare is how much each client may always use, in bytes, even if the budget is used up.
const MinShare = 64 << 10

// Full reports whether the client uses more than MinShare, and more than is left for others. So
// no client can use more than half of a budget.
func (s *Share) Full() bool {
	return s.used.Load() > max(MinShare, s.limit-s.total.Load())
}

// Room returns how much the client may add, so that it doesn't use more than is left for others. Unlike Full,
// it grants no MinShare, so that any number of clients stays within the budget.
func (s *Share) Room() int64 {
	return max(0, (s.limit-s.total.Load()-s.used.Load())/2)
}
