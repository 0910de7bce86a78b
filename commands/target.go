package commands

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover"
	"etcdops/discover/datadir"
)

// target is the cluster that a command looks at, and how it gets there.
type target struct {
	env     *Env
	conf    *config.Config
	proxy   *control.Registration // nil if the command uses conf
	dataDir string                // "" unless it selects the proxy
	links   *discover.Links       // kept while a command asks repeatedly; may be nil
}

// clusterFlags are the flags that name a cluster.
var clusterFlags = []string{"config-file", "discovery", "discovery-token", "discovery-srv", "initial-cluster", "endpoints"}

// findTarget takes the first of these that exists: the cluster or else the data directory in the flags, the same
// in the variables, the proxy on this machine, etcdctl's variables, and the defaults of "proxy start".
func findTarget(ctx context.Context, env *Env, c *cli.Context) (_ *target, err error) {
	t := &target{env: env}
	if t.conf, err = readConfig(c, env); err != nil {
		return nil, err
	}
	env.note(t.conf.Notes)
	variables, unused := config.EtcdctlVariables(env.Getenv), "other settings name the cluster"
	switch dataDir := env.namedDataDir(c); {
	case t.conf.Sources.NamesCluster() && (!c.IsSet("data-dir") || slices.ContainsFunc(clusterFlags, c.IsSet)):
	case dataDir != "":
		t.proxy, t.dataDir = env.proxyIn(ctx, dataDir), dataDir
	default:
		if info, err := os.Stat(t.conf.DataDir); err == nil && !datadir.Trusted(info) {
			t.conf.DataDir = "" // another user owns the folder, and may have put other servers into its cluster file
		}
		switch t.proxy, err = env.onlyProxy(env.Search(ctx)); {
		case err != nil:
			return nil, err
		case t.proxy != nil:
			unused = "a proxy is running here"
		case config.EtcdctlNamesCluster(env.Getenv):
			t.conf, err = t.conf.WithEtcdctl(env.Getenv)
			return t, err
		default:
			unused = "ETCDCTL_ENDPOINTS isn't set"
		}
	}
	if len(variables) > 0 {
		env.notef("%s ignored: %s", strings.Join(variables, ", "), unused)
	}
	if t.isLimited() {
		t.askClientURL()
	}
	return t, nil
}

// noClusterHint returns a better hint if the command has found nothing but the defaults of "proxy start".
func (t *target) noClusterHint(hint string) string {
	if t.proxy != nil || t.dataDir != "" || t.conf.Sources.NamesCluster() || !t.env.hasService() {
		return hint
	}
	return "the service isn't running: see journalctl -u etcdops -n 20; to ask its cluster without it, add: --config /etc/etcdops/proxy.yaml"
}

// isLimited reports whether this user can only reach the proxy at its client URLs.
func (t *target) isLimited() bool { return t.proxy != nil && t.proxy.Forbidden }

// noteLimited says what an ordinary user doesn't see.
func (t *target) noteLimited(rest string) {
	t.env.notef("only the client URL was asked; run this as root for %s", rest)
}

// askClientURL replaces all sources with the proxy's client URLs, or only with one that needs no TLS.
func (t *target) askClientURL() {
	urls := t.proxy.ListenClientURLs
	if i := slices.IndexFunc(urls, func(u string) bool { return strings.HasPrefix(u, "http://") }); i >= 0 {
		urls = urls[i : i+1]
	}
	t.askOnly(urls)
}

// askOnly replaces all sources with these client URLs.
func (t *target) askOnly(endpoints []string) {
	t.conf.Sources, t.conf.DataDir = discover.Config{Endpoints: endpoints}, ""
}

// sources returns what this command needs to find the cluster itself.
func (t *target) sources() (discover.Config, error) {
	files, err := t.conf.LoadTLS(slog.New(slog.DiscardHandler), config.Peers, config.Members, config.Discovery)
	if err != nil {
		return discover.Config{}, err
	}
	sources := t.conf.Discovery(files, nil)
	sources.BootstrapWait = control.BootstrapWait
	return sources, nil
}

// errCannotServe is wrapped by the error of limitedFailure if the proxy has answered.
var errCannotServe = errors.New("it reaches no member")

// limitedFailure replaces the error of a search that could only ask the proxy's client URLs.
func (t *target) limitedFailure(ctx context.Context, err error) error {
	hint := asRoot
	if text := err.Error(); strings.Contains(text, discover.ProxyWithoutCluster) || strings.Contains(text, "no member answered") { // the proxy's own words
		err = fmt.Errorf("%s is running, but %w", describeProxy(ctx, t.proxy), errCannotServe)
	} else {
		hint += "; for an https URL, other users can set ETCD_CACERT, ETCD_CERT and ETCD_KEY"
		err = fmt.Errorf("%s is running, but doesn't answer this user: %s", describeProxy(ctx, t.proxy), strings.TrimPrefix(err.Error(), "no member reached: "))
	}
	return console.Fail(console.ExitNoCluster, err, hint)
}

// describe says how the cluster was found: through the proxy, or through the setting of a source.
func (t *target) describe(ctx context.Context, source string) string {
	switch {
	case t.proxy != nil:
		return describeProxy(ctx, t.proxy)
	case source == discover.SourceClusterFile:
		return "the saved member list in " + t.conf.DataDir
	case source == discover.SourceDefault:
		return "etcd's default peer URLs on localhost"
	}
	return t.conf.WhereName(source)
}
