package cmdline

import (
	"embed"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"etcdops/commands/flagspec"
)

//go:embed completion.bash completion.zsh completion.fish
var completions embed.FS

// CompletionScript returns the script for a shell, or an error if there is none. The script calls
// "etcdops __complete" with the words after the program's name, up to the cursor.
func CompletionScript(shell string) ([]byte, error) {
	return completions.ReadFile("completion." + shell)
}

// Complete returns the completions of the last word. If there are none, the shell offers files.
func Complete(program *cli.Command, words []string) []string {
	if len(words) == 0 {
		return nil
	}

	words, isSplit := joinValues(words)
	last := words[len(words)-1]
	l, _ := Parse(program, words[:len(words)-1])
	command := l.Command()
	written, value, hasValue := strings.Cut(last, "=")

	switch {
	case command.SkipFlagParsing:
		return nil
	case strings.HasPrefix(last, "-") && hasValue:
		prefix := written + "="
		if isSplit {
			prefix = ""
		}
		return matches(prefix, value, l.values(written))
	case strings.HasPrefix(last, "-"):
		return matches("--", strings.TrimLeft(last, "-"), l.flagNames())
	case len(words) > 1 && l.awaitsValue(words[len(words)-2]):
		return matches("", last, l.values(words[len(words)-2]))
	case l.topic != "":
		return nil
	case len(l.Path) == 1 && slices.Contains(words[:len(words)-1], "help"):
		return matches("", last, append(topicNames(), visible(command)...))
	case len(l.Path) == 1:
		return matches("", last, slices.Concat(visible(command), visible(command.Command("proxy")), []string{"help"}))
	case len(command.Subcommands) > 0:
		return matches("", last, visible(command))
	case strings.Contains(command.ArgsUsage, "|"):
		return matches("", last, strings.Split(command.ArgsUsage, "|"))
	}
	return nil
}

// joinValues joins --flag=value, which bash splits into three words. isSplit reports whether the last
// word was split in this way.
func joinValues(words []string) (joined []string, isSplit bool) {
	for i := 0; i < len(words); i++ {
		isSplit = i > 0 && words[i] == "=" && strings.HasPrefix(words[i-1], "-")
		if !isSplit {
			joined = append(joined, words[i])
			continue
		}
		joined[len(joined)-1] += "="
		if i+1 < len(words) {
			i++
			joined[len(joined)-1] += words[i]
		}
	}
	return joined, isSplit
}

// awaitsValue reports whether word is a flag whose value is the next word.
func (l *Line) awaitsValue(word string) bool {
	flag, _ := l.find(strings.TrimLeft(word, "-"))
	return strings.HasPrefix(word, "-") && flag != nil && takesValue(flag)
}

// values returns the fixed values of a flag.
func (l *Line) values(written string) []string {
	flag, _ := l.find(strings.TrimLeft(written, "-"))
	if flag != nil && flag.Names()[0] == "etcd" {
		return []string{"embedded"} // for the beginning of a path, the shell offers files
	}
	if choice, ok := flag.(*flagspec.Choice); ok {
		return choice.Values
	}
	return nil
}

func matches(prefix, begun string, candidates []string) []string {
	var found []string
	for _, candidate := range candidates {
		if strings.HasPrefix(candidate, begun) && !slices.Contains(found, prefix+candidate) {
			found = append(found, prefix+candidate)
		}
	}
	return found
}
