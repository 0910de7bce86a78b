// Package memberstart decides whether "etcdops member start" runs etcd or a proxy, and starts it. Call [Run].
package memberstart

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"syscall"

	"etcdops/commands/agent"
	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/discover/prose"
	"etcdops/discover/source"
	"etcdops/promote"
	"etcdops/promote/etcd"
	"etcdops/promote/recovery/storage"
)

// The flag --discovery-fallback and its values (etcd 3.5, server/etcdmain/config.go).
const (
	FallbackFlag  = "discovery-fallback"
	FallbackProxy = "proxy"
	FallbackExit  = "exit"
)

// Options are the flags of "member start".
type Options struct {
	Etcd     string   // a path, "embedded", or "" for the etcd on PATH
	Fallback string   // FallbackProxy, FallbackExit, or "" for the value in etcd's settings
	Args     []string // etcd's flags

	// Given has --open-to. etcd doesn't know that setting, so its variable also counts beside etcd's config file.
	Given config.Given

	// StartProxy runs an agent until it stops.
	StartProxy func(context.Context, *config.Config) error
}

type starter struct {
	Options
	env *console.Console

	values   config.Values  // etcd's settings, from flags, variables or config file
	conf     *config.Config // the same settings for a proxy; nil until they are needed
	proxyErr error          // why a proxy can't use these settings
	tls      *config.TLS    // the TLS files for the discovery service and, after checkLost, for the peers
	binary   etcd.Binary
	logger   *slog.Logger
}

// Run starts etcd or a proxy. The first row that matches applies. If --discovery-fallback is "exit", the
// row with * is skipped, and the rows with ** exit with 6 instead.
//
//	data directory holds     discovery  registry                      result
//	an unfinished promotion  any        not read                      a proxy, which continues the promotion
//	a promoted member        any        not read                      the agent, which runs etcd
//	a member's log           any        not read                      etcd, even if other settings are wrong
//	a directory "proxy"         set        not read                      a proxy *
//	a directory "proxy"         not set    –                             refused, because etcd wouldn't start there
//	anything else            not set    –                             etcd
//	anything                 set        unknown token                 exit code 3
//	anything                 set        full, without this machine    a proxy **
//	a directory "proxy"         set        anything else                 refused, because etcd wouldn't start there
//	anything else            set        has a place for this machine  etcd
//	anything else            set        can't be read now             etcd, which keeps trying
//
// If etcd fails to join, the registry is read again. If it is full by then, the result is a proxy **.
// Otherwise, the command exits as etcd did.
func Run(ctx context.Context, env *console.Console, opts Options) error {
	m := &starter{Options: opts, env: env}
	values, valuesErr := config.ReadEtcd(m.Args, m.env.Getenv)
	m.values = values
	if err := m.addOpenTo(); err != nil {
		return err
	}
	if etcd.FlagValues(m.Args)["data-dir"] != "" { // the container image sets the variable
		env.Environ = etcd.WithoutVariables(env.Environ, []string{"--data-dir"})
	}

	dataDir := values.DataDir()
	isMember, err := etcd.HasLog(dataDir, values["wal-dir"].Text)
	if err != nil {
		return console.Fail(console.ExitRefused, fmt.Errorf("read the data directory: %w", err), "run this command as a user who can read the data directory")
	}
	state, outside, err := promote.ReadState(dataDir)
	isPromoting := err != nil || (state.Phase.IsChanging() && !state.Phase.IsMember())
	wasProxy := datadir.Exists(filepath.Join(dataDir, datadir.ProxyDir))

	if errors.Is(valuesErr, config.ErrFurtherDocuments) && (isMember || wasProxy || isPromoting) { // this machine has run with that file
		m.env.Notef("%v; %s", valuesErr, console.Hint(valuesErr))
		valuesErr = nil
	}
	for _, name := range config.QuotedVariables(m.env.Getenv) {
		m.env.Notef("%s has quotes or spaces around its value, which etcd takes as a part of it", name)
	}

	if state.Phase.IsMember() && outside == nil {
		return m.startPromoted(ctx, valuesErr)
	}
	if isMember && !isPromoting {
		return m.becomeEtcd(ctx)
	}

	if valuesErr != nil {
		return valuesErr
	}
	if mode, isSet := values["proxy"]; isSet && mode.Text != "off" {
		return console.UsageError("remove this setting, or run `etcdops proxy start` with these flags", "%s: this command starts a member, not a proxy", mode.Where)
	}
	delete(values, "proxy")

	discovers := values["discovery"].Text+values["discovery-token"].Text != ""
	switch {
	case !isPromoting && !discovers && wasProxy:
		return m.refuseProxyDir()
	case !isPromoting && !discovers:
		if err := checkNames(values["initial-cluster"]); err != nil {
			return err
		}
		return m.becomeEtcd(ctx)
	}

	m.Fallback = cmp.Or(m.Fallback, values[FallbackFlag].Text, FallbackProxy)
	if m.Fallback != FallbackProxy && m.Fallback != FallbackExit {
		return console.UsageError("use one of: proxy, exit", "%s: %q is neither proxy nor exit", values[FallbackFlag].Where, m.Fallback)
	}
	if m.conf, m.proxyErr = values.Parse(); m.conf == nil {
		return m.proxyErr
	}
	m.logger = m.conf.Log(m.env).Logger()

	switch {
	case isPromoting:
		return m.becomeProxy(ctx)
	case wasProxy && m.Fallback == FallbackProxy && m.proxyErr != nil:
		return m.proxyErr
	case wasProxy && m.Fallback == FallbackProxy:
		m.logger.Info("this machine ran a proxy before; starting it again", "folder", filepath.Join(dataDir, datadir.ProxyDir))
		return m.becomeProxy(ctx)
	}

	if err := m.findEtcd(ctx); err != nil {
		return err
	}
	if err := m.checkDiscovery(ctx); err != nil {
		return err
	}
	return m.join(ctx, wasProxy)
}

// addOpenTo adds --open-to to etcd's settings. Its errors must not count as theirs, after which etcd may start alone.
func (m *starter) addOpenTo() error {
	if etcd.HasFlag(m.Args, config.OpenToFlag) {
		return console.UsageError("put it before the --, for example: `etcdops member start --open-to local -- --name m1`", "--open-to isn't a flag of etcd")
	}
	given := cmp.Or(m.Given.Flags[config.OpenToFlag], m.Given.Variables[config.OpenToFlag], m.values[config.OpenToFlag])
	if given.Text == "" {
		return nil
	}
	m.values[config.OpenToFlag] = given
	_, err := config.Values{config.OpenToFlag: given}.Parse()
	return err
}

// startPromoted runs the agent, which gives etcd the settings of its promotion.
func (m *starter) startPromoted(ctx context.Context, valuesErr error) error {
	if valuesErr != nil {
		return valuesErr
	}
	delete(m.values, "proxy")
	m.conf, m.proxyErr = m.values.Parse()
	return m.becomeProxy(ctx)
}

// checkNames returns an error if a peer URL in --initial-cluster has no name. A proxy accepts that, but
// etcd would only report an empty URL.
func checkNames(initialCluster config.Value) error {
	for _, entry := range config.SplitList(initialCluster.Text) {
		if urls, err := source.ParseInitialCluster(entry); err == nil && !strings.Contains(entry, "=") {
			return console.UsageError(prose.F("put each member's --name before its URL: NAME=%s", urls[0]), "%s: %s has no name, and a member needs the names", initialCluster.Where, urls[0])
		}
	}
	return nil
}

func (m *starter) findEtcd(ctx context.Context) (err error) {
	if err := config.CheckEtcdPath(m.Etcd); err != nil {
		return err
	}
	if m.binary, err = etcd.Find(ctx, m.Etcd); err != nil {
		return console.Fail(console.ExitRefused, err, etcd.FindHint(err, "add --etcd PATH, or --etcd embedded for the etcd that is built into etcdops"))
	}
	return nil
}

// checkDiscovery returns an error if this version of etcd doesn't support the discovery settings.
// Without this check, etcd would fail only after it has created its data directory.
func (m *starter) checkDiscovery(ctx context.Context) (err error) {
	sources := &m.conf.Sources
	minor := etcd.Minor(m.binary.Version)
	isOld := minor == "3.4" || minor == "3.5" // etcd 3.6 supports both kinds of discovery (server/embed/config.go)
	switch {
	case sources.DiscoveryURL != "" && !isOld && minor != "3.6":
		return m.conf.Bad(&sources.DiscoveryURL, "use v3 discovery: --discovery-token and --discovery-endpoints", "etcd %s has no --discovery", m.binary.Version)
	case sources.DiscoveryToken != "" && isOld:
		return m.conf.Bad(&sources.DiscoveryToken, "use a discovery URL: --discovery http://host:2379/v2/keys/_etcd/registry/TOKEN", "etcd %s has no --discovery-token", m.binary.Version)
	}
	for _, other := range []*string{&sources.SRVDomain, &sources.InitialCluster} {
		if *other != "" {
			return m.conf.Bad(other, "remove this setting or the discovery flags", "etcd doesn't accept this setting together with discovery")
		}
	}

	return agent.Retry(ctx, nil, m.conf, m.env, func() error {
		m.tls, err = m.conf.LoadTLS(ctx, m.logger, config.Discovery)
		return err
	})
}

func (m *starter) refuseProxyDir() error {
	return console.Fail(console.ExitRefused, fmt.Errorf("%s belongs to a proxy, and etcd doesn't start while this directory exists", filepath.Join(m.values.DataDir(), datadir.ProxyDir)),
		"make this machine a member with: `etcdops proxy promote`; or move that directory away")
}

func (m *starter) becomeProxy(ctx context.Context) error {
	if m.proxyErr != nil {
		return m.proxyErr
	}
	m.conf.DataVersion = func() string { return storage.ReadVersion(storage.Paths{DataDir: m.conf.DataDir}) }
	m.conf.MemberEtcd = m.Etcd
	if strings.Contains(m.Etcd, "/") { // "proxy promote" offers this path, and may run in another directory
		m.conf.MemberEtcd, _ = filepath.Abs(m.Etcd)
	}
	return m.StartProxy(ctx, m.conf)
}

// becomeEtcd replaces this process with etcd.
func (m *starter) becomeEtcd(ctx context.Context) error {
	if err := m.findEtcd(ctx); err != nil {
		return err
	}
	err := syscall.Exec(m.binary.Path, m.binary.Command(m.Args...).Args, m.env.Environ)
	return console.Fail(console.ExitFailed, fmt.Errorf("start %s: %w", m.binary.Path, err), prose.F("check that etcd can be run: %s --version", m.binary.Path))
}
