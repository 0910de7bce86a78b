package commands

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"etcdops/commands/cmdline"
	"etcdops/commands/console"
	"etcdops/commands/lookup/local"
	"etcdops/scripts/testkit/confine"
	"etcdops/scripts/testkit/faststart"
	"etcdops/scripts/testkit/watchdog"
)

// mainVariable makes the test binary run as etcdops.
const mainVariable = "COMMANDS_TEST_MAIN"

func TestMain(m *testing.M) {
	confine.Connections()
	faststart.Finish()
	faststart.OmitGRPCMetrics()
	faststart.SaveCPU()
	if os.Getenv(mainVariable) != "" {
		os.Exit(Main(os.Args, os.Stdin, os.Stdout, os.Stderr))
	}
	watchdog.Start()
	os.Exit(m.Run())
}

type result struct {
	code           int
	stdout, stderr string
}

// testEnv returns an environment without terminals, and its two outputs.
func testEnv(environ ...string) (env *Env, stdout, stderr *bytes.Buffer) {
	stdout, stderr = new(bytes.Buffer), new(bytes.Buffer)
	env = &Env{
		Console: console.Console{Stdin: strings.NewReader(""), Stdout: stdout, Stderr: stderr, Environ: environ},
		Machine: local.Machine{RunDirs: []string{"/dev/null/nobody registers here"}},
		Etcd:    func(argv []string) { fmt.Fprintf(stdout, "etcd runs %q\n", argv) },
		Exec: func(_ string, argv, environ []string) error {
			fmt.Fprintln(stdout, argv, slices.DeleteFunc(environ, func(entry string) bool { return !strings.HasPrefix(entry, "ETCDCTL_") }))
			return errors.ErrUnsupported
		},
	}
	env.SetColor(console.ColorNever)
	return env, stdout, stderr
}

func run(t *testing.T, words ...string) result {
	t.Helper()
	env, stdout, stderr := testEnv()
	code := Run(t.Context(), env, append([]string{programName}, words...))
	return result{code: code, stdout: stdout.String(), stderr: stderr.String()}
}

// runSample runs a command line of a small program with subcommands and flags of every kind. The
// program prints its flags and arguments.
func runSample(t *testing.T, words ...string) result {
	t.Helper()
	env, stdout, stderr := testEnv()
	code := runApp(t.Context(), env, sampleApp(env), append([]string{programName}, words...))
	return result{code: code, stdout: stdout.String(), stderr: stderr.String()}
}

func sampleApp(env *Env) *cli.App {
	app := newApp(env)
	show := func(_ context.Context, c *cli.Context) error {
		fmt.Fprintf(env.Stdout, "%s name=%s force=%v count=%d output=%s color=%s args=%q\n", c.Command.Name,
			c.String("name"), c.Bool("force"), c.Int("count"), c.String("output"), c.String("color"), c.Args().Slice())
		return nil
	}
	flags := func() []cli.Flag {
		return []cli.Flag{
			&cli.StringFlag{Name: "name", Aliases: []string{"n"}},
			&cli.BoolFlag{Name: "force"},
			&cli.IntFlag{Name: "count"},
			&cli.BoolFlag{Name: "rare", Category: "Others"},
			&cli.BoolFlag{Name: "enable-v2", Hidden: true},
			cmdline.OutputFlag(console.FormatWide, console.FormatJSON),
		}
	}
	group := &cli.Command{Name: "group", Usage: "commands that show", Description: "Commands that show.", Subcommands: []*cli.Command{
		{Name: "show", Usage: "show", Description: "Shows.\n\nIn detail.\n\nUsual flags: output name", ArgsUsage: "[word...]", Flags: flags(), Action: interruptible(show)},
		{Name: "start", Usage: "start", Flags: flags(), Action: interruptible(show)},
		{Name: "secret", Usage: "hidden", Hidden: true, Action: interruptible(show)},
	}}
	app.Commands = append(app.Commands, group)
	prepare(app.Commands)
	return app
}
