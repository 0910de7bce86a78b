package h1

import (
	"bufio"
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"

	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
)

type requestHead struct {
	head
	method string
	target string // the request target in origin form: the path and the query
	host   string // the host from the target or the Host field; may be "" for HTTP/1.0
	minor  int    // the minor version: 0 for HTTP/1.0, 1 for HTTP/1.1

	lastHost string // the last valid Host field, which isn't checked again
}

func (h *requestHead) parse(raw string) *refusal {
	*h = requestHead{head: h.head, minor: 1, lastHost: h.lastHost}
	if no := h.head.parse(raw); no != nil {
		return no
	}

	method, rest, _ := strings.Cut(h.line, " ")
	target, version, _ := strings.Cut(rest, " ")
	major, minor, ok := http.ParseHTTPVersion(version)
	switch {
	case !ok || !httpguts.ValidHeaderFieldName(method) || target == "" || strings.Contains(target, "\t"):
		return bad("the request line is invalid")
	case major != 1 || minor > 1:
		return &refusal{stats.Malformed, http.StatusHTTPVersionNotSupported, "only HTTP/1.1 and HTTP/1.0 are supported"}
	case method == http.MethodConnect:
		return &refusal{stats.Malformed, http.StatusMethodNotAllowed, "CONNECT is not supported"}
	}
	h.method, h.minor = method, minor

	if h.target, h.host, ok = originForm(target); !ok || (h.target == "*" && method != http.MethodOptions) {
		return bad("the request's target is invalid")
	}
	path, _, _ := strings.Cut(h.target, "?")
	if _, err := url.PathUnescape(path); err != nil {
		return bad("the request's target is invalid: " + err.Error())
	}

	if minor == 0 && h.chunked {
		return bad("HTTP/1.0 has no Transfer-Encoding")
	}
	if minor == 0 && !h.has("Host") {
		return nil
	}
	host := h.joined("Host", "") // several values are joined by commas, which aren't valid
	if host == "" || (host != h.lastHost && !validHost(host)) {
		return bad("the request must have exactly one Host field, with one name or address")
	}
	h.host, h.lastHost = cmp.Or(h.host, host), host
	return nil
}

// originForm splits an absolute target. Its host overrides the Host field (RFC 9112 section 3.2.2).
func originForm(target string) (origin, host string, ok bool) {
	if target[0] == '/' || target == "*" {
		return target, "", true
	}
	scheme, rest, _ := strings.Cut(target, "://")
	if !isToken(scheme, "http") && !isToken(scheme, "https") {
		return "", "", false
	}
	host = rest
	if end := strings.IndexAny(rest, "/?"); end >= 0 {
		host = rest[:end]
	}
	if origin = rest[len(host):]; !strings.HasPrefix(origin, "/") {
		origin = "/" + origin
	}
	// In the Host field, a percent-encoded host would have a different meaning.
	return origin, host, validHost(host) && !strings.Contains(host, "%")
}

// validHost reports whether host is one name or address, with or without a port (RFC 3986 section
// 3.2.2). Commas aren't allowed, because they would separate several values of the Host field.
func validHost(host string) bool {
	u, err := url.Parse("//" + host)
	return err == nil && u.Host != "" && !strings.ContainsAny(host, "/?#@,")
}

// wantsWebSocket reports whether the client asks to switch to WebSocket (RFC 6455 section 4.1).
func (h *requestHead) wantsWebSocket() bool {
	mayUpgrade := !h.chunked && h.length <= 0 && h.method == http.MethodGet && h.minor > 0
	return mayUpgrade && slices.Contains(h.options, "Upgrade") &&
		httpguts.HeaderValuesContainsToken([]string{h.joined("Upgrade", "")}, "websocket")
}

// ourFields are set by the proxy. They aren't allowed in trailers (RFC 9110 section 6.5.1).
var ourFields = []string{"Host", "Via", "X-Forwarded-For", "Expect"}

func (x *exchange) writeRequest(w *bufio.Writer, m *memberConn, host string, asksFirst bool) {
	h := &x.head
	put(w, h.method, " ", h.target, " HTTP/1.1\r\nHost: ", host, "\r\n")

	ours := ourFields
	if x.expect {
		ours = ours[:3]
	}
	needsNoUser := !x.call.IsLogin() && m.ep.NeedsNoUser(socket.Of(m.c), x.class.API == stats.JSON)
	if needsNoUser && h.first("Authorization") == "" {
		// Write this before any empty field from the client, because etcd reads only the first one.
		put(w, "Authorization: ", policy.NoUser, "\r\n")
	}
	if x.call.IsLogin() {
		h.fields = slices.DeleteFunc(h.fields, func(f field) bool { return policy.IsTokenField(f.name, f.value) })
	}
	h.passOn(w, ours)
	if needsNoUser && x.upgrade && h.first("Sec-Websocket-Protocol") == "" {
		// For WebSockets, etcd reads the token from Sec-WebSocket-Protocol or, if the client sent
		// none there, from a cookie (grpc-websocket-proxy, wsproxy/websocket_proxy.go).
		put(w, "Cookie: token=", policy.NoUser, "\r\n")
	}

	version := []string{"1.0", "1.1"}[h.minor]
	if x.cc.stream != nil {
		version = "2"
	}
	put(w, "Via: ")
	if h.has("Via") {
		put(w, h.joined("Via", ""), ", ")
	}
	put(w, version, " ", string(x.r.Instance), "\r\n") // Instance.Via would allocate
	if from := h.joined("X-Forwarded-For", x.cc.ip); from != "" {
		put(w, "X-Forwarded-For: ", from, "\r\n")
	}

	if x.upgrade {
		put(w, "Connection: Upgrade\r\nUpgrade: websocket\r\n")
	}
	if asksFirst {
		put(w, "Expect: 100-continue\r\n")
	}
	h.writeFraming(w, h.chunked)
	put(w, "\r\n")
}

// first returns the value of the first field with this name, or "" if passOn drops it.
func (h *head) first(name string) string {
	i := slices.IndexFunc(h.fields, func(f field) bool { return f.name == name })
	if i < 0 || slices.Contains(h.options, name) {
		return ""
	}
	return h.fields[i].value
}

// passOn writes all fields that aren't hop-by-hop (RFC 9110 section 7.6.1) or listed in skipNames.
func (h *head) passOn(w *bufio.Writer, skipNames []string) {
	for i := range h.fields {
		f := &h.fields[i]
		if !isHopByHop(f.name) && !slices.Contains(skipNames, f.name) && !slices.Contains(h.options, f.name) {
			put(w, f.line)
		}
	}
}

// isHopByHop reports whether a field is only for one connection (RFC 9110 section 7.6.1, RFC 2616 section 13.5.1).
func isHopByHop(name string) bool {
	switch name {
	case "Connection", "Content-Length", "Keep-Alive", "Proxy-Authenticate", "Proxy-Authorization", "Proxy-Connection", "Te", "Transfer-Encoding", "Upgrade":
		return true
	}
	return false
}

func (h *head) writeFraming(w *bufio.Writer, chunked bool) {
	if h.length >= 0 {
		line := append(w.AvailableBuffer(), "Content-Length: "...)
		line = strconv.AppendInt(line, h.length, 10)
		_, _ = w.Write(append(line, "\r\n"...))
	}
	if chunked {
		put(w, "Transfer-Encoding: chunked\r\n")
	}
}

// put writes strings. The writer's next Flush returns any error.
func put(w *bufio.Writer, parts ...string) {
	for _, s := range parts {
		_, _ = w.WriteString(s)
	}
}
