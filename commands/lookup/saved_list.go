package lookup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"etcdops/commands/config"
	"etcdops/discover/datadir"
	"etcdops/discover/remote"
)

// savedList is the asker for a named data directory in which no agent is running. It asks the members in the
// directory's cluster file, or those of a failed member.
type savedList struct {
	agent  *Agent
	conf   *config.Config
	opened *cluster // nil before the first question
}

func (s *savedList) Members(ctx context.Context, q Question) (*Members, error) {
	if members, err := s.agent.askMembersDirectly(ctx, q); members != nil || err != nil {
		return members, err
	}
	c, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	return c.Members(ctx, q)
}

func (s *savedList) Measure(ctx context.Context, login remote.Credentials, d time.Duration) (*Measurement, error) {
	c, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	return c.Measure(ctx, login, d)
}

// Discover searches as a proxy would at its start, so it only uses the file if that was written for the same flags.
func (s *savedList) Discover(ctx context.Context) (*Discovery, error) {
	return (&cluster{finder: s.agent.finder, conf: s.conf}).Discover(ctx)
}

func (s *savedList) Status(ctx context.Context) (*Status, error) {
	return nil, s.agent.noProxyFailure(ctx, "")
}

// open returns the cluster in the file, or an error if neither the file nor a setting names one.
func (s *savedList) open(ctx context.Context) (*cluster, error) {
	if s.opened != nil {
		return s.opened, nil
	}
	a := s.agent
	if s.conf.OnlyEndpointsVariable() { // it may be meant for another program
		sources := &s.conf.Sources
		sources.Endpoints, sources.LastEndpoints = nil, sources.Endpoints
	}
	_, err := os.Stat(filepath.Join(a.NamedDir, datadir.ProxyDir, datadir.ClusterFile))
	if errors.Is(err, os.ErrNotExist) && !s.conf.Sources.NamesCluster() {
		return nil, a.noProxyFailure(ctx, "use the proxy's --data-dir, or name the cluster with --initial-cluster or --endpoints; or "+StartAgain)
	}
	a.finder.Notef("no proxy answers in %s; using the saved member list there", a.NamedDir)
	s.conf.Sources.PreferFile = true
	s.opened = &cluster{finder: a.finder, conf: s.conf}
	return s.opened, nil
}
