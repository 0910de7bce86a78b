package h1

import (
	"testing"
	"time"
)

// A far member costs only its first writes a round trip. Neither a slow check nor a busy machine makes a member far.
func TestExpectOnlyIfNear(t *testing.T) {
	for name, c := range map[string]struct {
		millis    []time.Duration // the times of 100 Continue, repeated
		wantAsked int
	}{
		"near":               {[]time.Duration{1}, 100},
		"far":                {[]time.Duration{80, 95, 78}, farAfter},
		"far, at times busy": {[]time.Duration{300, 80}, 2 * farAfter},
		"near, but busy":     {[]time.Duration{40, 130, 25, 60, 210, 14, 90, 33, 55, 20}, 100},
	} {
		const rtt = 80 * time.Millisecond
		var cost continueCost
		asked := 0
		for ; asked < 100 && cost.isLow(rtt); asked++ {
			cost.add(c.millis[asked%len(c.millis)]*time.Millisecond, rtt)
		}
		if asked != c.wantAsked {
			t.Errorf("%s: %d writes have asked first, want %d", name, asked, c.wantAsked)
		}
	}
}
