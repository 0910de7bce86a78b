package commands

import (
	"context"

	"github.com/urfave/cli/v2"

	"etcdops/commands/promotion"
)

func newProxyDemoteCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:     "demote",
		Category: categoryChange,
		Usage:    "make the member on this machine a proxy again",
		Description: `Removes the member from the cluster, and runs a proxy on the same client URLs, after you confirm
the plan. Clients must open their watches again. No other request fails, unless the member has JSON
or v2 clients: see docs/promote.md.

Ctrl-C stops only this command. The member's data is kept until you delete it with --discard-data.

Usual flags: dry-run yes continue abort discard-data user

Examples:
  etcdops proxy demote
  etcdops proxy demote --continue
  etcdops proxy demote --abort`,
		Flags: append(promotion.Flags("keep the member; only possible until it has left the cluster"),
			&cli.BoolFlag{Name: "discard-data", Usage: "delete the member's data when it has left the cluster"}),
		Action: interruptible(func(ctx context.Context, c *cli.Context) error {
			opts, err := promotion.ReadOptions(env.finder(), c, env.Environ)
			if err != nil {
				return err
			}
			opts.Discard = c.Bool("discard-data")
			return promotion.Demote(ctx, env.finder(), opts)
		}),
	}
}
