package ask

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup/local"
	"etcdops/discover/datadir"
	"etcdops/discover/health"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// clusterFile is the Asker for a named data directory in which no agent is running. It asks the members in the
// directory's cluster file, or those of a failed member.
type clusterFile struct {
	Command
	agent  *local.Agent
	conf   *config.Config
	opened *Cluster // nil before the first question
}

func (s *clusterFile) Members(ctx context.Context, q Question) (*Members, error) {
	if members, err := s.askMembersDirectly(ctx, s.agent, q); members != nil || err != nil {
		return members, err
	}
	c, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	return c.Members(ctx, q)
}

func (s *clusterFile) Measure(ctx context.Context, login remote.Credentials, d time.Duration) (*Measurement, error) {
	c, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	return c.Measure(ctx, login, d)
}

// Discover searches as a proxy would at its start, so it only uses the file if that was written for the same flags.
func (s *clusterFile) Discover(ctx context.Context) (*Discovery, error) {
	return (&Cluster{Command: s.Command, Conf: s.conf}).Discover(ctx)
}

func (s *clusterFile) Status(ctx context.Context, _ health.Depth) (*Status, error) {
	return nil, s.agent.NoProxyFailure(ctx, "")
}

// open returns the cluster in the file, or an error if neither the file nor a setting names one.
func (s *clusterFile) open(ctx context.Context) (*Cluster, error) {
	if s.opened != nil {
		return s.opened, nil
	}
	a := s.agent
	_, err := os.Stat(filepath.Join(a.NamedDir, datadir.ProxyDir, datadir.ClusterFile))
	if errors.Is(err, os.ErrNotExist) && !s.conf.Sources.NamesCluster() {
		return nil, a.NoProxyFailure(ctx, "use the proxy's --data-dir, or name the cluster with --initial-cluster or --endpoints; or "+local.StartAgain)
	}
	s.Notef("no proxy answers in %s; using the cluster file there", a.NamedDir)
	s.conf.Sources.PreferFile = true
	s.opened = &Cluster{Command: s.Command, Conf: s.conf}
	return s.opened, nil
}

// askMembersDirectly asks the members as the agent would have, if that has ended because its etcd has failed. Otherwise, both
// results are nil. It runs as the agent's user, who has chosen the URLs and the files.
func (c Command) askMembersDirectly(ctx context.Context, a *local.Agent, q Question) (answer *Members, err error) {
	if a.DataDir == "" || !datadir.Exists(control.FailedMemberPath(a.DataDir)) {
		return answer, nil
	}
	caller := os.Geteuid()
	err = datadir.AsOwner(a.DataDir, func(path string) (err error) {
		if failed := control.ReadFailedMember(path); failed != nil {
			answer, err = c.askFor(ctx, a, failed, q)
		}
		if answer != nil && os.Geteuid() != caller {
			answer.Guard = &config.Guard{Author: uint32(os.Geteuid())}
		}
		return err
	})
	return answer, err
}

func (c Command) askFor(ctx context.Context, a *local.Agent, failed *control.FailedMember, q Question) (answer *Members, _ error) {
	conf, err := config.AgentValues(failed.Settings, nil).Parse()
	if err == nil {
		conf.DataDir = ""
		answer, err = (&Cluster{Command: c, Conf: conf}).Members(ctx, q)
	}
	if err != nil {
		return nil, withoutCluster(&failed.MemberFailure, prose.OfError(err))
	}
	answer.Own, answer.Through = failed.Own, "the member's data in "+a.DataDir
	if !answer.OwnAnswers() { // somebody may have started etcd without etcdops
		answer.OwnFailure = &failed.MemberFailure
	}
	return answer, nil
}

// withoutCluster ends a command that has found a failed member, but can't reach its cluster.
func withoutCluster(failure *control.MemberFailure, cause prose.Text) error {
	text := prose.F("the member on this machine %s; its cluster can't be asked: %s", failure.Describe(), cause)
	return console.Fail(console.ExitNoCluster, &prose.Error{Text: text}, failure.Hint)
}
