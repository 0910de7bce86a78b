package commands

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/urfave/cli/v2"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/flags"
	"etcdops/commands/look"
	"etcdops/commands/who"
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
			dataDirFlag(),
			&flags.Choice{StringFlag: cli.StringFlag{Name: "by", Value: "client", Usage: "group the requests by"}, Values: []string{"client", "key"}},
			keyFlag(),
			&cli.DurationFlag{Name: "for", Value: 5 * time.Second, Usage: "listen for this `TIME`, or until Ctrl-C"},
			&cli.BoolFlag{Name: "watch", Usage: "redraw the screen every two seconds, until Ctrl-C"},
			flags.OutputFlag(console.FormatWide, console.FormatJSON),
		},
		Action: interruptible(func(ctx context.Context, c *cli.Context) error {
			if c.Bool("watch") && c.IsSet("for") {
				return console.UsageError("remove one of them", "--for can't be used with --watch")
			}
			programs := who.NewPrograms("/proc")
			return look.Repeat(ctx, c, &env.Console, func(ctx context.Context, out console.Console) error {
				return runProxyClients(ctx, env.with(out), c, programs)
			})
		}),
	}
}

func runProxyClients(ctx context.Context, env *Env, c *cli.Context, programs *who.Programs) error {
	l, err := env.listen(ctx, c, traffic.Filter{})
	if err != nil {
		return err
	}
	defer l.Close()
	length := c.Duration("for")
	if c.Bool("watch") {
		length = console.WatchInterval
	} else if env.StderrWidth > 0 || length > 10*time.Second {
		l.announce(length)
	}
	tally := &who.Tally{Programs: programs, ByKey: c.String("by") == "key", Prefix: l.filter.Prefix}
	if length, err = l.receive(ctx, length, func(r *traffic.Record) error { tally.Add(r); return nil }); err != nil {
		return err
	}
	report, format := tally.Report(l.began, length), c.String(flags.Output)
	report.Host, _ = os.Hostname()
	if err := env.Print(format, report, report.Page(&env.Console, format)); err != nil || ctx.Err() == nil {
		return err
	}
	return console.Exit(console.ExitInterrupted)
}

func keyFlag() cli.Flag {
	return &cli.StringFlag{Name: "key", Usage: "only requests for keys with this `PREFIX`, or for ranges that may contain one"}
}

// listener receives the records of this machine's proxy, for "proxy clients" and "proxy requests".
type listener struct {
	*control.Traffic
	env    *Env
	proxy  string // as the screen names it
	filter traffic.Filter
	began  time.Time
}

// listen checks --key and --for, adds --key to the filter, and connects to the proxy.
func (env *Env) listen(ctx context.Context, c *cli.Context, filter traffic.Filter) (*listener, error) {
	var err error
	switch filter.Prefix, err = who.ParseKey(c.String("key")); {
	case err != nil:
		return nil, console.UsageError(`write a backslash as \\, and other bytes as the output shows them, such as \x00`, "--key: invalid escape sequence in %q", c.String("key"))
	case c.IsSet("key") && len(filter.Prefix) == 0:
		return nil, console.UsageError("for example: --key /jobs/", "--key must not be empty")
	case len(filter.Prefix) > traffic.LongestKey:
		return nil, console.UsageError("use the beginning of the key", "--key is longer than %d bytes", traffic.LongestKey)
	case c.IsSet("for") && c.Duration("for") <= 0:
		return nil, console.UsageError("for example: --for 1m", "--for must be greater than zero")
	}
	dataDir := env.namedDataDir(c)
	proxy, err := env.controlledProxy(ctx, &dataDir)
	if err != nil {
		return nil, err
	}
	l := &listener{env: env, filter: filter}
	l.Traffic, err = proxy.Client().Listen(ctx, filter)
	l.began = time.Now()
	switch refused, isRefused := errors.AsType[*control.RefusedError](err); {
	case isRefused && refused.Reason == traffic.ErrTooMany.Error():
		return nil, console.Fail(console.ExitRefused, err, "stop one of them, or wait until it has ended")
	case isRefused:
		return nil, console.Fail(console.ExitRefused, fmt.Errorf("%s has no proxy: its clients connect to etcd directly", describeProxy(ctx, proxy)), "run this command on a machine with a proxy")
	case err != nil:
		return nil, env.controlFailure(ctx, dataDir, err)
	}
	l.proxy = describeProxy(ctx, proxy)
	return l, nil
}

// announce says that the proxy has begun to send its requests. A length of 0 means no limit.
func (l *listener) announce(length time.Duration) {
	until := ". Ctrl-C stops it."
	if length > 0 {
		until = " for " + console.Duration(length) + "."
	}
	fmt.Fprintln(l.env.Stderr, l.env.Err.Faint.Sprint(console.Wrap("Listening to "+l.proxy+until, l.env.StderrWidth)))
}

// receive passes on the records until the time is over or ctx is done, and returns how long it has listened.
func (l *listener) receive(ctx context.Context, length time.Duration, handle func(*traffic.Record) error) (time.Duration, error) {
	if length > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, l.began.Add(length))
		defer cancel()
	}
	listened := make(chan time.Duration, 1)
	defer context.AfterFunc(ctx, func() {
		listened <- time.Since(l.began)
		l.End()
	})()
	for {
		r, err := l.Next()
		switch {
		case errors.Is(err, io.EOF):
			return <-listened, nil
		case errors.Is(err, control.ErrExiting):
			return 0, console.Fail(console.ExitFailed, errors.New(l.proxy+" has stopped"), "unless it has become a member, run this command again after its restart")
		case err != nil:
			return 0, l.env.controlFailure(ctx, "", err)
		}
		if err := handle(r); err != nil {
			return 0, err
		}
	}
}
