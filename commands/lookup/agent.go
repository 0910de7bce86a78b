package lookup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover/health"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// Agent is an agent on this machine that a command has chosen.
type Agent struct {
	*control.Registration
	NamedDir string // its data directory, as the operator has named it; "" if a search has found the agent
	finder   Finder
}

// Describe names the agent for a screen: "the proxy at localhost:2379 (etcdops.service)".
func (a *Agent) Describe(ctx context.Context) string {
	if a.ListenClientURLs == nil {
		a.Ask(ctx)
	}
	text := "the proxy"
	if a.IsMember {
		text = a.Mode
	}
	text += " at " + address(a.Registration)
	if a.Unit != "" {
		text += " (" + a.Unit + ")"
	}
	return text
}

// Flag returns what selects the agent in a command of a hint. It is "", or begins with a space.
func (a *Agent) Flag() string {
	if a.NamedDir == "" {
		return ""
	}
	return " " + console.Quote("--data-dir", a.NamedDir)
}

// ProcessName returns the unit of a process, or else its ID.
func ProcessName(pid int, unit string) string { return cmp.Or(unit, fmt.Sprint("process ", pid)) }

// address returns the first client URL of a proxy, as short as possible.
func address(r *control.Registration) string {
	if len(r.ListenClientURLs) == 0 {
		return "an unknown address"
	}
	return strings.TrimPrefix(r.ListenClientURLs[0], "http://")
}

// socket is the asker for an agent whose control socket this user may use. The agent asks the members, because
// only it has the TLS files.
type socket struct {
	agent *Agent
	conf  *config.Config // the command's own settings, for a search that the agent can't make
}

func (s *socket) Members(ctx context.Context, q Question) (*Members, error) {
	defer s.agent.finder.Await(q.activity())()
	a, files := s.agent, s.agent.finder.memberFiles()
	answer, err := a.Client().Members(ctx, control.MembersRequest{Credentials: q.login, Depth: q.Depth, MetricsURLs: metricsURLs(files), IsQuick: q.IsQuick})
	// The service of a failed member may be restarted again and again, before it has found the cluster.
	isGone := control.IsNotRunning(err) || errors.Is(err, control.ErrExiting)
	if isGone || (err == nil && answer.ClusterID == 0 && answer.OwnFailure != nil) {
		if members, err := a.askMembersDirectly(ctx, q); members != nil || err != nil {
			return members, err
		}
	}

	switch {
	case errors.Is(err, os.ErrPermission):
		return nil, console.Fail(console.ExitFailed, err, AsRoot+", or add --endpoints URL")
	case err != nil:
		return nil, a.Failure(ctx, err)
	case answer.ClusterID == 0 && answer.OwnFailure != nil:
		return nil, withoutCluster(answer.OwnFailure, answer.RefreshError)
	case answer.ClusterID == 0:
		cause, hint := answer.RefreshError, s.seeDiscover()
		if answer.OnlyRemoved != nil { // in these two cases, RefreshError includes the hint
			cause, hint = prose.OfError(answer.OnlyRemoved), answer.OnlyRemoved.Hint(a.Flag())
		} else if answer.WrongCluster != nil {
			cause, hint = prose.OfError(answer.WrongCluster), answer.WrongCluster.Hint(a.Flag())
		}
		err := noClusterYet(&prose.Error{Text: prose.F("%s has found no cluster yet: %s", answer.Via, cause)}, hint)
		return nil, a.finder.withBlocker(ctx, err, files)
	}

	members := &Members{Members: *answer, Through: a.Describe(ctx), HasProxy: true, NamedDir: a.NamedDir, Caller: a.Client(), guard: a.guard()}
	a.finder.addLocal(ctx, members, files)
	return members, nil
}

func noClusterYet(err error, hint prose.Text) error {
	return console.Fail(console.ExitNoCluster, prose.AlsoWrap(err, errSilent), hint)
}

func (s *socket) seeDiscover() prose.Text {
	return prose.F("see why with: `etcdops proxy discover%s`", s.agent.Flag())
}

func (s *socket) Measure(ctx context.Context, login remote.Credentials, d time.Duration) (*Measurement, error) {
	m, err := s.agent.Client().Measure(ctx, login, d, metricsURLs(s.agent.finder.memberFiles())...)
	switch {
	case errors.As(err, new(*control.RefusedError)) && !errors.Is(err, control.ErrExiting):
		hint := prose.Text("see the members' state: run this command without --measure")
		if login.Name != "" {
			hint = login.Hint()
		}
		return nil, console.Fail(console.ExitFailed, fmt.Errorf("get the member list: %w", err), hint)
	case err != nil:
		return nil, s.agent.Failure(ctx, err)
	case len(m.Members) == 0:
		return nil, noClusterYet(errors.New("the proxy has found no cluster yet"), s.seeDiscover())
	}
	return &Measurement{Measurement: *m}, nil
}

// Discover lets the agent search. If the agent can't, this command searches in the agent's data directory.
func (s *socket) Discover(ctx context.Context) (*Discovery, error) {
	a := s.agent
	d, err := a.Client().Discover(ctx)
	switch {
	case err == nil:
		return &Discovery{Discovery: *d, Origin: "These are the settings of " + a.Describe(ctx) + "."}, nil
	case a.NamedDir == "", errors.Is(err, control.ErrNoAnswer), errors.As(err, new(*control.OldAgentError)):
		return nil, a.Failure(ctx, err)
	default: // the agent in the named directory has just stopped, so search as it would at its next start
	}
	return (&cluster{finder: a.finder, conf: s.conf}).Discover(ctx)
}

func (s *socket) Status(ctx context.Context, depth health.Depth) (*Status, error) {
	defer s.agent.finder.Await("waiting for the answers of the proxy and the members")()
	status := &Status{Agent: s.agent}
	if err := s.addReport(ctx, status, depth); err != nil {
		return nil, s.agent.Failure(ctx, err)
	}
	state, err := s.agent.Client().State(ctx)
	if err != nil {
		return nil, s.agent.Failure(ctx, err)
	}
	status.State = *state
	return status, nil
}

// addReport adds what the agent reports about itself, and the evidence about its cluster.
func (s *socket) addReport(ctx context.Context, status *Status, depth health.Depth) error {
	report, err := s.agent.Client().Report(ctx)
	if err != nil {
		return err
	}
	if report.Status.ClusterID == 0 {
		status.Report, status.Cluster = *report, s.whoAnswersInstead(ctx)
		return nil
	}

	if status.Cluster, err = s.Members(ctx, Question{Depth: depth}); err != nil {
		return err
	}
	// The proxy has just checked the members too, so its state may have changed.
	if report, err = s.agent.Client().Report(ctx); err != nil {
		return err
	}
	status.Report = *report
	return nil
}

// whoAnswersInstead returns the agent's evidence, which has no members, if it shows that another cluster or only
// removed members answer. Otherwise, it returns nil.
func (s *socket) whoAnswersInstead(ctx context.Context) *Members {
	answer, err := s.agent.Client().Members(ctx, control.MembersRequest{Depth: health.DepthStatus})
	if err != nil || (answer.WrongCluster == nil && answer.OnlyRemoved == nil) {
		return nil
	}
	return &Members{Members: *answer, HasProxy: true, NamedDir: s.agent.NamedDir}
}

// isEtcdctlEndpoint reports whether ETCDCTL_ENDPOINTS is one of the agent's client URLs.
func (a *Agent) isEtcdctlEndpoint(ctx context.Context) bool {
	asked := *a.Registration // Ask also sets Forbidden, which would change the choice of the target
	if asked.ListenClientURLs == nil {
		asked.Ask(ctx)
	}
	return slices.Contains(asked.ListenClientURLs, a.finder.Getenv("ETCDCTL_ENDPOINTS"))
}

// guard returns the protection for the TLS files that an agent names.
func (a *Agent) guard() *config.Guard {
	// UID is also 0 if the agent wasn't found in the process table. Its socket then shows its user.
	uid := uint32(a.UID)
	if info, err := os.Lstat(a.Control); err == nil && uid == 0 {
		uid = info.Sys().(*syscall.Stat_t).Uid
	}
	if uid == 0 || int(uid) == os.Geteuid() { // we trust root, and ourselves
		return nil
	}
	return &config.Guard{Author: uid}
}
