package ask

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup/local"
	"etcdops/commands/maintenance"
	"etcdops/discover"
	"etcdops/discover/access"
	"etcdops/discover/health"
	"etcdops/discover/health/collect"
	"etcdops/discover/health/measure"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/proxy/admin"
)

// guest is the Asker for the agent of another user. It asks at the agent's client URLs, like any client.
type guest struct {
	Command
	agent *local.Agent
	conf  *config.Config
}

// newGuest replaces all sources in conf with the agent's client URLs, or only with one that needs no TLS.
func newGuest(ctx context.Context, c Command, a *local.Agent, conf *config.Config) *guest {
	urls := a.ListenClientURLs
	if i := slices.IndexFunc(urls, func(u string) bool { return strings.HasPrefix(u, "http://") }); i >= 0 {
		urls = urls[i : i+1]
	}
	Only(conf, urls)
	if a.ReadAnnouncement(ctx) && conf.Sources.ClusterID == 0 { // another etcd may have taken the port of its member
		conf.Sources.ClusterID, conf.Sources.PinnedBy = a.ClusterID, "the running proxy"
	}
	return &guest{c, a, conf}
}

// unseen returns the note about what only root and the agent's user see.
func unseen(rest string) string { return "only the client URL was asked; run this as root for " + rest }

func (g *guest) Members(ctx context.Context, q Question) (*Members, error) {
	defer g.Await(q.activity())()
	r, inspector, err := g.resolve(ctx, q.Login)
	if err != nil {
		return nil, err
	}
	inspector.ThroughProxy = true
	answer := &Members{
		Members: collectMembers(ctx, r, inspector, q), Through: g.agent.Describe(ctx),
		HasProxy: true, NamedDir: g.agent.NamedDir, Note: prose.Of(unseen("the proxy's own view")),
		Caller: maintenance.Direct{Access: inspector.Access, List: r.List()},
	}
	g.addLocal(ctx, answer, g.MemberFiles())
	return answer, nil
}

func (g *guest) Measure(ctx context.Context, login remote.Credentials, d time.Duration) (*Measurement, error) {
	r, inspector, err := g.resolve(ctx, login)
	if err != nil {
		return nil, err
	}
	if r.List().IsHidden {
		return nil, console.Fail(console.ExitFailed, errors.New("the member list needs a login"), "add --user NAME, or "+local.AsRoot)
	}
	list := r.List()
	list.Fallbacks = nil // they are the proxy's own URLs
	m := new(Measurement)
	m.Measurement, err = measure.Run(ctx, inspector, list, d)
	for n := range m.Members {
		if row := &m.Members[n]; row.NeedsCertificate {
			row.Reason, m.Hint = "it can't be asked without certificates", local.AsRoot
		}
	}
	return m, err
}

// Discover doesn't check the members' client URLs: without the proxy's certificates, that would prove nothing.
func (g *guest) Discover(ctx context.Context) (*Discovery, error) {
	sources, err := LoadSources(ctx, g.conf, remote.Credentials{})
	if err != nil {
		return nil, err
	}
	r, err := discover.Resolve(ctx, sources)
	if err != nil {
		return nil, g.failure(ctx, r, err)
	}
	return &Discovery{
		Discovery: control.Discovery{Resolution: r},
		Origin:    "This only shows the answer of " + g.agent.Describe(ctx) + ".", Note: unseen("the proxy's own search"),
	}, nil
}

func (g *guest) Status(ctx context.Context, depth health.Depth) (*Status, error) {
	a := g.agent
	status := &Status{Agent: a, Limited: true, Note: unseen("the proxy's counters")}
	status.Status = admin.Status{
		PID: a.PID, Mode: "unknown", DataDir: a.DataDir, ListenClientURLs: a.ListenClientURLs, Started: a.Started,
		PeerURLs: []string{}, Endpoints: []member.Endpoint{}, NotReady: []prose.Text{},
	}
	switch cluster, err := g.Members(ctx, Question{Depth: depth}); {
	case errors.Is(err, discover.ErrCannotForward):
		status.Status.NotReady = []prose.Text{prose.OfError(err)}
	case err != nil:
		return nil, console.Fail(console.ExitFailed, err, console.Hint(err))
	default:
		status.Status.ClusterID, status.Cluster = cluster.ClusterID, cluster
		status.Status.OpenURLs = g.openURLs()
	}
	return status, nil
}

// openURLs returns the TCP URLs at which this user has got in without a certificate.
func (g *guest) openURLs() []string {
	urls := g.conf.Sources.Endpoints
	if g.conf.MemberFiles().Cert != "" && !strings.HasPrefix(urls[0], "http://") {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(urls), func(u string) bool { return strings.HasPrefix(u, "unix") })
}

func (g *guest) resolve(ctx context.Context, login remote.Credentials) (*discover.Resolution, *collect.Inspector, error) {
	sources, err := LoadSources(ctx, g.conf, login)
	if err != nil {
		return nil, nil, err
	}
	r, err := discover.Resolve(ctx, sources)
	switch {
	case err != nil && errors.Is(r.Explained(), rpctypes.ErrAuthFailed):
		return nil, nil, loginFailure(err, login)
	case err != nil:
		return nil, nil, g.failure(ctx, r, err)
	}
	inspector := sources.Inspector()
	inspector.MetricsURLs = metricsURLs(g.MemberFiles())
	return r, inspector, nil
}

// failure replaces the error of a search, which could only ask the agent.
func (g *guest) failure(ctx context.Context, r *discover.Resolution, err error) error {
	if errors.Is(r.Explained(), discover.ErrCannotForward) {
		return console.Fail(console.ExitNoCluster, fmt.Errorf("%s is running, but %w", g.agent.Describe(ctx), discover.ErrCannotForward), local.AsRoot)
	}
	if urls := g.conf.Sources.Endpoints; access.IsRefusal(r.Explained()) {
		return console.Fail(console.ExitNoCluster, fmt.Errorf("%s refuses its clients: %s", g.agent.Describe(ctx), access.Problem(urls...)), access.Hint(urls...))
	}
	if wrong, ok := errors.AsType[*member.WrongClusterError](err); ok {
		return console.Fail(console.ExitNoCluster, fmt.Errorf("at %s, %w", local.Address(g.agent.Registration), wrong), "to see why, "+local.AsRoot)
	}
	cause := err.Error()
	if causes, ok := errors.AsType[discover.NoMemberError](err); ok {
		cause = prose.Text(causes).String()
	}
	return console.Fail(console.ExitNoCluster, fmt.Errorf("%s is running, but doesn't answer this user: %s", g.agent.Describe(ctx), cause),
		local.AsRoot+"; for an https URL, other users can set ETCD_CACERT, ETCD_CERT and ETCD_KEY")
}
