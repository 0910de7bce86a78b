package admin

import (
	"testing"
	"time"
)

func TestPercentile(t *testing.T) {
	l := Latency{Count: 100, Buckets: []Bucket{{0.001, 50}, {0.002, 50}, {0.004, 99}}}
	for percent, want := range map[int64][2]time.Duration{
		50:  {0, time.Millisecond},
		51:  {2 * time.Millisecond, 4 * time.Millisecond},
		99:  {2 * time.Millisecond, 4 * time.Millisecond},
		100: {4 * time.Millisecond, 0},
	} {
		if over, upTo := l.Percentile(percent); over != want[0] || upTo != want[1] {
			t.Errorf("percentile %d is over %v and up to %v, want %v", percent, over, upTo, want)
		}
	}
}
