package cmdline

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
	"github.com/xrash/smetrics"

	"etcdops/commands/console"
	"etcdops/discover/prose"
)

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

const colorFlag = "color"

// Color returns the flag --color, which every command has.
func Color() cli.Flag {
	return &Choice{
		StringFlag: cli.StringFlag{Name: colorFlag, Value: console.ColorAuto, Usage: "use color"},
		Values:     []string{console.ColorAuto, console.ColorAlways, console.ColorNever},
	}
}

// ConfigFile is the name of the flag for a config file. It can also be written as --config.
const ConfigFile = "config-file"

// Output is the name of the flag that OutputFlag returns.
const Output = "output"

// OutputFlag returns the flag --output. It also takes etcdctl's names, and etcdctl's formats "table" and "simple".
// Unless they are among the formats, both mean the text for people.
func OutputFlag(formats ...string) cli.Flag {
	return &Choice{
		StringFlag: cli.StringFlag{Name: Output, Aliases: []string{"o", "w", "write-out"}, Usage: "print as `FORMAT`"},
		Values:     formats,
		Also:       []string{"table", console.FormatSimple},
	}
}

func takesValue(flag cli.Flag) bool { return flag.(cli.DocGenerationFlag).TakesValue() }

func isVisible(flag cli.Flag) bool { return flag.(cli.VisibleFlag).IsVisible() }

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

// YesFlag returns the flag of the commands that ask before they change something.
func YesFlag() cli.Flag {
	return &cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "don't ask for confirmation"}
}
