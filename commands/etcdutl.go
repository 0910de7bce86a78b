package commands

import (
	"slices"

	"github.com/urfave/cli/v2"

	"etcdops/commands/builtin"
	"etcdops/commands/console"
)

func newEtcdutlCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:      "etcdutl",
		Category:  categoryMore,
		Usage:     "check or restore a snapshot file",
		ArgsUsage: "[etcdutl's arguments]",
		Description: `Runs the etcdutl in PATH, or else the built-in one, which only has the command "snapshot".
For all steps of a restore, see "etcdops help restore".

Examples:
  etcdops etcdutl snapshot status backup.db -w table
  etcdops etcdutl snapshot restore --help`,
		SkipFlagParsing: true,
		Action:          func(c *cli.Context) error { return runEtcdutl(env, c.Args().Slice()) },
	}
}

func runEtcdutl(env *Env, args []string) error {
	args, isWrapped := builtin.Unwrap(args, env.Environ)
	isAvailable := len(args) == 0 || slices.Contains(args, "snapshot") || slices.Contains([]string{"help", "--help", "-h"}, args[0])
	if _, isBuiltIn, _ := builtin.Find(builtin.Etcdutl, isWrapped); isBuiltIn && !isAvailable {
		return console.UsageError("see `etcdops etcdutl snapshot --help`; for other commands, install etcdutl from a release of etcd",
			`the built-in etcdutl only has the command "snapshot"`)
	}
	return execTool(env, builtin.Etcdutl, isWrapped, args, env.Environ)
}
