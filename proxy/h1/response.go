package h1

import (
	"bufio"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcdops/proxy/stats"
)

// refuse answers a request with an error instead of forwarding it.
func (x *exchange) refuse(no *refusal) (open bool) {
	what := x.head.method + " " + x.path
	if x.head.method == "" { // the header is invalid
		what, _, _ = strings.Cut(no.text, ": ") // the rest may contain data from the client
	}
	x.r.Refusals.Refuse(no.reason, what, x.cc.c.RemoteAddr().String())
	return x.replyJSON(no.status, no.text, true)
}

// replyJSON responds with a JSON message, as etcd's proxy does. If the client may repeat the request, the response
// also has the API's code for "try again". Without that code, Patroni gives up and demotes its PostgreSQL primary.
func (x *exchange) replyJSON(status int, text string, mayRepeat bool) (open bool) {
	answer := struct {
		Message string `json:"message"`
		Code    int    `json:"code,omitempty"`
		V2Code  int    `json:"errorCode,omitempty"`
	}{Message: text}
	if mayRepeat && (status == http.StatusBadGateway || status == http.StatusServiceUnavailable) {
		switch x.class.API {
		case stats.JSON:
			answer.Code = 14 // UNAVAILABLE
		case stats.V2:
			answer.V2Code = 300 // EcodeRaftInternal, which members send when a request times out
		}
	}
	body, _ := json.Marshal(answer) // can't fail
	h := http.Header{"Content-Type": {"application/json"}}
	if status == http.StatusLoopDetected {
		h.Set("Proxy-Status", x.r.Instance.Refusal()) // so that we recognise our refusal if it comes back
	}
	return x.reply(status, h, body)
}

// endpointsPath is where etcd's proxy lists the endpoints that it uses.
const endpointsPath = "/v2/config/local/proxy"

func (x *exchange) listEndpoints() (open bool) {
	h := http.Header{"Content-Type": {"text/plain; charset=utf-8"}} // the same type as in etcd's response
	if x.head.method != http.MethodGet {
		h.Set("Allow", http.MethodGet)
		return x.reply(http.StatusMethodNotAllowed, h, []byte("Method Not Allowed\n"))
	}
	d, list := x.r.Director, []string{}
	for _, e := range d.Endpoints() {
		if e.Status().IsUsable || !d.Snapshot().AnyUsable {
			list = append(list, e.URL)
		}
	}
	body, _ := json.Marshal(map[string][]string{"endpoints": list})
	return x.reply(http.StatusOK, h, append(body, '\n'))
}

// reply sends one of the proxy's own responses.
func (x *exchange) reply(status int, h http.Header, body []byte) (open bool) {
	open = x.staysOpen()
	x.r.Answers.HTTP(x.class.API, x.call, x.head.method, status)
	x.noted.Status = status
	h.Set("Date", time.Now().UTC().Format(http.TimeFormat))
	h.Set("Content-Length", strconv.Itoa(len(body)))
	if !open {
		h.Set("Connection", "close")
	}
	w := x.buf.Writer
	put(w, "HTTP/1.", strconv.Itoa(x.head.minor), " ", strconv.Itoa(status), " ", http.StatusText(status), "\r\n")
	_ = h.Write(w)
	x.writeCORS(w)
	put(w, "\r\n")
	if x.head.method != http.MethodHead {
		_, _ = w.Write(body)
	}
	x.complete = w.Flush() == nil
	return x.complete && open
}

// staysOpen reports whether the client's connection stays open for another request.
func (x *exchange) staysOpen() bool {
	return x.head.minor > 0 && !slices.Contains(x.head.options, "Close") && !x.r.draining.Load() && x.body.ended.Load()
}

// errBadResponse doesn't quote the response, because it may contain secrets.
var errBadResponse = errors.New("the response is not valid HTTP")

type responseHead struct {
	head
	status int
	text   string // the status line after the version: code and reason
	last   bool   // the member closes the connection after this response
}

func (h *responseHead) parse(raw string) error {
	*h = responseHead{head: h.head}
	if h.head.parse(raw) != nil {
		return errBadResponse
	}
	version, text, _ := strings.Cut(h.line, " ")
	code, _, _ := strings.Cut(text, " ")
	status, err := strconv.ParseUint(code, 10, 16)
	old := version == "HTTP/1.0"
	isKnownVersion := version == "HTTP/1.1" || old
	isValidStatus := err == nil && len(code) == 3 && status >= 100
	if !isKnownVersion || !isValidStatus || (h.chunked && old) {
		return errBadResponse
	}
	h.status, h.text = int(status), text
	h.last = slices.Contains(h.options, "Close") || (old && !slices.Contains(h.options, "Keep-Alive"))
	return nil
}

// hasNoBody reports whether the response has no body, even with a Content-Length (RFC 9112 section 6.3).
func (h *responseHead) hasNoBody(method string) bool {
	return method == http.MethodHead || h.status == http.StatusNoContent || h.status == http.StatusNotModified
}

// corsFields are the fields that the proxy sets if --cors is given.
var corsFields = []string{"Access-Control-Allow-Origin", "Access-Control-Allow-Methods", "Access-Control-Allow-Headers"}

// writeResponse writes the header of a member's response, without the framing fields.
func (x *exchange) writeResponse(w *bufio.Writer, h *responseHead) {
	put(w, "HTTP/1.", strconv.Itoa(x.head.minor), " ", h.text)
	if len(h.text) == len("200") {
		put(w, " ") // required even if the reason is empty
	}
	put(w, "\r\n")
	var ours []string
	if x.r.CORS != nil {
		ours = corsFields
	}
	h.passOn(w, ours)
	x.writeCORS(w)
}

// writeCORS writes our Access-Control-Allow fields, if --cors allows the request's origin. The values
// are the same as in etcd's proxy (etcd 3.5, embed/serve.go).
func (x *exchange) writeCORS(w *bufio.Writer) {
	origin := "*"
	if !slices.Contains(x.r.CORS, origin) {
		origin = x.head.joined("Origin", "")
		if origin == "" || !slices.Contains(x.r.CORS, origin) {
			return
		}
	}
	put(w, "Access-Control-Allow-Methods: POST, GET, OPTIONS, PUT, DELETE\r\n",
		"Access-Control-Allow-Origin: ", origin, "\r\n",
		"Access-Control-Allow-Headers: accept, content-type, authorization\r\n")
}
