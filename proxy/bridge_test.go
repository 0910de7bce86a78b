package proxy

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"

	"etcdops/discover/member"
	"etcdops/scripts/testkit/frames"
	"etcdops/scripts/testkit/wait"
)

// These tests send HTTP/2 requests that aren't gRPC.

type frameClient struct {
	*frames.Conn
	t    testing.TB
	next uint32
}

func speakHTTP2(c *rawClient, settings ...http2.Setting) *frameClient {
	c.t.Helper()
	f, err := frames.NewClient(c.Conn, settings...)
	if err != nil {
		c.t.Fatal(err)
	}
	return &frameClient{f, c.t, 1}
}

// open begins a request. more are alternating names and values.
func (c *frameClient) open(method, path string, end bool, more ...string) (stream uint32) {
	stream, c.next = c.next, c.next+2
	_ = c.Headers(stream, end, append([]string{":method", method, ":scheme", "http", ":path", path, ":authority", "x"}, more...)...)
	return stream
}

func (c *frameClient) post(path, body string, more ...string) (stream uint32) {
	stream = c.open("POST", path, false, more...)
	_ = c.Data(stream, true, []byte(body))
	return stream
}

// until returns a stream's frames as text, up to the stream's end or until the text contains part.
func (c *frameClient) until(stream uint32, part string) (text string) {
	for ended := false; !ended && !strings.Contains(text, part); {
		frame, err := c.Next()
		if err != nil {
			return text + "<" + err.Error() + ">"
		}
		if frame.Header().StreamID != stream {
			continue
		}
		switch f := frame.(type) {
		case *http2.MetaHeadersFrame:
			for _, field := range f.Fields {
				text += "[" + field.Name + " " + field.Value + "]"
			}
			ended = f.StreamEnded()
		case *http2.DataFrame:
			text, ended = text+string(f.Data()), f.StreamEnded()
		case *http2.RSTStreamFrame:
			return text + "<" + f.ErrCode.String() + ">"
		}
		if ended {
			text += "<end>"
		}
	}
	return text
}

// gets reads a stream until it contains the last of the parts, and checks that it contains all of them.
func (c *frameClient) gets(stream uint32, parts ...string) {
	c.t.Helper()
	got := c.until(stream, parts[len(parts)-1])
	for _, part := range parts {
		if !strings.Contains(got, part) {
			c.t.Fatalf("got %q, want %q", got, parts)
		}
	}
}

// takeOver lets a member's handler write any bytes. The caller must close the connection.
func takeOver(w http.ResponseWriter) net.Conn {
	c, _, _ := http.NewResponseController(w).Hijack()
	return c
}

func TestBridgedResponses(t *testing.T) {
	const chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n"
	long := strings.Repeat("v", 10000)
	tests := []struct{ name, method, sent, want string }{
		{
			"fields", "GET", "HTTP/1.1 418 X\r\nZ:  1 \r\nPragma: no-cache\r\nZ: 2\r\nEmpty:\r\nConnection: A\r\nA: b\r\nKeep-Alive: 1\r\nContent-Length: 2\r\n\r\nab",
			"[:status 418][z 1][pragma no-cache][z 2][empty ][content-length 2]ab<end>",
		},
		{"long header", "GET", "HTTP/1.1 200 OK\r\nA: " + long + "\r\n\r\n\r\n\r\n", "[:status 200][a " + long + "]\r\n\r\n<end>"},
		{"chunks", "GET", chunked + "1\r\nc\r\n0\r\n\r\n", "[:status 200]abc<end>"},
		{"trailer", "GET", chunked + "0\r\nB: 1\r\nA: 2\r\n\r\n", "[:status 200]ab[b 1][a 2]<end>"},
		{"truncated chunks", "GET", chunked, "[:status 200]ab<INTERNAL_ERROR>"},
		{"truncated", "GET", "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nab", "[:status 200][content-length 3]ab<INTERNAL_ERROR>"},
		{"empty", "GET", "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", "[:status 200][content-length 0]<end>"},
		{"HEAD", "HEAD", "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n", "[:status 200][content-length 3]<end>"},
		{"204", "DELETE", "HTTP/1.1 204\r\n\r\n", "[:status 204]<end>"},
		{"1xx", "GET", "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: a\r\n\r\nHTTP/1.1 200 OK\r\n\r\nab", "[:status 100][:status 103][link a][:status 200]ab<end>"},
	}
	m := startMember(t, func(w http.ResponseWriter, r *http.Request) {
		c := takeOver(w)
		defer c.Close()
		for _, test := range tests {
			if test.name == r.Header.Get("Case") {
				_, _ = io.WriteString(c, test.sent)
			}
		}
	})
	p := startFor(t, m.URL, nil)
	c := speakHTTP2(p.dial(t))
	for _, test := range tests {
		if got := c.until(c.open(test.method, "/v2/keys/a", true, "case", test.name), "<end>"); got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
		p.h1.ProbeConnections(time.Now()) // the member closes each connection without saying so
	}
}

// echoMember responds with the request, and counts those that are complete.
func echoMember(t *testing.T, complete *atomic.Int64) string {
	t.Helper()
	return startMember(t, func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err == nil && r.Method != http.MethodOptions {
			complete.Add(1)
		}
		fmt.Fprintf(w, "%s %s host=%s length=%d body=%q %v", r.Method, r.RequestURI, r.Host, r.ContentLength, body, r.Header)
	}).URL
}

func TestBridgedRequests(t *testing.T) {
	p := startFor(t, echoMember(t, new(atomic.Int64)), nil)
	c := speakHTTP2(p.dial(t))
	c.gets(c.open("GET", "/v2/keys/a%20b?c=d", true, "cookie", "a=1", "host", "y", "te", "trailers", "cookie", "b=2", "authorization", "t"),
		`GET /v2/keys/a%20b?c=d host=x length=0 body="" map[Authorization:[t] Cookie:[a=1; b=2] Via:[`+p.h1.Instance.Via("2")+`] X-Forwarded-For:[127.0.0.1]]<end>`)
	c.gets(c.post("/v3/kv/put", "ab", "content-length", "2", "content-length", "2"), `length=2 body="ab"`, "<end>")
	smuggled := "0\r\n\r\nPOST /v3/kv/put HTTP/1.1\r\nHost: x\r\n\r\n"
	c.gets(c.post("/v3/kv/range", smuggled), fmt.Sprintf("length=-1 body=%q", smuggled), "<end>")

	asks := c.open("POST", "/v3/kv/put", false, "expect", "100-continue", "content-length", "1")
	c.gets(asks, "[:status 100]")
	_ = c.Data(asks, false, []byte("a"))
	_ = c.Headers(asks, true, "a-trailer", "b")
	c.gets(asks, "[:status 200]", `body="a"`, "<end>")

	c.gets(c.open("GET", "/v2/config/local/proxy", true), `{"endpoints":["http://`, "<end>")
	c.gets(c.open("GET", "/version", true, "via", p.h1.Instance.Via("1.1")), "[:status 508]", "proxy_loop_detected", "<end>")
}

func TestBridgeRefusesMalformedRequests(t *testing.T) {
	var complete atomic.Int64
	p := startFor(t, echoMember(t, &complete), func(s *Server) { s.MaxHeaderBytes = 1 << 10 })
	c := speakHTTP2(p.dial(t))
	for _, request := range [][]string{
		{"GET /a HTTP/1.1\r\n\r\nGET", "/"},
		{"GET /a", "/"},
		{"CONNECT", "/"},
		{"GET", "/ HTTP/1.1"},
		{"GET", "/\r\nA:b"},
		{"GET", "/\ta"},
		{"GET", "http://y/"},
		{"GET", "/", "a", "b\r\nc: d"},
		{"GET", "/", "a", "b\nc"},
		{"GET", "/", "a", "\x00"},
		{"GET", "/", "cookie", "a\r\n\r\n"},
		{"GET", "/", "a: b\r\nc", "d"},
		{"GET", "/", "content-length ", "1"},
		{"GET", "/", "Content-Length", "1"},
		{"GET", "/", "transfer-encoding", "chunked"},
		{"GET", "/", "connection", "via"},
		{"GET", "/", "upgrade", "websocket"},
		{"GET", "/", "content-length", "1"},
		{"GET", "/", "content-length", "+0"},
		{"GET", "/", "content-length", "0", "content-length", "1"},
	} {
		if got := c.until(c.open(request[0], request[1], true, request[2:]...), "<end>"); got != "<PROTOCOL_ERROR>" {
			t.Errorf("%q: got %q", request, got)
		}
	}
	c.gets(c.open("GET", "/%zz", true), "[:status 400]", "<end>")
	c.gets(c.open("GET", "/", true, "a", strings.Repeat("v", 2000)), "[:status 431]<end>")

	// The surplus or the early end comes when the proxy is already handling the request.
	for _, test := range []struct{ length, first, last string }{{"0", "", "a"}, {"2", "ab", "c"}, {"3", "a", "b"}} {
		stream := c.open("POST", "/v3/kv/put", false, "content-length", test.length)
		_ = c.Data(stream, false, []byte(test.first))
		wait.Until(t, "the request is being read", func() bool { return p.h1.Stats.Connections.Load() == 1 })
		c.gets(c.open("OPTIONS", "/", true), "<end>")
		_ = c.Data(stream, true, []byte(test.last))
		c.gets(stream, "<PROTOCOL_ERROR>")
		wait.Until(t, "the request has ended", func() bool { return p.Connections() == 1 })
	}
	if n := complete.Load(); n != 0 {
		t.Errorf("the member has received %d requests", n)
	}
}

func TestBridgedRequestWithoutEnd(t *testing.T) {
	simulate(t, func(t testing.TB) {
		p := startLimited(t, func(s *Server) { s.HeaderTimeout = shortTime })
		c := speakHTTP2(p.dial(t))
		c.gets(c.open("POST", "/v3/kv/put", false, "content-length", "0"), "[:status 408]", "<end>")
	})
}

// A content type that mentions gRPC spares a request none of the rules for HTTP.
func TestBridgeGetsWhatOnlyLooksLikeGRPC(t *testing.T) {
	member := echoMember(t, new(atomic.Int64))
	c := speakHTTP2(startFor(t, member, nil).dial(t))
	readOnly := speakHTTP2(startFor(t, member, func(s *Server) { s.ReadOnly = true }).dial(t))
	const ofPage = "text/plain; x=application/grpc"
	for _, contentType := range []string{ofPage, "application/grpc"} {
		c.gets(c.post("/v3/kv/put", "{}", "content-type", contentType, "origin", "https://site.example"), "[:status 403]", "<end>")
		c.gets(c.post("/v3/%zz", "{}", "content-type", contentType), "[:status 400]", "<end>")
		c.gets(c.open("GET", "/v2/config/local/proxy", true, "content-type", contentType), `{"endpoints":["http://`, "<end>")
		readOnly.gets(readOnly.post("/v3/kv/put", "{}", "content-type", contentType), "[:status 501]", "<end>")
	}
	readOnly.gets(readOnly.post("/v3/kv/range", "{}", "content-type", ofPage), "[:status 200]", "host=x", "X-Forwarded-For:[127.0.0.1]", "<end>")
	c.gets(c.post(etcdserverpb.KV_Put_FullMethodName, "", "content-type", ofPage, "origin", "https://site.example"), "[:status 403]", "<end>")
}

func TestBridgeIsReadOnly(t *testing.T) {
	var complete atomic.Int64
	c := speakHTTP2(startFor(t, echoMember(t, &complete), func(s *Server) { s.ReadOnly = true }).dial(t))
	c.gets(c.post("/v3/kv/put", "{}"), "[:status 501]", "<end>")
	c.gets(c.open("DELETE", "/v2/keys/a", true), "[:status 501]", "<end>")
	c.gets(c.post(etcdserverpb.KV_Put_FullMethodName, "", "content-type", "text/plain", "content-type", "application/grpc"), "[:status 501]", "<end>")
	c.gets(c.post("/v3/kv/txn", `{"success":[{"request_put":{}}]}`), "[:status 501]", "<end>")
	c.gets(c.post("/v3/kv/txn", `{"success":[{"request_range":{}}]}`), "[:status 200]", "request_range", "<end>")
	if n := complete.Load(); n != 1 {
		t.Errorf("the member has received %d requests", n)
	}
}

// If a member doesn't answer, a read is sent to another one, but a write isn't.
func TestBridgeRetriesOnlyReads(t *testing.T) {
	var received atomic.Int64
	answerSecond := func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && received.Add(1) == 1 {
			takeOver(w).Close()
		}
	}
	members := []member.Member{
		{ID: 1, ClientURLs: []string{startMember(t, answerSecond).URL}}, {ID: 2, ClientURLs: []string{startMember(t, answerSecond).URL}},
	}
	c := speakHTTP2(startFor(t, "", func(s *Server) { s.followMembers(func() []member.Member { return members }) }).dial(t))
	c.gets(c.post("/v3/kv/put", "{}", "content-length", "2"), "[:status 502]", "outcome unknown", "<end>")
	if n := received.Swap(0); n != 1 {
		t.Errorf("the write was sent %d times", n)
	}
	c.gets(c.post("/v3/kv/range", "{}", "content-length", "2"), "[:status 200]", "<end>")
}
