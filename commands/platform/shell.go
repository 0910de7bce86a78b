package platform

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"etcdops/discover/userfile"
)

// environment has the variables of a container.
type environment struct {
	values   map[string]string
	expanded int // the bytes expanded so far; limited, because each variable can double the previous one
}

// These match a reference to a variable. In a pod, $$ stands for $.
var (
	podReference   = regexp.MustCompile(`\$\$|\$\([\w.-]+\)`)
	shellReference = regexp.MustCompile(`\$\w+|\$\{\w+\}`)
)

// expand replaces the references to known variables, and leaves the others as they are.
func (env *environment) expand(references *regexp.Regexp, text string) string {
	return references.ReplaceAllStringFunc(text, func(reference string) string {
		value, isKnown := env.values[strings.Trim(reference, "$(){}")]
		env.expanded += len(value)
		switch {
		case reference == "$$":
			return "$"
		case !isKnown || env.isTooLarge():
			return reference
		}
		return value
	})
}

func (env *environment) isTooLarge() bool { return env.expanded > int(userfile.TextLimit) }

var (
	shells       = []string{"sh", "bash", "ash", "dash", "ksh", "zsh"}
	scriptOption = regexp.MustCompile(`^-[a-z]*c[a-z]*$`)
)

// shellScript returns the script in a command such as sh -ec SCRIPT.
func shellScript(words []string) (script string, found bool) {
	// Options before the shell belong to a wrapper, such as taskset -c. If words has no shell, the shell is the
	// image's entry point.
	shell := slices.IndexFunc(words, func(word string) bool { return slices.Contains(shells, filepath.Base(word)) })
	words = words[shell+1:]
	option := slices.IndexFunc(words, scriptOption.MatchString)
	if option < 0 || (shell < 0 && words[0] != "-c") {
		return "", false
	}

	for _, word := range words[option:] {
		if !strings.HasPrefix(word, "-") && word != "pipefail" {
			return word, true
		}
	}
	return "", false
}

// quoted matches a part of a word in which spaces don't end it.
const quoted = `"(?:[^"\\]|\\.)*"|'[^']*'|\\.`

var (
	quotedPart = regexp.MustCompile(`(?s)` + quoted)
	plainWord  = regexp.MustCompile(`(?s)(?:` + quoted + `|\S)+`)
	// scriptToken matches a comment, a continued line, a redirection, the end of a command (group 1) or a word (group 2).
	scriptToken = regexp.MustCompile(`(?s)#[^\n]*|\\\n|[\d&]?[<>]+&? *[^\s;&|]*|([\n;&|()])|((?:` + quoted + `|\$\([^()]*\)|[^\s;&|()<>])+)`)
	// inDoubleQuotes matches what a backslash escapes in double quotes, for systemd as for a shell.
	inDoubleQuotes = regexp.MustCompile("\\\\\n|\\\\([\"\\\\`$])")
)

// unquote returns a word without its quotes and escapes.
func unquote(word string) string {
	return quotedPart.ReplaceAllStringFunc(word, func(part string) string {
		switch part[0] {
		case '"':
			return inDoubleQuotes.ReplaceAllString(part[1:len(part)-1], "$1")
		case '\'':
			return part[1 : len(part)-1]
		}
		return strings.TrimPrefix(part[1:], "\n")
	})
}

// splitWords splits a text as systemd does with $NAME in a command.
func splitWords(text string) (words []string) {
	for _, word := range plainWord.FindAllString(strings.ReplaceAll(text, "\\\n", ""), -1) {
		words = append(words, unquote(word))
	}
	return words
}

// splitScript returns the words of each command in a script.
func splitScript(script string) (commands [][]string) {
	var words []string
	for _, token := range scriptToken.FindAllStringSubmatch(script+"\n\n", maxTokens) {
		switch {
		case token[2] != "":
			words = append(words, unquote(token[2]))
		case token[1] != "" && len(words) > 0:
			commands, words = append(commands, words), nil
		}
	}
	return commands
}

// maxTokens is far more than a script needs to start etcd.
const maxTokens = 10_000

// scriptFlags returns the flags of the only command in a script that starts etcd or kube-apiserver. It also reports
// whether it has found all the flags. It returns none if the script may change the settings, that is, if the script
// sets one of etcd's or the pod's variables, or uses cd, source or eval.
func scriptFlags(script string, env *environment) (flags []string, isComplete bool) {
	changesSettings := func(word string) bool {
		name, _, isAssignment := strings.Cut(word, "=")
		_, isGiven := env.values[name]
		return isAssignment && (isGiven || strings.HasPrefix(name, "ETCD_"))
	}

	var starts [][]string
	for _, words := range splitScript(env.expand(shellReference, script)) {
		if slices.Contains([]string{".", "source", "eval", "cd"}, words[0]) || slices.ContainsFunc(words, changesSettings) {
			return nil, false
		}
		if started, _ := program(words); started != unrelated {
			starts = append(starts, words)
		}
	}
	if len(starts) != 1 {
		return nil, false
	}

	for i, word := range starts[0] {
		isValue := i > 0 && isFlag(starts[0][i-1]) && !strings.Contains(starts[0][i-1], "=")
		if (strings.HasPrefix(word, "$") && !isValue) || strings.Contains(word, "`") {
			return nil, false
		}
	}

	_, flags = program(starts[0])
	return flags, true
}
