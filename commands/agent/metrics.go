package agent

import (
	"cmp"
	"context"
	"crypto/tls"
	"maps"
	"net/url"
	"os"
	"slices"

	"golang.org/x/net/netutil"

	"etcdops/commands/config"
	"etcdops/commands/logs"
	"etcdops/discover/prose"
	"etcdops/promote"
	"etcdops/proxy"
	"etcdops/proxy/admin"
	"etcdops/proxy/ports"
)

// metricsConnections limits the connections to a metrics URL. More have to wait, so that they don't
// use the open files that clients need.
const metricsConnections = 32

// serveMetrics serves --listen-metrics-urls from the first start of a proxy on. In a process that starts
// as a member, etcd has these URLs until then.
func (a *agent) serveMetrics(besideEtcd bool) error {
	for _, u := range a.unopenedMetricsURLs() {
		l, err := ports.ListenTCP(a.ctx, u.Host, besideEtcd)
		if err != nil {
			return &ports.ListenError{URL: u.String(), Setting: "--listen-metrics-urls", Err: err}
		}
		l = netutil.LimitListener(l, metricsConnections) // below TLS, because net/http must see a *tls.Conn
		if u.Scheme == "https" {
			l = tls.NewListener(l, &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
				return proxy.WithALPN(a.tls.Load().Listener), nil
			}})
		}
		a.logger.Info("serving /livez, /readyz and /metrics", "url", u.String(), "address", l.Addr().String())
		a.metrics = append(a.metrics, admin.Serve(context.WithoutCancel(a.ctx), l, admin.NewHandler(a.handlers, a.promoter, a.logger), a.conf.IdleTimeout, a.logger))
	}
	return nil
}

// unopenedMetricsURLs returns the metrics URLs that aren't served yet. serveMetrics opens them in their order.
func (a *agent) unopenedMetricsURLs() []url.URL { return a.conf.ListenMetricsURLs[len(a.metrics):] }

func (a *agent) closeMetrics() {
	for _, stop := range a.metrics {
		stop()
	}
	a.metrics = nil
}

// Status implements admin.Reporter.
func (a *agent) Status() admin.Status {
	st, state := a.members.Status(), a.promoter.State()
	st.Version, st.DataDir, st.OpenTo = a.Version, a.conf.DataDir, a.conf.Access.OpenTo
	st.Rollback = a.follower.Rollback()
	st.PID, st.Started = os.Getpid(), a.started
	st.Phase, st.Mode, st.ListenClientURLs = string(state.Phase), "on", a.promoter.ClientURLs
	if state.Phase.IsMember() {
		st.Mode = "member " + state.Plan.Name
		st.OpenURLs = a.promoter.OpenURLs(state.Plan)
		st.Refuse(a.promoter.ForbiddenURLs(state.Plan), a.promoter.ForbiddenHint(state.Plan)+"; then restart the member")
	} else if a.conf.ReadOnly {
		st.Mode = "readonly"
	}
	if isWithoutEndpoint(&st) {
		st.NotReady = append([]prose.Text{"the proxy has stopped, and the new member doesn't serve yet"}, st.NotReady...)
	}
	if failure := a.failure.Load(); failure != nil {
		st.NotReady = append([]prose.Text{"the member " + failure.Describe()}, st.NotReady...)
	}
	if a.ctx.Err() != nil {
		st.NotReady = append([]prose.Text{"draining: the proxy is stopping"}, st.NotReady...)
	}
	return st
}

// isWithoutEndpoint reports whether a promotion has stopped the proxy, and etcd hasn't replaced it yet.
func isWithoutEndpoint(st *admin.Status) bool {
	phase := promote.Phase(st.Phase)
	return st.NoProxy && phase.IsChanging() && !phase.IsMember()
}

// Stats implements admin.Reporter.
func (a *agent) Stats() admin.Stats {
	st, presented := a.proxyStats()
	st.Refreshes = a.members.Refreshes()
	if queue, ok := a.Stderr.(*logs.Queue); ok {
		st.DroppedLogLines = queue.Dropped()
	}
	files := a.tls.Load()
	st.Certificates = []admin.Certificate{}
	for i, conf := range []*tls.Config{files.Listener, files.Members, files.Peers} {
		// The subject is a label of the metric, so it must be unique.
		sameSubject := func(a, b tls.Certificate) bool { return a.Leaf.Subject.String() == b.Leaf.Subject.String() }
		for _, c := range slices.CompactFunc(slices.Clone(cmp.Or(conf, &tls.Config{}).Certificates), sameSubject) {
			use := []string{config.Listener, config.Members, config.Peers}[i]
			st.Certificates = append(st.Certificates, admin.Certificate{Use: use, Subject: c.Leaf.Subject.String(), NotAfter: c.Leaf.NotAfter})
		}
	}
	st.Certificates = append(st.Certificates, presented...)
	etcdTLS := a.promoter.EtcdTLS()
	st.CertificateFiles = a.certificateFiles(presented)
	st.ChangedCAFiles, st.UnusableCAFiles = etcdTLS.ChangedCAs, etcdTLS.UnusableCAs
	st.RefusesClients, st.TLSWarnings = etcdTLS.RefusesClients, etcdTLS.Warnings
	st.TLSLoads = slices.SortedFunc(maps.Values(files.loads), func(a, b admin.TLSLoad) int { return cmp.Compare(a.Use, b.Use) })
	return st
}

// proxyStats returns the proxy's counters, and the certificates that members have presented to it. While no
// proxy is running, the counters are the last one's.
func (a *agent) proxyStats() (admin.Stats, []admin.Certificate) {
	if s := a.server.Load(); s != nil {
		return s.Stats(), s.Certificates()
	}
	return *cmp.Or(a.counted.Load(), &admin.Stats{Failures: &admin.Failures{}}), nil
}
