package commands

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"etcdops/commands/cmdline"
	"etcdops/commands/compat"
	"etcdops/commands/config"
	"etcdops/promote"
	"etcdops/promote/etcd"
)

const (
	releasedFile = "../testdata/released.txt"
	earlierFile  = "../testdata/released-ba54547.txt" // the lines of 0.1.0 that aren't in releasedFile
)

// staysDifferent lists the lines in earlierFile that no longer hold: see 0.2.0 in docs/reference/early-releases.md. It maps the
// beginning of a line to the words that may follow.
var staysDifferent = map[string][]string{
	"variable ": {"HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"},
	"value proxy discover .sources[].state = ": {"not reached"},
	"value proxy promote .state = ":            {"promoted", "half-way"},
	"json proxy status .status.":               {"uid", "gid", "listeners", "promotion"},
	"json proxy promote .":                     {"etcd_log", "members", "quorum", "risk", "refusals[].check"},
	"json proxy promote .result.":              {"dark_ms", "took_ms", "hand_over", "drained.refused", "log", "unit", "stopped_after"},
	"json proxy promote .plan.":                {"dropped", "hand_over", "why_no_hand_over", "keep_proxy_dir", "members", "proxy", "socket", "steps", "supervisor", "voter", "wal_dir_there"},
	"json proxy promote .plan.service.":        {"binary.embedded", "binary.file", "dir", "drop_in", "gid", "uid", "unit", "log_path", "unset", "variables"},
}

var releasing = flag.Bool("release", false, "add the current surface to testdata/released.txt")

// TestReleased checks that etcdops still has everything that was released, because scripts, units,
// config files and dashboards rely on it.
func TestReleased(t *testing.T) {
	text, err := os.ReadFile(releasedFile)
	if err != nil {
		t.Fatal(err)
	}
	env, _, _ := testEnv()
	root, code, s := program(newApp(env)), parseProduct(t), surface{}
	s.addCommand(root.Name, root)
	s.addBuiltInWords(root)
	s.addSettings(t, root, code)
	s.addDocuments(t)
	s.addFixedValues(code)
	s.addPageValues(code)
	s.addProxy(t, code)

	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" && !s[line] {
			t.Errorf("released, but missing now: %s", line)
		}
	}
	s.checkEarlier(t, root)
	if t.Failed() {
		t.Fatal(`keep the old names working: see "What was released" in docs/contributing/release.md`)
	}
	if *releasing { // nothing is missing, so this removes no line
		lines := slices.Sorted(maps.Keys(s))
		if err := os.WriteFile(releasedFile, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// checkEarlier checks that exactly the lines in staysDifferent are missing.
func (s surface) checkEarlier(t *testing.T, root *cli.Command) {
	t.Helper()
	text, err := os.ReadFile(earlierFile)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		holds := s[line]
		if words, isFlag := strings.CutPrefix(line, "flag etcdops "); isFlag && strings.Contains(words, "=") {
			_, err := cmdline.Parse(root, strings.Fields(words)) // a former flag doesn't list its values
			holds = err == nil
		}
		differs := false
		for start, rests := range staysDifferent {
			differs = differs || slices.ContainsFunc(rests, func(rest string) bool { return strings.HasPrefix(line, start+rest) })
		}
		if !holds && !differs {
			t.Errorf("released in 0.1.0, but missing now: %s", line)
		} else if holds && differs {
			t.Errorf("works again, so remove it from staysDifferent: %s", line)
		}
	}
}

// surface is a set of lines. Each line states one fact, so that a new feature changes no old line.
type surface map[string]bool

func (s surface) add(format string, args ...any) { s[fmt.Sprintf(format, args...)] = true }

// addCommand adds a command with its flags and subcommands, including the hidden ones.
func (s surface) addCommand(name string, command *cli.Command) {
	s.add("command %s", name)
	if command.ArgsUsage != "" {
		s.add("command %s ARGUMENT", name)
	}
	for _, f := range command.Flags {
		value := ""
		if f.(cli.DocGenerationFlag).TakesValue() {
			value = " VALUE"
		}
		for _, alias := range f.Names() {
			s.add("flag %s %s%s", name, cmdline.Dashed(alias), value)
			if choice, ok := f.(*cmdline.Choice); ok {
				for _, allowed := range slices.Concat(choice.Values, choice.Also) {
					s.add("flag %s %s=%s", name, cmdline.Dashed(alias), allowed)
				}
			}
		}
	}
	for _, sub := range command.Subcommands {
		for _, alias := range sub.Names() {
			s.addCommand(name+" "+alias, sub)
		}
	}
}

// addBuiltInWords adds the words that package cmdline knows, and that no command declares.
func (s surface) addBuiltInWords(root *cli.Command) {
	for word, kind := range map[string]string{"help": "command", "-h": "flag", "--help": "flag", "--help-all": "flag", "--version": "flag"} {
		if _, err := cmdline.Parse(root, []string{word}); err == nil {
			s.add("%s %s %s", kind, root.Name, word)
		}
	}
	for _, shell := range cmdline.Complete(root, []string{"completion", ""}) {
		if _, err := cmdline.CompletionScript(shell); err == nil {
			s.add("command %s completion %s", root.Name, shell)
		}
	}
}

// addSettings adds the variables and config keys that config.Given.Read accepts, and the variables that a
// promotion prints.
func (s surface) addSettings(t *testing.T, root *cli.Command, code source) {
	t.Helper()
	noFlags := cli.NewContext(nil, new(flag.FlagSet), nil)
	read := func(variable, value string) (config.Values, error) {
		env, _, _ := testEnv(variable + "=" + value)
		return config.NewGiven(noFlags, env.Getenv).Read(t.Context())
	}

	keys := code.in("commands/config").literals(regexp.MustCompile(`^[a-z][a-z0-9.-]*$`))
	flagsOf := map[string][]string{} // a setting may have several names
	for _, row := range compat.Of("proxy start", compat.Key) {
		keys = append(keys, strings.ReplaceAll(row.Name, "*", "NAME"))
	}
	start, _ := cmdline.Parse(root, []string{"proxy", "start"})
	for _, f := range start.Command().Flags {
		for _, name := range f.Names() {
			keys = append(keys, name)
			values, _ := read(etcd.Variable(name), os.DevNull) // also a valid config file
			for setting := range values {
				s.add("variable %s", etcd.Variable(name))
				flagsOf[setting] = append(flagsOf[setting], name)
			}
		}
	}
	for _, key := range keys {
		if rest, ok := strings.CutPrefix(key, "peer-transport-security."); ok {
			keys = append(keys, "peer-transport-security.peer-"+rest) // as in etcd up to 3.3
		}
	}

	dir := t.TempDir()
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		file := filepath.Join(dir, key)
		yaml := strings.ReplaceAll(key, ".", ": {") + ": x" + strings.Repeat("}", strings.Count(key, "."))
		if err := os.WriteFile(file, []byte(yaml), 0o600); err != nil {
			t.Fatal(err)
		}
		values, err := read(etcd.Variable(config.FileFlag), file)
		if err != nil {
			continue
		}
		s.add("key %s", key)
		delete(values, config.FileFlag)
		for setting := range values {
			for _, name := range flagsOf[setting] {
				if name != key {
					s.add("key %s sets --%s", key, name)
				}
			}
		}
	}

	for _, entry := range new(promote.Promoter).Variables(&promote.Plan{WALDir: "wal"}, "").Set {
		name, _, _ := strings.Cut(entry, "=")
		s.add("variable %s printed by proxy promote", name)
	}
}
