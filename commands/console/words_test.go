package console

import (
	"testing"
	"time"
)

func TestLatency(t *testing.T) {
	for d, want := range map[time.Duration]string{
		-time.Second:              "0.0 ms",
		400 * time.Microsecond:    "0.4 ms",
		9940 * time.Microsecond:   "9.9 ms",
		9990 * time.Microsecond:   "10 ms",
		128 * time.Millisecond:    "128 ms",
		999600 * time.Microsecond: "1.0 s",
		1234 * time.Millisecond:   "1.2 s",
		119 * time.Second:         "119.0 s",
		2 * time.Minute:           "2m",
	} {
		if got := Latency(d); got != want {
			t.Errorf("Latency(%v) = %q, want %q", d, got, want)
		}
	}
}
