package etcd

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Flag is a flag in etcd's command line.
type Flag struct {
	Name  string
	Value string   // "true" for a switch
	Words []string // the flag's arguments as they were written
}

// flagWord matches an argument that is a flag, and not a value such as -1.
var flagWord = regexp.MustCompile(`^--?([a-zA-Z][^=]*)(=)?((?s).*)`)

// SplitFlags splits etcd's arguments into flags. etcd takes no other arguments, so a word after a flag is
// its value. Any other word gets no name.
func SplitFlags(args []string) (flags []Flag) {
	for len(args) > 0 {
		f := Flag{Words: args[:1]}
		switch parts := flagWord.FindStringSubmatch(args[0]); {
		case parts == nil: // not a flag, so the word gets no name
		case parts[2] == "=":
			f.Name, f.Value = parts[1], parts[3]
		case len(args) > 1 && !flagWord.MatchString(args[1]):
			f = Flag{parts[1], args[1], args[:2]}
		default:
			f.Name, f.Value = parts[1], "true"
		}
		flags, args = append(flags, f), args[len(f.Words):]
	}
	return flags
}

// FlagValues maps the names of the flags in etcd's arguments to their values. As in etcd, the last value counts.
func FlagValues(args []string) map[string]string {
	values := map[string]string{}
	for _, f := range SplitFlags(args) {
		values[f.Name] = f.Value
	}
	return values
}

// HasFlag reports whether one of etcd's flags is among the arguments.
func HasFlag(args []string, name string) bool {
	_, isSet := FlagValues(args)[name]
	return isSet
}

// WithoutFlag returns etcd's arguments without a flag.
func WithoutFlag(args []string, name string) (others []string) {
	for _, f := range SplitFlags(args) {
		if f.Name != name {
			others = append(others, f.Words...)
		}
	}
	return others
}

// WithoutVariables returns the NAME=value pairs without those for which the arguments have a flag. etcd refuses
// to start if both are set.
func WithoutVariables(pairs, args []string) []string {
	flags := SplitFlags(args)
	return slices.DeleteFunc(slices.Clone(pairs), func(pair string) bool {
		return slices.ContainsFunc(flags, func(f Flag) bool { return strings.HasPrefix(pair, Variable(f.Name)+"=") })
	})
}

// Variable returns the name of the environment variable for one of etcd's flags.
func Variable(flag string) string {
	return "ETCD_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// IsOn reports whether the value of a switch means true.
func IsOn(value string) bool {
	on, _ := strconv.ParseBool(value)
	return on
}
