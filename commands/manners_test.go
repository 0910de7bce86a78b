package commands

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/urfave/cli/v2"

	"etcdops/commands/console"
)

// TestBadLines tests that each mistake prints the problem and a hint, one line each, and nothing on
// standard output.
func TestBadLines(t *testing.T) {
	for name, test := range map[string]struct{ line, message, hint string }{
		"unknown command":            {"vresion", `unknown command "vresion" for etcdops`, "did you mean etcdops version? Or run etcdops to list all commands"},
		"unknown command in a group": {"group strat", `unknown command "strat" for etcdops group`, "did you mean etcdops group start? Or run etcdops group to list all commands"},
		"unlike any command":         {"group qqqqqq", `unknown command "qqqqqq" for etcdops group`, "run etcdops group to list all commands"},
		"misspelt, without a group":  {"discovre", `unknown command "discovre" for etcdops`, "did you mean etcdops proxy discover? Or run etcdops to list all commands"},
		"command of etcdctl":         {"member add", `unknown command "add" for etcdops member`, "did you mean etcdops proxy promote? Or run etcdops member to list all commands"},
		"command of etcd":            {"gateway start", `unknown command "gateway" for etcdops`, "did you mean etcdops proxy start? Or run etcdops to list all commands"},
		"swapped letters":            {"proxy stauts", `unknown command "stauts" for etcdops proxy`, "did you mean etcdops proxy status? Or run etcdops proxy to list all commands"},
		"only in etcdctl":            {"put foo bar", `unknown command "put" for etcdops`, "use etcdctl for that; etcdops etcdctl runs it with this machine's endpoint and certificates"},
		"flag behind the command":    {"group show --nam x", "unknown flag --nam for etcdops group show", "did you mean --name?"},
		"flag behind the argument":   {"group show a --nam x", "unknown flag --nam for etcdops group show", "did you mean --name?"},
		"flag with one dash":         {"group show a -forse=true", "unknown flag -forse for etcdops group show", "did you mean --force?"},
		"flag in the group":          {"group --bogus show", "unknown flag --bogus for etcdops group", "run etcdops group --help for its flags and examples"},
		"flag of the program":        {"--colour never version", "unknown flag --colour for etcdops", "did you mean --color?"},
		"command as a flag":          {"--etcd", "unknown flag --etcd for etcdops", "did you mean etcdops etcd?"},
		"hidden flag not offered":    {"group show --enable-v3", "unknown flag --enable-v3 for etcdops group show", "run etcdops group show --help for its flags and examples"},
		"three dashes":               {"group show ---name x", "unknown flag ---name for etcdops group show", "did you mean --name?"},
		"no value":                   {"group show --name", "--name needs a value", "use --name VALUE"},
		"no value of a choice":       {"version -o", "-o needs a value", "use -o VALUE"},
		"bad output":                 {"version -o xml", `-o: "xml" is not one of json, simple`, "use one of: json, simple"},
		"bad output, nearly":         {"version --output jsno", `--output: "jsno" is not one of json, simple`, "did you mean json? use one of: json, simple"},
		"bad color":                  {"version --color sometimes", `--color: "sometimes" is not one of auto, always, never`, "use one of: auto, always, never"},
		"bad switch":                 {"group show --force=maybe", `--force: "maybe" isn't true or false`, "for example: --force=true"},
		"bad number":                 {"group show --count many", `--count: "many" isn't a whole number`, "for example: --count=3"},
		"argument too many":          {"version a", `unexpected argument "a"`, "run etcdops version --help for its flags and examples"},
		"argument behind dashes":     {"version -- -o", `unexpected argument "-o"`, "run etcdops version --help for its flags and examples"},
		"word behind a switch":       {"group start --force true", `unexpected argument "true"`, "run etcdops group start --help for its flags and examples"},
		"no shell":                   {"completion", "expected bash, zsh or fish", "for example: etcdops completion bash"},
		"two shells":                 {"completion bash zsh", "expected bash, zsh or fish", "for example: etcdops completion bash"},
		"unknown shell":              {"completion csh", "expected bash, zsh or fish", "for example: etcdops completion bash"},
		"help for nothing":           {"help vresion", `unknown command or topic "vresion"`, "did you mean etcdops version? Or run etcdops to list all commands"},
	} {
		t.Run(name, func(t *testing.T) {
			got := runSample(t, strings.Fields(test.line)...)
			want := "etcdops: " + test.message + "\nhint: " + test.hint + "\n"
			if got.code != console.ExitUsage || got.stdout != "" || got.stderr != want {
				t.Errorf("exit code %d, stdout %q, stderr\n%swant\n%s", got.code, got.stdout, got.stderr, want)
			}
		})
	}
}

func TestReport(t *testing.T) {
	for name, test := range map[string]struct {
		err    error
		code   int
		want   string
		format string
	}{
		"plain error": {
			errors.New("it broke"), console.ExitFailed,
			"etcdops: it broke\nhint: run etcdops proxy start --help for its flags and examples\n", "",
		},
		"failure": {
			console.Fail(console.ExitLocked, errors.New("data directory d is locked by 17"), "stop 17"), console.ExitLocked,
			"etcdops: data directory d is locked by 17\nhint: stop 17\n", "",
		},
		"wrapped failure": {
			fmt.Errorf("start the proxy: %w", console.Fail(console.ExitNoCluster, errors.New("no peer answered"), "look at the peers")), console.ExitNoCluster,
			"etcdops: start the proxy: no peer answered\nhint: look at the peers\n", "",
		},
		"failure from another process": {
			&console.Failure{Code: console.ExitRefused, Message: "refused", Hint: "wait"}, console.ExitRefused,
			"etcdops: refused\nhint: wait\n", "",
		},
		"many lines": {
			console.Fail(console.ExitFailed, errors.Join(errors.New("one"), errors.New("two\n")), "first\nsecond"), console.ExitFailed,
			"etcdops: one; two\nhint: first; second\n", "",
		},
		"json": {
			fmt.Errorf("look: %w", console.Fail(console.ExitNoProxy, errors.New("no proxy"), "start one")), console.ExitNoProxy,
			"{\n  \"error\": {\n    \"code\": 8,\n    \"reason\": \"no_proxy\",\n    \"message\": \"look: no proxy\",\n    \"hint\": \"start one\",\n    \"notes\": []\n  }\n}\n", console.FormatJSON,
		},
		"exit code of another program": {console.Exit(42), 42, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			env, _, stderr := testEnv()
			code := env.Report("etcdops proxy start", test.err, test.format)
			if code != test.code || stderr.String() != test.want {
				t.Errorf("got %d and\n%swant %d and\n%s", code, stderr.String(), test.code, test.want)
			}
		})
	}
}

func TestSignals(t *testing.T) {
	signalled := func(answer func(context.Context) error) cli.ActionFunc {
		return interruptible(func(ctx context.Context, _ *cli.Context) error {
			if err := syscall.Kill(os.Getpid(), syscall.SIGINT); err != nil {
				return err
			}
			<-ctx.Done()
			return answer(ctx)
		})
	}
	for name, test := range map[string]struct {
		action cli.ActionFunc
		code   int
		stderr string
	}{
		"cancelled": {
			signalled(func(ctx context.Context) error { return fmt.Errorf("ask: %w", ctx.Err()) }),
			console.ExitInterrupted, "etcdops: interrupted\nhint: run the same command again to start over\n",
		},
		"failed while it ended": {
			signalled(func(context.Context) error { return errors.New("a peer hung up") }),
			console.ExitInterrupted, "etcdops: interrupted: a peer hung up\nhint: run the same command again to start over\n",
		},
		"done all the same": {signalled(func(context.Context) error { return nil }), console.ExitDone, ""},
		"half-way": {
			signalled(func(context.Context) error {
				return console.Fail(console.ExitHalfway, errors.New("added, not started"), "resume")
			}),
			console.ExitHalfway, "etcdops: added, not started\nhint: resume\n",
		},
		"no signal": {
			interruptible(func(context.Context, *cli.Context) error {
				return console.Fail(console.ExitFailed, errors.New("no"), "yes")
			}),
			console.ExitFailed, "etcdops: no\nhint: yes\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			env, _, stderr := testEnv()
			app := newApp(env)
			app.Commands = append(app.Commands, &cli.Command{Name: "wait", Action: test.action})
			prepare(app.Commands)
			code := runApp(t.Context(), env, app, []string{programName, "wait"})
			if code != test.code || stderr.String() != test.stderr {
				t.Errorf("got %d and %q, want %d and %q", code, stderr, test.code, test.stderr)
			}
		})
	}
}
