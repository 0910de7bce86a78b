package proxy

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"sync/atomic"
	"testing"

	"etcdops/discover/member"
	"etcdops/scripts/testkit/wait"
)

// ingress passes on the requests for its own URL, and answers all others with 404.
type ingress struct {
	*httptest.Server
	hasRoute atomic.Bool
	lacksKV  atomic.Bool // it has no route for that service
}

// startIngress starts an ingress, a member behind it, and a proxy that has found the ingress in an SRV record.
func startIngress(t *testing.T, scheme string, hasRoute bool) (*ingress, *running) {
	t.Helper()
	m := startMember(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", "//"+r.Host+"/there")
		_, _ = io.WriteString(w, "from the member")
	})
	h2c := &http.Transport{Protocols: new(http.Protocols)}
	h2c.Protocols.SetUnencryptedHTTP2(true)
	forward := &httputil.ReverseProxy{FlushInterval: -1, Transport: h2c, ErrorLog: log.New(io.Discard, "", 0), Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(m.URL, "://")
		r.Out.Header.Del("Connection")
		r.Out.Header.Del("Upgrade")
	}}
	in := &ingress{}
	in.hasRoute.Store(hasRoute)
	in.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isHTTPS := r.TLS != nil // with HTTP/2, only if :scheme says so
		isLeftOut := in.lacksKV.Load() && strings.HasPrefix(r.URL.Path, "/etcdserverpb.KV/")
		if in.hasRoute.Load() && !isLeftOut && r.Host == in.Listener.Addr().String() && isHTTPS == (scheme == "https") {
			forward.ServeHTTP(w, r)
		} else {
			http.NotFound(w, r)
		}
	}))
	in.Config.ErrorLog, in.Config.Protocols = forward.ErrorLog, new(http.Protocols)
	in.Config.Protocols.SetHTTP1(true)
	in.Config.Protocols.SetHTTP2(true)
	in.Config.Protocols.SetUnencryptedHTTP2(true)
	conf := &tls.Config{}
	if scheme == "https" {
		in.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
		in.StartTLS()
		conf = in.Client().Transport.(*http.Transport).TLSClientConfig
	} else {
		in.Start()
	}
	t.Cleanup(in.Close)
	return in, startFor(t, in.URL, func(s *Server) {
		s.memberTLS.Store(conf)
		s.followMembers(func() []member.Member {
			return []member.Member{{ID: 1, Name: "m", ClientURLs: []string{in.URL}, ServerName: "example.com"}}
		})
	})
}

func (p *running) isReady() bool { return len(p.Members.Status().NotReady) == 0 }

// callAs makes a gRPC call with this :authority, and returns the response.
func (p *running) callAs(t *testing.T, host string) string {
	t.Helper()
	c := speakHTTP2(p.dial(t))
	_ = c.Headers(1, false, ":method", "POST", ":scheme", "http", ":path", "/etcdserverpb.KV/Put", ":authority", host, "content-type", "application/grpc", "te", "trailers")
	_ = c.Data(1, true, make([]byte, 5))
	return c.until(1, "<end>")
}

// Every kind of request gets through an ingress that routes by name, unless its Host must reach an http member.
func TestIngress(t *testing.T) {
	for _, scheme := range []string{"http", "https"} {
		t.Run(scheme, func(t *testing.T) {
			in, p := startIngress(t, scheme, true)
			wait.Until(t, "the proxy is ready", func() bool { return p.isReady() })
			for _, host := range []string{"localhost:2379", "10.0.0.1:2379", "[::1]:2379", "proxy.example:2379"} {
				if got := p.callAs(t, host); !strings.Contains(got, "[grpc-status 0]") {
					t.Errorf("gRPC for %s: got %q", host, got)
				}
				want := "//" + in.Listener.Addr().String() + "/there" // the member's Location arrives unchanged
				if scheme == "http" && host == "proxy.example:2379" {
					want = "404 page not found"
				}
				for _, format := range []string{
					"POST /v3/kv/range HTTP/1.1\r\nHost: %s\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{}",
					"GET /v2/keys/a HTTP/1.0\r\nHost: %s\r\n\r\n",
					"GET /v3/watch HTTP/1.1\r\nHost: %s\r\nConnection: Upgrade, close\r\nUpgrade: websocket\r\n\r\n",
					"GET http://%s/version HTTP/1.0\r\nHost: localhost\r\n\r\n",
					"GET http://%s/version HTTP/1.0\r\nHost: other.example\r\n\r\n",
				} {
					p.responds(t, fmt.Sprintf(format, host), want)
				}
				c := speakHTTP2(p.dial(t))
				_ = c.Headers(1, true, ":method", "GET", ":scheme", "http", ":path", "/version", ":authority", host, "host", "localhost")
				c.gets(1, want)
			}
			p.responds(t, "GET /version HTTP/1.0\r\n\r\n", "from the member")
		})
	}
}

// responds checks that the response to the only request on a connection contains want.
func (p *running) responds(t *testing.T, request, want string) {
	t.Helper()
	c := p.dial(t)
	_, _ = io.WriteString(c.Conn, request)
	if got, err := io.ReadAll(c.Conn); !strings.Contains(string(got), want) {
		t.Errorf("%q: got %q, %v, want %q", request, got, err, want)
	}
}

// The proxy is ready only once the ingress has a route for its clients' requests.
func TestChecksTakeTheWayOfRequests(t *testing.T) {
	t.Parallel()
	for _, scheme := range []string{"http", "https"} {
		t.Run(scheme, func(t *testing.T) {
			in, p := startIngress(t, scheme, false)
			wait.Until(t, "a check has got 404", func() bool { return p.log.count("404") > 0 })
			wait.Until(t, "the proxy isn't ready", func() bool { return !p.isReady() })
			in.hasRoute.Store(true)
			wait.Until(t, "the proxy is ready", func() bool { return p.isReady() })
			if got := p.callAs(t, "proxy.example"); !strings.Contains(got, "[grpc-status 0]") {
				t.Errorf("got %q", got)
			}
		})
	}
}

func TestIngressWithoutReads(t *testing.T) {
	in, p := startIngress(t, "http", true)
	in.lacksKV.Store(true)
	wait.Until(t, "the member doesn't count as serving", func() bool {
		p.CheckMembers()
		return strings.Contains(p.Members.Status().Endpoints[0].Why.String(), "404")
	})
}
