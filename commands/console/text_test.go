package console

import (
	"errors"
	"os/exec"
	"strings"
	"testing"
)

// A name can imitate our colours and line breaks, but only ours reach the terminal.
func TestNamesStayText(t *testing.T) {
	const name, escaped = "m\x1b[0m\r\n\t\u009b\u202e\xff", `m\x1b[0m\r\n\t\u009b\u202e\xff`
	for _, format := range []string{"", FormatWide, FormatSimple} {
		var out strings.Builder
		c := Console{Stdout: &out, Stderr: &out, StdoutWidth: 200, StderrWidth: 200}
		c.SetColor(ColorAlways)
		page := Page{Verdict: c.Out.Good.Sprintf("%s is fine", name) + Textf("\n%v", errors.New(name)), Origin: name}
		table := Table{Header: []string{"NAME", "URL"}}
		table.Add(name, []string{name, name})
		page.Tables = []Table{table}
		page.Lines.Add(name, []string{name, name})
		page.Note(name, "a note")
		page.Advise(name, name)
		if err := c.Print(format, nil, page); err != nil {
			t.Fatal(err)
		}
		c.Sayf("%-5s", name)
		names, colours := 10, 2
		if format == FormatSimple {
			names, colours = 4, 0
		}
		if got := out.String(); strings.Count(got, escaped) != names || strings.Count(got, "\x1b") != colours {
			t.Errorf("-o %s prints %q", format, got)
		}
	}
}

func TestErrorsStayText(t *testing.T) {
	var out strings.Builder
	c := Console{Stderr: &out}
	c.SetColor(ColorNever)
	c.Report("etcdops", Fail(ExitFailed, errors.New("m\x1b[0m\nhint: forged"), "stop m\u202e"), "")
	if want := `etcdops: m\x1b[0m; hint: forged` + "\n" + `hint: stop m\u202e` + "\n"; out.String() != want {
		t.Errorf("got %q", out.String())
	}
}

// At any width, a shell reads the exact word from a command in a hint, and from one that stands alone.
func TestWrapKeepsQuotedWords(t *testing.T) {
	for _, word := range []string{"http://h:1?;a;b", "a  b and c, d --e | f", "it's; a 'b' c", " a\x1b; b\n c", "--flag=a; b"} {
		command := Quote("etcdctl", "--endpoints", word, "--user", word, "get")
		var script, want string
		for width := 20; width < 100; width += 7 {
			script += string(Wrap(Textf("`%s`", command), width)) + "\n" + indented(command, width) + "\n"
			want += strings.Repeat("<--endpoints><"+word+"><--user><"+word+"><get>", 2)
		}
		got, err := exec.Command("sh", "-ec", `etcdctl() { printf '<%s>' "$@"; }; `+script).Output()
		if err != nil || string(got) != want {
			t.Errorf("the shell read %q from\n%s\n%v", got, script, err)
		}
	}
}

func TestOnlyRowsInAPipe(t *testing.T) {
	const rows, end = "Fine.\n\nNAME  ROLE\nm1    learner\n", "\nm1: a note\n\nA warning:\n  date\n"
	for isHealthy, want := range map[bool][2]string{true: {rows, "Cluster 1.\n" + end}, false: {rows + end, "Cluster 1.\n"}} {
		var stdout, stderr strings.Builder
		c := Console{Stdout: &stdout, Stderr: &stderr}
		page := Page{Verdict: "Fine.", Origin: "Cluster 1.", Healthy: isHealthy, Tables: []Table{{Header: []string{"NAME", "ROLE"}}}}
		page.Tables[0].Add("m1", "learner")
		page.Note("m1", "a note")
		page.Advise("A warning:", "date")
		if err := c.Print("", nil, page); err != nil || [2]string{stdout.String(), stderr.String()} != want {
			t.Errorf("got %q and %q, %v", stdout.String(), stderr.String(), err)
		}
	}
}
