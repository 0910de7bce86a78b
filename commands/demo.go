package commands

import (
	"context"

	"github.com/urfave/cli/v2"

	"etcdops/commands/demo"
	"etcdops/promote/etcd"
)

func newDemoCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:      "demo",
		Category:  categoryStart,
		Usage:     "run a real cluster with a proxy; Ctrl-C removes it",
		ArgsUsage: "[-- COMMAND...]",
		Description: `Starts etcd members and a proxy on free ports on this machine. With a COMMAND, it sets
ETCDCTL_ENDPOINTS and ETCD_ENDPOINTS, runs the command, removes everything, and exits
with the command's exit code.

Examples:
  etcdops demo
  etcdops demo --etcd /usr/bin/etcd -- go test ./...
  etcdops demo --kill-leader-every 10s -- ./stress-test`,
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "members", Value: demo.DefaultMembers, Usage: "start `N` members"},
			&cli.StringFlag{Name: "etcd", Value: etcd.Embedded, Usage: "`PATH` of the etcd to run, 3.4 to 3.7"},
			&cli.DurationFlag{Name: "kill-leader-every", Usage: "kill and restart the leader every `TIME`, such as 10s, and show what that costs writes"},
			&cli.StringFlag{Name: "keep", Usage: "keep all data and logs in `DIR`, which must be empty or new"},
			&cli.StringFlag{Name: "listen-client-urls", Usage: "`URLS` for the proxy to listen on (default: a free port on 127.0.0.1)"},
		},
		Action: interruptible(func(ctx context.Context, c *cli.Context) error {
			return demo.Run(ctx, &env.Console, demo.Options{
				Size: c.Int("members"), Keep: c.String("keep"), ListenURLs: c.String("listen-client-urls"),
				KillEvery: c.Duration("kill-leader-every"), Command: c.Args().Slice(),
				Etcd: c.String("etcd"),
			})
		}),
	}
}
