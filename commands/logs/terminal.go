package logs

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/term"

	"etcdops/commands/console"
	"etcdops/discover/quote"
)

// indent is as wide as the time and a space.
const indent = "         "

// terminalHandler is a slog.Handler for a terminal. It writes records like this:
//
//	14:02:07 WARN no cluster found yet, trying every second
//	         error="no peer answered"
//	         hint: see each step with: etcdops proxy discover
type terminalHandler struct {
	Output
	attrs []slog.Attr
}

// Enabled implements slog.Handler.
func (h *terminalHandler) Enabled(_ context.Context, level slog.Level) bool { return level >= h.level }

// WithAttrs implements slog.Handler.
func (h *terminalHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &terminalHandler{h.Output, slices.Concat(h.attrs, attrs)}
}

// WithGroup implements slog.Handler. The name of a group isn't shown.
func (h *terminalHandler) WithGroup(string) slog.Handler { return h }

// Handle implements slog.Handler.
func (h *terminalHandler) Handle(_ context.Context, r slog.Record) error {
	r = r.Clone()
	r.AddAttrs(h.attrs...)
	_, err := io.WriteString(h.To, format(h.terminal, r)+"\n")
	return err
}

// etcdForTerminal formats a line of etcd's log like our own. A line that isn't JSON, such as a part of
// a stack trace, is only escaped.
func etcdForTerminal(c *console.Console, line string) string {
	var fields map[string]any
	decoder := json.NewDecoder(strings.NewReader(line))
	decoder.UseNumber() // IDs don't fit into a float
	if decoder.Decode(&fields) != nil || fields["msg"] == nil {
		return quote.JSON(line)
	}

	level := slog.LevelError // also for etcd's levels "panic" and "fatal", which slog doesn't know
	_ = level.UnmarshalText(fmt.Append(nil, fields["level"]))
	r := slog.NewRecord(time.Now(), level, fmt.Sprint("etcd: ", fields["msg"]), 0)
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		if !slices.Contains([]string{"level", "ts", "msg", "caller"}, key) {
			r.Add(key, fields[key])
		}
	}
	return format(c, r)
}

// format returns the lines of a record. The hint comes last, on lines of its own, so that a command in it
// can be copied.
func format(c *console.Console, r slog.Record) string {
	width := max(columns(c)-len(indent), 20)
	level, hint := r.Level.String(), console.Text("")
	parts := []string{level + " " + quote.Text(r.Message)}
	r.Attrs(func(a slog.Attr) bool {
		if a.Key == "hint" {
			hint = console.Escape(a.Value.Any()) // not resolved, because a prose.Text would lose its marks
		} else {
			parts = append(parts, quote.Text(a.Key)+"="+quoted(a.Value.Resolve().String()))
		}
		return true
	})

	lines := fill(parts, width)
	if hint != "" {
		lines = append(lines, strings.Split(string(console.Wrap("hint: "+hint, width)), "\n")...)
	}

	color := c.Err.Faint
	if r.Level >= slog.LevelError {
		color = c.Err.Bad
	} else if r.Level >= slog.LevelWarn {
		color = c.Err.Warn
	}
	lines[0] = string(color.Sprint(level)) + strings.TrimPrefix(lines[0], level)
	return string(c.Err.Faint.Sprint(r.Time.Format(time.TimeOnly))) + " " + strings.Join(lines, "\n"+indent)
}

// columns returns the current width of the terminal, which may have been resized since the start.
func columns(c *console.Console) int {
	if file, ok := console.File(c.Stderr); ok {
		if width, _, err := term.GetSize(int(file.Fd())); err == nil && width > 0 {
			return width
		}
	}
	return c.StderrWidth
}

// fill joins parts with spaces, into lines of at most width columns. A part that is too long for a line
// is broken between its words, and such a word between its characters.
func fill(parts []string, width int) []string {
	lines := []string{""}
	var add func(text, gap string)
	add = func(text, gap string) {
		last := &lines[len(lines)-1]
		if *last == "" {
			gap = ""
		}
		switch {
		case console.Width(*last+gap+text) <= width:
			*last += gap + text
		case console.Width(text) <= width:
			lines = append(lines, text)
		case strings.Contains(text, " "):
			for word := range strings.SplitSeq(text, " ") {
				add(word, " ")
			}
		default:
			for _, char := range text {
				add(string(char), gap)
				gap = ""
			}
		}
	}

	for _, part := range parts {
		add(part, " ")
	}
	return lines
}

// quoted returns a value in quotes if slog's text format would quote it.
func quoted(value string) string {
	if value == "" || strings.ContainsAny(value, ` ="`) || quote.Text(value) != value {
		return strconv.Quote(value)
	}
	return value
}
