package etcd

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/coreos/go-systemd/v22/journal"

	"etcdops/discover/prose"
)

// The values of --log-outputs that aren't files (setupLogging in server/embed/config_logging.go).
const (
	toDefault, toStderr, toStdout = "default", "stderr", "stdout"
	toJournal                     = "systemd/journal"
)

// journalName is the name under which etcd writes to the journal.
const journalName = "etcd"

// Log says where an etcd writes its log, and how much. The zero value is etcd's default: standard error.
//
// If etcd exits, the cause is in its log. So if the log goes elsewhere, the child also writes it to standard output.
// That output has no other use, and is the only second output that etcd accepts beside a rotated file.
type Log struct {
	Outputs []string
	Level   string
}

// LogOf returns the log of an etcd with these settings, by the names of their flags.
func LogOf(settings map[string]string) Log {
	return Log{strings.FieldsFunc(settings["log-outputs"], func(r rune) bool { return r == ',' }), settings["log-level"]}
}

// Hint says where to read the log. place completes "see etcd's messages …" if the log goes to this process.
func (l Log) Hint(place prose.Text) prose.Text {
	hint := "see etcd's messages " + place
	switch {
	case !l.isElsewhere(): // the log goes to this process, so the first hint is right
	case l.has(toJournal):
		hint = prose.F("see etcd's log with: `journalctl -t %s -n 200`", journalName)
	case l.has(os.DevNull):
		hint = "to see etcd's log, change --log-outputs"
	default:
		path, _ := filepath.Abs(l.Outputs[0]) // etcd has the same current directory
		hint = prose.F("see etcd's log in %s", path)
	}
	if l.HidesWarnings() {
		hint += "; " + MoreLogHint
	}
	return hint
}

// MoreLogHint is for a Log that hides warnings.
const MoreLogHint prose.Text = "etcd reports some causes only with --log-level=warn"

// HidesWarnings reports whether the level is too high for some causes, such as wrong flags and failed TLS handshakes.
func (l Log) HidesWarnings() bool {
	return slices.Contains([]string{"error", "dpanic", "panic", "fatal"}, strings.ToLower(l.Level))
}

// Overrides returns the settings that the child must get instead of the operator's, by the names of their flags.
func (l Log) Overrides() map[string]string {
	switch {
	case !l.isElsewhere():
		return nil
	case l.has(toJournal), l.has(os.DevNull): // etcd writes to nothing else beside these
		return map[string]string{"log-outputs": toStdout, "enable-log-rotation": "false"}
	}
	return map[string]string{"log-outputs": strings.Join(l.Outputs, ",") + "," + toStdout}
}

func (l Log) has(output string) bool { return slices.Contains(l.Outputs, output) }

// isElsewhere reports whether this process wouldn't see the log without Overrides.
func (l Log) isElsewhere() bool {
	return len(l.Outputs) > 0 && !l.has(toDefault) && !l.has(toStderr) && !l.has(toStdout)
}

// copyTo returns the writer for the standard output of a child that was started with Overrides. The writer keeps the
// last lines, and forwards lines that were meant for the journal. If forwarding fails, it treats the line as standard
// error, as etcd would.
func (l Log) copyTo(last *lastLines) io.Writer {
	return &lineSplitter{limit: journalLineSize, each: func(line string) {
		if l.has(toJournal) && journal.Send(line, journalPriority(line), map[string]string{"SYSLOG_IDENTIFIER": journalName}) != nil {
			_, _ = io.WriteString(last, line+"\n")
		} else {
			last.keep(line)
		}
	}}
}

// journalLineSize is the journal's default for LineMax=.
const journalLineSize = 48 << 10

func journalPriority(line string) journal.Priority {
	switch parseEntry(line).Level {
	case "debug":
		return journal.PriDebug
	case "warn":
		return journal.PriWarning
	case "error":
		return journal.PriErr
	case "dpanic", "panic", "fatal":
		return journal.PriCrit
	}
	return journal.PriInfo
}
