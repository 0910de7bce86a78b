package commands

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/urfave/cli/v2"

	"etcdops/commands/clients"
	"etcdops/commands/cmdline"
	"etcdops/commands/console"
	"etcdops/commands/flagspec"
	"etcdops/commands/lookup"
	"etcdops/proxy/traffic"
)

func newProxyClientsCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:     "clients",
		Category: categoryLook,
		Usage:    "who uses this machine's proxy, and for what?",
		Description: `Listens to the proxy for five seconds, and lists its clients, the busiest first. Programs on this
machine have their names if root runs this command. Only root and the proxy's user can use it. See
also: etcdops help load

Examples:
  etcdops proxy clients
  etcdops proxy clients --by key
  etcdops proxy clients --key /registry/pods/ --for 1m -o wide
  etcdops proxy clients --watch`,
		Flags: []cli.Flag{
			lookup.DataDirFlag(),
			&flagspec.Choice{StringFlag: cli.StringFlag{Name: "by", Value: "client", Usage: "group the requests by"}, Values: []string{"client", "key"}},
			clients.KeyFlag(),
			&cli.DurationFlag{Name: "for", Value: 5 * time.Second, Usage: "listen for this `TIME`, or until Ctrl-C"},
			&cli.BoolFlag{Name: "watch", Usage: "redraw the output every two seconds, until Ctrl-C"},
			cmdline.OutputFlag(console.FormatWide, console.FormatJSON),
		},
		Action: interruptible(func(ctx context.Context, c *cli.Context) error {
			if c.Bool("watch") && c.IsSet("for") {
				return console.UsageError("remove one of them", "--for can't be used with --watch")
			}
			programs := clients.NewPrograms("/proc")
			return cmdline.Repeat(ctx, c, &env.Console, func(ctx context.Context, out console.Console) error {
				return runProxyClients(ctx, env.with(out), c, programs)
			})
		}),
	}
}

func runProxyClients(ctx context.Context, env *Env, c *cli.Context, programs *clients.Programs) error {
	l, err := clients.Listen(ctx, env.finder(), c, traffic.Filter{PreferPut: true})
	if err != nil {
		return err
	}
	defer l.Close()
	length := c.Duration("for")
	if c.Bool("watch") {
		length = console.WatchInterval
	} else if env.StderrWidth > 0 || length > 10*time.Second {
		l.Announce(length)
	}
	tally := &clients.Tally{Programs: programs, ByKey: c.String("by") == "key"}
	report, err := l.Count(ctx, tally, length)
	if ctx.Err() != nil && env.StdoutWidth > 0 {
		fmt.Fprintln(env.Stdout) // after the terminal's ^C
	}
	format := c.String(cmdline.Output)
	report.Host, _ = os.Hostname()
	if err = cmp.Or(env.Print(format, report, report.Page(&env.Console, format)), err); err == nil && ctx.Err() != nil {
		return console.Exit(console.ExitInterrupted)
	}
	return err
}
