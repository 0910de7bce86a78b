package commands

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"

	"etcdops/commands/builtin"
	"etcdops/commands/cmdline"
	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/lookup/etcdctl"
	"etcdops/discover/datadir"
	"etcdops/discover/userfile"
)

func newEtcdctlCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:      "etcdctl",
		Category:  categoryMore,
		Usage:     "etcdctl, with a member's URL and TLS files",
		ArgsUsage: "[etcdctl's arguments]",
		Description: `Runs the etcdctl in PATH, or else the built-in one. It gets the TLS files that "proxy members" would use, and one member
that answers: this machine's if it can serve, or else another one. Most commands that keep running get all
voters that serve. Flags and ETCDCTL_ variables override these choices. To choose among several files with etcd's settings,
begin with --config-file FILE. A job under lock may stop this machine's member, because by default, lock uses this machine's
proxy, or else all voters and --ttl=30. The job must not stop it if you use --user or a --ttl under 30, or name only that
member in --endpoints or ETCDCTL_ENDPOINTS.

Examples:
  etcdops etcdctl member list
  etcdops etcdctl snapshot save backup.db
  etcdops etcdctl endpoint status --cluster -w table`,
		SkipFlagParsing: true,
		Action:          interruptible(func(ctx context.Context, c *cli.Context) error { return runEtcdctl(ctx, env, c) }),
	}
}

// runEtcdctl replaces this process with etcdctl, except for a restore.
func runEtcdctl(ctx context.Context, env *Env, c *cli.Context) (err error) {
	args, isWrapped := builtin.Unwrap(c.Args().Slice(), env.Environ)
	line := cmdline.ParseEtcdctl(args, env.Environ)
	if err := line.CheckFlags(); err != nil {
		return err
	}
	if (env.LacksEtcdctl || isWrapped) && line.ReadsSnapshot() { // it would print its help, and exit with 0
		if line.RestoresSnapshot() {
			return console.UsageError("to restore the cluster, see `etcdops help restore`; to only write a data directory, use `etcdops etcdutl` with the same arguments",
				"the built-in etcdctl only saves snapshots")
		}
		return console.UsageError("use `etcdops etcdutl` with the same arguments", "the built-in etcdctl only saves snapshots")
	}
	if line.RestoresSnapshot() && !isWrapped { // the wrapper's caller prints the note
		return runRestore(ctx, env, builtin.Etcdctl, line.Args, line.Environ, func() {})
	}
	var flags []string
	if line.NeedsCluster() && !isWrapped { // a wrapper has got the flags already
		if flags, err = connectionFlags(ctx, env, c, line); err != nil {
			return err
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if line.SavesSnapshotOfSeveral() && !isWrapped { // etcdctl still runs, so that the exit code is its own
		env.Notef("a snapshot needs one member, but ETCDCTL_ENDPOINTS has several; to let etcdops choose a healthy one of them, run: `%s`", snapshotCommand(line, args))
	}
	return execTool(env, builtin.Etcdctl, isWrapped, slices.Concat(flags, line.Args), line.Environ)
}

// snapshotCommand returns a command line that gives etcdctl's endpoints to etcdops instead. Without any variable, it might save
// another cluster, and with just one of the URLs, a member that was restored from an old snapshot.
func snapshotCommand(line *cmdline.Etcdctl, args []string) string {
	variables := "ETCDCTL_ENDPOINTS= ETCD_ENDPOINTS=" + console.Quote(line.Given["endpoints"])
	return variables + " " + console.Quote(append([]string{"etcdops", "etcdctl"}, cmdline.HidePassword(args)...)...)
}

// execTool replaces this process with etcdctl or etcdutl.
func execTool(env *Env, tool string, isWrapped bool, args, environ []string) error {
	program, _, err := builtin.Find(tool, isWrapped)
	if err == nil {
		err = env.Exec(program, append([]string{tool}, args...), builtin.Mark(args, environ))
	}
	return console.Fail(console.ExitFailed, fmt.Errorf("run %s: %w", cmp.Or(program, tool), err), "install that program again")
}

// connectionFlags returns the flags that the operator has left out.
func connectionFlags(ctx context.Context, env *Env, c *cli.Context, line *cmdline.Etcdctl) (flags []string, _ error) {
	found, err := etcdctl.Connect(ctx, env.finder(), config.NewGiven(c, env.Getenv), line)
	if err != nil {
		return nil, err
	}
	if found.Endpoint != "" {
		flags = append(flags, "--endpoints="+found.Endpoint)
	}
	if found.HasSeveralEndpoints() && line.TakesSafeTTL() {
		flags = append(flags, fmt.Sprintf("--ttl=%d", cmdline.SafeTTL))
	}
	for _, file := range []struct {
		flag, path string
		kind       userfile.Kind
		pass       func(*config.Guard, string, userfile.Kind) (string, error)
	}{
		{"cacert", found.Files.CA, userfile.Certificate, cleanCAPath},
		{"cert", found.Files.Cert, userfile.Certificate, lastingPath},
		{"key", found.Files.Key, userfile.Key, lastingPath},
	} {
		if _, isGiven := line.Given[file.flag]; isGiven || file.path == "" || strings.HasPrefix(found.Endpoint, "http://") {
			continue
		}
		path, err := file.pass(found.Guard, file.path, file.kind)
		if err != nil {
			return nil, console.Fail(console.ExitFailed, err, "name the files with --cacert, --cert and --key")
		}
		flags = append(flags, "--"+file.flag+"="+path)
	}
	return flags, nil
}

// cleanCAPath is like lastingPath, for a CA file. etcdctl reads fewer forms than we do, so it may inherit a clean copy instead.
func cleanCAPath(guard *config.Guard, path string, kind userfile.Kind) (string, error) {
	content, _ := guard.Read(path, kind) // lastingPath or etcdctl reports the error
	clean := userfile.CleanCAs(path, content)
	if clean == nil {
		return lastingPath(guard, path, kind)
	}
	file, err := datadir.Unnamed(clean)
	if err != nil {
		return "", fmt.Errorf("etcdctl can't read %s, and a clean copy can't be written: %w", path, err)
	}
	defer file.Close()
	return inheritedPath(file)
}

// lastingPath returns a path at which etcdctl finds the file that the guard has checked. If another user could
// replace that file meanwhile, etcdctl inherits it open.
func lastingPath(guard *config.Guard, path string, kind userfile.Kind) (string, error) {
	if guard == nil {
		return path, nil
	}
	file, err := guard.Open(path, kind)
	if err != nil {
		return "", err
	}
	defer file.Close()
	if !file.IsSwappable() {
		return path, nil
	}
	return inheritedPath(file.File)
}

// inheritedPath keeps a file open for the program that replaces this process, and returns its path there.
func inheritedPath(file *os.File) (string, error) {
	inherited, err := syscall.Dup(int(file.Fd()))
	if err != nil {
		return "", &fs.PathError{Op: "dup", Path: file.Name(), Err: err}
	}
	return fmt.Sprintf("/dev/fd/%d", inherited), nil
}
