package commands

import (
	"context"

	"github.com/urfave/cli/v2"

	"etcdops/commands/cmdline"
	"etcdops/commands/config"
	"etcdops/commands/flagspec"
	"etcdops/commands/memberstart"
)

func newMemberStartCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:      "start",
		Category:  categoryMore,
		Usage:     "start a member, or a proxy if the cluster is full",
		ArgsUsage: "-- [" + cmdline.EtcdArgs + "]",
		Description: `Runs etcd with the flags after -- and all ETCD_ variables, forwards signals to it, and
exits with its exit code. With --discovery (etcd 3.4 to 3.6) or --discovery-token (3.6 and
later), it starts a proxy with the same settings if the cluster already has all its members,
or exits with 6 if the fallback is exit. Later starts run the proxy again or, after its
promotion, the member.

Examples:
  etcdops member start --etcd embedded -- --name m1 --data-dir /tmp/m1.etcd
  etcdops member start -- --name m1 --discovery https://discovery.example.org/T
  etcdops member start --discovery-fallback=exit -- --config-file /etc/etcd.yml`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "etcd", Usage: "`FILE` to run as etcd, or \"embedded\" for the built-in etcd (default: the etcd on PATH)"},
			&flagspec.Choice{
				StringFlag: cli.StringFlag{Name: memberstart.FallbackFlag, Usage: "what to do if the cluster is full (default: the value in etcd's own flags, otherwise proxy)"},
				Values:     []string{memberstart.FallbackProxy, memberstart.FallbackExit},
			},
		}, config.Flags(func(name string) bool { return name == config.OpenToFlag })...),
		Action: func(c *cli.Context) error {
			return memberstart.Run(c.Context, &env.Console, memberstart.Options{
				Etcd: c.String("etcd"), Fallback: c.String(memberstart.FallbackFlag), Args: c.Args().Slice(),
				Given:      config.NewGiven(c, env.Getenv),
				StartProxy: func(ctx context.Context, conf *config.Config) error { return runProxyStart(ctx, env, conf) },
			})
		},
	}
}
