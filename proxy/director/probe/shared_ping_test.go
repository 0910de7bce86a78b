package probe

import (
	"context"
	"errors"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A ping that is already running can't verify a connection, because the process may have changed after its answer.
func TestConnectionsShareTheNextPing(t *testing.T) {
	const trip = time.Second
	for name, first := range map[string]error{"the first succeeds": nil, "the first fails": io.EOF} {
		synctest.Test(t, func(t *testing.T) {
			var (
				s     sharedPing
				all   sync.WaitGroup
				pings int
			)
			began := time.Now()
			verify := func(ctx context.Context, answer, want error, after time.Duration) {
				all.Go(func() {
					err := s.await(ctx, func() error {
						pings++
						time.Sleep(trip)
						return answer
					})
					if !errors.Is(err, want) || time.Since(began) != after {
						t.Errorf("%s: got %v after %v, want %v after %v", name, err, time.Since(began), want, after)
					}
				})
				synctest.Wait()
			}
			verify(t.Context(), first, first, trip)
			for range 100 {
				verify(t.Context(), nil, nil, 2*trip)
			}
			short, cancel := context.WithTimeout(t.Context(), trip/2)
			defer cancel()
			verify(short, nil, context.DeadlineExceeded, trip/2)
			all.Wait()
			if pings != 2 {
				t.Errorf("%s: %d pings, want 2", name, pings)
			}
		})
	}
}
