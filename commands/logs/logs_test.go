package logs

import (
	"io"
	"log/slog"
	"regexp"
	"strings"
	"testing"

	"etcdops/commands/console"
)

func TestPriorities(t *testing.T) {
	for line, want := range map[string]string{
		`time=2026-01-02T03:04:05.678Z level=WARN msg=a`:                  warning,
		`time=2026-01-02T03:04:05.678Z level=DEBUG msg=a`:                 debug,
		`time=2026-01-02T03:04:05.678Z level=INFO msg="a level=ERROR"`:    "",
		`{"time":"2026-01-02T03:04:05.678+01:00","level":"ERROR"}`:        failure,
		`{"level":"warn","ts":"2026-01-02T03:04:05.678Z","msg":"a"}`:      warning,
		`{"level":"fatal","ts":"2026-01-02T03:04:05.678Z","msg":"a"}`:     critical,
		`{"level":"info","ts":"2026-01-02T03:04:05.678Z","msg":"panic:"}`: "",
		"2026-01-02T03:04:05.678Z\twarn\tembed/config.go:1\ta":            warning,
		`2026-01-02 03:04:05.917775 E | etcdmain: a`:                      failure,
		`panic: a`:                critical,
		`fatal error: a`:          critical,
		`goroutine 1 [running]: `: "",
	} {
		// A pipe delivers etcd's lines in pieces of any size.
		var out strings.Builder
		w := Output{To: &out, journal: true}.Etcd()
		io.WriteString(w, line[:3])
		io.WriteString(w, line[3:]+"\n"+line+"\n")
		if want := strings.Repeat(want+line+"\n", 2); out.String() != want {
			t.Errorf("got %q, want %q", out.String(), want)
		}
	}
}

func TestTerminal(t *testing.T) {
	var out strings.Builder
	c := &console.Console{Stderr: &out, StderrWidth: 40}
	c.SetColor(console.ColorNever)
	o := New(c, slog.LevelInfo, false)
	o.Logger().Debug("hidden")
	o.Logger().Info("listening", "url", "http://localhost:2379", "n", 1)
	o.Logger().Warn("refused", "hint", "wait", "error", "the member at this address didn't answer in time", "path", "/\x1b[2J")
	o.Logger().Error("long", "url", "http://"+strings.Repeat("x", 40))
	io.WriteString(o.Etcd(), `{"level":"fatal","ts":"x","caller":"y","msg":"lost","id":12345678901234567890}`+"\ngoroutine 1\n")
	want := `00:00:00 INFO listening
         url=http://localhost:2379 n=1
00:00:00 WARN refused error="the member
         at this address didn't answer
         in time" path="/\x1b[2J"
         hint: wait
00:00:00 ERROR long url=http://xxxxxxxxx
         xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx
00:00:00 ERROR etcd: lost
         id=12345678901234567890
goroutine 1
`
	if got := regexp.MustCompile(`\d\d:\d\d:\d\d`).ReplaceAllString(out.String(), "00:00:00"); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

// In each form of the log, a name can neither control a terminal nor begin a line.
func TestNamesStayText(t *testing.T) {
	const name = "m\x1b[0m\r\nforged\x7f\u009b\u202e\xff"
	var out strings.Builder
	c := &console.Console{Stderr: &out, StderrWidth: 200}
	c.SetColor(console.ColorNever)
	for _, o := range []Output{{}, {isJSON: true}, {journal: true}, {journal: true, isJSON: true}, {terminal: c}} {
		o.To = &out
		o.Logger().Warn(name, "member", name, "hint", name, "urls", []string(nil))
		w := o.Etcd()
		for _, b := range []byte("member m\x1b[0m\u202e 東京\n" + `{"level":"info","msg":"m\u001b\nforged"}` + "\n") {
			w.Write([]byte{b})
		}
	}

	// JSON has no escape for an invalid byte. It gets U+FFFD, which Go 1.26 writes as an escape, and Go 1.27 as it is.
	// The expression would also take an invalid byte for U+FFFD.
	text := strings.ReplaceAll(out.String(), `\u202e`+"\ufffd"+`"`, `\u202e\ufffd"`)
	if found := regexp.MustCompile(`.*(?:[\x1b\r\x7f\x{9b}\x{202e}\x{fffd}]|\n *forged|null).*`).FindString(text); found != "" || strings.Count(out.String(), "東京") != 5 {
		t.Errorf("%q is in the log:\n%s", found, out.String())
	}
}
