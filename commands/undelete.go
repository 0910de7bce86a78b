package commands

import (
	"context"

	"github.com/urfave/cli/v2"

	"etcdops/commands/cmdline"
	"etcdops/commands/console"
	"etcdops/commands/keys"
	"etcdops/commands/lookup"
	"etcdops/discover/member"
)

func newUndeleteCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:      "undelete",
		Category:  categoryChange,
		Usage:     "put deleted keys back, from history or a backup",
		ArgsUsage: "PREFIX",
		Description: `Lists the deletions under PREFIX that can be undone. With --revision or --snapshot, it shows a plan, asks, and
creates the keys that are missing. It never overwrites a key. First read "etcdops help undelete".

It skips keys that had a lease. It finds the cluster as "etcdops backup" does, and reads a new snapshot unless you name
one. After an interruption, run it again.

Usual flags: revision snapshot dry-run yes user endpoints

Examples:
  etcdops undelete /service/
  etcdops undelete /service/ --revision 81234
  etcdops undelete /service/ --snapshot backup.db --dry-run`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "revision", Usage: "put back the keys deleted in revision `N`, or in N-M"},
			&cli.BoolFlag{Name: "dry-run", Usage: "only show the plan"},
			cmdline.YesFlag(),
		}, keysFlags()...),
		Action: interruptible(func(ctx context.Context, c *cli.Context) error { return runUndelete(ctx, env, c) }),
	}
}

func runUndelete(ctx context.Context, env *Env, c *cli.Context) (err error) {
	opts := keys.UndeleteOptions{DryRun: c.Bool("dry-run"), Yes: c.Bool("yes")}
	if opts.Options, err = keysOptions(env, c); err != nil {
		return err
	}
	opts.ClusterID, _ = member.ParseClusterID(c.String("cluster-id")) // "any" names none, and env.target checks the value
	if opts.Revisions, err = keys.ParseRevisions(c.String("revision")); err != nil && c.IsSet("revision") {
		return console.UsageError("for example: --revision 81234, or --revision 81234-81240", "--revision: %q %w", c.String("revision"), err)
	}
	switch {
	case len(opts.Prefix) == 0:
		return console.UsageError("name the beginning of the keys, such as /service/; for all keys, see `etcdops help restore`", "the prefix is missing or empty")
	case opts.Yes && !c.IsSet("revision") && opts.Snapshot == "": // a script would take the list for a success
		return console.UsageError("add --revision N or --snapshot FILE; to list the deletions, leave --yes out", "--yes has nothing to confirm")
	}

	target, err := env.target(ctx, c, lookup.Maintain)
	if err != nil {
		return err
	}
	return keys.Undelete(ctx, &env.Console, target, opts)
}
