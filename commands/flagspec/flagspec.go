// Package flagspec has what the command line and the config file both need to know about flags: their spelling, and
// the values that they take. Start with [Choice].
package flagspec

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
	"github.com/xrash/smetrics"

	"etcdops/commands/console"
	"etcdops/discover/prose"
)

// ConfigFile is the name of the flag for a config file. It can also be written as --config.
const ConfigFile = "config-file"

// Choice is a string flag with a fixed set of values.
type Choice struct {
	cli.StringFlag
	Values []string
	Also   []string // also allowed, but not shown
}

// Check returns a usage error unless the value is allowed. The error begins with origin, such as
// "--color".
func (f *Choice) Check(origin, value string) error {
	if slices.Contains(f.Values, value) || slices.Contains(f.Also, value) {
		return nil
	}
	hint := prose.F("use one of: %s", strings.Join(f.Values, ", "))
	if near := Nearest(value, f.Values); near != "" {
		hint = prose.F("did you mean %s? %s", near, hint)
	}
	return console.UsageError(hint, "%s: %q is not one of %s", origin, value, strings.Join(f.Values, ", "))
}

// Dashed returns a flag's name with its dashes.
func Dashed(name string) string {
	if len(name) == 1 {
		return "-" + name
	}
	return "--" + name
}

// Nearest returns the candidate that is most similar to name, to suggest it after a typing error. It
// returns "" if more than two letters, and more than a third of all letters, would have to change.
func Nearest(name string, candidates []string) string {
	best, bestDistance := "", max(2, len(name)/3)+1
	for _, candidate := range candidates {
		distance := smetrics.WagnerFischer(name, candidate, 1, 1, 1)
		isCloser := distance < bestDistance || (distance == bestDistance && best != "" && len(candidate) == len(name))
		if isCloser && distance < len(candidate) {
			best, bestDistance = candidate, distance
		}
	}
	return best
}
