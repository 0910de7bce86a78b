package commands

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/promote"
)

// startAgain is the hint for a proxy or member that has exited. With other flags, it might use other
// ports, or find no cluster.
const startAgain = "restart the proxy with the same flags as before"

var errNoProxy = errors.New("no proxy is running")

// runningProxy returns a client for the proxy in a data directory. If dataDir is "", it uses the only
// proxy on this machine.
func runningProxy(ctx context.Context, env *Env, dataDir string) (*control.Client, error) {
	if dataDir != "" {
		return &control.Client{Path: control.Socket(dataDir), Named: true}, nil
	}
	switch running := control.Registered(ctx, env.RunDirs); len(running) {
	case 0:
		return nil, console.Fail(console.ExitNoProxy, fmt.Errorf("%w on this machine", errNoProxy),
			"start one with: etcdops proxy start; if it can't start yet, see its log or systemctl status etcdops; if it runs as another user, add its --data-dir, such as /var/lib/etcdops for etcdops.service")
	case 1:
		return &control.Client{Path: running[0].Control}, nil
	default:
		return nil, severalRun(running)
	}
}

func controlFailure(dataDir string, err error) error {
	switch {
	case errors.Is(err, os.ErrPermission):
		return console.Fail(console.ExitFailed, err, "run this command as the proxy's user or as root")
	case errors.Is(err, control.ErrOldAgent):
		return console.Fail(console.ExitRefused, err, "restart it, then run this command again")
	case noProxyThere(err):
		if dataDir != "" {
			err = noProxyIn(dataDir)
		}
		return console.Fail(console.ExitNoProxy, err, "add the --data-dir of a running proxy, or "+startAgain)
	}
	return console.Fail(console.ExitFailed, err, "check the proxy's log, and whether its process is running")
}

func noProxyIn(dataDir string) error {
	switch phase, name, _ := promote.ReadPhase(dataDir); {
	case phase == promote.PhaseProxy:
		return fmt.Errorf("%w in %s", errNoProxy, dataDir)
	case phase.IsMember():
		return fmt.Errorf("member %s isn't running in %s", name, dataDir)
	default:
		return fmt.Errorf("the %s of %s was interrupted, and no proxy is running in %s", control.ChangeOf(phase.IsDemotion()).Noun, name, dataDir)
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
