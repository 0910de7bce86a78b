// Package cmdline parses command lines, prints their help and completes them. Call Parse first.
// urfave/cli accepts no flags after the first argument, so Line.Argv sorts the words for it.
package cmdline

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"etcdops/commands/console"
	"etcdops/commands/flagspec"
	"etcdops/discover/prose"
)

// Line is a command line.
type Line struct {
	Path    []*cli.Command // the program and its subcommands on the line
	Help    bool           // --help was given, or the command needs a subcommand
	HelpAll bool           // --help-all was given
	Color   string         // value of --color
	Output  string         // value of --output
	Notes   console.Notes  // the notes about flags that have no effect

	flags [][]string // the flags of each command in Path
	args  []string
	topic string // a key of Topics, or ""
}

// Parse parses the words after the program's name. A flag begins with one or two dashes. Its value
// follows after "=" or is the next word. Flags may be before or after the arguments, and
// mean the same before their command as after it. Words after "--", or after a command with SkipFlagParsing, are not
// parsed. After an error, the line contains the words before the wrong one.
func Parse(program *cli.Command, words []string) (*Line, error) {
	l := &Line{Path: []*cli.Command{program}, flags: make([][]string, 1)}
	err := l.parse(words)
	if err != nil && asksForJSON(words) {
		l.Output = console.FormatJSON
	}
	return l, err
}

// asksForJSON reports whether a line that can't be parsed has --output json.
func asksForJSON(words []string) bool {
	for i, word := range words {
		if word == "--" {
			break
		}
		name, value, hasValue := strings.Cut(strings.TrimLeft(joinedFormat.ReplaceAllString(word, "$1=$2"), "-"), "=")
		if !hasValue && i+1 < len(words) {
			value = words[i+1]
		}
		if isFlag(word) && value == console.FormatJSON && slices.Contains(OutputFlag().Names(), name) {
			return true
		}
	}
	return false
}

// joinedFormat matches -wjson and the like, which etcdctl accepts.
var joinedFormat = regexp.MustCompile(`^(-[ow])(json|table|simple|wide)$`)

func (l *Line) parse(words []string) error {
	var early []string // flags that wait for their command, with their values
	for len(words) > 0 {
		word := joinedFormat.ReplaceAllString(words[0], "$1=$2")
		if len(l.Path) == 1 && strings.TrimLeft(word, "-") == "version" {
			word = "version" // --version is the command
		}

		command := l.Command()
		if command.SkipFlagParsing {
			l.args = words
			return nil
		}
		if n := min(l.earlyFlagLength(word), len(words)); n > 0 {
			early, words = append(early, words[:n]...), words[n:]
			continue
		}

		words = words[1:]
		switch {
		case word == "--":
			l.args = append(l.args, words...)
			return nil
		case isFlag(word):
			var err error
			if words, err = l.addFlag(word, words); err != nil {
				return err
			}
		case len(command.Subcommands) > 0 && word == "help":
			l.Help = true
		case l.takesTopic() && Topics[word] != "":
			l.topic = word
		case l.topic != "":
			return console.UsageError(prose.F("run `%s help %s`", l.Path[0].Name, l.topic), "unexpected argument %q", word)
		case len(command.Subcommands) > 0:
			path := l.pathAfter(word)
			if path == nil {
				return l.unknownCommand(word, words)
			}
			l.Path, l.flags = path, append(l.flags, make([][]string, len(path)-len(l.flags))...)
			early, words = nil, append(early, words...)
		default:
			l.args = append(l.args, word)
		}
	}

	if len(early) > 0 && !l.Help {
		written, _, _ := strings.Cut(early[0], "=")
		return l.unknownFlag(written, flagName(written))
	}
	l.Help = l.Help || len(l.Command().Subcommands) > 0
	return nil
}

// pathAfter returns the Path after the name of a command, or nil if there is no such command. The word "proxy" may be
// left out, and etcdctl's "member list" is "proxy members".
func (l *Line) pathAfter(word string) []*cli.Command {
	proxy := l.Path[0].Command("proxy")
	switch sub := l.Command().Command(word); {
	case sub != nil:
		return append(l.Path, sub)
	case l.Command().Name == "member" && word == "list":
		return []*cli.Command{l.Path[0], proxy, proxy.Command("members")}
	case len(l.Path) == 1 && proxy.Command(word) != nil:
		return []*cli.Command{l.Path[0], proxy, proxy.Command(word)}
	}
	return nil
}

func isFlag(word string) bool { return len(word) > 1 && word[0] == '-' }

// flagName removes one or two dashes.
func flagName(written string) string {
	return strings.TrimPrefix(strings.TrimPrefix(written, "-"), "-")
}

// earlyFlagLength returns the number of words of a flag whose command is still to come, and 0 for any other word.
func (l *Line) earlyFlagLength(word string) int {
	if !isFlag(word) || len(l.Command().Subcommands) == 0 {
		return 0
	}
	written, _, hasValue := strings.Cut(word, "=")
	name := flagName(written)
	if name == "config" {
		name = flagspec.ConfigFile
	}
	switch flag := l.findAnywhere(name); {
	case flag == nil:
		return 0
	case hasValue || !takesValue(flag):
		return 1
	}
	return 2
}

// findAnywhere returns the flag with this name of any command without subcommands, or nil.
func (l *Line) findAnywhere(name string) cli.Flag {
	for _, other := range leaves(l.Path[0], "") {
		if flag, _ := (&Line{Path: []*cli.Command{other.Command}}).find(name); flag != nil {
			return flag
		}
	}
	return nil
}

// Command returns the last command on the line.
func (l *Line) Command() *cli.Command { return l.Path[len(l.Path)-1] }

// Name returns the full name of the command.
func (l *Line) Name() string {
	var names []string
	for _, command := range l.Path {
		names = append(names, command.Name)
	}
	return strings.Join(names, " ")
}

// Argv returns the words in the order that urfave/cli needs: each command is followed by its flags,
// and the arguments come after "--". It returns an error if there are arguments but the command's
// ArgsUsage is empty.
func (l *Line) Argv() ([]string, error) {
	command := l.Command()
	if len(l.args) > 0 && command.ArgsUsage == "" {
		return nil, console.UsageError(l.habitHint(kindsOf(l.args[0])...), "unexpected argument %q", l.args[0])
	}
	var argv []string
	for i, command := range l.Path {
		argv = append(append(argv, command.Name), l.flags[i]...)
	}
	if len(l.args) > 0 && !command.SkipFlagParsing {
		argv = append(argv, "--")
	}
	return append(argv, l.args...), nil
}

// addFlag parses a flag, and returns the next words without the flag's value.
func (l *Line) addFlag(word string, next []string) ([]string, error) {
	written, value, hasValue := strings.Cut(word, "=")
	name := flagName(written)
	if name == "help" || name == "h" || name == "help-all" {
		l.Help, l.HelpAll = true, l.HelpAll || name == "help-all"
		return next, nil
	}

	if name == "config" && l.meansConfigFile(value, hasValue, next) {
		name = flagspec.ConfigFile
	}
	flag, level := l.find(name)
	switch {
	case flag == nil:
		return nil, l.unknownFlag(written, name)
	case hasValue: // the value follows the "="
	case !takesValue(flag):
		value = "true"
	case len(next) > 0:
		value, next = next[0], next[1:]
	default:
		return nil, console.UsageError(prose.F("use %s VALUE", flagspec.Dashed(name)), "%s needs a value", flagspec.Dashed(name))
	}
	if err := checkValue(flag, flagspec.Dashed(name), value); err != nil {
		return nil, err
	}

	name = flag.Names()[0] // urfave/cli refuses a line with two names of one flag
	switch name {
	case colorFlag:
		l.Color = value
	case Output:
		if !slices.Contains(flag.(*flagspec.Choice).Values, value) {
			value = "" // see OutputFlag
		}
		l.Output = value
	}

	prefix := "--" + name + "="
	isReplaced := func(earlier string) bool { return strings.HasPrefix(earlier, prefix) && earlier != prefix+value }
	_, isList := flag.(*cli.StringSliceFlag)
	switch confirms, _ := l.find("yes"); {
	case isList || !slices.ContainsFunc(l.flags[level], isReplaced):
		// No earlier value is lost, so there is nothing to note.
	case isURLList(name):
		l.Notes.Add("an earlier "+flagspec.Dashed(name), "the last one counts, as in etcd", "for several URLs, put commas between them")
	case confirms != nil: // the command changes the cluster
		l.Notes.Add("an earlier "+flagspec.Dashed(name), "the last one counts", "")
	}
	l.flags[level] = append(l.flags[level], prefix+value)
	return next, nil
}

// isURLList reports whether the flag with this name takes a list of URLs.
func isURLList(name string) bool {
	return strings.HasSuffix(name, "-urls") || strings.HasSuffix(name, "endpoints") || name == "initial-cluster"
}

// meansConfigFile reports whether --config stands for --config-file. Some commands also have etcd's
// old switch --config, which is ignored. It has no value, or true or false after "=".
func (l *Line) meansConfigFile(value string, hasValue bool, next []string) bool {
	file, _ := l.find(flagspec.ConfigFile)
	oldSwitch, _ := l.find("config")
	switch {
	case file == nil || oldSwitch == nil:
		return file != nil
	case hasValue:
		_, notBool := strconv.ParseBool(value)
		return notBool != nil
	}
	return len(next) > 0 && !strings.HasPrefix(next[0], "-")
}

func checkValue(flag cli.Flag, name, value string) (err error) {
	kind, example := "", ""
	switch flag := flag.(type) {
	case *flagspec.Choice:
		return flag.Check(name, value)
	case *cli.IntFlag:
		kind, example = "a whole number", "3"
		_, err = strconv.Atoi(value)
	case *cli.DurationFlag:
		kind, example = "a duration", "10s"
		_, err = time.ParseDuration(value)
	default:
		if !takesValue(flag) {
			kind, example = "true or false", "true"
			_, err = strconv.ParseBool(value)
		}
	}
	if err != nil {
		return console.UsageError(prose.F("for example: %s=%s", name, example), "%s: %q isn't %s", name, value, kind)
	}
	return nil
}

// find returns the flag with this name, and the index of its command in Path. If several commands have
// such a flag, the last command counts. If none has, the returned flag is nil.
func (l *Line) find(name string) (flag cli.Flag, level int) {
	for level := len(l.Path) - 1; level >= 0; level-- {
		for _, flag := range l.Path[level].Flags {
			if slices.Contains(flag.Names(), name) {
				return flag, level
			}
		}
	}
	return nil, 0
}
