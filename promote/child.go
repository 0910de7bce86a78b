package promote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"etcdops/discover/clock"
	"etcdops/discover/datadir"
	"etcdops/discover/remote"
	"etcdops/promote/cluster"
	"etcdops/promote/etcd"
)

const (
	restartPause = time.Second // the pause before etcd is restarted, or another step is retried
	lockInterval = 200 * time.Millisecond
	// clusterReady is how long a cluster may take until it accepts the new member. A new cluster usually
	// decides on its version within 5 seconds (monitorVersionInterval in server/etcdserver/server.go).
	clusterReady = 20 * time.Second
	// stopGrace is how long a member may take to stop. A leader first transfers its leadership,
	// which takes up to 7 s.
	stopGrace = time.Minute
	// startTimeout is how long a starting member may wait for a quorum.
	startTimeout = 365 * 24 * time.Hour
)

// child is an etcd that was started.
type child struct {
	cluster.Learner
	tls tlsSetup
}

// startEtcd starts etcd. During a promotion, etcd shares its client URLs with the proxy, and later with the
// proxy of a demotion. So we connect to it on a private socket. etcd 3.4 has neither shared ports nor that socket.
func (p *Promoter) startEtcd(ctx context.Context) error {
	p.endDrain()
	plan := &p.journal.Plan
	if err := p.waitForLock(ctx); err != nil {
		return err
	}
	if err := p.adopt(); err != nil {
		return err
	}

	if p.socket == "" {
		p.socket = p.privateSocket()
		if len(p.socket) > datadir.MaxSocketPath || strings.ContainsAny(p.socket, ",#?%") { // etcd reads it from a list of URLs
			dir, err := datadir.Temp("etcdops-")
			if err != nil {
				return err
			}
			p.socket = filepath.Join(dir, "member.sock")
		}
	}

	// The operator's flags remain flags, because etcd only warns about a misspelled variable.
	flags := etcd.WithoutFlag(plan.EtcdFlags, httpURLsFlag)
	p.log = etcd.LogOf(p.MemberSettings(plan))
	overrides := p.copyCAs(p.MemberSettings(plan))
	loaded := p.tlsSetup() // before etcd reads the files, so that no change is missed
	loaded.gateway = p.prepareGateway(loaded)
	maps.Copy(overrides, loaded.gateway.overrides)
	maps.Copy(overrides, p.log.Overrides())
	for name := range overrides {
		flags = etcd.WithoutFlag(flags, name)
	}
	cmd := plan.Program().Command(flags...)
	cmd.Env = append(etcd.Environment(p.Environ), etcd.WithoutVariables(p.Variables(plan, p.journal.InitialCluster).Set, flags)...)
	if p.etcdMetrics = p.Phase().IsMember() && !p.agentMetrics; p.etcdMetrics {
		cmd.Env = append(cmd.Env, "NOTIFY_SOCKET="+os.Getenv("NOTIFY_SOCKET"))
	} else { // the proxy still uses these ports
		cmd.Env = slices.DeleteFunc(cmd.Env, func(one string) bool { return strings.HasPrefix(one, "ETCD_LISTEN_METRICS_URLS=") })
	}

	// If a variable is repeated, the last value is used.
	urls := p.etcdURLs()
	if urls[0] == p.socketFor34() { // etcd 3.4 can only listen on a socket in its working directory
		cmd.Dir, urls = filepath.Dir(p.socket), []string{"unix://" + filepath.Base(urls[0])}
	}
	cmd.Env = append(cmd.Env, "ETCD_LISTEN_CLIENT_URLS="+strings.Join(urls, ","))
	if plan.Binary.SharesPorts() {
		cmd.Env = append(cmd.Env, "ETCD_SOCKET_REUSE_PORT=true")
	}
	if urls := p.HTTPURLs(plan); len(urls) > 0 {
		cmd.Env = append(cmd.Env, etcd.Variable(httpURLsFlag)+"="+strings.Join(p.listenAt(p.httpSocket(), urls), ","))
	}
	for name, value := range overrides {
		cmd.Env = append(cmd.Env, etcd.Variable(name)+"="+value)
	}

	process, err := p.log.Start(cmd, p.Log)
	if err != nil {
		return err
	}
	p.locked(func() { p.etcd = process })
	p.child.Store(&child{*p.learner(process), loaded})
	go func() {
		<-process.Done()
		p.endIfEtcdExited()
	}()
	return nil
}

// learner returns the URLs and the dialer with which to reach an etcd process of this member.
func (p *Promoter) learner(process *etcd.Process) *cluster.Learner {
	plan := &p.journal.Plan
	socketURL := func(path string) string { return (&url.URL{Scheme: "unix", Path: path}).String() }
	l := &cluster.Learner{
		ID: p.journal.MemberID, Process: process, DataDir: p.DataDir, WALDir: plan.WALDir,
		GRPCURL: socketURL(p.socket), HTTPURL: socketURL(p.httpSocket()),
		Dialer: remote.Dialer{Host: p.allowedHost(), TLS: cluster.LocalTLS(p.Follower.Dialer().TLS)},
	}
	if !plan.Binary.SharesPorts() {
		l.GRPCURL = preferPlain(p.etcdURLs())
		l.HTTPURL = cmp.Or(preferPlain(p.listenAt("", p.HTTPURLs(plan))), l.GRPCURL)
	}
	return l
}

// preferPlain returns the first URL that needs no certificate, or else the first one, or "".
func preferPlain(urls []string) string {
	if i := slices.IndexFunc(urls, func(raw string) bool { return Scheme(raw) == "http" }); i >= 0 {
		return urls[i]
	}
	return cmp.Or(urls...)
}

// get sends an HTTP request to the child with the current client certificate, which may have been renewed since its start.
func (p *Promoter) get(ctx context.Context, c *child, path, query string) (remote.Response, error) {
	l := c.Learner
	l.Dialer.TLS = cluster.LocalTLS(p.Follower.Dialer().TLS)
	return l.Get(ctx, path, query)
}

// healthTimeout is longer than etcd waits for a quorum by default, so that etcd's own error arrives.
const healthTimeout = 15 * time.Second

// AskHealth passes a user's request for /health on to etcd. Our own checks use cluster.Learner.Read.
func (p *Promoter) AskHealth(ctx context.Context, query string) (remote.Response, error) {
	child := p.child.Load()
	if child == nil {
		return remote.Response{}, errors.New("it hasn't started")
	}
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	return p.get(ctx, child, "/health", query)
}

// EtcdAnswers reports whether the etcd that p has started answers. The member's advertised URLs can't show that, because
// on a cloned machine they lead to the original. Any response counts, even one that refuses our certificate.
func (p *Promoter) EtcdAnswers(ctx context.Context) bool {
	child := p.child.Load()
	if child == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, remote.StepTimeout)
	defer cancel()
	answer, _ := p.get(ctx, child, "/", "") // needs neither a quorum nor the database
	return (answer.Status != 0 || answer.Certificate != nil) && child.Process.IsRunning()
}

// metricsTimeout is half of Prometheus' default for a scrape, so that our own metrics arrive if etcd is frozen.
const metricsTimeout = 5 * time.Second

// AskMetrics returns etcd's /metrics, or nil if it doesn't answer. hasEtcd is false if no etcd is running, or
// if a new member has never answered: it is then still waiting for the cluster's data, and no client depends on it.
func (p *Promoter) AskMetrics(ctx context.Context) (page []byte, hasEtcd bool) {
	child, phase := p.child.Load(), p.Phase()
	isNew := !phase.IsMember() && !phase.IsDemotion()
	if child == nil || !child.Process.IsRunning() || (isNew && !child.Process.HasAnswered.Load()) {
		return nil, false
	}

	ctx, cancel := context.WithTimeout(ctx, metricsTimeout)
	defer cancel()
	if answer, err := p.get(ctx, child, "/metrics", ""); err == nil && answer.Status == http.StatusOK {
		page = answer.Body
	}
	return page, true
}

// EtcdServesMetrics reports whether etcd listens on --listen-metrics-urls, because it was started without
// a proxy. Only the methods of the Agent may call it.
func (p *Promoter) EtcdServesMetrics() bool { return p.etcdMetrics }

// stopEtcd stops the etcd of a removed member, and deletes its sockets.
func (p *Promoter) stopEtcd(ctx context.Context, grace time.Duration) error {
	if p.etcd != nil {
		if err := p.etcd.StopRemoved(ctx, grace); err != nil {
			return err
		}
		p.locked(func() { p.etcd = nil })
	}
	if err := p.waitForLock(ctx); err != nil {
		return err
	}
	return p.deleteSockets()
}

func (p *Promoter) killEtcd() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.etcd != nil {
		_ = p.etcd.Kill()
	}
}

// etcdURLs returns the URLs at which etcd listens for gRPC clients. There is at least one.
func (p *Promoter) etcdURLs() []string {
	if urls := p.listenAt(p.socket, p.GRPCURLs(&p.journal.Plan)); len(urls) > 0 {
		return urls
	}
	return []string{p.socketFor34()}
}

// socketFor34 returns the private socket of an etcd 3.4 whose client URLs are all closed. Without any URL, it would open
// http://localhost:2379. It only takes a name in the form HOST:PORT.
func (p *Promoter) socketFor34() string { return "unix://" + p.socket + ":0" }

// listenAt returns the URLs of a private socket and of the client URLs that aren't closed. etcd can't share a unix socket
// with the proxy, so etcd gets another path.
func (p *Promoter) listenAt(private string, clientURLs []string) []string {
	clientURLs = without(clientURLs, p.closedURLs(&p.journal.Plan))
	if !p.journal.Plan.Binary.SharesPorts() { // etcd 3.4 needs no private socket, and can't listen on a path
		return clientURLs
	}
	urls := []string{"unix://" + private}
	for _, raw := range clientURLs {
		if strings.HasPrefix(raw, "unix") {
			raw += datadir.EtcdSuffix
		}
		urls = append(urls, raw)
	}
	return urls
}

const httpSocketName = "http.sock"

// httpSocket returns the private socket at which etcd serves HTTP.
func (p *Promoter) httpSocket() string {
	if len(p.HTTPURLs(&p.journal.Plan)) == 0 {
		return p.socket
	}
	return filepath.Join(filepath.Dir(p.socket), httpSocketName)
}

// waitForLock waits until no etcd process uses the data directory. After a crash of etcdops, the old
// etcd needs some seconds to stop. When it stops, it would delete the unix sockets of a new etcd.
func (p *Promoter) waitForLock(ctx context.Context) error {
	if outside := p.Outside(); outside != nil { // that etcd isn't stopping
		return outside
	}
	for began := time.Now(); ; {
		switch err := p.journal.tryLock(); {
		case !errors.Is(err, datadir.ErrLocked):
			return err
		case time.Since(began) > stopGrace:
			return fmt.Errorf("another process is using %s", p.journal.data.Path(etcd.MemberDir))
		}
		if err := clock.Sleep(ctx, lockInterval); err != nil {
			return err
		}
	}
}

// allowedHost returns the first host in --host-whitelist, or "" without that flag. etcd refuses HTTP
// requests to other hosts, even on a unix socket (ServeHTTP in server/embed/serve.go).
func (p *Promoter) allowedHost() string {
	host, _, _ := strings.Cut(p.MemberSettings(&p.journal.Plan)[hostWhitelistFlag], ",")
	return host
}

// privateSocket returns the path of the unix socket on which we connect to etcd. etcd may be
// unable to use it: see startEtcd.
func (p *Promoter) privateSocket() string {
	return filepath.Join(p.DataDir, datadir.StateDir, "member.sock")
}

// socketPaths returns the paths of the unix:// client URLs that aren't closed.
func (p *Promoter) socketPaths() (paths []string) {
	for _, raw := range without(p.ClientURLs, p.closedURLs(&p.journal.Plan)) {
		if scheme, path, _ := strings.Cut(raw, "://"); strings.HasPrefix(scheme, "unix") {
			paths = append(paths, path)
		}
	}
	return paths
}

// deleteSockets deletes etcd's unix sockets, except the links at the proxy's paths. etcd must not be running.
func (p *Promoter) deleteSockets() error {
	failed := errors.Join(datadir.Delete(p.privateSocket()), datadir.Delete(filepath.Join(p.DataDir, datadir.StateDir, httpSocketName)))
	if p.socket != "" && p.socket != p.privateSocket() {
		failed = errors.Join(failed, datadir.DeleteDir(filepath.Dir(p.socket)))
	}
	p.socket = ""
	for _, path := range p.socketPaths() {
		failed = errors.Join(failed, datadir.Delete(path+datadir.EtcdSuffix))
	}
	return failed
}

// startMember starts etcd without a proxy. etcd gets the current settings of this process, so an
// operator can change them.
func (p *Promoter) startMember(ctx context.Context) error {
	plan := &p.journal.Plan
	if err := p.findData(); err != nil {
		return err
	}
	if err := p.deleteSockets(); err != nil {
		return err
	}
	// etcd isn't ready until the cluster has a quorum, which may take a long time if other members are
	// down. The service manager must not stop this member in the meantime.
	_, _ = daemon.SdNotify(false, fmt.Sprintf("STATUS=member %s is starting, which needs a quorum\nEXTEND_TIMEOUT_USEC=%d", plan.Name, startTimeout.Microseconds()))
	if err := p.startEtcd(ctx); err != nil {
		return err
	}
	go p.linkSockets(ctx, p.etcd, p.socketPaths())
	return nil
}

// findData returns an error unless the member's log exists.
func (p *Promoter) findData() error {
	plan := &p.journal.Plan
	err := etcd.FindLog(p.DataDir, plan.WALDir)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s is a member, but %w in %s", plan.Name, ErrLostData, cmp.Or(plan.WALDir, p.DataDir))
	}
	return err
}

// linkSockets makes etcd's unix sockets available at the proxy's paths, as soon as etcd has created them.
func (p *Promoter) linkSockets(ctx context.Context, process *etcd.Process, paths []string) {
	for _, path := range paths {
		_ = process.Poll(ctx, func(context.Context) (done bool, err error) {
			err = datadir.LinkEtcdSocket(path, p.SocketAccess)
			return err == nil, err
		})
	}
}
