package commands

import (
	"context"
	"fmt"
	"os/exec"
	"slices"

	"github.com/urfave/cli/v2"

	"etcdops/commands/backup"
	"etcdops/commands/builtin"
	"etcdops/commands/console"
)

func newEtcdutlCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:      "etcdutl",
		Category:  categoryMore,
		Usage:     "etcdutl, for snapshot files",
		ArgsUsage: "[etcdutl's arguments]",
		Description: `Runs the etcdutl in PATH, or else the built-in one, which only has the command "snapshot".
It refuses a damaged snapshot, and deletes what a failed restore has created.
For all steps of a restore, see "etcdops help restore".

Examples:
  etcdops etcdutl snapshot status backup.db -w table
  etcdops etcdutl snapshot restore --help`,
		SkipFlagParsing: true,
		Action:          interruptible(func(ctx context.Context, c *cli.Context) error { return runEtcdutl(ctx, env, c.Args().Slice()) }),
	}
}

func runEtcdutl(ctx context.Context, env *Env, args []string) error {
	args, isWrapped := builtin.Unwrap(args, env.Environ)
	isAvailable := len(args) == 0 || slices.Contains(args, "snapshot") || slices.Contains([]string{"help", "--help", "-h"}, args[0])
	if _, isBuiltIn, _ := builtin.Find(builtin.Etcdutl, isWrapped); isBuiltIn && !isAvailable {
		return console.UsageError("see `etcdops etcdutl snapshot --help`; for other commands, install etcdutl from a release of etcd",
			`the built-in etcdutl only has the command "snapshot"`)
	}

	if call := builtin.ParseSnapshotCall(args); call != nil && !isWrapped { // the wrapper's caller has done this already
		if err := backup.CheckForEtcdutl(ctx, call); err != nil {
			return err
		}
		if call.Restores() {
			return runRestore(ctx, env, builtin.Etcdutl, args, env.Environ, backup.UndoFor(call))
		}
	}
	return execTool(env, builtin.Etcdutl, isWrapped, args, env.Environ)
}

// runRestore runs "snapshot restore" of etcdutl or etcdctl as a child, so that this process can clean up after a failure,
// and has the last line after a success. The tools' own output reads as if the cluster had been restored, and from
// 3.6 on, etcdctl only prints its help, and exits with 0.
func runRestore(ctx context.Context, env *Env, tool string, args, environ []string, undo func()) error {
	program, _, err := builtin.Find(tool, false)
	if err != nil {
		return err
	}
	child := exec.CommandContext(ctx, program, args...)
	child.Args[0] = tool
	child.Env = builtin.Mark(args, environ)
	child.Stdin, child.Stdout, child.Stderr = env.Stdin, env.Stdout, env.Stderr
	if err = child.Run(); err == nil {
		env.Notef("the cluster is unchanged, because \"snapshot restore\" can only write a data directory; to restore the cluster, see `etcdops help restore`")
		return nil
	}

	undo()
	if code := child.ProcessState.ExitCode(); code > 0 { // it has printed the error
		return console.Exit(code)
	}
	return console.Fail(console.ExitFailed, fmt.Errorf("run %s: %w", program, err), "nothing was restored: run this command again")
}
