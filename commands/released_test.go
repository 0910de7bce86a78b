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
	"etcdops/commands/config"
	"etcdops/commands/flagspec"
	"etcdops/promote"
	"etcdops/promote/etcd"
)

const releasedFile = "../testdata/released.txt"

// unshown matches the lines for what the manual and the help don't show. That may change, so it is never recorded.
// The commands' JSON needs no patterns, because toRecord reads its page.
var unshown = regexp.MustCompile(strings.Join([]string{
	`^command etcdops __`,
	`^flag etcdops --version$`,
	`^flag .* (-w|--write-out)[ =]`,
	`^variable (FDSTORE|JOURNAL_STREAM|LISTEN_FDNAMES|NOTIFY_SOCKET|NO_COLOR|TERM)$`,
}, "|"))

var releasing = flag.Bool("release", false, "replace testdata/released.txt with the current surface")

// TestReleased checks that etcdops still has everything that the last release's manual shows, because scripts, units,
// config files and dashboards rely on it.
func TestReleased(t *testing.T) {
	env, _, _ := testEnv()
	root, code, s := program(newApp(env)), parseProduct(t), surface{}
	s.addCommand(root.Name, root)
	s.addBuiltInWords(root)
	s.addSettings(t, root, code)
	s.addDocuments(t)
	s.addFixedValues(code)
	for set := range valueSets {
		s.addValues(code, set)
	}
	s.addProxy(t, code)
	maps.DeleteFunc(s, func(line string, _ bool) bool { return unshown.MatchString(line) })

	text, err := os.ReadFile(releasedFile)
	if err != nil {
		t.Fatal(err)
	}
	released := surface{}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" {
			released[line] = true
		}
	}
	for _, line := range released.without(s) {
		t.Errorf("released, but missing now: %s", line)
	}
	if t.Failed() {
		t.Fatal(`programs that follow the manual would break: see "What was released" in docs/contributing/release.md`)
	}
	if *releasing {
		lines := toRecord(t, s)
		if err := os.WriteFile(releasedFile, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// toRecord returns the lines of testdata/released.txt after a release. Of the commands' JSON keys and values, these are
// only the ones that docs/reference/json.md shows.
func toRecord(t *testing.T, current surface) []string {
	t.Helper()
	page, record := readJSONPage(t), surface{}
	keys, values := page.keys(t), page.values()
	for line := range current {
		isKey := strings.HasPrefix(line, "json ") && !strings.HasPrefix(line, "json GET ") // other pages show the routes
		isValue := strings.HasPrefix(line, "value of ")
		if keys[line] || values[line] || !isKey && !isValue {
			record[line] = true
		}
	}
	return slices.Sorted(maps.Keys(record))
}

func TestReleaseRecordsOnlyShownJSON(t *testing.T) {
	shown := []string{"command etcdops backup", "json GET /health .health string", "json proxy members .writes boolean", "value of state = good"}
	current := surface{"json proxy members .depth string": true, "value of depth = links": true}
	for _, line := range shown {
		current[line] = true
	}
	if got := toRecord(t, current); !slices.Equal(got, shown) {
		t.Errorf("got %q, want %q", got, shown)
	}
}

// surface is a set of lines. Each line states one fact, so that a new feature changes no old line.
type surface map[string]bool

func (s surface) add(format string, args ...any) { s[fmt.Sprintf(format, args...)] = true }

// without returns the lines that other doesn't have, sorted.
func (s surface) without(other surface) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s)), func(line string) bool { return other[line] })
}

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
			s.add("flag %s %s%s", name, flagspec.Dashed(alias), value)
			if choice, ok := f.(*flagspec.Choice); ok {
				values := choice.Values
				if choice.Name != cmdline.Output { // the others also take etcd's values, which the manual promises
					values = slices.Concat(values, choice.Also)
				}
				for _, allowed := range values {
					s.add("flag %s %s=%s", name, flagspec.Dashed(alias), allowed)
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
