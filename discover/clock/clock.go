// Package clock has [Sleep], a pause that ends with its context.
package clock

import (
	"context"
	"time"
)

// Sleep blocks until d has passed or ctx is done, and returns ctx.Err().
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err()
}
