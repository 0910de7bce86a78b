package commands

import (
	"encoding/json"
	"runtime"
	"strings"
	"testing"

	etcdversion "go.etcd.io/etcd/api/v3/version"

	"etcdops/commands/console"
	"etcdops/scripts/testkit/fake"
)

func TestVersion(t *testing.T) {
	want := "(etcd " + etcdversion.Version + ", " + runtime.Version() + ")\n"
	got := run(t, "version")
	if flag := run(t, "--version"); !strings.HasPrefix(got.stdout, "etcdops "+release+" (") || !strings.HasSuffix(got.stdout, want) || flag != got {
		t.Errorf("got %+v and %+v, want %s", got, flag, want)
	}
	got = run(t, "version", "-o", "json")
	var parsed versions
	if err := json.Unmarshal([]byte(got.stdout), &parsed); err != nil {
		t.Fatalf("%v in %+v", err, got)
	}
	if parsed.Etcd != etcdversion.Version || parsed.Go != runtime.Version() || parsed.Etcdops != release {
		t.Errorf("got %+v", parsed)
	}
}

func TestSetColor(t *testing.T) {
	for name, test := range map[string]struct {
		mode     string
		terminal bool
		environ  string
		want     bool
	}{
		"terminal":               {"", true, "", true},
		"pipe":                   {"", false, "", false},
		"auto on a terminal":     {console.ColorAuto, true, "", true},
		"NO_COLOR":               {"", true, "NO_COLOR=1", false},
		"NO_COLOR is empty":      {"", true, "NO_COLOR=", true},
		"dumb terminal":          {"", true, "TERM=dumb", false},
		"always in a pipe":       {console.ColorAlways, false, "", true},
		"always beats NO_COLOR":  {console.ColorAlways, false, "NO_COLOR=1", true},
		"never beats a terminal": {console.ColorNever, true, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			env, _, _ := testEnv(test.environ)
			if test.terminal {
				env.StdoutWidth = 80
			}
			env.SetColor(test.mode)
			if got := env.Out.Bad.Sprint("x") != "x"; got != test.want {
				t.Errorf("got %v", got)
			}
		})
	}
}

// TestColorOfEachStream tests that standard output has no colours if only standard error is a
// terminal, and that --color also applies to errors.
func TestColorOfEachStream(t *testing.T) {
	for name, test := range map[string]struct {
		words          []string
		stdout, stderr bool // whether escape sequences are wanted
	}{
		"help":            {[]string{"--help"}, false, false},
		"forced help":     {[]string{"--help", "--color=always"}, true, false},
		"error":           {[]string{"nonsense"}, false, true},
		"plain error":     {[]string{"--color=never", "nonsense"}, false, false},
		"plain bad color": {[]string{"--color=never", "--color=bad"}, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			env, stdout, stderr := testEnv()
			env.StderrWidth = 80
			Run(t.Context(), env, append([]string{programName}, test.words...))
			if got := strings.Contains(stdout.String(), "\x1b["); got != test.stdout {
				t.Errorf("stdout: %q", stdout)
			}
			if got := strings.Contains(stderr.String(), "\x1b["); got != test.stderr {
				t.Errorf("stderr: %q", stderr)
			}
		})
	}
}

func TestFailureIsOneJSONObject(t *testing.T) {
	dead := fake.RefusingURL(t)
	for _, test := range []struct {
		line   string
		reason console.Reason
		note   string
	}{
		{"members --wrong -o json", console.ReasonUsage, ""},
		{"membrs -w=json", console.ReasonUsage, ""},
		{"promote m4 --etcd a --etcd embedded -o json", console.ReasonNoProxy, "--etcd ignored"},
		{"members --check --wait 1ms -o json --initial-cluster " + dead, console.ReasonNoCluster, "stopped waiting"},
		{"members --measure 1s -o json --initial-cluster " + dead, console.ReasonNoCluster, "measuring"},
	} {
		got := run(t, strings.Fields(test.line)...)
		var parsed struct {
			Error struct {
				console.Failure
				Notes []string
			}
		}
		err := json.Unmarshal([]byte(got.stderr), &parsed)
		e := &parsed.Error
		if err != nil || got.stdout != "" || e.Code != got.code || e.Reason != test.reason || !strings.Contains(strings.Join(e.Notes, "\n"), test.note) {
			t.Errorf("%s: got %+v, %v", test.line, got, err)
		}
	}
}
