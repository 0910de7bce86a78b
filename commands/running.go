package commands

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover/datadir"
	"etcdops/promote"
	"etcdops/promote/etcd"
)

// startAgain is the hint for a proxy or member that has exited. With other flags, it might use other
// ports, or find no cluster.
const startAgain = "restart the proxy with the same flags as before"

var (
	errNoProxy       = errors.New("no proxy is running")
	errStartedByHand = errors.New("its member was added with --stage env, so etcdops doesn't run it")
)

// runningProxy returns a client for the proxy in a data directory. If dataDir is "", it uses the only
// proxy on this machine. If there is none, but the service has a member's data, it sets dataDir.
func runningProxy(ctx context.Context, env *Env, dataDir *string) (*control.Client, error) {
	if *dataDir != "" {
		return &control.Client{Path: control.Socket(*dataDir), Named: true}, nil
	}
	switch running := env.runningProxies(ctx); len(running) {
	case 0:
		if _, err := os.Lstat(filepath.Join(env.ServiceDataDir, etcd.MemberFolder)); err == nil && env.ServiceDataDir != "" {
			*dataDir = env.ServiceDataDir
			return runningProxy(ctx, env, dataDir)
		}
		if other := env.otherUsersProxy(); other != nil {
			return nil, other
		}
		return nil, console.Fail(console.ExitNoProxy, fmt.Errorf("%w on this machine", errNoProxy),
			"start one with: etcdops proxy start; if it can't start yet, see its log or systemctl status etcdops; if it runs as another user, add its --data-dir, such as /var/lib/etcdops for etcdops.service")
	case 1:
		return running[0].Client(), nil
	default:
		return nil, severalRun(running)
	}
}

// runningProxies returns the registered proxies, or else that of the service.
func (env *Env) runningProxies(ctx context.Context) []*control.Registration {
	running := control.Registered(ctx, env.RunDirs)
	if len(running) == 0 && env.ServiceDataDir != "" {
		if service := control.InDataDir(ctx, env.ServiceDataDir); service != nil {
			running = append(running, service)
		}
	}
	return running
}

// otherUsersProxy returns an error that names the proxies of other users, or nil if none is registered.
func (env *Env) otherUsersProxy() error {
	dirs := control.OfOtherUsers(env.RunDirs)
	if len(dirs) == 0 {
		return nil
	}
	return console.Fail(console.ExitNoProxy, fmt.Errorf("another user has registered a proxy in %.200q, which is only asked if it is named", dirs[0]),
		"as root or as that user, add this directory as --data-dir")
}

func controlFailure(dataDir string, err error) error {
	switch {
	case errors.Is(err, os.ErrPermission):
		return console.Fail(console.ExitFailed, err, "run this command as the proxy's user or as root")
	case errors.As(err, new(*control.OldAgentError)):
		return console.Fail(console.ExitRefused, err, "if it is a service: systemctl restart NAME; then run this command again")
	case noProxyThere(err) && dataDir != "":
		return noProxyFailure(dataDir, otherDirHint)
	case noProxyThere(err):
		return console.Fail(console.ExitNoProxy, err, otherDirHint)
	}
	return console.Fail(console.ExitFailed, err, "check the proxy's log, and whether its process is running")
}

const otherDirHint = "add the --data-dir of a running proxy, or " + startAgain

// noProxyFailure ends a command that has found no agent in a data directory. Root becomes the directory's
// owner, because it doesn't read the files of other users.
func noProxyFailure(dataDir, hint string) error {
	path, _ := datadir.BecomeOwner(dataDir) // after an error, the text is less exact
	err := noProxyIn(dataDir, path)
	if outside, ok := errors.AsType[*promote.OutsideError](err); ok {
		hint = outside.TakeOverHint()
	} else if errors.Is(err, errStartedByHand) {
		hint = "see the members with: etcdops proxy members --endpoints URL"
	} else if !errors.Is(err, errNoProxy) && hint == otherDirHint { // it is the right directory
		hint = startAgain
	}
	return console.Fail(console.ExitNoProxy, err, hint)
}

// noProxyIn says what a data directory without an agent contains. This process reaches it at path.
func noProxyIn(dataDir, path string) error {
	switch state, outside, _ := promote.ReadState(path); {
	case state.Staged != nil && exists(filepath.Join(path, etcd.MemberFolder)):
		return fmt.Errorf("%w in %s: %w", errNoProxy, dataDir, errStartedByHand)
	case state.Phase == promote.PhaseProxy:
		return fmt.Errorf("%w in %s", errNoProxy, dataDir)
	case outside != nil && (state.Phase.IsMember() || !state.Plan.Outside.SharesPorts):
		return outside
	case state.Phase.IsMember():
		return fmt.Errorf("member %s isn't running in %s", state.Plan.Name, dataDir)
	default:
		return fmt.Errorf("the %s of %s was interrupted, and no proxy is running in %s", control.ChangeOf(state.Phase.IsDemotion()).Noun, state.Plan.Name, dataDir)
	}
}

func severalRun(running []*control.Registration) error {
	var dirs []string
	for _, r := range running {
		dirs = append(dirs, fmt.Sprintf("%s (process %d, mode %s)", r.DataDir, r.PID, r.Mode))
	}
	return console.UsageError("add --data-dir DIR", "%d proxies or members are running here: %s", len(running), strings.Join(dirs, ", "))
}

// forDataDir returns the --data-dir flag for a command in a hint, or "" if the user hasn't set it.
func forDataDir(dataDir string) string {
	if dataDir == "" {
		return ""
	}
	return " --data-dir " + dataDir
}

// noProxyThere reports whether err means that no process listens on the control socket.
func noProxyThere(err error) bool {
	return errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)
}
