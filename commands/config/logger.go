package config

import (
	"io"
	"log/slog"
	"os/signal"
	"syscall"
)

// Logger returns the configured logger. It also ignores SIGPIPE, so that the process keeps running if
// the reader of its log exits, such as an ssh session or systemd-journald.
func (c *Config) Logger(w io.Writer) *slog.Logger {
	signal.Ignore(syscall.SIGPIPE)
	opts := &slog.HandlerOptions{Level: c.LogLevel}
	if c.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(w, opts))
	}
	return slog.New(slog.NewTextHandler(w, opts))
}
