package console

import (
	"fmt"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
)

// Counted returns a number with its noun, such as "3,112 entries".
func Counted(n int64, noun string) string {
	return humanize.Comma(n) + " " + english.PluralWord(int(n), noun, "")
}

// Duration returns a short form of a time that needn't be exact: 45s, 12m, 3h20m or 4 days.
func Duration(d time.Duration) string {
	switch d = max(d, 0); {
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%dm", d.Round(time.Minute)/time.Minute)
	case d < 48*time.Hour:
		d = d.Round(time.Minute)
		return fmt.Sprintf("%dh%02dm", d/time.Hour, d%time.Hour/time.Minute)
	}
	return fmt.Sprintf("%d days", d/(24*time.Hour))
}

// Latency returns a short form of the time that a request takes: 0.4 ms, 128 ms, 1.2 s, or as Duration.
func Latency(d time.Duration) string {
	const tenth = 100 * time.Microsecond
	switch d = max(d, 0); { // round first, or 9.99 ms would be "10.0 ms"
	case d.Round(tenth) < 10*time.Millisecond:
		return fmt.Sprintf("%.1f ms", d.Round(tenth).Seconds()*1000)
	case d.Round(time.Millisecond) < time.Second:
		return fmt.Sprintf("%d ms", d.Round(time.Millisecond).Milliseconds())
	case d < 2*time.Minute:
		return fmt.Sprintf("%.1f s", d.Seconds())
	}
	return Duration(d)
}
