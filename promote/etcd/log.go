package etcd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
)

const (
	keptLines    = 64   // number of lines that are searched for the cause of an error
	keptLineSize = 4096 // number of bytes kept of each line
)

// lineSplitter passes on each complete line, cut to a limit. One goroutine may write to it.
type lineSplitter struct {
	limit   int
	each    func(line string)
	partial []byte // the last line, if it is incomplete
}

// Write never fails: a log that can't be written must not stop etcd.
func (s *lineSplitter) Write(p []byte) (int, error) {
	for piece := range bytes.Lines(p) {
		piece, ended := bytes.CutSuffix(piece, []byte("\n"))
		s.partial = append(s.partial, piece[:min(len(piece), s.limit-len(s.partial))]...)
		if ended {
			s.each(string(s.partial))
			s.partial = s.partial[:0]
		}
	}
	return len(p), nil
}

// lastLines keeps the end of etcd's log.
type lastLines struct {
	next io.Writer

	mu     sync.Mutex
	lines  []string
	output lineSplitter // the splitter that turns the bytes given to Write into lines
	stacks bool         // set while a crash prints stack traces, which aren't kept
}

func newLastLines(next io.Writer) *lastLines {
	l := &lastLines{next: next}
	l.output = lineSplitter{limit: keptLineSize, each: func(line string) {
		l.stacks = l.stacks || strings.HasPrefix(line, "goroutine ")
		if !l.stacks {
			l.add(line)
		}
	}}
	return l
}

// Write passes etcd's output on, and keeps its lines. It never fails.
func (l *lastLines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, _ = l.next.Write(p)
	return l.output.Write(p)
}

// keep keeps a line without passing it on.
func (l *lastLines) keep(line string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.add(line[:min(len(line), keptLineSize)])
}

func (l *lastLines) add(line string) {
	l.lines = append(l.lines, line)
	if len(l.lines) > keptLines {
		l.lines = append(l.lines[:0], l.lines[1:]...)
	}
}

// cause returns the most likely reason why etcd exited or doesn't serve requests, or "" if the log
// contains none.
func (l *lastLines) cause() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	best, cause := 0, ""
	for _, line := range append(slices.Clip(l.lines), string(l.output.partial)) {
		if rank, found := explain(line); found != "" && rank >= best {
			best, cause = rank, found
		}
	}
	return cause
}

// rejection returns why etcd last refused a TLS handshake at a peer URL, or "".
func (l *lastLines) rejection() (cause string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.lines {
		if entry := parseEntry(line); entry.Error != "EOF" && (entry.Msg == "rejected connection" || entry.Msg == "rejected connection on peer endpoint") {
			cause = entry.Error
		} else if found := plainRejection.FindStringSubmatch(line); found != nil && found[1] != "EOF" {
			cause = found[1]
		}
	}
	return cause
}

// plainRejection matches a refused TLS handshake in etcd 3.4's log.
var plainRejection = regexp.MustCompile(`embed: rejected connection from \S+ \(error "(.*)", ServerName`)

// RemovedText is what etcd logs after its member has been removed from the cluster (api/rafthttp/util.go
// in server/etcdserver).
const RemovedText = "the member has been permanently removed from the cluster"

// explain returns the cause in a line of the log, and its rank. The cause with the highest rank
// explains the others.
func explain(line string) (rank int, cause string) {
	has := func(text string) bool { return strings.Contains(line, text) }
	begins := func(text string) bool { return strings.HasPrefix(line, text) }
	switch {
	case has(RemovedText):
		return 6, RemovedText
	case has("flocked by another process"), has("file already locked"):
		// etcd doesn't log this as an error, but then waits without a time limit
		// (server/storage/backend.go).
		return 5, "the data directory is in use by another process"
	case begins("flag provided but not defined"), begins("invalid value "), begins("invalid boolean value "): // from package flag
		return 4, line
	case begins("panic: "), begins("fatal error: "):
		return 2, line
	case slices.Contains([]string{"panic", "fatal"}, parseEntry(line).Level): // etcd's entry has more details than Go's line
		return 3, loggedError(line)
	}
	return 1, loggedError(line)
}

// plainError matches a line in etcd 3.4's log with the level error or critical:
// 2026-11-22 17:44:15.917775 E | etcdmain: error verifying flags, …
var plainError = regexp.MustCompile(`^\d{4}-\d\d-\d\d [\d:.]+ [EC] \| (?:[\w/]+: )?(.+)`)

// loggedError returns the message of a line in etcd's log if its level is at least error.
func loggedError(line string) string {
	if found := plainError.FindStringSubmatch(line); found != nil {
		return found[1]
	}
	switch entry := parseEntry(line); {
	case entry.Level == "warn" && entry.Msg == "failed to verify flags": // then etcd exits (server/etcdmain/etcd.go)
		return entry.Error
	case !slices.Contains([]string{"error", "dpanic", "panic", "fatal"}, entry.Level):
		return ""
	case entry.Panic != nil: // etcd has recovered from it, and panics again (pkg/schedule)
		return fmt.Sprint("panic: ", entry.Panic)
	case entry.Error == "":
		return entry.Msg
	case entry.Msg == "discovery failed":
		// etcd logs this message for every error that prevents its start, usually a port in use
		// (server/etcdmain/etcd.go).
		return entry.Error
	default:
		return entry.Msg + ": " + entry.Error
	}
}

// logEntry is a line of the log since etcd 3.5.
type logEntry struct {
	Level, Msg, Error string
	Panic             any
}

// consoleEntry matches a line with --log-format=console: the time, the level, the caller, the message, and
// other fields as JSON.
var consoleEntry = regexp.MustCompile(`^\d{4}-\S+\t(\w+)\t(?:\S+\t)*?\S+:\d+\t([^\t]*)(?:\t(\{.*))?`)

// parseEntry returns the zero value for a line that is in neither of etcd's formats.
func parseEntry(line string) (entry logEntry) {
	found := consoleEntry.FindStringSubmatch(line)
	if found == nil {
		if fields, _, hasStack := strings.Cut(line, `,"stacktrace":"`); hasStack { // the stack trace may exceed keptLineSize
			line = fields + "}"
		}
		_ = json.Unmarshal([]byte(line), &entry)
		return entry
	}
	_ = json.Unmarshal([]byte(found[3]), &entry)
	entry.Level, entry.Msg = found[1], found[2]
	return entry
}
