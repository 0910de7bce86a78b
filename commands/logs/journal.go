package logs

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"syscall"

	"etcdops/commands/console"
)

// The journal removes these prefixes from a line, and stores them as its priority (sd-daemon(3)). A line
// without a prefix has the unit's SyslogLevel=, which is info by default.
const (
	critical = "<2>"
	failure  = "<3>"
	warning  = "<4>"
	debug    = "<7>"
)

// priorities maps levels, in lower case, to prefixes. The letters are those of etcd 3.4.
var priorities = map[string]string{
	"debug": debug, "d": debug,
	"warn": warning, "w": warning,
	"error": failure, "e": failure,
	"dpanic": critical, "panic": critical, "fatal": critical, "c": critical,
}

// levelOfLine matches the start of a line. One of its groups is the level.
var levelOfLine = regexp.MustCompile(`^(?:` + strings.Join([]string{
	`time=\S+ level=(\w+)`,                 // our text
	`\{(?:"time":"[^"]*",)?"level":"(\w+)`, // our JSON, and etcd's
	`\d{4}-\S+\t(\w+)\t`,                   // etcd's --log-format console
	`\d{4}-\S+ \S+ (\w) \| `,               // etcd 3.4
	`(panic|fatal)(?: error)?: `,           // the Go runtime
}, "|") + `)`)

// withPriority returns a line of a log with the prefix for its level.
func withPriority(line string) string {
	found := levelOfLine.FindStringSubmatch(line)
	if found == nil {
		return line
	}
	return priorities[strings.ToLower(strings.Join(found[1:], ""))] + line
}

// Errors returns standard error. If that is the journal, all lines get the priority of errors.
func Errors(c *console.Console) io.Writer {
	if !isJournal(c) {
		return c.Stderr
	}
	return &lineWriter{to: c.Stderr, convert: func(line string) string { return failure + line }}
}

// isJournal reports whether standard error is connected to the journal. The variable isn't enough,
// because a process whose output is redirected inherits it (systemd.exec(5)).
func isJournal(c *console.Console) bool {
	file, ok := console.File(c.Stderr)
	if !ok {
		return false
	}
	info, err := file.Stat()
	if err != nil {
		return false
	}
	stat := info.Sys().(*syscall.Stat_t)
	return c.Getenv("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", stat.Dev, stat.Ino)
}
