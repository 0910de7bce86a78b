package probe

import (
	"context"
	"sync"
)

// sharedPing lets new connections share the pings that verify them. Each answer changes the snapshot, which wakes all
// waiting calls, so a ping for each connection would make a backlog cost quadratic time.
type sharedPing struct {
	mu      sync.Mutex
	begun   uint64        // counts the pings
	ended   uint64        // the number of the last ping that ended without being cancelled
	result  error         // the result of that ping
	running chan struct{} // closed when the current ping ends; nil if none is running
}

// await returns the result of a ping that has begun after this call. It sends a ping itself if none is running.
func (s *sharedPing) await(ctx context.Context, ping func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for before := s.begun; s.ended <= before; {
		switch running := s.running; {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case running == nil:
			s.send(ctx, ping)
		default:
			s.mu.Unlock()
			select {
			case <-running:
			case <-ctx.Done():
			}
			s.mu.Lock()
		}
	}
	return s.result
}

// send runs a ping, and unlocks s.mu meanwhile.
func (s *sharedPing) send(ctx context.Context, ping func() error) {
	s.begun++
	s.running = make(chan struct{})
	s.mu.Unlock()
	err := ping()
	s.mu.Lock()
	if ctx.Err() == nil {
		s.ended, s.result = s.begun, err
	}
	close(s.running)
	s.running = nil
}
