package commands

import (
	"context"

	"github.com/urfave/cli/v2"

	"etcdops/commands/cmdline"
	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/lookup"
	"etcdops/commands/report"
)

func newProxyDiscoverCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:     "discover",
		Category: categoryLook,
		Usage:    "how the proxy finds its cluster, or why it can't",
		Description: `Shows the places that may know the cluster (the sources) in their order of precedence, and tries
them now. It uses the settings of the proxy on this machine; to try others, add the flags of "proxy
start".

Without a proxy, it reads the files of this machine's etcd, and prints safe settings for a proxy
beside it. -o wide adds all answers. It changes nothing. It exits with 3 if a restart would find no
cluster, or if that doesn't bootstrap within 10 s.

Usual flags: config-file initial-cluster endpoints output

Examples:
  etcdops proxy discover
  etcdops proxy discover --config-file /etc/etcdops/proxy.yaml
  etcdops proxy discover --initial-cluster http://10.0.0.1:2380
  etcdops proxy discover --discovery-srv example.org -o json`,
		Flags: append([]cli.Flag{cmdline.OutputFlag(console.FormatWide, console.FormatJSON, console.FormatSimple), lookup.DataDirFlag()},
			config.Flags(func(name string) bool { return name != "data-dir" })...),
		Action: interruptible(func(ctx context.Context, c *cli.Context) error { return runProxyDiscover(ctx, env, c) }),
	}
}

func runProxyDiscover(ctx context.Context, env *Env, c *cli.Context) error {
	t, err := env.finder().ForDiscover(ctx, c)
	if err != nil {
		return err
	}
	d, err := t.Discover(ctx)
	if err != nil {
		return err
	}
	if err := report.NewDiscover(d).Print(&env.Console, c.String(cmdline.Output)); err != nil {
		return err
	}
	if d.Note != "" {
		env.Notef("%s", d.Note)
	}
	if d.Failure != nil {
		return console.FailHintOnly(d.Failure.Code, d.Failure, d.Failure.Hint)
	}
	return nil
}
