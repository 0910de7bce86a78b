package cmdline

import (
	"github.com/urfave/cli/v2"

	"etcdops/commands/console"
	"etcdops/commands/flagspec"
)

const colorFlag = "color"

// Color returns the flag --color, which every command has.
func Color() cli.Flag {
	return &flagspec.Choice{
		StringFlag: cli.StringFlag{Name: colorFlag, Value: console.ColorAuto, Usage: "use color"},
		Values:     []string{console.ColorAuto, console.ColorAlways, console.ColorNever},
	}
}

// Output is the name of the flag that OutputFlag returns.
const Output = "output"

// OutputFlag returns the flag --output. It also takes etcdctl's names, and etcdctl's formats "table" and "simple".
// Unless they are among the formats, both mean the text for people.
func OutputFlag(formats ...string) cli.Flag {
	return &flagspec.Choice{
		StringFlag: cli.StringFlag{Name: Output, Aliases: []string{"o", "w", "write-out"}, Usage: "print as `FORMAT`"},
		Values:     formats,
		Also:       []string{"table", console.FormatSimple},
	}
}

func takesValue(flag cli.Flag) bool { return flag.(cli.DocGenerationFlag).TakesValue() }

func isVisible(flag cli.Flag) bool { return flag.(cli.VisibleFlag).IsVisible() }

// YesFlag returns the flag of the commands that ask before they change something.
func YesFlag() cli.Flag {
	return &cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "don't ask for confirmation"}
}
