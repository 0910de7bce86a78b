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

// The agent starts its proxy in two steps: listen opens the ports, and serve accepts connections on them. During a
// promotion or demotion, the proxy runs "beside etcd": both processes may listen on the same ports.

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

// listenOptions returns the options of the proxy, with the URLs of --listen-client-http-urls added to its client URLs.
func (a *agent) listenOptions() proxy.Options {
	options := a.conf.Options
	options.ListenClientURLs = a.conf.ClientURLs()
	return options
}

// listen opens the client URLs and the metrics URLs. A URL that is only in --listen-client-http-urls is optional: if it
// can't be opened, the proxy starts without it. After an error, call StopProxy.
func (a *agent) listen() error {
	if err := a.refuseOwnEndpoints(); err != nil {
		return err
	}

	besideEtcd, options := a.promoter.Phase() != promote.PhaseProxy, a.listenOptions().Options
	options.Kept = a.Kept

	// skip removes the optional URLs that match, and reports whether there were any.
	skip := func(isSkipped func(url.URL) bool) bool {
		before := len(options.ListenClientURLs)
		options.ListenClientURLs = a.withoutHTTPURLs(options.ListenClientURLs, isSkipped)
		// The promoter must not keep a URL that the proxy doesn't serve. The control socket isn't open yet, so nobody
		// else reads this field.
		if !besideEtcd && len(options.ListenClientURLs) < before {
			a.promoter.ClientURLs = urlStrings(options.ListenClientURLs)
		}
		return len(options.ListenClientURLs) < before
	}

	// An https URL needs the listener's TLS files. If they aren't loaded, loadTLS has logged why.
	skip(func(u url.URL) bool { return member.IsSecure(&u) && a.tls.Load().Listener == nil })

	// Each attempt that fails because of an optional URL is repeated without that URL.
	for {
		err := a.bind(options, besideEtcd)
		failed, ok := errors.AsType[*ports.ListenError](err)
		if !ok {
			return err // nil if all URLs are open
		}
		wasOptional := skip(func(u url.URL) bool { return isCause(u, failed) })
		if !wasOptional {
			return err
		}

		a.logger.Warn("not listening on a URL of this setting", "setting", a.conf.Where(&a.conf.ListenClientHTTPURLs), "error", err, "hint", "use a free port on this machine, or remove the setting")
		if a.ports != nil {
			a.ports.Close()
		}
	}
}

// refuseOwnEndpoints returns an error if all --endpoints lead to this proxy. If only some do, as on a machine that was
// a member, the proxy asks the other endpoints.
func (a *agent) refuseOwnEndpoints() error {
	endpoints, isOwn := a.conf.Sources.Endpoints, policy.IsOwnURL(a.ctx, a.conf.ListenClientURLs)
	if len(endpoints) > 0 && !slices.ContainsFunc(endpoints, func(u string) bool { return !isOwn(u) }) {
		return a.conf.Bad(&a.conf.Sources.Endpoints, "use the members' client URLs; if a member is listening there, set other --listen-client-urls for the proxy",
			"%s is this proxy itself", endpoints[0])
	}
	return nil
}

// withoutHTTPURLs returns urls without the optional URLs that match. A URL is optional if it is only in
// --listen-client-http-urls: 0.1.0 and 0.2.0 ignored that flag, so it must not keep the proxy from starting.
func (a *agent) withoutHTTPURLs(urls []url.URL, matches func(url.URL) bool) []url.URL {
	return slices.DeleteFunc(slices.Clone(urls), func(u url.URL) bool { return !slices.Contains(a.conf.ListenClientURLs, u) && matches(u) })
}

// isCause reports whether the client URL u has caused the error: either u couldn't be opened, or it has taken the port
// of a metrics URL.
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

// serve starts a proxy on the ports that listen has opened. Beside etcd, it then makes all new connections reach the
// proxy.
func (a *agent) serve() error {
	s := &proxy.Server{Options: a.listenOptions(), Ports: a.ports, Members: a.members, Marks: a.follower, Gateway: a.promoter, Logger: a.logger}
	// Leave out the optional URLs that listen has skipped, because a member may be listening there.
	s.ListenClientURLs = a.withoutHTTPURLs(s.ListenClientURLs, func(u url.URL) bool {
		return !slices.Contains(a.ports.URLs(), u.String())
	})

	state := a.promoter.State()
	if state.Phase == promote.PhaseMember || state.Phase.IsDemotion() {
		s.Leaving = state.MemberID
	}

	a.acceptSoon()
	a.loading.Lock() // until the server is stored, a reload of the TLS files would miss it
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

	// The proxy runs beside etcd, which may be serving clients. So find the other members before taking its place.
	a.logger.Info("a promotion or demotion is in progress: see etcdops proxy status", "name", state.Plan.Name)
	first, cancel := context.WithTimeout(a.ctx, firstRefresh)
	defer cancel()
	a.members.Refresh(first)
	if err := a.ports.Hold(a.ctx); err != nil {
		a.logger.Warn("new connections may not reach this proxy yet", "error", err)
	}
	return nil
}

// StopProxy implements promote.Agent.
func (a *agent) StopProxy(ctx context.Context) (failed int) {
	if s := a.server.Load(); s != nil {
		store := a.keepPorts() // across a restart of the service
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

		// The counters outlive the proxy, for the agent's status and metrics. Its connections don't.
		last := s.Stats()
		last.MemberConnections = []admin.ConnectionCount{}
		a.counted.Store(&last)
		a.server.Store(nil)
	} else if a.ports != nil { // listen has opened the ports, but no proxy has started
		a.ports.Close()
	}

	if a.promoter.EtcdServesMetrics() { // a demotion was undone, so etcd has the metrics URLs again
		a.closeMetrics()
	}
	return failed
}

// runningProxy combines a server and its ports into a promote.Proxy.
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
