package commands

import (
	"os"

	"github.com/urfave/cli/v2"
	"go.etcd.io/etcd/server/v3/etcdmain"

	"etcdops/commands/cmdline"
	"etcdops/commands/console"
	"etcdops/promote/etcd"
)

func newEtcdCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:      "etcd",
		Category:  categoryMore,
		Usage:     "run the built-in etcd",
		ArgsUsage: "[" + cmdline.EtcdArgs + "]",
		Description: `Examples:
  etcdops etcd --name m1 --data-dir m1.etcd
  etcdops etcd --help`,
		SkipFlagParsing: true,
		Action: func(c *cli.Context) error { // etcd handles signals itself
			if etcd.HasFlag(c.Args().Slice(), "proxy") {
				return proxyFlagError(etcd.FlagValues(c.Args().Slice())["proxy"])
			}
			env.Etcd(append([]string{"etcd"}, c.Args().Slice()...))
			return nil
		},
	}
}

// proxyFlagError returns the error for etcd's former flag --proxy with this value.
func proxyFlagError(mode string) error {
	const problem = "--proxy: etcd has had no proxy since 3.6"
	if mode == "off" {
		return console.UsageError("leave this flag out: off means a member, which is the default", problem)
	}
	return console.UsageError("for a proxy, run `etcdops proxy start` with the same flags; for a member, leave --proxy out", problem)
}

// runBuiltInEtcd runs the built-in etcd. It sets os.Args, because etcd's gateway and grpc-proxy commands
// read it.
func runBuiltInEtcd(argv []string) {
	if etcd.FlagValues(argv[1:])["data-dir"] != "" { // the container image sets the variable, and etcd refuses to have both
		_ = os.Unsetenv(etcd.Variable("data-dir"))
	}
	os.Args = argv
	etcdmain.Main(argv)
}
