package agent

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"time"

	"etcdops/commands/config"
	"etcdops/discover/member"
	"etcdops/promote"
	"etcdops/proxy"
	"etcdops/proxy/admin"
	"etcdops/proxy/policy"
	"etcdops/proxy/ports"
)

// firstRefresh is how long a proxy that starts beside etcd waits for the member list.
const firstRefresh = 5 * time.Second

// StartProxy implements promote.Agent.
func (a *agent) StartProxy() error {
	if a.server.Load() != nil {
		return nil
	}
	err := inOrder(a.loadTLS, a.listen, a.serve)
	if err != nil {
		a.logger.Error("the proxy can't start", "error", err)
		a.StopProxy(a.ctx)
	}
	return err
}

// listenOptions returns the options of the proxy, with all its URLs.
func (a *agent) listenOptions() proxy.Options {
	options := a.conf.Options
	options.ListenClientURLs = a.conf.ClientURLs()
	return options
}

// listen opens the client URLs and the metrics URLs. After an error, call StopProxy.
func (a *agent) listen() error {
	if err := a.refuseOwnEndpoints(); err != nil {
		return err
	}
	besideEtcd, options := a.promoter.Phase() != promote.PhaseProxy, a.listenOptions().Options
	options.Kept = a.Kept
	skip := func(isSkipped func(url.URL) bool) bool {
		before := len(options.ListenClientURLs)
		options.ListenClientURLs = a.withoutHTTPURLs(options.ListenClientURLs, isSkipped)
		if !besideEtcd && len(options.ListenClientURLs) < before { // the control socket isn't open yet, so nobody else reads them
			a.promoter.ClientURLs = urlStrings(options.ListenClientURLs)
		}
		return len(options.ListenClientURLs) < before
	}
	skip(func(u url.URL) bool { return member.IsSecure(&u) && a.tls.Load().Listener == nil }) // loadTLS has logged why
	for {
		err := a.bind(options, besideEtcd)
		failed, ok := errors.AsType[*ports.ListenError](err)
		if !ok || !skip(func(u url.URL) bool { return isCause(u, failed) }) {
			return err
		}
		a.logger.Warn("not listening on a URL of this setting", "setting", a.conf.Where(&a.conf.ListenClientHTTPURLs), "error", err, "hint", "use a free port on this machine, or remove the setting")
		if a.ports != nil {
			a.ports.Close()
		}
	}
}

// refuseOwnEndpoints returns an error if all --endpoints lead to this proxy. If only some do, as on a machine that was
// a member, the proxy asks the others.
func (a *agent) refuseOwnEndpoints() error {
	endpoints, isOwn := a.conf.Sources.Endpoints, policy.IsOwnURL(a.ctx, a.conf.ListenClientURLs)
	if len(endpoints) > 0 && !slices.ContainsFunc(endpoints, func(u string) bool { return !isOwn(u) }) {
		return a.conf.Bad(&a.conf.Sources.Endpoints, "use the members' client URLs; if a member is listening there, set other --listen-client-urls for the proxy",
			"%s is this proxy itself", endpoints[0])
	}
	return nil
}

// withoutHTTPURLs returns urls without those that match and are only in --listen-client-http-urls. The
// proxy starts without such URLs, because 0.1.0 and 0.2.0 ignored that flag.
func (a *agent) withoutHTTPURLs(urls []url.URL, matches func(url.URL) bool) []url.URL {
	return slices.DeleteFunc(slices.Clone(urls), func(u url.URL) bool { return !slices.Contains(a.conf.ListenClientURLs, u) && matches(u) })
}

// isCause reports whether a client URL is the one that failed, or has taken the port of a metrics URL.
func isCause(u url.URL, failed *ports.ListenError) bool {
	if failed.Setting == "--listen-metrics-urls" {
		return errors.Is(failed, syscall.EADDRINUSE) && strings.HasSuffix(failed.URL, ":"+u.Port())
	}
	return failed.URL == u.String()
}

func urlStrings(urls []url.URL) (texts []string) {
	for _, u := range urls {
		texts = append(texts, u.String())
	}
	return texts
}

// serve starts a proxy on the open ports. Beside etcd, it then takes all new connections.
func (a *agent) serve() error {
	s := &proxy.Server{Options: a.listenOptions(), Ports: a.ports, Members: a.members, Logger: a.logger}
	s.ListenClientURLs = a.withoutHTTPURLs(s.ListenClientURLs, func(u url.URL) bool { // a member may be listening there
		return !slices.ContainsFunc(a.ports.Listeners, func(l *ports.Listener) bool { return l.URL == u.String() })
	})
	state := a.promoter.State()
	if state.Phase == promote.PhaseMember || state.Phase.IsDemotion() {
		s.Leaving = state.MemberID
	}
	a.acceptSoon()
	a.loading.Lock() // the server must not miss a reload
	files := a.tls.Load()
	s.ExplainMember = a.conf.Explain(config.Members, files.Members)
	s.SetTLS(files.Listener, files.Members)
	err := s.Start(a.kill)
	if err == nil {
		a.server.Store(s)
	}
	a.loading.Unlock()
	if err != nil || state.Phase == promote.PhaseProxy {
		return err
	}
	a.logger.Info("a promotion or demotion is in progress: see etcdops proxy status", "name", state.Plan.Name)
	first, cancel := context.WithTimeout(a.ctx, firstRefresh)
	defer cancel()
	a.members.Refresh(first) // etcd may be serving clients, so find the other members before taking its place
	if err := a.ports.Hold(a.ctx); err != nil {
		a.logger.Warn("new connections may not reach this proxy yet", "error", err)
	}
	return nil
}

// StopProxy implements promote.Agent.
func (a *agent) StopProxy(ctx context.Context) (failed int) {
	if s := a.server.Load(); s != nil {
		store := a.keepPorts()
		failed = s.Stop(ctx)
		store()
		switch {
		case a.ctx.Err() != nil:
			a.logger.Info("stopped")
		case a.promoter.Phase().IsMember():
			a.notify("STATUS=etcd serves the clients")
			a.logger.Info("the proxy has stopped, and etcd serves the clients")
		default:
			a.notify("STATUS=the proxy has left its ports to etcd")
			a.logger.Info("the proxy has left its ports to etcd")
		}
		last := s.Stats()
		last.MemberConnections = []admin.ConnectionCount{}
		a.counted.Store(&last)
		a.server.Store(nil)
	} else if a.ports != nil {
		a.ports.Close()
	}
	if a.promoter.EtcdServesMetrics() { // a demotion was undone
		a.closeMetrics()
	}
	return failed
}

type runningProxy struct {
	*proxy.Server
	*ports.Group
}

// Proxy implements promote.Agent.
func (a *agent) Proxy() promote.Proxy {
	if s := a.server.Load(); s != nil {
		return runningProxy{s, s.Ports}
	}
	return nil
}

// RefreshSoon implements promote.Agent.
func (a *agent) RefreshSoon() { a.members.RefreshSoon() }
