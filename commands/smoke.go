package commands

import (
	"context"
	"slices"

	"github.com/urfave/cli/v2"

	"etcdops/commands/cmdline"
	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/lookup"
	"etcdops/commands/smoke"
	"etcdops/discover/remote"
)

func newProxySmokeTestCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:     "smoke-test",
		Category: categoryLook,
		Usage:    "do writes, reads, watches and leases work?",
		Description: `Watches, writes, reads and deletes one random key on a short lease, through this machine's proxy or
at each of --endpoints. Exits with 1 if a step fails.

Usual flags: wait endpoints read-only prefix user password-file output

Examples:
  etcdops proxy smoke-test --wait 1m
  etcdops proxy smoke-test --endpoints http://127.0.0.1:2379 --read-only`,
		Flags: slices.Concat([]cli.Flag{
			&cli.BoolFlag{Name: "read-only", Usage: "pass if reads work and writes are refused"},
			&cli.StringFlag{Name: "prefix", Value: smoke.DefaultPrefix, Usage: "`PREFIX` of the key"},
			&cli.DurationFlag{Name: "wait", Usage: "repeat until it passes, for at most this `TIME`"},
			cmdline.OutputFlag(console.FormatJSON),
		}, lookup.LoginFlags(), lookup.ClientFlags()),
		Action: interruptible(func(ctx context.Context, c *cli.Context) error {
			if err := checkSmokeTestFlags(c); err != nil {
				return err
			}
			login, err := env.finder().Login(ctx, config.NewGiven(c, env.Getenv), c.String("user"), c.String("password-file"))
			if err != nil {
				return err
			}
			return cmdline.Repeat(ctx, c, &env.Console, func(ctx context.Context, out console.Console) error {
				return runProxySmokeTest(ctx, env.with(out), c, login)
			})
		}),
	}
}

func checkSmokeTestFlags(c *cli.Context) error {
	switch {
	case c.String("prefix") == "": // probably a script's variable that isn't set
		return console.UsageError("give it a value, or leave it out", "--prefix is empty")
	case c.IsSet("endpoints") && c.IsSet("data-dir"):
		return console.UsageError("remove one of them", "--endpoints can't be used with --data-dir")
	case c.Duration("wait") < 0:
		return console.UsageError("for example: --wait 5m", "--wait must not be negative")
	}
	return nil
}

func runProxySmokeTest(ctx context.Context, env *Env, c *cli.Context, login remote.Credentials) error {
	client, err := env.finder().ForClient(ctx, c, login)
	if err != nil {
		return err
	}
	test := smoke.Test{Access: client.Access, Prefix: c.String("prefix"), ReadOnly: c.Bool("read-only"), Expected: client.Expected}
	run := func() *smoke.Report {
		defer env.Await("waiting for the answer to a test request")()
		return test.Run(ctx, client.URLs...)
	}
	r := run()
	if r.NeedsLogin() && client.TakeEtcdctlLogin(ctx) {
		test.Access = client.Access
		r = run()
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err := env.Print(c.String(cmdline.Output), r, r.Page(env.Out, client.Agent)); err != nil {
		return err
	}
	return r.Failure(client.Flags, client.Access.Login)
}
