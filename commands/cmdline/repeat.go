package cmdline

import (
	"context"
	"slices"

	"github.com/urfave/cli/v2"

	"etcdops/commands/console"
)

// RepeatFlags returns --wait and --watch. conditions are the flags that --wait can wait for.
func RepeatFlags(conditions string) []cli.Flag {
	return []cli.Flag{
		&cli.DurationFlag{Name: "wait", Usage: "ask again until " + conditions + " passes, for at most this `TIME`, such as 5m"},
		&cli.BoolFlag{Name: "watch", Usage: "redraw the output every two seconds, until Ctrl-C"},
	}
}

// FailOnWarning is the flag that makes --check fail for a warning too.
const FailOnWarning = "fail-on-warning"

// FailOnWarningFlag returns --fail-on-warning.
func FailOnWarningFlag() cli.Flag {
	return &cli.BoolFlag{Name: FailOnWarning, Usage: "with --check, also exit with 1 for a warning, such as a nearly full database or a certificate that expires soon"}
}

// CheckModes refuses flags that exclude each other. --wait without one of the conditions sets --check.
func CheckModes(c *cli.Context, conditions ...string) error {
	var modes []string
	for _, name := range append(conditions, "watch", "measure") {
		if c.IsSet(name) && !isOff(c.Value(name)) {
			modes = append(modes, name)
		}
	}
	impliesCheck := c.IsSet("wait") && (len(modes) == 0 || !slices.Contains(conditions, modes[0]))
	if impliesCheck {
		modes = append(modes, "wait")
	}
	switch {
	case len(modes) > 1:
		return console.UsageError("remove one of them", "--%s can't be used with --%s", modes[0], modes[1])
	case c.Duration("wait") < 0:
		return console.UsageError("for example: --wait 5m", "--wait must not be negative")
	case impliesCheck:
		return c.Set("check", "true")
	case c.Bool(FailOnWarning) && !c.Bool("check"):
		return console.UsageError("add --check, or remove --"+FailOnWarning, "--%s requires --check", FailOnWarning)
	}
	return nil
}

func isOff(value any) bool {
	on, isSwitch := value.(bool)
	return isSwitch && !on
}

// Repeat runs an attempt once, or as often as --wait or --watch say.
func Repeat(ctx context.Context, c *cli.Context, out *console.Console, attempt console.Attempt) error {
	switch {
	case c.Bool("watch"):
		return out.Watch(ctx, c.String(Output), attempt)
	case c.Duration("wait") > 0:
		return out.Wait(ctx, c.Duration("wait"), attempt)
	}
	return attempt(ctx, *out)
}
