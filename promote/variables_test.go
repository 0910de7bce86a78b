package promote

import (
	"bytes"
	"encoding/json"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"etcdops/scripts/testkit/needs"
)

var nasty = []string{
	"ETCD_NAME=plain",
	"ETCD_INITIAL_CLUSTER=m1=http://10.0.0.1:2380,m2=https://[fe80::1%eth0]:2380",
	"N_EMPTY=",
	"N_BLANKS=  two  blanks  ",
	"N_SINGLE=it's 'quoted'",
	"N_SINGLE_FIRST='quoted'",
	"N_DOUBLE=" + `say "hi"`,
	"N_DOUBLE_FIRST=" + `"hi" he said`,
	"N_BOTH=" + ` both ' and " and \ and ` + "`" + `id` + "`" + ` and $HOME and ${HOME} `,
	"N_DOLLAR=$HOME ${HOME} $(id) $$",
	"N_PERCENT=100% %n %% %",
	"N_BACKSLASH=" + `C:\dir\n\\ends\`,
	"N_HASH=# not a comment ; nor this",
	"N_EQUALS==a=b=",
	"N_SHELL=a; rm -rf / & | > < * ? ~ ! \\",
	"N_OTHERS=Größe 大 🐙",
}

var nastyUnset = []string{"ETCD_PROXY", "ETCD_DISCOVERY"}

func format(t *testing.T, set []string, name string) string {
	t.Helper()
	var text bytes.Buffer
	if err := (Variables{set, nastyUnset}).Format(&text, name); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

func TestVariablesInShells(t *testing.T) {
	text := format(t, nasty, FormatShell)
	for _, shell := range []string{"sh", "bash", "dash"} {
		t.Run(shell, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), needs.Program(t, shell), "-euc", text+"exec env -0")
			cmd.Env = []string{"PATH=/usr/bin:/bin", "ETCD_PROXY=on", "ETCD_DISCOVERY=http://x", "HOME=/root"}
			output, err := cmd.Output()
			if err != nil {
				t.Fatal(err)
			}
			environ := strings.Split(string(output), "\x00")
			wantEnviron(t, environ)
		})
	}
}

// wantEnviron checks that the environment contains all nasty values, and none of the variables that must
// be unset.
func wantEnviron(t *testing.T, environ []string) {
	t.Helper()
	for _, want := range nasty {
		if !slices.Contains(environ, want) {
			t.Errorf("missing %q", want)
		}
	}
	for _, entry := range environ {
		if name, _, _ := strings.Cut(entry, "="); slices.Contains(nastyUnset, name) {
			t.Errorf("still set: %s", entry)
		}
	}
	if t.Failed() {
		t.Logf("got %q", environ)
	}
}

// TestVariablesInEnvFile parses the file by the rules of systemd.exec(5). "scripts/verify systemd"
// tests the file with systemd itself.
func TestVariablesInEnvFile(t *testing.T) {
	var environ []string
	for line := range strings.Lines(format(t, nasty, FormatEnvFile)) {
		line = strings.TrimSuffix(line, "\n")
		if strings.HasPrefix(line, "#") {
			continue
		}
		name, value, _ := strings.Cut(line, "=")
		environ = append(environ, name+"="+readEnvFileValue(value))
	}
	wantEnviron(t, environ)
}

func readEnvFileValue(raw string) string {
	raw = strings.TrimSpace(raw)
	switch {
	case strings.HasPrefix(raw, "'"):
		return strings.TrimSuffix(raw[1:], "'")
	case strings.HasPrefix(raw, `"`):
		return strings.NewReplacer(`\\`, `\`, `\"`, `"`, "\\`", "`", `\$`, `$`).Replace(strings.TrimSuffix(raw[1:], `"`))
	}
	return raw // our values have no backslash here
}

// TestVariablesPlainInEnvFile tests values that docker and podman can read, too.
func TestVariablesPlainInEnvFile(t *testing.T) {
	got := format(t, nasty[:2], FormatEnvFile)
	want := "# must not be set: ETCD_PROXY\n# must not be set: ETCD_DISCOVERY\nETCD_NAME=plain\n" +
		"ETCD_INITIAL_CLUSTER=m1=http://10.0.0.1:2380,m2=https://[fe80::1%eth0]:2380\n"
	if got != want {
		t.Errorf("got\n%s, want\n%s", got, want)
	}
}

func TestVariablesInUnit(t *testing.T) {
	got := format(t, []string{`A=%n "x" \ $y 'z'`}, FormatSystemd)
	want := "UnsetEnvironment=ETCD_PROXY\nUnsetEnvironment=ETCD_DISCOVERY\n" + `Environment="A=%%n \"x\" \\ $y 'z'"` + "\n"
	if got != want {
		t.Errorf("got\n%s, want\n%s", got, want)
	}
}

func TestVariablesInJSON(t *testing.T) {
	text := format(t, nasty, FormatJSON)
	var read struct {
		Variables map[string]string
		Unset     []string
	}
	if err := json.Unmarshal([]byte(text), &read); err != nil {
		t.Fatal(err)
	}
	var environ []string
	last := -1
	for _, v := range nasty {
		name, _, _ := strings.Cut(v, "=")
		environ = append(environ, name+"="+read.Variables[name])
		at := strings.Index(text, `"`+name+`":`)
		if at < last {
			t.Errorf("%s is in the wrong place", name)
		}
		last = at
	}
	wantEnviron(t, environ)
	if !slices.Equal(read.Unset, nastyUnset) {
		t.Errorf("unset %q", read.Unset)
	}
	var empty bytes.Buffer
	if err := (Variables{}).Format(&empty, FormatJSON); err != nil || empty.String() != `{"variables":{},"unset":[]}`+"\n" {
		t.Errorf("without variables: %q, %v", empty.String(), err)
	}
}

func TestVariablesRefused(t *testing.T) {
	for name, test := range map[string]struct {
		set    []string
		format string
		want   string
	}{
		"line break":     {set: []string{"A=x\ny"}, format: FormatEnvFile, want: "the value of A contains a control character"},
		"not UTF-8":      {set: []string{"A=\xff"}, format: FormatJSON, want: "the value of A is not UTF-8"},
		"unknown format": {format: "toml", want: `unknown format "toml"`},
	} {
		t.Run(name, func(t *testing.T) {
			var text bytes.Buffer
			err := (Variables{Set: test.set}).Format(&text, test.format)
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want it to say %q", err, test.want)
			}
			if text.Len() > 0 {
				t.Errorf("wrote %q", text.String())
			}
		})
	}
}
