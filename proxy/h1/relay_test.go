package h1

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	cluster "etcdops/discover/member"
	"etcdops/proxy/director"
	"etcdops/scripts/testkit/testnet"
	"etcdops/scripts/testkit/wait"
)

func endpointOf(testing.TB) *director.Endpoint {
	return endpointAt("http://127.0.0.1:2379")
}

// endpointAt returns an endpoint that nobody probes.
func endpointAt(url string) *director.Endpoint {
	d := &director.Director{Logger: slog.New(slog.DiscardHandler)}
	d.Update([]cluster.Member{{ClientURLs: []string{url}}})
	return d.Endpoints()[0]
}

func TestRequestHeader(t *testing.T) {
	got := make(chan *http.Request, 1)
	p := newPeer(t, func(c net.Conn, req *http.Request) bool {
		got <- req
		return respond(ok("x"))(c, req)
	})
	g := newRig(t, nil, p.url)
	g.dial(t).expect("GET http://the-host:1/a%2Fb?q=1 HTTP/1.1\r\nHost: other\r\nConnection: keep-alive, X-Hop, Content-Length\r\n"+
		"X-Hop: 1\r\nKeep-Alive: 1\r\nProxy-Connection: 1\r\nProxy-Authorization: 1\r\nTE: trailers\r\nUpgrade: h2c\r\n"+
		"Pragma: no-cache\r\nVia: 1.0 a\r\nVia: 1.1 b\r\nX-Forwarded-For: 1.2.3.4\r\nX-End: to\r\nX-End: end\r\nContent-Length: 2\r\n\r\nhi", 200, "x")
	req := wait.Receive(t, "request", got)
	if req.RequestURI != "/a%2Fb?q=1" || req.Host != "the-host:1" || req.ContentLength != 2 {
		t.Errorf("request line, host or length: %q %q %d", req.RequestURI, req.Host, req.ContentLength)
	}
	via := "1.0 a, 1.1 b, 1.1 " + string(g.relay.Instance)
	want := http.Header{
		"Pragma": {"no-cache"}, "Cache-Control": {"no-cache"}, // the test's HTTP parser adds Cache-Control
		"Via": {via}, "X-Forwarded-For": {"1.2.3.4, 127.0.0.1"}, "X-End": {"to", "end"}, "Content-Length": {"2"},
	}
	if fmt.Sprint(req.Header) != fmt.Sprint(want) {
		t.Errorf("got  %v\nwant %v", req.Header, want)
	}
}

func TestResponseHeader(t *testing.T) {
	p := newPeer(t, respond("HTTP/1.1 418 I am odd\r\nConnection: X-Hop\r\nX-Hop: 1\r\nKeep-Alive: 1\r\nX-Etcd-Index: 7\r\n"+
		"Access-Control-Allow-Origin: them\r\nContent-Length: 2\r\n\r\nno"))
	g := newRig(t, nil, p.url)
	res := g.dial(t).expect("GET / HTTP/1.1\r\nHost: a\r\nOrigin: http://a\r\n\r\n", 418, "no")
	want := http.Header{"X-Etcd-Index": {"7"}, "Access-Control-Allow-Origin": {"them"}, "Content-Length": {"2"}}
	if res.Status != "418 I am odd" || fmt.Sprint(res.Header) != fmt.Sprint(want) {
		t.Errorf("%s %v", res.Status, res.Header)
	}
}

func TestBodylessResponsesKeepTheConnection(t *testing.T) {
	p := newPeer(t, func(c net.Conn, req *http.Request) bool {
		return respond(map[string]string{
			"/head":      "HTTP/1.1 200 OK\r\nContent-Length: 1234\r\n\r\n",
			"/head-te":   "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n",
			"/204":       "HTTP/1.1 204 No Content\r\n\r\n",
			"/304":       "HTTP/1.1 304 Not Modified\r\nContent-Length: 99\r\n\r\n",
			"/zero":      "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
			"/no-reason": "HTTP/1.1 299\r\nContent-Length: 0\r\n\r\n",
		}[req.URL.Path])(c, req)
	})
	g := newRig(t, nil, p.url)
	c := g.dial(t)
	for _, s := range []struct {
		method, path string
		status       int
		length       string
	}{
		{"HEAD", "/head", 200, "1234"},
		{"HEAD", "/head-te", 200, ""},
		{"GET", "/204", 204, ""},
		{"GET", "/304", 304, "99"},
		{"GET", "/zero", 200, "0"},
		{"GET", "/no-reason", 299, "0"},
	} {
		res := c.expect(s.method+" "+s.path+" HTTP/1.1\r\nHost: a\r\n\r\n", s.status, "")
		if got := res.Header.Get("Content-Length"); got != s.length || res.Close {
			t.Errorf("%s: Content-Length %q, close %v", s.path, got, res.Close)
		}
	}
	if n := len(g.pool().all); n != 1 || p.hits.Load() != 6 {
		t.Errorf("%d member connections, %d hits", n, p.hits.Load())
	}
}

func TestPipelinedClientIsServedInOrder(t *testing.T) {
	p := newPeer(t, func(c net.Conn, req *http.Request) bool { return respond(ok(req.URL.Path))(c, req) })
	g := newRig(t, nil, p.url)
	c := g.dial(t)
	var all strings.Builder
	for i := range 300 { // more than fits into one read
		fmt.Fprintf(&all, "\r\nPOST /%d HTTP/1.1\r\nHost: a\r\nContent-Length: 300\r\n\r\n%0300d", i, i)
	}
	sent := make(chan error, 1)
	go func() {
		_, err := io.WriteString(c.Conn, all.String())
		sent <- err
	}()
	for i := range 300 {
		if _, body := c.whole("POST"); body != fmt.Sprintf("/%d", i) {
			t.Fatalf("response %d is %q", i, body)
		}
	}
	if err := <-sent; err != nil {
		t.Fatal(err)
	}
	if p.hits.Load() != 300 {
		t.Errorf("%d hits", p.hits.Load())
	}
}

func TestHTTP10Client(t *testing.T) {
	got := make(chan *http.Request, 1)
	p := newPeer(t, func(c net.Conn, req *http.Request) bool {
		got <- req
		return respond("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n2\r\nde\r\n0\r\nX-T: 1\r\n\r\n")(c, req)
	})
	g := newRig(t, nil, p.url)
	c := g.dial(t)
	c.send("GET / HTTP/1.0\r\nConnection: keep-alive\r\nExpect: 100-continue\r\n\r\n")
	raw, err := io.ReadAll(c.br)
	if err != nil {
		t.Fatal(err)
	}
	if string(raw) != "HTTP/1.0 200 OK\r\nConnection: close\r\n\r\nabcde" {
		t.Errorf("%q", raw)
	}
	req := wait.Receive(t, "request", got)
	if req.Host == "" || req.Proto != "HTTP/1.1" || req.Header.Get("Expect") != "" {
		t.Errorf("%v", req)
	}
}

func TestTruncatedResponseStaysTruncated(t *testing.T) {
	for name, c := range map[string]struct{ request, response string }{
		"length":         {"GET / HTTP/1.1\r\nHost: a\r\n\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nabc"},
		"chunks":         {"GET / HTTP/1.1\r\nHost: a\r\n\r\n", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n"},
		"within trailer": {"GET / HTTP/1.1\r\nHost: a\r\n\r\n", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPeer(t, func(conn net.Conn, req *http.Request) bool {
				respond(c.response)(conn, req)
				return false
			})
			g := newRig(t, nil, p.url)
			conn := g.dial(t)
			conn.send(c.request)
			res := conn.head("GET")
			body, err := io.ReadAll(res.Body)
			if string(body) != "abc" || !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Errorf("%q, %v", body, err)
			}
			conn.ended()
			if g.relay.Stats.Failed.Load() != 1 || p.hits.Load() != 1 {
				t.Errorf("failed %d, hits %d", g.relay.Stats.Failed.Load(), p.hits.Load())
			}
		})
	}
	t.Run("to an HTTP/1.0 client", func(t *testing.T) {
		seen := make(chan struct{})
		p := newPeer(t, func(c net.Conn, req *http.Request) bool {
			respond("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n")(c, req)
			<-seen
			return false
		})
		g := newRig(t, nil, p.url)
		c := g.dial(t)
		c.send("GET / HTTP/1.0\r\n\r\n")
		res := c.head("GET")
		if _, err := io.ReadFull(res.Body, make([]byte, 3)); err != nil {
			t.Fatal(err)
		}
		close(seen)
		if _, err := io.ReadAll(res.Body); err == nil {
			t.Error("the truncated response looks complete")
		}
	})
}

func TestResponseUntilCloseIsComplete(t *testing.T) {
	p := newPeer(t, func(c net.Conn, req *http.Request) bool {
		respond("HTTP/1.1 200 OK\r\n\r\nabc")(c, req)
		return false
	})
	g := newRig(t, nil, p.url)
	c := g.dial(t)
	for range 2 { // the client's connection stays open
		if res := c.expect("GET / HTTP/1.1\r\nHost: a\r\n\r\n", 200, "abc"); len(res.TransferEncoding) != 1 {
			t.Error("not chunked")
		}
	}
}

func TestOwnResponses(t *testing.T) {
	const response = "HTTP/1.1 200 OK\r\nAccess-Control-Allow-Origin: them\r\nAccess-Control-Allow-Methods: them\r\nContent-Length: 2\r\n\r\nup"
	const get = "GET / HTTP/1.1\r\nHost: a\r\n"
	readonly := func(r *Relay) { r.ReadOnly = true }
	for name, c := range map[string]struct {
		set     func(*Relay)
		request string
		status  int
		body    string
		header  map[string]string
		hits    int64
		closed  bool
	}{
		"readonly get":             {set: readonly, request: get + "\r\n", status: 200, body: "up", hits: 1},
		"readonly head":            {set: readonly, request: "HEAD / HTTP/1.1\r\nHost: a\r\n\r\n", status: 200, hits: 1},
		"readonly post":            {set: readonly, request: "POST /v3/kv/put HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nhi", status: 501, body: `{"message":"`},
		"readonly range":           {set: readonly, request: "POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}", status: 200, body: "up", hits: 1},
		"readonly put, absolute":   {set: readonly, request: "POST http://b/v3/kv/put HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}", status: 501, body: `{"message":"`},
		"readonly put, escaped":    {set: readonly, request: "GET /v3/k%76%2Fput HTTP/1.1\r\nHost: a\r\n\r\n", status: 501, body: `{"message":"`},
		"readonly put, slashes":    {set: readonly, request: "POST //v3/kv/put HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}", status: 501, body: `{"message":"`},
		"readonly put, override":   {set: readonly, request: "POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nX-HTTP-Method-Override: PUT\r\nContent-Length: 2\r\n\r\n{}", status: 501, body: `{"message":"`},
		"readonly gRPC over 1.1":   {set: readonly, request: "POST /etcdserverpb.KV/Put HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}", status: 501, body: `{"message":"`},
		"readonly post, long body": {set: readonly, request: "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n", status: 501, closed: true},
		"refused": {
			set:     func(r *Relay) { r.Owner = refusingOwner{} },
			request: get + "\r\n", status: 503, body: `{"message":"no list yet"}`, header: map[string]string{"Content-Type": "application/json"},
		},
		"endpoints": {
			request: "GET /v2/config/local/proxy HTTP/1.1\r\nHost: a\r\n\r\n", status: 200, body: `{"endpoints":["MEMBER"]}` + "\n", header: map[string]string{"Content-Type": "text/plain; charset=utf-8"},
		},
		"endpoints, changed": {
			request: "PUT /v2/config/local/proxy HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n", status: 405, header: map[string]string{"Allow": "GET"},
		},
		"cors by the members":    {request: get + "Origin: http://a\r\n\r\n", status: 200, header: map[string]string{"Access-Control-Allow-Origin": "them"}, hits: 1},
		"foreign origin":         {request: get + "Origin: http://o\r\n\r\n", status: 403},
		"foreign preflight":      {request: "OPTIONS / HTTP/1.1\r\nHost: a\r\nOrigin: http://o\r\n\r\n", status: 403},
		"options by the members": {request: "OPTIONS / HTTP/1.1\r\nHost: a\r\n\r\n", status: 200, body: "up", hits: 1},
		"cors for all": {
			set: func(r *Relay) { r.CORS = []string{"*"} }, request: get + "\r\n", status: 200, hits: 1,
			header: map[string]string{"Access-Control-Allow-Origin": "*", "Access-Control-Allow-Methods": "POST, GET, OPTIONS, PUT, DELETE"},
		},
		"cors for one": {
			set: func(r *Relay) { r.CORS = []string{"http://o"} }, request: get + "Origin: http://o\r\n\r\n", status: 200, hits: 1,
			header: map[string]string{"Access-Control-Allow-Origin": "http://o"},
		},
		"cors for another": {
			set: func(r *Relay) { r.CORS = []string{"http://o"} }, request: get + "Origin: http://p\r\n\r\n", status: 403,
			header: map[string]string{"Access-Control-Allow-Origin": "", "Access-Control-Allow-Methods": ""},
		},
		"cors preflight": {
			set: func(r *Relay) { r.CORS = []string{"*"} }, request: "OPTIONS / HTTP/1.1\r\nHost: a\r\n\r\n", status: 200,
			header: map[string]string{"Access-Control-Allow-Origin": "*", "Content-Length": "0"},
		},
		"bad head":   {request: get + "X : 1\r\n\r\n", status: 400, body: `{"message":"a header field name is invalid"}`, closed: true},
		"long head":  {request: get + "X: " + strings.Repeat("x", headLimit) + "\r\n\r\n", status: 431, closed: true},
		"bad escape": {request: "GET /%zz HTTP/1.1\r\nHost: a\r\n\r\n", status: 400, closed: true},
		"connect":    {request: "CONNECT a:1 HTTP/1.1\r\nHost: a\r\n\r\n", status: 405, closed: true},
	} {
		testnet.SimulateCase(t, name, func(t *testing.T) {
			p := newPeer(t, respond(response))
			g := newRig(t, c.set, p.url)
			conn := g.dial(t)
			res := conn.expect(c.request, c.status, strings.ReplaceAll(c.body, "MEMBER", p.url))
			for k, v := range c.header {
				if got := strings.Join(res.Header[k], "|"); got != v {
					t.Errorf("%s is %q", k, got)
				}
			}
			if res.Close != c.closed || p.hits.Load() != c.hits {
				t.Errorf("close %v, %d hits", res.Close, p.hits.Load())
			}
			if c.closed {
				conn.ended()
			} else {
				conn.send(get + "\r\n")
				conn.whole("GET")
			}
		})
	}
}

type refusingOwner struct{ readyOwner }

func (refusingOwner) Unavailable() error { return errors.New("no list yet") }
