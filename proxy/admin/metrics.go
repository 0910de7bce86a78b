package admin

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/quote"
)

type collector struct{ Reporter }

// Describe implements prometheus.Collector. It sends nothing: Collect describes each metric.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector. To add a metric, add it here and to docs/reference/metrics.md.
//
// Counters have a series for each fixed label value from the start, except for requests_total and the latency
// histograms. The series of a member end when it is removed.
func (c collector) Collect(to chan<- prometheus.Metric) {
	status, stats := c.Status(), c.Stats()
	gauge, counter := samples{to, prometheus.GaugeValue}, samples{to, prometheus.CounterValue}

	gauge.add("build_info", "The version of the proxy; always 1.", 1, "version", status.Version, "go_version", runtime.Version())
	gauge.add("ready", "1 if /readyz succeeds, else 0.", oneIf(len(status.NotReady) == 0))
	if !status.NoProxy && status.Health.Answering > 0 {
		gauge.add("has_quorum", "0 if members answer, but each was found unable to serve writes, else 1.", oneIf(status.Health.Healthy > 0))
	}
	gauge.add("writes_fail", "1 if there is a quorum, but the cluster has an alarm or a test write has failed, else 0.", oneIf(c.WritesFail(&status, &stats)))
	counter.add("dropped_log_lines_total", "Log lines that were dropped because the log wasn't read fast enough.", float64(stats.DroppedLogLines))

	for _, r := range stats.Requests {
		counter.add("requests_total", "Finished requests, by API, call or HTTP method, result, and the member that answered; member=none means that the proxy itself answered.",
			float64(r.Count), "api", r.API, "method", r.Method, "result", r.Result, "member", r.Member)
	}
	counter.add("failed_requests_total", "Requests without a complete response from a member.", float64(stats.Failed))
	failures := cmp.Or(stats.Failures, &Failures{})
	counter.addAll("client_failures_total", "Requests that failed for their clients, by kind.", "kind",
		[]Count{{"error", failures.Errors}, {"timeout", failures.Timeouts}, {"lost", failures.Lost}})
	counter.addAll("retries_total", "Requests that were sent again, by cause.", "cause", stats.Retries)
	held := cmp.Or(stats.Held, &HeldWrites{})
	counter.addAll("held_writes_total", "Writes that have waited in the proxy for a leader, by whether they were then sent.", "result",
		[]Count{{"sent", held.Sent}, {"not_sent", held.NotSent}})
	counter.add("held_writes_seconds_total", "Sum of the times that writes have waited in the proxy for a leader.", held.Seconds)
	counter.addAll("refusals_total", "Requests and connections that the proxy refused, by reason.", "reason", stats.Refusals)
	gauge.addAll("open_requests", "Open requests, by kind.", "kind", stats.Open)
	for _, l := range stats.MemberLatency {
		to <- histogram("member_latency_seconds", "Time from when a member has a whole read or write until its response begins.", l)
	}

	gauge.addAll("client_connections", "Client connections, by protocol; protocol=none means that the client has sent nothing yet.", "protocol", stats.Connections)
	gauge.add("client_connections_limit", "Maximum number of client connections.", float64(stats.ConnectionLimit))
	for _, m := range stats.MemberConnections {
		gauge.add("member_connections", "Connections to a member, by protocol.", float64(m.Count), "member", m.Member, "protocol", m.Protocol)
	}
	const clientBytes, memberBytes = "Bytes received from clients, or sent to them.", "Bytes received from a member, or sent to it."
	counter.add("client_bytes_total", clientBytes, float64(stats.Bytes.Received), "direction", "received")
	counter.add("client_bytes_total", clientBytes, float64(stats.Bytes.Sent), "direction", "sent")
	for _, b := range stats.MemberBytes {
		counter.add("member_bytes_total", memberBytes, float64(b.Received), "member", b.Member, "direction", "received")
		counter.add("member_bytes_total", memberBytes, float64(b.Sent), "member", b.Member, "direction", "sent")
	}

	members, used, unused := map[string]bool{}, 0, map[string]int{}
	seen := map[[2]string]bool{} // if two members have the same name and URL, there is only one sample
	for _, e := range status.Endpoints {
		if !e.Fallback {
			members[e.MemberID.String()] = true
		}
		name := cmp.Or(e.MemberName, e.MemberID.String())
		key := [2]string{name, e.URL}
		switch {
		case e.URL == "" || seen[key]: // the member has no URL yet, or this one is already counted
		case e.Reason == "":
			used++
			if !status.NoProxy {
				gauge.add("endpoint_up", "1 if a client URL gets new requests, 0 if its member can't serve.", oneIf(e.Used), "member", name, "url", e.URL)
			}
		default:
			unused[e.Reason]++
		}
		seen[key] = true
	}
	gauge.add("members", "Members on the member list.", float64(len(members)))
	gauge.add("endpoints", "Client URLs that can get requests.", float64(used))
	for _, reason := range Unused {
		gauge.add("unused_endpoints", "Client URLs that never get requests, by reason.", float64(unused[reason]), "reason", reason)
	}

	if status.ListAt != nil {
		gauge.add("member_list_age_seconds", "Age of the member list.", time.Since(*status.ListAt).Seconds())
		gauge.add("cluster_info", "The cluster that the proxy follows; always 1.", 1, "cluster_id", status.ClusterID.String())
	}
	counter.addAll("refreshes_total", "Member list refreshes, by result.", "result", stats.Refreshes)
	gauge.add("wrong_cluster", "1 if no request is served because another cluster answers, else 0.", oneIf(status.WrongCluster != 0))

	for _, c := range stats.Certificates {
		labels := []string{"use", c.Use, "subject", c.Subject}
		if c.Member != "" {
			labels = append(labels, "member", c.Member)
		}
		gauge.add("certificate_expiry_timestamp_seconds", "When a certificate of the proxy or of a member expires, as Unix time.", float64(c.NotAfter.Unix()), labels...)
	}
	for _, c := range stats.CertificateFiles {
		labels := []string{"use", c.Use, "file", strings.ToValidUTF8(c.File, "?"), "subject", c.Subject}
		gauge.add("certificate_file_expiry_timestamp_seconds", "When a certificate or a CA in use in this machine's files expires, as Unix time.", float64(c.NotAfter.Unix()), labels...)
		gauge.add("certificate_file_warning_timestamp_seconds", "When warnings about its end begin, as Unix time.", float64(c.WarnAt.Unix()), labels...)
	}
	for _, l := range stats.TLSLoads {
		gauge.add("tls_last_reload_successful", "1 if the last load of the TLS files succeeded, else 0.", oneIf(l.Error == ""), "use", l.Use)
		gauge.add("tls_last_reload_success_timestamp_seconds", "When the TLS files were last loaded successfully, as Unix time.", float64(l.At.Unix()), "use", l.Use)
	}
}

type samples struct {
	to   chan<- prometheus.Metric
	kind prometheus.ValueType
}

// add adds one sample. labels are alternating names and values. If a value isn't valid UTF-8, the
// scrape reports an error.
func (s samples) add(name, help string, value float64, labels ...string) {
	var names, values []string
	for i := 0; i < len(labels); i += 2 {
		names, values = append(names, labels[i]), append(values, labels[i+1])
	}
	desc := prometheus.NewDesc("etcdops_proxy_"+name, help, names, nil)
	sample, err := prometheus.NewConstMetric(desc, s.kind, value, values...)
	if err != nil {
		sample = prometheus.NewInvalidMetric(desc, err)
	}
	s.to <- sample
}

func (s samples) addAll(name, help, label string, counts []Count) {
	for _, c := range counts {
		s.add(name, help, float64(c.Count), label, c.Reason)
	}
}

func histogram(name, help string, l Latency) prometheus.Metric {
	buckets := make(map[float64]uint64, len(l.Buckets))
	for _, b := range l.Buckets {
		buckets[b.UpTo] = uint64(b.Count)
	}
	desc := prometheus.NewDesc("etcdops_proxy_"+name, help, []string{"member", "kind"}, nil)
	sample, err := prometheus.NewConstHistogram(desc, uint64(l.Count), l.Sum, buckets, l.Member, l.Kind)
	if err != nil {
		return prometheus.NewInvalidMetric(desc, err)
	}
	return sample
}

func oneIf(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}

// Reporter is the agent.
type Reporter interface {
	Status() Status
	Stats() Stats
	Health(context.Context, HealthQuery) Health
	// WritesFail reports whether writes fail although there is a quorum.
	WritesFail(*Status, *Stats) bool
}

// NewHandler returns the handler of /livez, /readyz, /health and /metrics.
func NewHandler(p Reporter, etcd Etcd, logger *slog.Logger) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collector{p}, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", withEtcd(etcd, promhttp.HandlerFor(registry, promhttp.HandlerOpts{
		ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelWarn), ErrorHandling: promhttp.ContinueOnError,
	})))
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { answerProbe(w, "ok", nil) })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		status, ok := p.Status(), "ok"
		if !status.NoProxy && status.Health.Healthy == 0 { // 503 would take all proxies out of service at once
			ok = "no quorum: writes fail"
		}
		answerProbe(w, ok, status.NotReady)
		if status.RefusedHint != "" {
			_, _ = fmt.Fprintln(w, "hint: "+quote.Text(status.RefusedHint.String()))
		}
	})
	mux.Handle("GET /health", serveHealth(p))
	return mux
}

func answerProbe(w http.ResponseWriter, ok string, problems []prose.Text) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	if len(problems) == 0 {
		_, _ = fmt.Fprintln(w, ok)
		return
	}
	w.WriteHeader(http.StatusServiceUnavailable)
	for _, problem := range problems {
		_, _ = fmt.Fprintln(w, "not ready: "+quote.Text(problem.String()))
	}
}

// Serve serves HTTP on a listener until stop is called. An idle limit of 0 means none. It logs failed TLS
// handshakes at debug level, not to standard error.
func Serve(ctx context.Context, l net.Listener, handler http.Handler, idle time.Duration, logger *slog.Logger) (stop func()) {
	server := &http.Server{
		Handler: handler, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: idle, MaxHeaderBytes: 64 << 10,
		BaseContext: func(net.Listener) context.Context { return ctx }, ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
	}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(l) })
	return func() {
		_ = server.Close()
		serving.Wait()
	}
}

// Unused lists the reasons for which the metrics count unused endpoints.
var Unused = []string{
	member.UnusedLearner, member.UnusedOwnAddress, member.UnusedLoop, member.UnusedDuplicate,
	member.UnusedUnreadable, member.UnusedUnreachable, member.UnusedOtherHalf,
}
