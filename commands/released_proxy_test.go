package commands

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"etcdops/commands/agent"
	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
	"etcdops/scripts/testkit/certs"
	"etcdops/scripts/testkit/loopback"
	"etcdops/scripts/testkit/peers"
	"etcdops/scripts/testkit/wait"
)

var (
	routeLiteral = regexp.MustCompile(`^(GET )?(/[a-z0-9_-]+)+$`)
	metricType   = regexp.MustCompile(`(?m)^# TYPE (etcdops_\w+|go_goroutines|process_open_fds) (\w+)$`) // one of each library collector
	metricSample = regexp.MustCompile(`(?m)^(etcdops_\w+)\{(.*)\} `)
	metricLabel  = regexp.MustCompile(`(\w+)="([^"]*)"`)
)

// freeLabels are the labels whose values depend on the installation.
var freeLabels = []string{"cluster_id", "file", "go_version", "member", "subject", "url", "version"}

// addProxy adds the routes that a running proxy answers itself, and its metrics.
func (s surface) addProxy(t *testing.T, code source) {
	t.Helper()
	clientURL, metricsURL := startSampleProxy(t)
	s.addRoutes(t, "--listen-client-urls", clientURL, code.in("proxy/h1"))
	s.addRoutes(t, "--listen-metrics-urls", metricsURL, code.in("proxy/admin"))
	_, page := fetch(t, metricsURL+"/metrics")
	s.addMetrics(string(page))
	s.addMetrics(strings.Join(code.in("proxy/admin").literals(metricType), "\n")) // those of a promoted machine
	s.addRequestLabels()
}

func (s surface) addRoutes(t *testing.T, listener, url string, code source) {
	t.Helper()
	for _, route := range code.literals(routeLiteral) {
		path := strings.TrimPrefix(route, "GET ")
		if status, body := fetch(t, url+path); status != http.StatusNotFound {
			s.add("route %s GET %s", listener, path)
			s.addJSON("GET "+path, body)
		}
	}
}

func (s surface) addMetrics(page string) {
	for _, metric := range metricType.FindAllStringSubmatch(page, -1) {
		s.add("metric %s %s", metric[1], metric[2])
	}
	for _, sample := range metricSample.FindAllStringSubmatch(page, -1) {
		for _, label := range metricLabel.FindAllStringSubmatch(sample[2], -1) {
			s.add("metric %s{%s}", sample[1], label[1])
			if !slices.Contains(freeLabels, label[1]) || label[2] == "none" {
				s.add("metric %s{%s}", sample[1], label[0])
			}
		}
	}
}

// addRequestLabels adds the label values that a proxy only shows after such a request.
func (s surface) addRequestLabels() {
	answers := new(stats.Answers)
	for call := range policy.NumCalls {
		answers.HTTP(stats.JSON, policy.Call(call), http.MethodPost, http.StatusOK)
	}
	for code := range 600 { // all gRPC codes and HTTP statuses
		answers.GRPC(0, strconv.Itoa(code))
		answers.HTTP(stats.Other, 0, http.MethodGet, code)
	}
	for method := range strings.FieldsSeq("CONNECT DELETE GET HEAD OPTIONS PATCH POST PUT TRACE") {
		answers.HTTP(stats.V2, 0, method, http.StatusOK)
	}
	answers.Each(func(api stats.API, method, result string, _ int64) {
		for label, value := range map[string]string{"api": api.String(), "method": method, "result": result} {
			s.add("metric etcdops_proxy_requests_total{%s=%q}", label, value)
		}
	})
}

// startSampleProxy starts a proxy that has a sample of every metric. Its member always answers 404.
func startSampleProxy(t *testing.T) (clientURL, metricsURL string) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	m1 := peers.NewMember(t, http.NotFound)
	peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Etcd-Cluster-Id", "7")
		fmt.Fprintf(w, `[{"id":1,"name":"m1","peerURLs":["http://%s"],"clientURLs":[%q]}]`, r.Host, m1.URL)
	}))
	t.Cleanup(peer.Close)

	dir := t.TempDir()
	check(certs.Make(dir, "127.0.0.1"))
	cert, key := config.Value{Text: dir + "/server.pem"}, config.Value{Text: dir + "/server-key.pem"}
	values := config.Values{
		"data-dir": {Text: dir + "/p.etcd"}, "initial-cluster": {Text: "m1=" + peer.URL}, "proxy-dial-timeout": {Text: "1m"},
		"cert-file": cert, "key-file": key, "peer-cert-file": cert, "peer-key-file": key, // only for the metrics
	}
	urls := []string{"http://", "https://", "http://"}
	for i := range urls {
		addr, err := loopback.Reserve(t.Context())
		check(err)
		urls[i] += addr
	}
	values["listen-client-urls"], values["listen-metrics-urls"] = config.Value{Text: urls[0] + "," + urls[1]}, config.Value{Text: urls[2]}
	conf, err := values.Parse()
	check(err)
	ended := make(chan error)
	go func() {
		ended <- agent.Run(t.Context(), agent.Env{Console: &console.Console{Stderr: io.Discard}, RunDir: dir}, conf)
	}()
	t.Cleanup(func() { check(<-ended) })
	wait.Until(t, "the proxy has a member", func() bool {
		report, err := (&control.Client{Path: control.Socket(conf.DataDir)}).Report(t.Context())
		return err == nil && report.Status.ListAt != nil && len(report.Stats.MemberBytes) > 0
	})
	return urls[0], urls[2]
}

func fetch(t *testing.T, url string) (status int, body []byte) {
	t.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	response, err := client.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(response.Body); err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, body
}
