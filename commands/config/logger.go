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
	return logs.New(to, c.LogLevel, c.LogFormat == "json")
}
