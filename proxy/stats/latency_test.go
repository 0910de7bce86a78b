package stats

import (
	"testing"
	"time"
)

// As in Prometheus, a bucket includes its upper bound.
func TestLatencyBuckets(t *testing.T) {
	for d, want := range map[time.Duration]int{
		0:                         0,
		500 * time.Microsecond:    0,
		500*time.Microsecond + 1:  1,
		time.Millisecond:          1,
		time.Millisecond + 1:      2,
		2 * time.Millisecond:      2,
		2*time.Millisecond + 1:    3,
		100 * time.Millisecond:    8,
		4096*time.Millisecond + 1: NumBuckets - 1,
		8192 * time.Millisecond:   NumBuckets - 1,
		8192*time.Millisecond + 1: NumBuckets,
		1000 * time.Hour:          NumBuckets,
	} {
		var l Latency
		l.Add(Write, d)
		l.Add(Untimed, d)
		for kind := range l {
			for i := range l[kind].Buckets {
				if n := l[kind].Buckets[i].Load(); (n != 0) != (Timed(kind) == Write && i == want) {
					t.Errorf("%v: bucket %d of %q has %d; want only bucket %d of the writes", d, i, Timed(kind), n, want)
				}
			}
		}
		if sum := time.Duration(l[Write].Sum.Load()); sum != d {
			t.Errorf("%v: the sum is %v", d, sum)
		}
	}
}
