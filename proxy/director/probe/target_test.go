package probe

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/director/state"
	"etcdops/proxy/socket"
	"etcdops/scripts/testkit/certs"
	"etcdops/scripts/testkit/loopback"
	"etcdops/scripts/testkit/peers"
	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

// longTimeout is for probes that must not time out, even on a busy machine.
const longTimeout = time.Minute

// recorder keeps the events of a target.
type recorder chan state.Event

func (r recorder) Report(e state.Event) { r <- e }

// next skips the events before the next one of a type.
func next[E state.Event](t *testing.T, target *Target) E {
	t.Helper()
	for {
		if e, ok := wait.Receive(t, "an event", target.Events.(recorder)).(E); ok {
			return e
		}
	}
}

func newTarget(t *testing.T, url string, conf *tls.Config) *Target {
	t.Helper()
	location, err := Locate(url, "")
	if err != nil {
		t.Fatal(err)
	}
	options := &Options{TLS: new(atomic.Pointer[tls.Config])}
	options.TLS.Store(conf)
	return &Target{Location: location, Options: options, Bytes: &socket.Bytes{}, Events: make(recorder, 100)}
}

func TestLocate(t *testing.T) {
	for raw, want := range map[string]struct {
		network, address, host string
		tls, bad               bool
	}{
		"http://a:2379":         {"tcp", "a:2379", "a", false, false},
		"https://a:2379/path":   {"tcp", "a:2379", "a", true, false},
		"http://a":              {bad: true}, // etcd wants a port
		"http://[::1]:2379":     {"tcp", "[::1]:2379", "::1", false, false},
		"unix:///run/etcd.sock": {"unix", "/run/etcd.sock", "", false, false},
		"unix://localhost:2379": {"unix", "localhost:2379", "localhost", false, false},
		"unixs:///run/s":        {"unix", "/run/s", "", true, false},
		"a:2379":                {bad: true},
		"ftp://a:1":             {bad: true},
		"http://:2379":          {bad: true},
		"http://a:99999":        {bad: true},
		"":                      {bad: true},
	} {
		e, err := Locate(raw, "")
		if (err != nil) != want.bad {
			t.Errorf("%q: %v", raw, err)
		}
		if err == nil && (e.Network != want.network || e.Address != want.address || e.Host != want.host || e.TLS != want.tls || e.URL != raw) {
			t.Errorf("%q: got %+v", raw, e)
		}
	}
}

func TestAuthority(t *testing.T) {
	for url, want := range map[string]string{
		"http://m1.example:2379":        "m1.example:2379",
		"https://m1.example:443/path":   "m1.example:443",
		"http://[::1]:2379":             "[::1]:2379",
		"http://[fe80::1%25eth0]:2379":  "[fe80::1]:2379",
		"unix:///run/etcd/client.sock":  "localhost",
		"unixs://m1.example:2379/other": "localhost",
	} {
		e, err := Locate(url, "example") // as after SRV discovery
		if err != nil {
			t.Fatal(err)
		}
		if got := e.Authority; got != want {
			t.Errorf("%s: got %q, want %q", url, got, want)
		}
	}
}

func TestConnect(t *testing.T) {
	secure := httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(secure.Close)
	trust := secure.Client().Transport.(*http.Transport).TLSClientConfig
	clear := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(clear.Close)
	closed, err := loopback.Reserve(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	socketFile := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socketFile)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	for name, c := range map[string]struct {
		url, proto string
		tls        *tls.Config
		step       string // the step that fails
	}{
		"http":                        {url: clear.URL, proto: "http/1.1"},
		"unix":                        {url: "unix://" + socketFile, proto: "h2"},
		"https":                       {url: secure.URL, proto: "http/1.1", tls: trust},
		"refused":                     {url: "http://" + closed, proto: "http/1.1", step: "dial"},
		"not trusted":                 {url: secure.URL, proto: "http/1.1", step: "TLS handshake"},
		"http server at an https URL": {url: "https" + clear.URL[len("http"):], proto: "http/1.1", tls: trust, step: "TLS handshake"},
		"no HTTP/2":                   {url: secure.URL, proto: "h2", tls: trust, step: "TLS handshake"},
	} {
		t.Run(name, func(t *testing.T) {
			target := newTarget(t, c.url, c.tls)
			nc, err := target.Connect(t.Context(), target.Address, c.proto, state.Probe{}) // without a cluster ID, nothing is verified
			if err == nil {
				_ = nc.Close()
			}
			var de *state.DialError
			if errors.As(err, &de); (err != nil) != (c.step != "") || err != nil && (de == nil || de.Step != c.step || de.URL != c.url) {
				t.Errorf("%v", err)
			}
		})
	}
}

// After a DNS change, a new connection and the open link may reach different clusters.
func TestConnectVerifiesTheAddress(t *testing.T) {
	right, wrong := peers.NewMember(t, http.NotFound), peers.NewMember(t, http.NotFound)
	wrong.ClusterID.Store(8)
	named := newTarget(t, right.URL, nil)
	named.ClusterID = 7
	c, _, err := named.open(t.Context(), named.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.close()
	moved := newTarget(t, wrong.URL, nil)
	moved.ClusterID = 7
	moved.links.Store(state.ProbeID(1), c) // as if its name had resolved to the other address

	for _, target := range []*Target{moved, named} {
		_, err = target.Connect(t.Context(), moved.Address, "http/1.1", state.Probe{Link: 1, Timeout: longTimeout})
		if foreign, ok := errors.AsType[*member.WrongClusterError](err); !ok || foreign.Seen != 8 {
			t.Errorf("%s: got %v", target.URL, err)
		}
	}
}

func TestConnectTriesNameAfterFormerAddress(t *testing.T) {
	target := newTarget(t, peers.NewMember(t, http.NotFound).URL, nil)
	c, err := target.Connect(t.Context(), testnet.Reserve(t), "http/1.1", state.Probe{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if got := c.RemoteAddr().String(); got != target.Address {
		t.Errorf("connected to %s, want %s", got, target.Address)
	}
}

// An expired certificate is reported although it is refused.
func TestHandshakeReportsCertificate(t *testing.T) {
	ca, err := certs.NewAuthority("ca")
	if err != nil {
		t.Fatal(err)
	}
	for _, left := range []time.Duration{-time.Hour, time.Hour} {
		notAfter := time.Now().Add(left).Truncate(time.Second)
		pair, err := ca.Issue(notAfter, x509.ExtKeyUsageServerAuth)
		if err != nil {
			t.Fatal(err)
		}
		s := httptest.NewUnstartedServer(http.NotFoundHandler())
		s.TLS, s.Config.ErrorLog = &tls.Config{Certificates: []tls.Certificate{pair}}, log.New(io.Discard, "", 0)
		s.StartTLS()
		t.Cleanup(s.Close)

		target := newTarget(t, s.URL, &tls.Config{RootCAs: ca.Pool()})
		target.Run(t.Context(), state.Probe{Question: state.Handshake, Timeout: longTimeout})
		seen, result := next[state.CertificateSeen](t, target), next[state.Result](t, target)
		if !seen.NotAfter.Equal(notAfter) || (result.Err != nil) != (left < 0) {
			t.Errorf("with %v left: got %+v and %v", left, seen, result.Err)
		}
	}
}

type addressed struct {
	net.Conn
	from, to net.Addr
}

func (c addressed) LocalAddr() net.Addr  { return c.from }
func (c addressed) RemoteAddr() net.Addr { return c.to }

func TestIsLocal(t *testing.T) {
	ip := func(text string) net.Addr { return &net.TCPAddr{IP: net.ParseIP(text)} }
	for c, want := range map[addressed]bool{
		{from: ip("127.0.0.1"), to: ip("127.0.0.2")}: true,
		{from: ip("10.0.0.1"), to: ip("10.0.0.1")}:   true,
		{from: ip("10.0.0.1"), to: ip("10.0.0.2")}:   false,
		{from: ip("fd00::1"), to: ip("fd00::2")}:     false,
		{from: &net.UnixAddr{}, to: &net.UnixAddr{}}: true,
	} {
		if got := isLocal(c); got != want {
			t.Errorf("from %v to %v: got %v", c.from, c.to, got)
		}
	}
}
