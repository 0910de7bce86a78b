package commands

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"etcdops/commands/config"
	"etcdops/discover/member"
	"etcdops/proxy"
	"etcdops/proxy/policy"
	"etcdops/proxy/proxytest/loopback"
	"etcdops/proxy/proxytest/wait"
	"etcdops/proxy/stats"
)

var (
	routeLiteral = regexp.MustCompile(`^(GET )?(/[a-z0-9_-]+)+$`)
	metricType   = regexp.MustCompile(`(?m)^# TYPE (etcdops_\w+|go_goroutines|process_open_fds) (\w+)$`) // one of each library collector
	metricSample = regexp.MustCompile(`(?m)^(etcdops_\w+)\{(.*)\} `)
	metricLabel  = regexp.MustCompile(`(\w+)="([^"]*)"`)
)

// freeLabels are the labels whose values depend on the installation.
var freeLabels = []string{"cluster_id", "go_version", "member", "subject", "url", "version"}

// addProxy adds the routes that a running proxy answers itself, and its metrics.
func (s surface) addProxy(t *testing.T, code source) {
	t.Helper()
	server := startSampleProxy(t)
	clientURL, metricsURL := server.ListenClientURLs[0].String(), server.ListenMetricsURLs[0].String()
	s.addRoutes(t, "--listen-client-urls", clientURL, code.in("proxy/h1"))
	s.addRoutes(t, "--listen-metrics-urls", metricsURL, code.in("proxy/admin"))
	_, page := fetch(t, metricsURL+"/metrics")
	s.addMetrics(string(page))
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
func startSampleProxy(t *testing.T) *proxy.Server {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	peer := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(peer.Close)

	values := config.Values{"data-dir": {Text: t.TempDir()}, "proxy-dial-timeout": {Text: "1m"}}
	for _, name := range []string{"listen-client-urls", "listen-metrics-urls"} {
		addr, err := loopback.Reserve(t.Context())
		check(err)
		values[name] = config.Value{Text: "http://" + addr}
	}
	conf, err := values.Proxy()
	check(err)
	server := &proxy.Server{Options: conf.Options, Members: onlyMember(peer.URL), Logger: slog.New(slog.DiscardHandler)}

	secure := &tls.Config{Certificates: []tls.Certificate{{Leaf: new(x509.Certificate)}}} // only for the metrics
	server.SetTLS(secure, secure, secure)
	for _, use := range config.TLSUses {
		server.TLSLoaded(use, nil)
	}

	check(server.Start(t.Context(), t.Context()))
	t.Cleanup(server.Close)
	wait.Until(t, "the proxy has a member", func() bool { return server.Status().ListAt != nil && len(server.Stats().MemberBytes) > 0 })
	return server
}

// onlyMember is a member list with one client URL.
type onlyMember string

func (url onlyMember) Refresh(context.Context) (member.List, error) {
	return member.List{At: time.Now(), Members: []member.Member{{ID: 1, Name: "m1", ClientURLs: []string{string(url)}}}}, nil
}

func (onlyMember) Accept(context.Context, member.ClusterID) error { return errors.ErrUnsupported }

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
