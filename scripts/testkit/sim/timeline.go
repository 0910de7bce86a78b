package sim

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// timeline is what has happened in a simulation, one line for each event.
type timeline struct {
	mu       sync.Mutex
	lines    strings.Builder
	isClosed bool
}

// seconds returns the time since the start of the simulation, whose clock begins in 2000.
func seconds(t time.Time) float64 {
	return t.Sub(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)).Seconds()
}

func (l *timeline) add(who, format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.isClosed {
		fmt.Fprintf(&l.lines, "%8.3f  %-9s %s\n", seconds(time.Now()), who, fmt.Sprintf(format, args...))
	}
}

// close ignores all later events.
func (l *timeline) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isClosed = true
}

func (l *timeline) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lines.String()
}

// folded is like String, but counts an event that repeats within a second instead of listing it.
func (l *timeline) folded() string {
	var lines []string
	var repeats []int
	first := map[string]int{} // the index in lines, by the second and the text
	for line := range strings.SplitSeq(strings.TrimRight(l.String(), "\n"), "\n") {
		second, rest, _ := strings.Cut(line, ".")
		_, text, _ := strings.Cut(rest, " ")
		if i, ok := first[second+text]; ok {
			repeats[i]++
		} else {
			first[second+text] = len(lines)
			lines, repeats = append(lines, line), append(repeats, 1)
		}
	}
	for i, n := range repeats {
		if n > 1 {
			lines[i] += fmt.Sprintf(" (%d times)", n)
		}
	}
	return strings.Join(lines, "\n")
}

// logger returns the proxy's logger.
func (l *timeline) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey || a.Key == slog.LevelKey {
			return slog.Attr{}
		}
		return a
	}}))
}

// Write adds a line of the proxy's log.
func (l *timeline) Write(line []byte) (int, error) {
	l.add("proxy", "%s", strings.TrimSpace(string(line)))
	return len(line), nil
}
