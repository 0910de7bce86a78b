package config

import (
	"os/signal"
	"syscall"

	"etcdops/commands/console"
	"etcdops/commands/logs"
)

// Log returns the configured log on a console's standard error. It also ignores SIGPIPE, so that the
// process keeps running if the reader of its log exits, such as an ssh session or systemd-journald.
func (c *Config) Log(to *console.Console) logs.Output {
	signal.Ignore(syscall.SIGPIPE)
	if c.LogFormat == "text" && c.IsSet(&c.LogFormat) { // a program reads this terminal
		plain := *to
		plain.StderrWidth, to = 0, &plain
	}
	return logs.New(to, c.LogLevel, c.LogFormat == "json")
}
