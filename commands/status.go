package commands

import (
	"context"
	"slices"

	"github.com/urfave/cli/v2"

	"etcdops/commands/cmdline"
	"etcdops/commands/console"
	"etcdops/commands/lookup"
	"etcdops/commands/report"
	"etcdops/discover/health"
)

func newProxyStatusCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:     "status",
		Category: categoryLook,
		Usage:    "is the proxy ready, and what is it doing?",
		Description: `Shows whether this machine's proxy is ready, and whether its clients get errors.

It also shows the health of the members, and the
same data as /metrics at --listen-metrics-urls. Users other than root and the proxy's own only see
what its client URL tells them. If something fails, the last lines say what to do.

Usual flags: check wait watch output data-dir

Examples:
  etcdops status
  etcdops proxy status --data-dir /tmp/proxy.etcd -o json
  etcdops proxy status --check --wait 1m
  etcdops proxy status --watch`,
		Flags: slices.Concat([]cli.Flag{
			lookup.DataDirFlag(),
			&cli.BoolFlag{Name: "check", Usage: "exit with 0 if the proxy or member is ready, its certificate hasn't expired, and writes work; 8 if none is found, and otherwise 1"},
			cmdline.FailOnWarningFlag(),
		}, cmdline.RepeatFlags("--check"), []cli.Flag{cmdline.OutputFlag(console.FormatWide, console.FormatJSON, console.FormatSimple)}),
		Action: interruptible(func(ctx context.Context, c *cli.Context) error {
			if err := cmdline.CheckModes(c, "check"); err != nil {
				return err
			}
			return cmdline.Repeat(ctx, c, &env.Console, func(ctx context.Context, out console.Console) error {
				return runProxyStatus(ctx, env.with(out), c)
			})
		}),
	}
}

func runProxyStatus(ctx context.Context, env *Env, c *cli.Context) error {
	t, err := env.finder().ForStatus(ctx, c)
	if err != nil {
		return err
	}
	depth := health.DepthStatus
	if c.Bool(cmdline.FailOnWarning) { // only this depth shows the peer certificates, and all quotas of an older etcd
		depth = health.DepthLinks
	}
	answers, err := t.Status(ctx, depth)
	if err != nil {
		return err
	}
	if answers.Note != "" {
		env.Notef("%s", answers.Note)
	}
	r, format := report.NewStatus(answers, env.Environ), c.String(cmdline.Output)
	if err := env.Print(format, r, r.Page(&env.Console, format)); err != nil || !c.Bool("check") {
		return err
	}
	if err := r.Check(); err != nil || !c.Bool(cmdline.FailOnWarning) {
		return err
	}
	return r.CheckWarnings()
}
