package commands

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/promote"
	"etcdops/promote/etcd"
	"etcdops/proxy"
)

func newProxyStartCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:     "start",
		Category: categoryStart,
		Usage:    "run the proxy: an etcd endpoint on this machine",
		Description: `Listens for etcd clients, and forwards each request to a healthy member. One
of the first three flags tells the proxy how to find the cluster. It then follows changes
to the members. Each flag can also be set as an ETCD_ variable. In a systemd unit that runs
"etcd --proxy on ...", just replace "etcd" with "etcdops proxy start".

Examples:
  etcdops proxy start --initial-cluster m1=http://127.0.0.1:2380
  etcdops proxy start --endpoints https://m1:2379 --cacert ca.crt
  etcdops proxy start --discovery-srv example.org --data-dir /tmp/proxy.etcd
  etcdops proxy start --proxy readonly
  ETCD_INITIAL_CLUSTER=m1=http://127.0.0.1:2380 etcdops proxy start`,
		Flags: config.Flags(nil),
		Action: func(c *cli.Context) error {
			conf, err := waitForConfig(c, env)
			if err != nil || conf == nil {
				return err
			}
			return runProxyStart(c.Context, env, conf)
		},
	}
}

// waitForConfig is like readConfig, but waits for a missing config file. It returns nil if a signal
// arrives first.
func waitForConfig(c *cli.Context, env *Env) (conf *config.Proxy, err error) {
	ctx, stop := signal.NotifyContext(c.Context, os.Interrupt, syscall.SIGTERM)
	defer stop()
	err = keepStarting(ctx, nil, newLogger(env.Stderr, &config.Proxy{}), func() (time.Duration, error) {
		conf, err = readConfig(c, env)
		return explainStart(&config.Proxy{}, err)
	})
	return conf, err
}

func readConfig(c *cli.Context, env *Env) (*config.Proxy, error) {
	values, err := config.Read(c, env.Getenv)
	if err != nil {
		return nil, err
	}
	return values.Proxy()
}

func runProxyStart(ctx context.Context, env *Env, conf *config.Proxy) error {
	drainCtx, killCtx, stop := twoSignals(ctx, env)
	defer stop()
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	err := keepStarting(drainCtx, hangups, newLogger(env.Stderr, conf), func() (time.Duration, error) {
		p := &proxyProcess{env: env, conf: conf, log: &startLog{to: new(bytes.Buffer)}, promoter: &promote.Promoter{
			Environ: env.Environ, Log: env.Stderr, Journaled: env.Journaled, SocketMode: conf.SocketMode, SocketOwner: conf.SocketOwner,
		}}
		p.logger = newLogger(p.log, conf)
		return explainStart(conf, p.run(drainCtx, killCtx, hangups))
	})
	if err == nil && killCtx.Err() != nil && ctx.Err() == nil {
		return console.Fail(console.ExitInterrupted, errors.New("stopped by a second signal, open requests were interrupted"), "")
	}
	return err
}

// sameSignal is the time within which two signals count as one, because GNU's timeout command
// sends a signal to the process and then to its process group.
const sameSignal = 20 * time.Millisecond

// twoSignals returns two contexts. The first SIGINT or SIGTERM cancels drainCtx, and the second one
// cancels killCtx. SIGHUP normally reloads TLS files, but cancels drainCtx if the terminal has been
// closed.
func twoSignals(ctx context.Context, env *Env) (drainCtx, killCtx context.Context, stop func()) {
	drainCtx, endDrain := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	go func() {
		for drainCtx.Err() == nil {
			select {
			case <-drainCtx.Done():
			case <-hangups:
				if env.TerminalClosed() {
					endDrain()
				}
			}
		}
	}()
	killCtx, endKill := context.WithCancel(ctx)
	context.AfterFunc(drainCtx, func() {
		time.Sleep(sameSignal)
		second, stop := signal.NotifyContext(killCtx, os.Interrupt, syscall.SIGTERM)
		defer stop()
		<-second.Done()
		endKill()
	})
	return drainCtx, killCtx, func() { endDrain(); endKill() }
}

type proxyProcess struct {
	env    *Env
	conf   *config.Proxy
	log    *startLog
	logger *slog.Logger // writes to log

	promoter *promote.Promoter // knows whether this machine is a proxy or a member
	refusal  error             // why a proxy can't use the data directory, unless its member was removed
	tls      *config.TLS
	tlsErr   error // why a member's TLS files weren't loaded; a proxy doesn't start without them
	server   *proxy.Server
	follower *discover.Follower // nil until serve is called for the first time
}

// run runs the proxy or member until drainCtx is done, or until the member's etcd exits. When killCtx is
// done, run stops without waiting for open requests.
func (p *proxyProcess) run(drainCtx, killCtx context.Context, hangups <-chan os.Signal) error {
	err := p.serve(drainCtx, killCtx, hangups)
	for p.promoter.Switching() && drainCtx.Err() == nil && (err == nil || !p.isMember()) {
		if err != nil {
			p.logger.Error("the proxy can't start, so this machine stays a member", "error", err)
			p.promoter.CancelDemotion(err)
		}
		err = p.serve(drainCtx, killCtx, hangups)
	}
	closeErr := p.promoter.Close(killCtx)
	var exit *etcd.ExitError
	if drainCtx.Err() != nil && errors.As(closeErr, &exit) && exit.Signal == syscall.SIGTERM {
		closeErr = nil // the service manager also signals etcd, which may exit first
	}
	return errors.Join(err, closeErr)
}

// serve runs the proxy or member once. It is called again when a demotion begins or is undone.
func (p *proxyProcess) serve(drainCtx, killCtx context.Context, hangups <-chan os.Signal) error {
	for _, prepare := range []func() error{ // these steps create no files, except those of --auto-tls
		func() error { return checkDataDir(p.conf) },
		p.preparePromoter, p.loadTLS,
		func() error { return p.discardMember(drainCtx) },
		p.prepareServer, p.followMembers, p.prepareControl,
	} {
		if err := prepare(); err != nil {
			return err
		}
	}
	if err := p.checkEndpoints(drainCtx); err != nil {
		return err
	}
	if ignored := p.conf.IgnoredVariables(p.env.Environ); len(ignored) > 0 {
		p.logger.Warn("variables ignored", "names", strings.Join(ignored, ","))
	}
	ctx, end := context.WithCancel(drainCtx)
	var reloading sync.WaitGroup
	defer reloading.Wait()
	defer end()
	reloading.Go(func() { p.reloadTLS(ctx, hangups) })
	err := p.server.Start(ctx, killCtx)
	if err == nil {
		p.log.succeed(p.env.Stderr)
		if err = p.promoter.Resume(ctx, end); err == nil {
			p.server.Wait(ctx)
		}
		p.server.Close()
	}
	return err
}

// checkDataDir checks whether we can use the data directory. It creates nothing.
func checkDataDir(conf *config.Proxy) error {
	dir := conf.DataDir
	info, err := os.Stat(dir)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err == nil && !info.IsDir():
		return conf.Bad(&conf.DataDir, "choose a directory, or a path that doesn't exist yet", "%s isn't a directory", dir)
	case err == nil:
		_, err = os.ReadDir(dir)
	}
	if err != nil {
		return conf.BadFile(&conf.DataDir, "check the path and the permissions with: ls -ld "+dir, "%v", err)
	}
	return nil
}

// preparePromoter sets the promoter's fields that don't depend on the role of this process, and opens the journal.
func (p *proxyProcess) preparePromoter() (err error) {
	if p.follower != nil {
		return nil // serve was called before
	}
	if p.promoter.DataDir, err = filepath.Abs(p.conf.DataDir); err != nil {
		return err
	}
	if p.promoter.Settings, err = p.conf.EtcdSettings(); err != nil {
		return err
	}
	for _, u := range p.conf.ListenClientURLs {
		p.promoter.ClientURLs = append(p.promoter.ClientURLs, u.String())
	}
	return p.openJournal()
}

// openJournal finds out whether this machine is a proxy or a member, or whether a promotion is in
// progress.
func (p *proxyProcess) openJournal() error {
	dataDir, walDir := p.conf.DataDir, p.conf.WALDir
	journal, err := promote.OpenJournal(dataDir)
	if err == nil {
		p.promoter.Journal = journal
		return nil
	}
	isMember, logErr := etcd.HasLog(dataDir, walDir)
	switch {
	case logErr != nil:
		return console.Fail(console.ExitRefused, fmt.Errorf("look for a member's data: %w", logErr), "check the permissions of "+dataDir)
	case isMember && !errors.Is(err, os.ErrNotExist):
		return console.Fail(console.ExitRefused, err, "check the permissions of that file, which shows whether this machine is a member")
	case isMember:
		p.refusal = console.Fail(console.ExitRefused, errors.New("an etcd member that etcdops didn't promote has its data in "+cmp.Or(walDir, dataDir)),
			"start etcd with that data directory, or use another --data-dir for the proxy; if the member was removed from the cluster, add --discard-data")
	case !errors.Is(err, os.ErrNotExist):
		p.logger.Error("the journal of a promotion can't be read: starting as a proxy", "error", err)
	}
	return nil
}

// checkEndpoints returns an error if all endpoints are this proxy's own URLs. If only some are its own,
// as on a machine that was a member, the proxy asks the others.
func (p *proxyProcess) checkEndpoints(ctx context.Context) error {
	endpoints, isOwn := p.conf.Sources.Endpoints, proxy.IsOwnURL(ctx, p.conf.ListenClientURLs)
	if p.isMember() || len(endpoints) == 0 || slices.ContainsFunc(endpoints, func(u string) bool { return !isOwn(u) }) {
		return nil
	}
	return p.conf.Bad(&p.conf.Sources.Endpoints, "use the members' client URLs; if a member is listening there, set other --listen-client-urls for the proxy",
		"%s is this proxy itself", endpoints[0])
}

func (p *proxyProcess) isMember() bool { return p.promoter.Member() != "" }

func (p *proxyProcess) loadTLS() (err error) {
	p.tls, err = p.conf.LoadTLS(p.logger, config.TLSUses...)
	switch {
	case err == nil:
		p.conf.LogClientCerts(p.tls, p.logger)
	case p.isMember():
		// etcd must run even if a file that only the proxy needs is missing.
		p.logger.Warn("TLS files not loaded, etcdops might be unable to reach the other members", "error", err)
		p.tls, p.tlsErr = &config.TLS{}, err
	default:
		return err
	}
	return nil
}

// discardMember deletes the data of a member that was removed from the cluster, if --discard-data is set.
func (p *proxyProcess) discardMember(ctx context.Context) error {
	dir, walDir := p.conf.DataDir, p.conf.WALDir
	mayDiscard := p.refusal != nil || p.isMember() && p.conf.DiscardData
	if !mayDiscard || p.follower != nil {
		return nil
	}
	sources := p.conf.Discovery(p.tls, p.logger)
	sources.DataDir, sources.BootstrapWait = "", -1
	id, err := promote.RemovedMember(ctx, dir, walDir, discover.NewFollower(sources))
	switch {
	case err != nil && p.refusal != nil && p.conf.DiscardData:
		return console.Fail(console.ExitRefused, fmt.Errorf("can't find out whether the member in %s was removed from the cluster: %w", dir, err),
			"check that --initial-cluster contains current members")
	case id == 0 || err != nil:
		return p.refusal
	case !p.conf.DiscardData:
		return console.Fail(console.ExitRefused, fmt.Errorf("member %s was removed from the cluster, but its data is still in %s", id, dir), discardHint)
	}
	if err := promote.DiscardMember(dir, walDir, id, p.promoter.Journal); err != nil {
		return fmt.Errorf("discard the data of member %s: %w", id, err)
	}
	p.logger.Info("deleted the data of a removed member", "member_id", id)
	p.promoter.Journal, p.refusal = nil, nil
	return nil
}

const discardHint = "to delete this data and run a proxy here, add --discard-data"

func (p *proxyProcess) prepareServer() error {
	p.server = &proxy.Server{
		Options:       p.conf.Options,
		ExplainMember: p.conf.Explain(config.Members, p.tls.Members),
		RunDir:        p.env.RunDirs[0], Version: readVersions().Etcdops, Logger: p.logger,
	}
	p.server.SetTLS(p.tls.Listener, p.tls.Members, p.tls.Peers)
	for _, use := range config.TLSUses {
		p.server.TLSLoaded(use, p.tlsErr)
	}
	if p.isMember() {
		p.server.ServeMetrics = p.follower != nil && !p.promoter.EtcdMetrics
		return nil // etcd notifies the service manager when it is ready
	}
	p.server.NotifySystemd = true
	p.server.BesideMember = p.promoter.Journal != nil
	return nil
}

// followMembers creates the follower, which gets the member list and the members' status.
func (p *proxyProcess) followMembers() error {
	sources := p.conf.Discovery(p.tls, p.logger)
	sources.Waiting = func(w *discover.WaitingError) { p.server.Waiting(w.Error()) }
	sources.UsesFallback = p.server.UsesFallback
	if journal := p.promoter.Journal; journal != nil {
		sources.ClusterFile, sources.Known = journal.ClusterFile(), journal.Member()
		sources.ClusterID = cmp.Or(sources.ClusterID, journal.Plan.ClusterID)
		if !p.isMember() {
			p.logger.Info("a promotion or demotion is in progress: see etcdops proxy status", "name", journal.Plan.Name)
		}
	}
	p.follower = discover.NewFollower(sources)
	p.server.Members = p.follower
	return nil
}

// prepareControl prepares the handlers for other etcdops commands: promote and members.
func (p *proxyProcess) prepareControl() error {
	p.promoter.Use(p.server, p.follower)
	p.server.Member = p.promoter.Member
	p.server.Control = promotionHandlers(p.promoter)
	p.server.Control["GET "+membersPath] = p.serveMembers
	return nil
}

// newLogger returns the configured logger. It also ignores SIGPIPE, so that the process keeps running if
// the reader of its log exits, such as an ssh session or systemd-journald.
func newLogger(w io.Writer, conf *config.Proxy) *slog.Logger {
	signal.Ignore(syscall.SIGPIPE)
	opts := &slog.HandlerOptions{Level: conf.LogLevel}
	if conf.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(w, opts))
	}
	return slog.New(slog.NewTextHandler(w, opts))
}
