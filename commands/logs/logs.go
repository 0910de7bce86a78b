// Package logs writes the log of the agent, and that of its etcd, in the form that suits standard error:
//
//	a pipe or a file  lines of key=value pairs, or JSON
//	the journal       the same lines, each with its priority: see journal.go
//	a terminal        short lines that fit its width, unless they are JSON: see terminal.go
//
// Call [New], and then [Output.Logger]. The agent's standard error is a [Queue], so that no write to it blocks.
package logs

import (
	"bytes"
	"io"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"unicode/utf8"

	"etcdops/commands/console"
	"etcdops/discover/quote"
)

// Output is where a log is written, and in which form.
type Output struct {
	// To is standard error at first. It may be replaced with a writer that passes the lines on to it.
	To io.Writer

	level    slog.Level
	isJSON   bool
	journal  bool
	terminal *console.Console // nil unless the log is formatted for a terminal
}

// New returns the Output for the standard error of a console.
func New(c *console.Console, level slog.Level, isJSON bool) Output {
	o := Output{To: c.Stderr, level: level, isJSON: isJSON, journal: isJournal(c)}
	if c.StderrWidth > 0 && !isJSON {
		o.terminal = c
	}
	return o
}

// IsForPerson reports whether the log is formatted for a terminal.
func (o Output) IsForPerson() bool { return o.terminal != nil }

// Logger returns a logger that writes to o.
func (o Output) Logger() *slog.Logger {
	var w io.Writer = &escaper{to: o.To}
	opts := &slog.HandlerOptions{Level: o.level}
	if o.journal {
		w = &lineWriter{to: w, convert: withPriority}
	}
	switch {
	case o.isJSON:
		opts.ReplaceAttr = withLists
		return slog.New(slog.NewJSONHandler(w, opts))
	case o.terminal != nil:
		return slog.New(&terminalHandler{Output: o})
	}
	return slog.New(slog.NewTextHandler(w, opts))
}

// withLists keeps the lists in a JSON log from being null.
func withLists(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindAny && reflect.ValueOf(a.Value.Any()).Kind() == reflect.Slice {
		a.Value = slog.AnyValue(console.ForOutput(a.Value.Any()))
	}
	return a
}

// escaper escapes the characters that could control a terminal, and that slog and etcd leave in their lines. It
// writes whole lines, up to maxLine, so that a Queue drops no part of one.
type escaper struct {
	to      io.Writer
	partial []byte // the start of a line or a character that a later write completes
}

func (e *escaper) Write(p []byte) (int, error) {
	text := slices.Concat(e.partial, p)
	end := max(len(text)-utf8.UTFMax, 0)
	for end < len(text) && utf8.FullRune(text[end:]) {
		end++
	}
	if lineEnd := bytes.LastIndexByte(text, '\n') + 1; len(text)-lineEnd < maxLine {
		end = lineEnd
	}
	e.partial = bytes.Clone(text[end:])
	_, err := io.WriteString(e.to, quote.JSON(string(text[:end])))
	return len(p), err
}

// Etcd returns a writer for the output of an etcd process.
func (o Output) Etcd() io.Writer {
	switch {
	case o.journal:
		return &lineWriter{to: &escaper{to: o.To}, convert: withPriority}
	case o.terminal != nil:
		return &lineWriter{to: o.To, convert: func(line string) string { return etcdForTerminal(o.terminal, line) }}
	}
	return &escaper{to: o.To}
}

// maxLine is the length at which a line is written although it is incomplete. It is the journal's
// default for LineMax=.
const maxLine = 48 << 10

// lineWriter converts each line, and writes it in one piece.
type lineWriter struct {
	to      io.Writer
	convert func(line string) string // both without the newline

	mu      sync.Mutex
	partial []byte
}

func (w *lineWriter) Write(p []byte) (n int, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for piece := range bytes.Lines(p) {
		piece, ended := bytes.CutSuffix(piece, []byte("\n"))
		if w.partial = append(w.partial, piece...); ended || len(w.partial) >= maxLine {
			_, err = io.WriteString(w.to, w.convert(string(w.partial))+"\n")
			w.partial = w.partial[:0]
		}
	}
	return len(p), err
}
