package commands

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"etcdops/commands/cmdline"
	"etcdops/commands/console"
)

func newCompletionCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:      "completion",
		Category:  categoryMore,
		Usage:     "print a script for completion in a shell",
		ArgsUsage: "bash|zsh|fish",
		Description: `Examples:
  source <(etcdops completion bash)
  etcdops completion zsh > _etcdops
  etcdops completion fish | source`,
		Action: func(c *cli.Context) error {
			script, err := cmdline.CompletionScript(c.Args().First())
			if err != nil || c.Args().Len() != 1 {
				return console.UsageError("for example: `etcdops completion bash`", "expected bash, zsh or fish")
			}
			_, err = env.Stdout.Write(script)
			return err
		},
	}
}

// newCompleteCommand returns the command that the completion scripts call.
func newCompleteCommand(env *Env, app *cli.App) *cli.Command {
	return &cli.Command{
		Name:            "__complete",
		ArgsUsage:       "[word...]",
		Hidden:          true,
		SkipFlagParsing: true,
		Action: func(c *cli.Context) error {
			for _, candidate := range cmdline.Complete(program(app), c.Args().Slice()) {
				fmt.Fprintln(env.Stdout, candidate)
			}
			return nil
		},
	}
}
