package clients

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcdops/commands/console"
	"etcdops/discover/quote"
	"etcdops/proxy/traffic"
)

// noteUnread names a client whose request --key may have missed, once for each client.
func (l *Log) noteUnread(r *traffic.Record, client *Client) {
	name := client.inSentence()
	if r.Certificate != "" {
		name += " with the certificate " + quote.Key(r.Certificate)
	}
	if l.markNoted("unread " + name) {
		l.note(fmt.Sprintf("--key leaves out requests with %s, such as a %s from %s", unknownKeys, quote.Key(r.Call), name))
		l.await(client)
	}
}

// await lets NoteEnded look for the end of a program that is on the screen.
func (l *Log) await(c *Client) {
	const maxRunning = 1000
	if (c.Parent != "" || c.Unit != "") && len(l.running) < maxRunning {
		l.running[c.PID] = c
	}
}

// NoteEnded says who has started the programs on the screen that have ended since the last call, because their
// process IDs no longer help. Those of one loop share a note.
func (l *Log) NoteEnded() {
	const maxPIDs = 5 // in a note
	type origin struct{ program, startedBy string }
	pids := map[origin][]int{}
	for _, c := range l.running {
		if ended := l.Programs.ended(c); ended != nil {
			o := origin{c.Program, ended.startedBy()}
			pids[o] = append(pids[o], c.PID)
			delete(l.running, c.PID)
		}
	}
	byPID := func(a, b origin) int { return slices.Min(pids[a]) - slices.Min(pids[b]) }
	for _, o := range slices.SortedFunc(maps.Keys(pids), byPID) {
		var list []string
		for _, pid := range slices.Sorted(slices.Values(pids[o])) {
			list = append(list, strconv.Itoa(pid))
		}
		text := strings.Join(list[:min(len(list), maxPIDs)], ", ")
		if len(list) > maxPIDs {
			text += fmt.Sprintf(" and %d more", len(list)-maxPIDs)
		}
		l.note(fmt.Sprintf("%s (pid %s) has ended; it was started %s", o.program, text, o.startedBy))
	}
}

// noteDropped prints how many requests are missing, unless the last note is more recent than pause.
func (l *Log) noteDropped(pause time.Duration) {
	if l.dropped == 0 || time.Since(l.notedAt) < pause {
		return
	}
	if l.Format == console.FormatJSON {
		l.printJSON(map[string]int64{"dropped": l.dropped})
	} else {
		l.note(console.Counted(l.dropped, "request") + " came too fast to be printed; select fewer, for example with --key")
	}
	l.dropped, l.notedAt = 0, time.Now()
}

// markNoted records that a subject has a note, and reports whether this is its first note.
func (l *Log) markNoted(subject string) (isNew bool) {
	if l.notes[subject] {
		return false
	}
	if len(l.notes) >= cacheLimit {
		clear(l.notes)
	}
	l.notes[subject] = true
	return true
}

func (l *Log) note(text string) {
	_ = l.out.Flush() // the next Flush returns the error
	l.Sayf("note: %s", cutWords(text, l.StderrWidth))
}
