package policy

import (
	"math"
	"testing"
	"time"
)

func TestWaitLimit(t *testing.T) {
	for timeout, want := range map[string]time.Duration{"": math.MaxInt64, "1S": 900 * time.Millisecond, "100m": 90 * time.Millisecond, "10u": 9 * time.Microsecond, "876000H": 876000*time.Hour - 500*time.Millisecond, "99999999H": math.MaxInt64, "x": math.MaxInt64} {
		if got := WaitLimit(timeout); got != want {
			t.Errorf("%q: %v, want %v", timeout, got, want)
		}
	}
}
