package commands

import (
	"cmp"
	"context"

	"github.com/urfave/cli/v2"

	"etcdops/commands/clients"
	"etcdops/commands/cmdline"
	"etcdops/commands/console"
	"etcdops/commands/lookup"
	"etcdops/proxy/traffic"
)

func newProxyRequestsCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:     "requests",
		Category: categoryLook,
		Usage:    "print each request with its client and key",
		Description: `Prints the requests that pass through this machine's proxy, until Ctrl-C, also after a restart. It
never shows values, and never delays a client.

Only root and the proxy's user can use it. See also: etcdops help who-changed

Usual flags: key client writes slower failed for output

Examples:
  etcdops proxy requests --writes --key /jobs/7
  etcdops proxy requests --client confd --for 10s
  etcdops proxy requests --slower 100ms -o json`,
		Flags: []cli.Flag{
			lookup.DataDirFlag(),
			clients.KeyFlag(),
			&cli.StringFlag{Name: "client", Usage: "only this `CLIENT`: a program, process ID, user, unit, address or certificate's common name"},
			&cli.BoolFlag{Name: "writes", Usage: "only requests that may change something"},
			&cli.DurationFlag{Name: "slower", Usage: "only requests that take at least this `TIME`, except watches and locks"},
			&cli.BoolFlag{Name: "failed", Usage: "only requests whose result is an error"},
			&cli.DurationFlag{Name: "for", Usage: "stop after this `TIME`"},
			cmdline.OutputFlag(console.FormatWide, console.FormatJSON),
		},
		Action: interruptible(func(ctx context.Context, c *cli.Context) error { return runProxyRequests(ctx, env, c) }),
	}
}

func runProxyRequests(ctx context.Context, env *Env, c *cli.Context) error {
	if c.IsSet("slower") && c.Duration("slower") <= 0 {
		return console.UsageError("for example: --slower 100ms", "--slower must be greater than zero")
	} else if c.IsSet("client") && c.String("client") == "" {
		return console.UsageError("see the clients with: `etcdops proxy clients`", "--client must not be empty")
	}

	log := &clients.Log{
		Console: &env.Console, Programs: clients.NewPrograms("/proc"),
		Format: c.String(cmdline.Output), Client: c.String("client"), HasKey: c.IsSet("key"),
	}
	l, err := clients.Listen(ctx, env.finder(), c, traffic.Filter{Writes: c.Bool("writes"), Failed: c.Bool("failed"), Slower: c.Duration("slower")})
	if err != nil {
		return err
	}
	defer l.Close()

	l.Announce(c.Duration("for"))
	env.Sayf("%s", env.Err.Faint.Sprint(clients.Scope))
	if err := log.Start(); err != nil {
		return err
	}

	err = l.Print(ctx, log, c.Duration("for"))
	if ctx.Err() != nil && env.StderrWidth > 0 {
		env.Sayf("") // the terminal has shown ^C
	}
	err = cmp.Or(err, log.End())
	if ctx.Err() != nil {
		return console.Exit(console.ExitInterrupted)
	}
	return err
}
