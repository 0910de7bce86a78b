package agent

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"sync"
	"time"
)

// If warnings have the same message, reason, endpoint and URL, only the first logBurst in each
// logInterval are logged. The last one follows at the end, with the number of suppressed warnings.
const (
	logBurst    = 10
	logInterval = 10 * time.Second
)

// limitedLog is a slog.Handler that suppresses repeated warnings. Call flush at the end.
type limitedLog struct {
	slog.Handler
	mu    sync.Mutex
	lines map[string]logLine // warnings in this interval, by logKey
}

type logLine struct {
	count int
	last  slog.Record
}

// Handle implements slog.Handler.
func (l *limitedLog) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelWarn {
		return l.Handler.Handle(ctx, r)
	}
	key := logKey(r)
	l.mu.Lock()
	if l.lines == nil {
		l.lines = map[string]logLine{}
		time.AfterFunc(logInterval, func() { l.flush(ctx) })
	}
	line := l.lines[key]
	line.count++
	written := line.count <= logBurst
	if !written {
		line.last = r.Clone()
	}
	l.lines[key] = line
	l.mu.Unlock()
	if !written {
		return nil
	}
	return l.Handler.Handle(ctx, r)
}

// Clients can't influence the result of logKey, so there are only a few different keys.
func logKey(r slog.Record) string {
	key := r.Message
	r.Attrs(func(a slog.Attr) bool {
		switch a.Key {
		case "reason", "endpoint", "url":
			key += "\x00" + a.Value.String()
		}
		return true
	})
	return key
}

// flush ends the interval, and logs the last suppressed warnings.
func (l *limitedLog) flush(ctx context.Context) {
	l.mu.Lock()
	lines := l.lines
	l.lines = nil
	l.mu.Unlock()
	for _, line := range lines {
		if suppressed := line.count - logBurst - 1; suppressed > 0 {
			line.last.AddAttrs(slog.Int("suppressed", suppressed))
		}
		if line.count > logBurst {
			_ = l.Handler.Handle(ctx, line.last)
		}
	}
}

// startLog buffers log lines until the start succeeds. If the start fails, the lines are dropped: the
// error is logged, and the next attempt would repeat the lines.
type startLog struct {
	mu sync.Mutex
	to io.Writer // a *bytes.Buffer until succeed is called
}

func (l *startLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.to.Write(line)
}

// succeed writes the buffered lines and all later ones to w.
func (l *startLog) succeed(w io.Writer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if buffered, ok := l.to.(*bytes.Buffer); ok {
		_, _ = w.Write(buffered.Bytes())
	}
	l.to = w
}
