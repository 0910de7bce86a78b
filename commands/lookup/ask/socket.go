package ask

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup/local"
	"etcdops/discover/health"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// socket is the Asker for an agent whose control socket this user may use. The agent asks the members, because
// only it has the TLS files.
type socket struct {
	Command
	agent *local.Agent
	conf  *config.Config // the command's own settings, for a search that the agent can't make
}

func (s *socket) Members(ctx context.Context, q Question) (*Members, error) {
	defer s.Await(q.activity())()
	a, files := s.agent, s.MemberFiles()
	answer, err := a.Client().Members(ctx, control.MembersRequest{Credentials: q.Login, Depth: q.Depth, MetricsURLs: metricsURLs(files), IsQuick: q.IsQuick})
	// The service of a failed member may be restarted again and again, before it has found the cluster.
	isGone := control.IsNotRunning(err) || errors.Is(err, control.ErrExiting)
	if isGone || (err == nil && answer.ClusterID == 0 && answer.OwnFailure != nil) {
		if members, err := s.askMembersDirectly(ctx, a, q); members != nil || err != nil {
			return members, err
		}
	}

	switch {
	case errors.Is(err, os.ErrPermission):
		return nil, console.Fail(console.ExitFailed, err, local.AsRoot+", or add --endpoints URL")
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
		err := console.Fail(console.ExitNoCluster, &prose.Error{Text: prose.F("%s has found no cluster yet: %s", answer.Via, cause)}, hint)
		return nil, s.withBlocker(ctx, err, files)
	}

	members := &Members{Members: *answer, Through: a.Describe(ctx), HasProxy: true, NamedDir: a.NamedDir, Caller: a.Client(), Guard: a.Guard()}
	s.addLocal(ctx, members, files)
	return members, nil
}

func (s *socket) seeDiscover() prose.Text {
	return prose.F("see why with: `etcdops proxy discover%s`", s.agent.Flag())
}

func (s *socket) Measure(ctx context.Context, login remote.Credentials, d time.Duration) (*Measurement, error) {
	m, err := s.agent.Client().Measure(ctx, login, d, metricsURLs(s.MemberFiles())...)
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
		return nil, console.Fail(console.ExitNoCluster, errors.New("the proxy has found no cluster yet"), s.seeDiscover())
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
	return (&Cluster{Command: s.Command, Conf: s.conf}).Discover(ctx)
}

func (s *socket) Status(ctx context.Context, depth health.Depth) (*Status, error) {
	defer s.Await("waiting for the answers of the proxy and the members")()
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
