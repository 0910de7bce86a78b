package ask

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/flagspec"
	"etcdops/commands/maintenance"
	"etcdops/commands/platform"
	"etcdops/discover"
	"etcdops/discover/datadir"
	"etcdops/discover/health"
	"etcdops/discover/health/collect"
	"etcdops/discover/health/measure"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/quote"
	"etcdops/discover/remote"
	"etcdops/discover/source"
	"etcdops/promote/etcd"
)

// EtcdctlsDefault is the endpoint of an etcdctl without settings.
const EtcdctlsDefault = "127.0.0.1:2379"

// Cluster is the Asker for a cluster that settings name. This process finds and asks the members itself.
type Cluster struct {
	Command
	Conf *config.Config
	File *platform.Etcd // etcd's settings file from which Conf was made, or nil

	IsFromVariable bool // a variable has chosen the cluster
	// IsDefault means that the cluster is any etcd at the default URLs. Conf has the peer URLs, which come first.
	IsDefault bool
	// Skipped is why this machine's file isn't used, or nil. It is the error if nothing answers.
	Skipped     error
	SkippedNote prose.Text // says so if something answers; "" = the error with its hint

	isAtClientURL bool // see useDefaultClientURL
}

// memberFiles is like local.Machine.MemberFiles, but prefers the command's own file.
func (c *Cluster) memberFiles() []*platform.Etcd {
	if c.described().IsMember() {
		return []*platform.Etcd{c.File}
	}
	return c.MemberFiles()
}

// Guard returns the protection for the TLS files in Conf, or nil.
func (c *Cluster) Guard() *config.Guard { return c.described().Guard }

// described returns File, or an empty file if there is none.
func (c *Cluster) described() *platform.Etcd { return cmp.Or(c.File, new(platform.Etcd)) }

// useDefaultClientURL moves a default cluster from its silent peer URLs to its client URL, and reports whether it has done
// so. As etcdctl does, it uses TLS if there are TLS files. Without them, it doesn't try beside a file that may name some,
// because such a call takes seconds to fail.
func (c *Cluster) useDefaultClientURL(ctx context.Context) bool {
	if !c.IsDefault || c.isAtClientURL {
		return false
	}
	with, _ := c.Conf.WithEtcdctlFiles(c.Getenv) // without them, the hint says what is missing
	conf, endpoint := cmp.Or(with, c.Conf), "https://"+EtcdctlsDefault
	hasFiles := conf.MemberFiles() != remote.TLSFiles{}
	if (!hasFiles && errors.Is(c.Skipped, fs.ErrPermission)) || !c.MemberHasDefaultPort(ctx) {
		return false
	}
	if !hasFiles {
		endpoint = platform.DefaultClientURL
	}
	Only(conf, []string{endpoint})
	conf.ListenClientURLs = nil // a proxy would get other ones
	c.Conf, c.File, c.isAtClientURL = conf, nil, true
	return true
}

// noteSkipped prints SkippedNote once, after the cluster has answered.
func (c *Cluster) noteSkipped() {
	if c.Skipped != nil {
		c.Notef("%s", cmp.Or(c.SkippedNote, console.WithHint(c.Skipped)))
		c.Skipped = nil
	}
}

// Only replaces all sources with these client URLs.
func Only(conf *config.Config, endpoints []string) {
	conf.Sources, conf.DataDir = discover.Config{Endpoints: endpoints, ClusterID: conf.Sources.ClusterID}, ""
}

// Members implements Asker.
func (c *Cluster) Members(ctx context.Context, q Question) (*Members, error) {
	r, inspector, err := c.resolve(ctx, q)
	if err != nil {
		return nil, err
	}

	defer c.Await(q.activity())()
	direct := maintenance.Direct{Access: inspector.Access, List: r.List()}
	answer := &Members{
		Members: collectMembers(ctx, r, inspector, q), Through: c.describe(r.UsedSource()), Search: r, Caller: direct,
		Guard: c.Guard(), File: c.File, Platform: c.described().Platform, // also if the file's member has been removed
	}
	isEmptyStray := func(m health.Row) bool {
		return m.OtherClusterID == r.Stray.ClusterID && m.OtherClusterRevision == member.EmptyRevision
	}
	if r.Stray != nil && !slices.ContainsFunc(answer.Evidence.Members, isEmptyStray) {
		answer.Stray = r.Stray
	}
	answer.TLS, answer.TLSFiles = inspector.Settings, new(inspector.Settings.Files())
	if answering := answer.Evidence.Members.Answering(); len(answering) > 0 {
		answer.ServerName = cmp.Or(answer.TLS["tls-server-name"], direct.ServerName(answering[0].ClientURL()))
	}

	if c.described().IsMember() {
		answer.EtcdConfig = c.File.ConfigFile
	}
	c.addLocal(ctx, answer, c.memberFiles())
	hasMemberList := r.Members[0].ID != 0 // auth may hide it
	if c.described().ListsItself() && hasMemberList && answer.fileID == 0 && len(answer.Evidence.Members.Where((*health.Row).HasNewPeerURLs)) == 0 {
		answer.LacksFileMember, answer.Note = true, prose.F("the member in %s isn't in this cluster, and either side may have lost its data; before you add it, see: `etcdops help lost-data`", c.File.Path)
	}
	return answer, nil
}

// Measure implements Asker.
func (c *Cluster) Measure(ctx context.Context, login remote.Credentials, d time.Duration) (*Measurement, error) {
	r, inspector, err := c.resolve(ctx, Question{IsQuick: true, Login: login})
	if err != nil {
		return nil, err
	}
	m := &Measurement{ConfigFile: c.described().Path}
	m.Measurement, err = measure.Run(ctx, inspector, r.List(), d)
	return m, err
}

// Discover implements Asker.
func (c *Cluster) Discover(ctx context.Context) (*Discovery, error) {
	if err := c.Conf.CheckDataDir(); err != nil {
		return nil, err
	}
	sources, err := LoadSources(ctx, c.Conf, remote.Credentials{})
	if err != nil {
		return nil, err
	}

	said := ""
	sources.Waiting = func(w *source.WaitingError) {
		if text := w.Error(); text != said {
			said = text
			c.Notef("%s", quote.OneLine(text))
		}
	}

	d, listenURLs := new(Discovery), c.Conf.ListenClientURLs
	if c.File != nil {
		listenURLs = nil // a proxy would get other ones
		d.ConfigFile, d.TLSFiles = c.File.Path, c.Conf.MemberFiles()
		d.HasAgent = len(c.Search(ctx).Proxies()) > 0 || c.ServiceHas(etcd.MemberDir)
		d.Swappable = !c.File.IsNamed() && slices.ContainsFunc([]string{d.TLSFiles.CA, d.TLSFiles.Cert, d.TLSFiles.Key}, isSwappable)
		d.HasPackage = c.Root != "" && datadir.Exists(filepath.Join(c.Root, "/etc/etcdops/proxy.yaml"))
	} else if _, err := c.Conf.CheckTLS(ctx, config.Listener); err != nil { // only a note, because the search needs no listener
		c.Notef("as this user, the proxy would not start: %s", quote.OneLine(err.Error()))
	}

	if d.Discovery, err = control.Discover(ctx, sources, listenURLs); err != nil {
		return nil, err
	}
	switch {
	case d.Failure == nil:
		c.noteSkipped()
	case c.useDefaultClientURL(ctx):
		return c.Discover(ctx)
	case c.Skipped != nil:
		return nil, c.Skipped
	default:
		d.Failure.Hint = c.noClusterHint(d.Resolution, d.Failure, d.Failure.Hint)
	}

	// The verdict names the source by its flag. Origin says if the setting really came from elsewhere.
	if c.File != nil {
		d.Origin = "The settings are from " + c.File.Path + "."
	} else if source := d.Resolution.UsedSource(); source != "" && c.describe(source) != flagspec.Dashed(source) {
		d.Origin = "The search used " + c.describe(source) + "."
	}
	return d, nil
}

// isSwappable reports whether another user can make a path lead to another file. The path may be "".
func isSwappable(path string) bool {
	file, err := datadir.OpenFound(path)
	if err != nil {
		return path != ""
	}
	defer file.Close()
	return file.IsSwappable()
}

// Status fails, because only an agent has a status.
func (c *Cluster) Status(ctx context.Context, _ health.Depth) (*Status, error) {
	return nil, c.NoAgentFailure(ctx)
}

// resolve finds the cluster.
func (c *Cluster) resolve(ctx context.Context, q Question) (*discover.Resolution, *collect.Inspector, error) {
	defer c.Await(Searching)()
	sources, err := LoadSources(ctx, c.Conf, q.Login)
	if err != nil {
		return nil, nil, err
	}
	sources.CompareLists, sources.IsQuick = true, q.IsQuick
	sources.Members.Pool = q.Pool
	r, err := discover.Resolve(ctx, sources)

	switch {
	case err != nil && c.useDefaultClientURL(ctx):
		return c.resolve(ctx, q)
	case err != nil && c.Skipped != nil:
		return nil, nil, c.Skipped
	case err != nil && c.File != nil:
		return nil, nil, c.withBlocker(ctx, c.failure(r, sources, fmt.Errorf("%s: %w", c.File.Path, err)), c.memberFiles())
	case err != nil:
		return nil, nil, c.failure(r, sources, err)
	}
	c.noteSkipped()
	if len(sources.LastEndpoints) > 0 && r.UsedSource() == discover.SourceEndpoints {
		c.Notef("the cluster only answers at ETCD_ENDPOINTS; --strict-sources shows why")
	}

	inspector := sources.Inspector()
	inspector.MetricsURLs = metricsURLs(c.memberFiles())
	return r, inspector, nil
}

// describe names the setting of a source.
func (c *Cluster) describe(source string) string {
	switch {
	case source == discover.SourceClusterFile:
		return "the cluster file in " + c.Conf.DataDir
	case source == discover.SourceDefault:
		return "etcd's default peer URLs on localhost"
	case c.isAtClientURL:
		return "the member at " + c.Conf.Sources.Endpoints[0]
	}
	return c.Conf.WhereName(source)
}

// LoadSources returns what this process needs to find the cluster.
func LoadSources(ctx context.Context, conf *config.Config, login remote.Credentials) (discover.Config, error) {
	files, err := conf.LoadTLS(ctx, slog.New(slog.DiscardHandler), config.Peers, config.Members, config.Discovery)
	if err != nil {
		return discover.Config{}, err
	}
	sources := conf.Discovery(files, nil)
	sources.BootstrapWait, sources.Members.Login = control.BootstrapWait, login
	return sources, nil
}

// collectMembers asks the members that a search has found.
func collectMembers(ctx context.Context, r *discover.Resolution, inspector *collect.Inspector, q Question) control.Members {
	answer := control.Members{
		Via: r.UsedSource(), ClusterID: r.ClusterID, ListAt: time.Now(),
		Evidence: cmp.Or(q.Collector, new(collect.Collector)).Collect(ctx, inspector, r.List(), q.Depth),
	}
	if at := collect.HiddenAlarms(answer.Members); at != nil && q.Depth != health.DepthNear {
		answer.Alarm, _ = inspector.ReadAlarm(ctx, *at, "") // without it, the verdict says that the alarms are unknown
		new(collect.Collector).AddSizes(ctx, inspector, &answer.Evidence, 0)
	}
	answer.NotNear = r.List().NotNear
	inspector.AddForeign(ctx, &answer.Evidence, r.ClusterID, r.Foreign)
	return answer
}

func loginFailure(err error, login remote.Credentials) error {
	return console.WithReason(console.ReasonLoginFailed, console.Fail(console.ExitNoCluster, err, login.Hint()))
}
