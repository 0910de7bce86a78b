package probe

import (
	"context"
	"sync"
)

// sharedPing lets new connections share the pings that verify them. Each answer changes the snapshot, which wakes all
// waiting calls, so a ping for each connection would make a backlog cost quadratic time.
type sharedPing struct {
	mu       sync.Mutex
	begun    uint64        // counts the pings
	answered uint64        // the number of the last one that has succeeded
	running  chan struct{} // closed at the end of the current one; nil without one
}

// await returns nil when a ping has succeeded that began after this call. It sends one itself if none is running.
func (s *sharedPing) await(ctx context.Context, ping func() error) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for before := s.begun; err == nil && s.answered <= before; {
		if s.running == nil {
			err = s.send(ping)
		} else {
			err = s.awaitEnd(ctx, s.running)
		}
	}
	return err
}

// send unlocks s.mu meanwhile.
func (s *sharedPing) send(ping func() error) error {
	s.begun++
	s.running = make(chan struct{})
	s.mu.Unlock()
	err := ping()
	s.mu.Lock()
	if err == nil {
		s.answered = s.begun
	}
	close(s.running)
	s.running = nil
	return err
}

// awaitEnd unlocks s.mu meanwhile.
func (s *sharedPing) awaitEnd(ctx context.Context, running <-chan struct{}) error {
	s.mu.Unlock()
	defer s.mu.Lock()
	select {
	case <-running:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
