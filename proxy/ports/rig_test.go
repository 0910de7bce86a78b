package ports

import (
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"etcdops/scripts/testkit/loopback"
)

// testTimeout is how long the tests wait for a condition.
const testTimeout = time.Minute

// running is a Group whose listeners answer every request with "proxied".
type running struct {
	*Group
	addr     string // of the first URL
	warnings atomic.Int64
}

// Write counts the lines of the log.
func (p *running) Write(line []byte) (int, error) {
	p.warnings.Add(1)
	return len(line), nil
}

func start(t *testing.T, besideEtcd bool, urls ...string) *running {
	t.Helper()
	var options Options
	for _, raw := range urls {
		u, err := url.Parse(raw)
		if err != nil {
			t.Fatal(err)
		}
		options.ListenClientURLs = append(options.ListenClientURLs, *u)
	}
	p := &running{addr: options.ListenClientURLs[0].Host}
	var err error
	if p.Group, err = Listen(t.Context(), options, besideEtcd, slog.New(slog.NewTextHandler(p, &slog.HandlerOptions{Level: slog.LevelWarn}))); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	for _, l := range p.Listeners {
		go http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "proxied") }))
	}
	return p
}

// reserve returns an address, host:port, that no other process will use.
func reserve(t *testing.T) string {
	t.Helper()
	addr, err := loopback.Reserve(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return addr
}

func get(t *testing.T, url string) string {
	t.Helper()
	c := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: testTimeout}
	res, err := c.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

// hold, release and handOver retry, because the proxy's probes may time out on a busy machine.
func (p *running) hold(t *testing.T)     { t.Helper(); p.must(t, p.Hold) }
func (p *running) release(t *testing.T)  { t.Helper(); p.must(t, p.Release) }
func (p *running) handOver(t *testing.T) { t.Helper(); p.must(t, p.handOverAll) }

func (p *running) must(t *testing.T, do func(context.Context) error) {
	t.Helper()
	for limit := time.Now().Add(testTimeout); ; {
		err := do(t.Context())
		if err == nil {
			return
		}
		if !tooBusy(err) || time.Now().After(limit) {
			t.Fatal(err)
		}
	}
}

// checkRefusal checks that the method fails with an error that contains the text.
func (p *running) checkRefusal(t *testing.T, method func(context.Context) error, text string) {
	t.Helper()
	for limit := time.Now().Add(testTimeout); ; {
		err := method(t.Context())
		if err != nil && strings.Contains(err.Error(), text) {
			return
		}
		if err == nil || !tooBusy(err) || time.Now().After(limit) {
			t.Fatalf("got %v, want %s", err, text)
		}
	}
}

// tooBusy reports whether a call may have failed only because a probe has timed out.
func tooBusy(err error) bool {
	return regexp.MustCompile("do not reach this proxy|timeout|deadline exceeded").MatchString(err.Error())
}

// startShared starts a fake etcd on the proxy's port.
func startShared(t *testing.T, address string, secure *tls.Config) (stop func()) {
	t.Helper()
	l := loopback.ListenShared(t, address)
	if secure != nil {
		l = tls.NewListener(l, secure)
	}
	return serveEtcd(t, l)
}

func serveEtcd(t *testing.T, l net.Listener) (stop func()) {
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "etcd") })}
	srv.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	done := make(chan struct{})
	go func() { defer close(done); _ = srv.Serve(l) }()
	var once sync.Once
	stop = func() { once.Do(func() { srv.Close(); <-done }) }
	t.Cleanup(stop)
	return stop
}

func (p *running) handOverAll(ctx context.Context) error { return p.HandOver(ctx) }
