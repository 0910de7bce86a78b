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
	for name, test := range map[string]struct{ first, second error }{"the first fails": {io.EOF, nil}, "the second fails": {nil, io.EOF}} {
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
			verify(t.Context(), test.first, test.first, trip)
			for range 100 {
				verify(t.Context(), test.second, test.second, 2*trip)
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

func TestLeavingClientFailsNoOtherPing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			s   sharedPing
			all sync.WaitGroup
		)
		for range 3 {
			all.Go(func() {
				ctx, leave := context.WithCancel(t.Context())
				defer leave()
				err := s.await(ctx, func() error {
					time.Sleep(time.Second)
					leave()
					return ctx.Err()
				})
				if ctx.Err() == nil {
					t.Errorf("got %v from the ping of a client that has left", err)
				}
			})
		}
		all.Wait()
	})
}
