package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"etcdops/commands/cmdline"
	"etcdops/commands/console"
	"etcdops/discover"
)

func TestHelp(t *testing.T) {
	for name, test := range map[string]struct {
		line string
		want []string
		not  []string
	}{
		"program":            {"--help", []string{"\nStart   demo ", "  proxy start ", "  member start ", "  group show ", "etcdops help trouble"}, []string{"__complete", "secret"}},
		"nothing":            {"", []string{"\nStart   demo "}, nil},
		"short":              {"-h", []string{"\nStart   demo "}, nil},
		"one dash":           {"-help", []string{"\nStart   demo "}, nil},
		"command":            {"help", []string{"\nStart   demo "}, nil},
		"group":              {"group --help", []string{"\n  show ", "\n  start "}, []string{"secret", "demo"}},
		"group alone":        {"group", []string{"\n  show ", "\n  start "}, nil},
		"command of a group": {"group show --help", []string{"Usage: etcdops group show [flags] [word...]", "-n, --name VALUE", "-o, --output FORMAT", "(wide|json)", "--help-all explains --force, --count and more."}, []string{"In detail", "enable-v2", "--rare", "ignored"}},
		"all flags":          {"group show --help-all", []string{"\nOthers\n  --rare\n\nIn detail.\n", "\nThe other flags of an etcd member are accepted, but ignored by the proxy."}, []string{"enable-v2"}},
		"help for a command": {"help group show", []string{"Usage: etcdops group show [flags] [word...]"}, nil},
		"before the command": {"--help group show", []string{"Usage: etcdops group show [flags] [word...]"}, nil},
		"behind an argument": {"group show a --help", []string{"Usage: etcdops group show [flags] [word...]"}, nil},
		"between flags":      {"version -o json --help", []string{"Usage: etcdops version [flags]", "etcdops version -o json"}, nil},
		"topic":              {"help no-quorum", []string{"Without a quorum\n\n", "\n1. Start ", "\n    etcdops proxy members\n", "etcdops help restore"}, []string{"demo"}},
		"restore":            {"help restore", []string{" member recover --snapshot ", " etcdops proxy accept-cluster "}, []string{"snapshot restore"}},
		"exit codes":         {"help exit-codes", []string{"\n  0    success\n", "\n  130  stopped "}, []string{"|"}},
		"topic after a flag": {"--help no-quorum --color never", []string{"Without a quorum\n\n"}, nil},
		"help for a group":   {"help proxy", []string{"  promote "}, []string{"no-quorum"}},
		"built-in etcd":      {"help etcd", []string{"Usage: etcdops etcd [etcd's flags]"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			got := runSample(t, strings.Fields(test.line)...)
			if got.code != console.ExitDone || got.stderr != "" {
				t.Errorf("exit code %d, stderr %q", got.code, got.stderr)
			}
			for _, part := range test.want {
				if !strings.Contains(got.stdout, part) {
					t.Errorf("%q is missing in\n%s", part, got.stdout)
				}
			}
			for _, part := range test.not {
				if strings.Contains(got.stdout, part) {
					t.Errorf("%q is in\n%s", part, got.stdout)
				}
			}
		})
	}
}

// The shell's prompt needs the last of 24 rows.
func TestHelpFitsATerminal(t *testing.T) {
	env, _, _ := testEnv()
	lines := []string{"--help", "proxy", "help trouble", "help database-full", "help restart", "help replace", "help upgrade", "help backup", "help exit-codes", "du --help", "undelete --help"}
	for _, command := range newApp(env).VisibleCommands() {
		lines = append(lines, "help "+command.Name)
		for _, sub := range command.Subcommands {
			lines = append(lines, command.Name+" "+sub.Name+" --help")
		}
	}
	for _, line := range lines {
		shown := run(t, strings.Fields(line)...).stdout
		if rows := strings.Count(shown, "\n"); rows == 0 || rows > 23 || regexp.MustCompile(`.{81}`).MatchString(shown) {
			t.Errorf("%s has %d rows, or is too wide:\n%s", line, rows, shown)
		}
	}
}

func TestStartHelpHasTheSourcesInOrder(t *testing.T) {
	rows := strings.Split(run(t, "proxy", "start", "--help").stdout, "\n")
	onScreen := strings.Join(rows[max(0, len(rows)-24):], "\n")
	var want string
	for i, name := range discover.SourceFlags {
		want += fmt.Sprintf(`  --%s \w+ +%d\. .*\n`, name, i+1)
	}
	if !regexp.MustCompile(want).MatchString(onScreen) {
		t.Errorf("no match for %s in\n%s", want, onScreen)
	}
}

func TestReleasedTopics(t *testing.T) {
	for name := range strings.FieldsSeq("trouble database-full no-quorum slow data-differs split load who-changed restart") {
		if got := run(t, "help", name); got.code != console.ExitDone {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestUnknownTopic(t *testing.T) {
	for line, want := range map[string]string{
		"help no-qourum":      "did you mean etcdops help no-quorum?",
		"help quorum":         "did you mean etcdops help no-quorum?",
		"no-quorum":           "did you mean etcdops help no-quorum?",
		"help qqq":            `unknown command or topic "qqq"`,
		"help promot":         "did you mean etcdops proxy promote?",
		"help no-quorum more": `unexpected argument "more"`,
	} {
		if got := run(t, strings.Fields(line)...); got.code != console.ExitUsage || got.stdout != "" || !strings.Contains(got.stderr, want) {
			t.Errorf("%s: got %+v, want %q", line, got, want)
		}
	}
}

func TestExamplesWork(t *testing.T) {
	env, _, _ := testEnv()
	root := program(newApp(env))
	var check func(command *cli.Command, name string)
	check = func(command *cli.Command, name string) {
		if command.Hidden {
			return
		}
		_, examples, found := strings.Cut(command.Description, "Examples:\n")
		if !found && len(command.Subcommands) == 0 {
			t.Errorf("%s has no examples", name)
		}
		for line := range strings.Lines(examples) {
			if len(strings.TrimRight(line, "\n")) > 80 {
				t.Errorf("example of %s is wider than a terminal: %q", name, line)
			}
		}
		for example := range strings.Lines(strings.ReplaceAll(examples, "\\\n", "")) {
			words := strings.Fields(strings.Trim(strings.TrimSpace(example), "()"))
			if len(words) == 0 || words[0] != programName {
				continue
			}
			if i := slices.IndexFunc(words, func(word string) bool { return strings.Contains("> | # &", word) }); i >= 0 {
				words = words[:i]
			}
			if _, err := cmdline.Parse(root, words[1:]); err != nil {
				t.Errorf("example of %s: %q: %v", name, example, err)
			}
		}
		for _, sub := range command.Subcommands {
			check(sub, name+" "+sub.Name)
		}
	}
	check(root, root.Name)
}

func TestHelpMentionsIgnoredFlags(t *testing.T) {
	env, _, _ := testEnv()
	root := program(newApp(env))
	pages := cmdline.ManPages(root, "1", "2026-01-02")
	for _, command := range []string{"demo", "version", "proxy start", "proxy members", "proxy status", "proxy discover", "proxy promote", "proxy accept-cluster"} {
		words := strings.Fields(command)
		shown := strings.ReplaceAll(pages["etcdops-"+strings.Join(words, "-")+".1"], `\-`, "-") + run(t, append(words, "--help-all")...).stdout +
			strings.Join(slices.Concat(cmdline.Complete(root, append(words, "--")), cmdline.Complete(root, append(words, "--output="))), " ") + " "
		if got, want := strings.Contains(shown, "The other flags of an etcd member"), command == "proxy start" || command == "proxy discover"; got != want {
			t.Errorf("%s mentions ignored flags: %v", command, got)
		}
	}
}

func TestHelpUsesPlainWords(t *testing.T) {
	shown := run(t, "proxy", "start", "--help-all").stdout + run(t, "proxy", "accept-cluster", "--help").stdout
	for _, word := range []string{"HEX", "NAME.etcd", " source"} {
		if strings.Contains(shown, word) {
			t.Errorf("the help contains %q", word)
		}
	}
}

// Advice, hints and the pages themselves refer to topics.
func TestTopicsExist(t *testing.T) {
	files, _ := filepath.Glob("../*/*.*")
	deeper, _ := filepath.Glob("../*/*/*.go")
	reference, _ := filepath.Glob("../docs/reference/*.md")
	for _, file := range slices.Concat(files, deeper, reference, []string{"../README.md"}) {
		text, _ := os.ReadFile(file)
		for _, found := range regexp.MustCompile(`etcdops help ([a-z-]+)`).FindAllSubmatch(text, -1) {
			if !strings.HasSuffix(file, "_test.go") && run(t, "help", string(found[1])).code != 0 {
				t.Errorf("%s: there is no %s", file, found[0])
			}
		}
	}
}
