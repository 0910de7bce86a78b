package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover/datadir"
	"etcdops/discover/prose"
	"etcdops/promote"
	"etcdops/promote/etcd"
)

// StartAgain is the hint for a proxy or member that has exited. With other flags, it might use other
// ports, or find no cluster.
const StartAgain = "restart the proxy with the same flags as before"

var (
	// ErrNoProxy is wrapped by the errors of commands that have found no agent.
	ErrNoProxy       = errors.New("no proxy is running")
	errStartedByHand = errors.New("its member was added with --stage env, so etcdops doesn't run it")
)

// These hints are for a packaged service that isn't running.
const (
	serviceLog  prose.Text = "see why the service has stopped with: `journalctl -u etcdops -n 200`"
	serviceHint            = serviceLog + "; start it with: `systemctl start etcdops`"
)

// NoAgentFailure ends a command that has found no sign of an agent.
func (m *Machine) NoAgentFailure(ctx context.Context) error {
	hint := prose.Text("start one with: `etcdops proxy start` (if one has run here before, with the same flags); if it is a service, see: `systemctl status etcdops`")
	if m.HasService() {
		hint = serviceHint
	}
	return console.Fail(console.ExitNoProxy, fmt.Errorf("%w on this machine", ErrNoProxy), m.startHint(ctx, hint))
}

// severalFailure ends a command that could mean each of these agents.
func severalFailure(agents []foundAgent) error {
	var all []string
	for _, r := range agents {
		mode := ""
		if !slices.Contains([]string{"", "on", "unknown"}, r.Mode) {
			mode = ", " + r.Mode
		}
		all = append(all, fmt.Sprintf("%s at %s (%s%s)", r.DataDir, Address(r.Registration), ProcessName(r.PID, r.Unit), mode))
	}
	return console.UsageError("add --data-dir DIR", "%d proxies or members are running here: %s", len(all), strings.Join(all, ", "))
}

// maxOthers limits the list of other proxies, because every user can start any number of them.
const maxOthers = 5

// skippedFailure sorts and lists the proxies that a command doesn't use. The hint is for the first one.
func skippedFailure(others []foundAgent) error {
	slices.SortStableFunc(others, func(a, b foundAgent) int { return cmp.Compare(a.skipReason, b.skipReason) })

	var texts []string
	var hints []prose.Text
	for _, r := range others[:min(len(others), maxOthers)] {
		name, flag := ProcessName(r.PID, r.Unit), "its --data-dir"
		if r.DataDir != "" {
			flag = console.Quote("--data-dir", r.DataDir)
		}
		text, hint := fmt.Sprintf("%s runs a proxy too (%s)", name, flag), prose.Text("to use it, add that flag")
		switch r.skipReason {
		case notStarted:
			text, hint = name+" is running, but can't start yet or is stopping", "see its log"
			if r.Unit != "" {
				hint = prose.F("see why with: `systemctl status %s`", console.Quote(r.Unit))
			}
		case silent:
			text, hint = name+" is running, but doesn't answer this user", AsRoot
		case otherUser:
			text, hint = fmt.Sprintf("user %s runs a proxy (%s), which is only asked with %s", datadir.UserName(r.UID), name, flag), "as root or as that user, add that flag"
		case inContainer:
			text, hint = name+" runs a proxy in a container, or in a private directory", "run this command there, for example with kubectl exec"
		case notSkipped: // the text and the hint above are for this case
		}
		texts, hints = append(texts, text), append(hints, hint)
	}
	if more := len(others) - len(texts); more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", more))
	}

	code, err := console.ExitNoProxy, errors.New(strings.Join(texts, "; "))
	if slices.ContainsFunc(others, func(r foundAgent) bool { return r.skipReason == silent }) {
		code = console.ExitFailed // a script must not restart it
	}
	return console.Fail(code, err, hints[0])
}

// AsRoot is the hint for a user who may not use the control socket.
const AsRoot = "run this command as the proxy's user or as root"

// Failure adds an exit code and a hint to an error of the agent's Client.
func (a *Agent) Failure(ctx context.Context, err error) error {
	switch {
	case errors.As(err, new(*console.Failure)):
		return err
	case errors.Is(err, os.ErrPermission):
		return console.Fail(console.ExitFailed, err, AsRoot)
	case errors.As(err, new(*control.OldAgentError)):
		return console.Fail(console.ExitRefused, fmt.Errorf("%s %w", a.Describe(ctx), err),
			"a restart can lock clients out, so first read step 1 for 2.1.0 in docs/upgrading.md; until then, name a member with --endpoints")
	case control.IsNotRunning(err) && a.NamedDir != "":
		return a.NoProxyFailure(ctx, "")
	case control.IsNotRunning(err), errors.Is(err, control.ErrExiting): // the agent was there a moment ago
		return console.Fail(console.ExitFailed, control.ErrExiting, "if it is being restarted, run this command again")
	}
	return console.Fail(console.ExitFailed, err, "check the proxy's log, and whether its process is running")
}

// NoProxyFailure ends a command that has found no agent in the named data directory. hint is used unless there is a
// more exact one; it may be empty.
func (a *Agent) NoProxyFailure(ctx context.Context, hint prose.Text) error {
	absolute, _ := filepath.Abs(a.NamedDir)
	for _, r := range a.machine.Search(ctx).others {
		if r.skipReason != notStarted {
			continue
		}
		if r.DataDir == absolute || (r.DataDir == "" && r.Unit == "etcdops.service" && absolute == a.machine.ServiceDataDir) {
			return skippedFailure([]foundAgent{r})
		}
	}

	var failed *control.FailedMember
	err := datadir.AsOwner(a.NamedDir, func(path string) error {
		failed = control.ReadFailedMember(path)
		return noProxyIn(a.NamedDir, path)
	})

	if outside, ok := errors.AsType[*promote.OutsideError](err); ok {
		hint = outside.TakeOverHint()
	} else if failed != nil {
		err, hint = fmt.Errorf("%w: %w", err, &prose.Error{Text: failed.Reason}), failed.Hint+"; then start its service again"
	} else if errors.Is(err, errStartedByHand) {
		hint = "see the members with: `etcdops proxy members --endpoints URL`"
	} else if absolute == a.machine.ServiceDataDir && a.machine.HasService() {
		hint = serviceHint
		if errors.Is(err, ErrNoProxy) { // otherwise, the service has a member, which must be started
			hint = a.machine.startHint(ctx, hint)
		}
	} else if errors.Is(err, ErrNoProxy) {
		hint = cmp.Or(hint, "add the --data-dir of a running proxy, or "+StartAgain)
	} else { // the directory is the right one
		hint = cmp.Or(hint, StartAgain)
	}
	return console.Fail(console.ExitNoProxy, err, hint)
}

// noProxyIn says what a data directory without an agent contains. This process reaches the directory at path.
func noProxyIn(dataDir, path string) error {
	switch state, outside, err := promote.ReadState(path); {
	case errors.Is(err, datadir.ErrTooLarge):
		return fmt.Errorf("%w in %s: %w", ErrNoProxy, dataDir, err)
	case state.Staged != nil && datadir.Exists(filepath.Join(path, etcd.MemberDir)):
		return fmt.Errorf("%w in %s: %w", ErrNoProxy, dataDir, errStartedByHand)
	case state.Phase == promote.PhaseProxy:
		return fmt.Errorf("%w in %s", ErrNoProxy, dataDir)
	// 0.1.0 has started the member's etcd in a unit or a process of its own. Starting the agent doesn't help while that etcd
	// is the member, or has the proxy's ports to itself.
	case outside != nil && (state.Phase.IsMember() || !state.Plan.Outside.SharesPorts):
		return outside
	case state.Phase.IsMember():
		return fmt.Errorf("member %s isn't running in %s", state.Plan.Name, dataDir)
	default:
		return fmt.Errorf("the %s of %s was interrupted, and no proxy is running in %s", control.ChangeOf(state.Phase.IsDemotion()).Noun, state.Plan.Name, dataDir)
	}
}
