// Package commands is the command line of etcdops. newApp lists all commands. Each command has its
// own file: newXCommand defines its flags, and runX runs it. Only this package prints; the others
// return structs and errors.
package commands

import (
	"context"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/urfave/cli/v2"

	"etcdops/commands/agent"
	"etcdops/commands/builtin"
	"etcdops/commands/cmdline"
	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/logs"
	"etcdops/commands/lookup"
	"etcdops/commands/lookup/local"
)

const programName = "etcdops"

// Env is the environment of a command.
type Env struct {
	console.Console
	local.Machine

	// Journaled receives a line "STEP EVENT" after each new entry in a promotion's journal. Tests
	// use these lines to interrupt promotions.
	Journaled io.Writer

	// Etcd runs the built-in etcd, and may exit the process. argv[0] is the program's name.
	Etcd func(argv []string)

	// Exec replaces this process with another program.
	Exec func(path string, argv, environ []string) error

	kept agent.KeptPorts
}

// NewEnv returns the environment of this process.
func NewEnv(stdin io.Reader, stdout, stderr io.Writer) *Env {
	kept := agent.TakePorts() // before the variables are copied
	env := &Env{Console: console.New(stdin, stdout, stderr), kept: kept, Journaled: io.Discard, Etcd: runBuiltInEtcd, Exec: syscall.Exec}
	env.Machine = local.ThisMachine(env.Getenv)
	return env
}

// Main runs a command line and returns the exit code. argv[0] is the program's name.
func Main(argv []string, stdin io.Reader, stdout, stderr io.Writer) int {
	if code, isTool := builtin.Main(); isTool {
		return code
	}
	//nolint:forbidigo // this is the root context
	return Run(context.Background(), NewEnv(stdin, stdout, stderr), argv)
}

// Run is Main with a context and an environment.
func Run(ctx context.Context, env *Env, argv []string) int {
	return runApp(ctx, env, newApp(env), argv)
}

func runApp(ctx context.Context, env *Env, app *cli.App, argv []string) int {
	line, err := cmdline.Parse(program(app), argv[1:])
	env.SetColor(line.Color)
	if err == nil && line.Help {
		cmdline.PrintHelp(&env.Console, line)
		return console.ExitDone
	}

	errorOutput := logs.Errors(&env.Console)
	if line.Output == console.FormatJSON {
		env.HoldNotes()
		defer env.ReleaseNotes()
	}

	if err == nil {
		argv, err = line.Argv()
	}
	if err == nil {
		env.Command = line.Name()
		env.SayNotes(line.Notes)
		err = app.RunContext(ctx, argv)
	}

	if queue, ok := env.Stderr.(*logs.Queue); ok { // an agent's error follows its log
		defer queue.Flush()
		errorOutput = logs.Errors(&env.Console)
	}
	if err != nil {
		env.Stderr = errorOutput
		return env.Report(line.Name(), err, line.Output)
	}
	return console.ExitDone
}

// finder returns the lookup.Finder that chooses the target of a command.
func (env *Env) finder() lookup.Finder {
	return lookup.Finder{Console: &env.Console, Machine: env.Machine}
}

// target returns the cluster of a command with lookup.Flags.
func (env *Env) target(ctx context.Context, c *cli.Context, purpose lookup.Purpose) (*lookup.Target, error) {
	login, err := env.finder().Login(ctx, config.NewGiven(c, env.Getenv), c.String("user"), c.String("password-file"))
	if err != nil {
		return nil, err
	}
	return env.finder().ForCluster(ctx, purpose, config.NewGiven(c, env.Getenv), login)
}

// with returns a copy that uses another console.
func (env *Env) with(c console.Console) *Env {
	copied := *env
	copied.Console = c
	return &copied
}

// Categories of commands, in the order of the help.
const (
	categoryStart  = "Start"
	categoryLook   = "Look"
	categoryChange = "Change"
	categoryMore   = "More"
)

func newApp(env *Env) *cli.App {
	app := &cli.App{
		Name:        programName,
		Description: "An etcd endpoint on every machine. It follows the cluster.",
		Flags:       []cli.Flag{cmdline.Color()},
		Commands: []*cli.Command{
			newDemoCommand(env),
			newProxyCommand(env),
			newDuCommand(env),
			newBackupCommand(env),
			newDefragCommand(env),
			newUndeleteCommand(env),
			newMemberCommand(env),
			newEtcdCommand(env),
			newEtcdctlCommand(env),
			newEtcdutlCommand(env),
			newVersionCommand(env),
			newCompletionCommand(env),
		},
		Writer:    env.Stdout,
		ErrWriter: env.Stderr,

		HideHelp:       true, // package cmdline prints the help
		HideVersion:    true,
		ExitErrHandler: func(*cli.Context, error) {}, // the library would call os.Exit
	}
	app.Commands = append(app.Commands, newCompleteCommand(env, app), newManCommand(app))
	prepare(app.Commands)
	return app
}

// prepare sets the fields that subcommands don't inherit.
func prepare(commands []*cli.Command) {
	for _, command := range commands {
		command.HideHelp = true
		command.OnUsageError = func(_ *cli.Context, err error, _ bool) error { return console.UsageError("", "%v", err) }
		prepare(command.Subcommands)
	}
}

// program returns the app as a command, the root of the tree.
func program(app *cli.App) *cli.Command {
	return &cli.Command{Name: app.Name, Description: app.Description, Flags: app.Flags, Subcommands: app.Commands}
}

// interruptible returns an action whose context is cancelled by the first SIGINT or SIGTERM, or when
// the terminal is closed. If the action then fails, console.Interrupted sets the exit code, usually
// to 130. A second signal kills the process.
func interruptible(run func(ctx context.Context, c *cli.Context) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
		if !signal.Ignored(syscall.SIGHUP) { // nohup makes a process ignore SIGHUP
			signals = append(signals, syscall.SIGHUP)
		}
		parent := c.Context
		ctx, stop := signal.NotifyContext(parent, signals...)
		defer stop()
		context.AfterFunc(ctx, stop)
		c.Context = ctx // for lookup.Finder.NamedDir
		err := run(ctx, c)
		if err != nil && ctx.Err() != nil && parent.Err() == nil {
			return console.Interrupted(err)
		}
		return err
	}
}

func newMemberCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:        "member",
		Description: "Starts an etcd member, or brings back a cluster that has lost its quorum.",
		Subcommands: []*cli.Command{newMemberStartCommand(env), newMemberRecoverCommand(env)},
	}
}

func newProxyCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:        "proxy",
		Description: "The proxy finds the cluster, follows its members, and forwards each request to a healthy one.",
		Subcommands: []*cli.Command{
			newProxyStartCommand(env),
			newProxyStatusCommand(env),
			newProxyMembersCommand(env),
			newProxyDiscoverCommand(env),
			newProxySmokeTestCommand(env),
			newProxyClientsCommand(env),
			newProxyRequestsCommand(env),
			newProxyPromoteCommand(env),
			newProxyDemoteCommand(env),
			newProxyAcceptClusterCommand(env),
		},
	}
}
