package proxy

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"etcdops/proxy/h2"
	"etcdops/proxy/stats"
	"etcdops/scripts/testkit/certs"
	"etcdops/scripts/testkit/wait"
)

type authority struct {
	*certs.Authority
	t testing.TB
}

func newAuthority(t testing.TB) authority {
	t.Helper()
	a, err := certs.NewAuthority(t.Name())
	if err != nil {
		t.Fatal(err)
	}
	return authority{a, t}
}

func (a authority) issue(left time.Duration, usage x509.ExtKeyUsage) tls.Certificate {
	a.t.Helper()
	cert, err := a.Issue(time.Now().Add(left), usage)
	if err != nil {
		a.t.Fatal(err)
	}
	return cert
}

// If auth is set, startSecured requires client certificates from ca. VerifyConnection returns
// verify.
func startSecured(t *testing.T, ca authority, auth bool, verify error) *running {
	t.Helper()
	return startLimited(t, func(s *Server) {
		s.ListenClientURLs[0].Scheme = "https"
		conf := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{ca.issue(time.Hour, x509.ExtKeyUsageServerAuth)}}
		if verify != nil {
			conf.VerifyConnection = func(tls.ConnectionState) error { return verify }
		}
		if auth {
			conf.ClientAuth, conf.ClientCAs = tls.RequireAndVerifyClientCert, ca.Pool()
		}
		s.SetTLS(conf, nil)
	})
}

func (p *running) tryTLS(t *testing.T, conf *tls.Config) error {
	t.Helper()
	c := http.Client{Timeout: testTimeout, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: conf}}
	res, err := c.Get("https://" + p.addr + "/version")
	if err != nil {
		return err
	}
	_, err = io.ReadAll(res.Body)
	return errors.Join(err, res.Body.Close())
}

// All kinds of failed handshakes are counted and logged, but without data from the client.
func TestHandshakeFailures(t *testing.T) {
	ca, stranger := newAuthority(t), newAuthority(t)
	client := func(cert ...tls.Certificate) *tls.Config { return &tls.Config{RootCAs: ca.Pool(), Certificates: cert} }
	for _, test := range []struct {
		name string
		auth bool
		conf *tls.Config
		says string // expected in the log
		err  error  // returned by VerifyConnection
	}{
		{"no certificate", true, client(), "client sent no certificate: it has none, or none signed by a CA in --trusted-ca-file", nil},
		{"revoked", true, client(ca.issue(time.Hour, x509.ExtKeyUsageClientAuth)), "client certificate is revoked in --client-crl-file", ErrRevoked},
		{
			"another name", true, client(ca.issue(time.Hour, x509.ExtKeyUsageClientAuth)),
			"client certificate has none of the names in --client-cert-allowed-hostname", ErrAllowedName,
		},
		{
			// By default, a client sends a certificate only if it is signed by a CA that the server
			// requested. This client always sends its certificate.
			"another CA", true, &tls.Config{RootCAs: ca.Pool(), GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				cert := stranger.issue(time.Hour, x509.ExtKeyUsageClientAuth)
				return &cert, nil
			}},
			"client certificate is signed by an authority that is not in --trusted-ca-file", nil,
		},
		{"expired", true, client(ca.issue(-time.Hour, x509.ExtKeyUsageClientAuth)), "client certificate has expired or is not valid yet", nil},
		{"server certificate", true, client(ca.issue(time.Hour, x509.ExtKeyUsageServerAuth)), "client certificate is not valid for client authentication", nil},
		{"TLS 1.1", false, &tls.Config{RootCAs: ca.Pool(), MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11}, "client supports no TLS version from --tls-min-version to --tls-max-version", nil},
		{"TLS 1.0", false, &tls.Config{RootCAs: ca.Pool(), MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS10}, "client supports no TLS version from --tls-min-version to --tls-max-version", nil},
		{"unknown CA", false, &tls.Config{RootCAs: stranger.Pool()}, "client rejected our certificate (--cert-file): check its CA, names and dates", nil},
		{
			"no common cipher suite", false, &tls.Config{RootCAs: ca.Pool(), MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{tls.TLS_RSA_WITH_AES_128_CBC_SHA}},
			"client has no cipher suite in common with us", nil,
		},
		{"no common protocol", false, &tls.Config{RootCAs: ca.Pool(), NextProtos: []string{"spdy/3"}}, "client supports neither h2 nor http/1.1", nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			p := startSecured(t, ca, test.auth, test.err)
			for range 3 {
				if err := p.tryTLS(t, test.conf); err == nil {
					t.Fatal("the handshake succeeded")
				}
			}
			wait.Until(t, "all are counted, and one is logged", func() bool {
				return p.refusedFor(stats.TLSHandshake) == 3 && p.log.count("msg=refused") > 0
			})
			p.refusedLine(t, "TLS handshake: "+test.says)
		})
	}
}

func (p *running) refusedLine(t *testing.T, why string) {
	t.Helper()
	if p.log.count(`msg=refused reason="`+why+`" client=127.0.0.1:`) == 0 {
		t.Errorf("no refusal with the reason %q in the log:\n%s", why, p.log)
	}
}

// A client that only checks whether the port is open doesn't count as a failure.
func TestHandshakeAbandoned(t *testing.T) {
	p := startSecured(t, newAuthority(t), false, nil)
	for range 3 {
		c, err := net.Dial("tcp", p.addr)
		if err != nil {
			t.Fatal(err)
		}
		_ = c.Close()
	}
	wait.Until(t, "the connections are closed", func() bool { return p.conns.count() == 0 })
	if n := p.refusedFor(stats.TLSHandshake); n != 0 {
		t.Errorf("%d failures were counted", n)
	}
}

// A client that uses HTTP on an https URL, or TLS on an http URL, gets an error message.
func TestWrongScheme(t *testing.T) {
	ca := newAuthority(t)
	t.Run("http to https", func(t *testing.T) {
		p := startSecured(t, ca, false, nil)
		for methods := []string{"GET", "HEAD", "POST", "PUT", "OPTIONS", "DELETE", "PATCH"}; len(methods) > 0; {
			method := methods[0]
			req, err := http.NewRequestWithContext(t.Context(), method, "http://"+p.addr+"/v3/kv/put", strings.NewReader(strings.Repeat("x", 32<<10)))
			if err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			res, err := http.DefaultTransport.RoundTrip(req)
			if err != nil && time.Since(began) > refusalTime {
				continue // the machine was busy: the proxy closes the connection after refusalTime
			}
			methods = methods[1:]
			if err != nil {
				t.Fatal(method, err)
			}
			body, err := io.ReadAll(res.Body)
			_ = res.Body.Close()
			if res.StatusCode != 400 || err != nil || method != "HEAD" && string(body) != "Client sent an HTTP request to an HTTPS server.\n" {
				t.Errorf("%s: %s, %q, %v", method, res.Status, body, err)
			}
		}
		p.refusedLine(t, "TLS handshake: HTTP without TLS on an https URL")
	})
	t.Run("gRPC to https", func(t *testing.T) {
		p := startSecured(t, ca, false, nil)
		c, err := net.Dial("tcp", p.addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_, _ = io.WriteString(c, h2.Preface)
		if _, err := io.ReadAll(c); err != nil && !strings.Contains(err.Error(), "reset") {
			t.Error(err)
		}
		p.refusedLine(t, "TLS handshake: HTTP/2 without TLS on an https URL, for example from a gRPC client with an http endpoint")
	})
	t.Run("TLS to http", func(t *testing.T) {
		p := startLimited(t, nil)
		var record tls.RecordHeaderError
		if err := p.tryTLS(t, &tls.Config{RootCAs: ca.Pool()}); err == nil || !errors.As(err, &record) && !strings.Contains(err.Error(), "HTTP response to HTTPS client") {
			t.Error(err)
		}
		p.refusedLine(t, "TLS on an http URL")
	})
}

// ALPN selects h2 if the client offers it. But the proxy serves the protocol that the client then uses.
// A WebSocket client that shares its tls.Config with net/http offers both, and then uses HTTP/1.1.
func TestVersionsAndProtocols(t *testing.T) {
	ca := newAuthority(t)
	p := startSecured(t, ca, false, nil)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for _, test := range []struct {
			name   string
			offers []string
			chosen string
			two    bool // the client uses HTTP/2
		}{
			{"h2", []string{"h2"}, "h2", true},
			{"both, HTTP/1.1", []string{"h2", "http/1.1"}, "h2", false},
			{"both, HTTP/2", []string{"http/1.1", "h2"}, "h2", true},
			{"http/1.1", []string{"http/1.1"}, "http/1.1", false},
			{"http/1.1 and an unknown one", []string{"h3", "http/1.1"}, "http/1.1", false},
			{"nothing, HTTP/1.1", nil, "", false},
			{"nothing, HTTP/2", nil, "", true},
		} {
			t.Run(tls.VersionName(version)+" "+test.name, func(t *testing.T) {
				conf := &tls.Config{RootCAs: ca.Pool(), MinVersion: version, MaxVersion: version, NextProtos: test.offers}
				c, err := (&tls.Dialer{Config: conf}).DialContext(t.Context(), "tcp", p.addr)
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				state := c.(*tls.Conn).ConnectionState()
				if state.NegotiatedProtocol != test.chosen || state.Version != version {
					t.Errorf("ALPN %q, TLS version %x", state.NegotiatedProtocol, state.Version)
				}
				if got := statusOn(t, c, test.two); got != "200" {
					t.Errorf("status %s", got)
				}
			})
		}
	}
}

func statusOn(t *testing.T, c net.Conn, two bool) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://127.0.0.1/version", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	var res *http.Response
	if two {
		req.URL.Scheme = "http" // c already uses TLS
		client := &http.Transport{Protocols: new(http.Protocols), DialContext: func(context.Context, string, string) (net.Conn, error) { return c, nil }}
		client.Protocols.SetUnencryptedHTTP2(true)
		if res, err = client.RoundTrip(req); err != nil {
			t.Fatal(err)
		}
	} else {
		if err := req.Write(c); err != nil {
			t.Fatal(err)
		}
		if res, err = http.ReadResponse(bufio.NewReader(c), req); err != nil {
			t.Fatal(err)
		}
	}
	defer res.Body.Close()
	status, _, _ := strings.Cut(res.Status, " ")
	return status
}

// When the certificates change, only new connections use the new ones.
func TestSetTLS(t *testing.T) {
	old, fresh := newAuthority(t), newAuthority(t)
	p := startSecured(t, old, true, nil)
	dial := func(server, client authority) (*tls.Conn, error) {
		cert := client.issue(time.Hour, x509.ExtKeyUsageClientAuth)
		conf := &tls.Config{RootCAs: server.Pool(), NextProtos: []string{"http/1.1"}, Certificates: []tls.Certificate{cert}}
		c, err := (&tls.Dialer{Config: conf}).DialContext(t.Context(), "tcp", p.addr)
		if err != nil {
			return nil, err
		}
		return c.(*tls.Conn), nil
	}
	before, err := dial(old, old)
	if err != nil {
		t.Fatal(err)
	}
	defer before.Close()
	if got := statusOn(t, before, false); got != "200" {
		t.Fatalf("status %s", got)
	}
	now := p.listenTLS.Load().Clone()
	now.Certificates, now.ClientCAs = []tls.Certificate{fresh.issue(time.Hour, x509.ExtKeyUsageServerAuth)}, fresh.Pool()
	p.SetTLS(now, nil)
	if got := statusOn(t, before, false); got != "200" {
		t.Errorf("status %s on the open connection", got)
	}
	after, err := dial(fresh, fresh)
	if err != nil {
		t.Fatal(err)
	}
	defer after.Close()
	if !slices.Equal(after.ConnectionState().PeerCertificates[0].Raw, now.Certificates[0].Certificate[0]) {
		t.Error("the new connection got the old certificate")
	}
	if got := statusOn(t, after, false); got != "200" {
		t.Errorf("status %s on the new connection", got)
	}
	if err := p.tryTLS(t, &tls.Config{RootCAs: fresh.Pool(), Certificates: []tls.Certificate{old.issue(time.Hour, x509.ExtKeyUsageClientAuth)}}); err == nil {
		t.Error("a client certificate from the old CA is still accepted")
	}
}
