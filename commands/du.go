package commands

import (
	"context"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"etcdops/commands/cmdline"
	"etcdops/commands/console"
	"etcdops/commands/keys"
	"etcdops/commands/lookup"
)

func newDuCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:      "du",
		Category:  categoryLook,
		Usage:     "what fills the database, and what frees most?",
		ArgsUsage: "[PREFIX]",
		Description: `Splits the database into current keys, history and the rest, shows the largest prefixes and keys,
and names the step that frees most. PREFIX looks closer. It changes nothing, and prints no values.

It reads a new snapshot, for which TMPDIR or /var/tmp needs room. It finds the cluster as "etcdops backup" does.

Usual flags: snapshot user endpoints output

Examples:
  etcdops du
  etcdops du /registry/pods/
  etcdops du --snapshot backup.db`,
		Flags:  keysFlags(),
		Action: interruptible(func(ctx context.Context, c *cli.Context) error { return runDu(ctx, env, c) }),
	}
}

func runDu(ctx context.Context, env *Env, c *cli.Context) error {
	opts, err := keysOptions(env, c)
	if err != nil {
		return err
	}
	var target *lookup.Target
	if opts.Snapshot == "" {
		if target, err = env.target(ctx, c, lookup.Save); err != nil {
			return err
		}
	}
	return keys.Du(ctx, &env.Console, target, opts)
}

// keysFlags returns the flags that "du" and "undelete" share.
func keysFlags() []cli.Flag {
	return slices.Concat([]cli.Flag{
		&cli.StringFlag{Name: "snapshot", Usage: "read this `FILE`: a backup, a stopped member's member/snap/db, or - for a pipe"},
		cmdline.OutputFlag(console.FormatWide, console.FormatJSON),
	}, lookup.Flags())
}

// keysOptions reads keysFlags and the prefix.
func keysOptions(env *Env, c *cli.Context) (keys.Options, error) {
	prefix, snapshot := c.Args().First(), c.String("snapshot")
	file, err := os.Stat(prefix)
	switch {
	case c.Args().Len() > 1:
		return keys.Options{}, console.UsageError("name one prefix, and put a flag before any other value, as in --snapshot FILE", "unexpected argument %q", c.Args().Get(1))
	case c.IsSet("snapshot") && snapshot == "":
		return keys.Options{}, console.UsageError("name a file, or leave the flag out", "--snapshot is empty")
	case snapshot == "-" && env.StdinTTY:
		return keys.Options{}, console.UsageError("name a file, or add a pipe", "standard input is a terminal")
	case err == nil && file.Mode().IsRegular() && snapshot == "":
		env.Notef("%s is taken as a prefix of keys; to read that file, put --snapshot before it", prefix)
	case strings.Contains(prefix, `\x`), strings.Contains(prefix, `\\`):
		env.Notef("the backslashes count as part of the prefix; for a name that the output shows with escapes, write $'NAME' in bash")
	}
	return keys.Options{Prefix: keys.Name(prefix), Snapshot: snapshot, Format: c.String(cmdline.Output), Flags: lookup.TypedFlags(c)}, nil
}
