package h1

import (
	"bufio"
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"etcdops/proxy/director"
	"etcdops/proxy/director/state"
	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
	"etcdops/proxy/traffic"
)

// exchange is one request and its response, with the buffers for both connections.
type exchange struct {
	cc   *clientConn
	r    *Relay
	buf  *bufio.ReadWriter // the buffers for the client's connection
	head requestHead
	body body
	try  attempt // the current attempt

	path     string // the target without the query
	class    director.Class
	call     policy.Call
	began    time.Time
	expect   bool   // the client may wait for 100 Continue
	upgrade  bool   // the request asks for a WebSocket
	replay   []byte // the body, if it can be sent again
	answered bool   // the client has received part of a response
	complete bool   // the whole response was written

	routing director.Call
	aborted atomic.Bool // Relay.EndWaits has ended the request, which doesn't count against the member

	// See record.go.
	noted    traffic.Request
	streamed *traffic.Body // nil if the body is in replay, or its keys aren't needed
}

// bufferSize is the size of a read or write buffer, in bytes. Longer pieces of a body bypass it.
const bufferSize = 4 << 10

func newBuffer() *bufio.ReadWriter {
	return bufio.NewReadWriter(bufio.NewReaderSize(nil, bufferSize), bufio.NewWriterSize(nil, bufferSize))
}

// exchanges contains the unused exchanges, so that an idle connection needs none.
var exchanges = sync.Pool{New: func() any {
	return &exchange{buf: newBuffer(), try: attempt{buf: newBuffer()}}
}}

func (x *exchange) reset(cc *clientConn) {
	*x = exchange{
		cc: cc, r: cc.r, buf: x.buf, class: director.Class{Kind: state.Kind{API: stats.Other}}, head: x.head,
		try: attempt{buf: x.try.buf, head: x.try.head},
	}
}

func (x *exchange) begin() {
	h := &x.head
	x.path, _, _ = strings.Cut(h.target, "?")
	x.call, x.began = policy.CallAt(x.path), time.Now()
	x.expect = h.minor > 0 && h.has("Expect") // RFC 9110 section 10.1.1
	x.upgrade = h.wantsWebSocket()
	x.class = director.ClassifyHTTP(x.call, h.method, h.target, x.upgrade, x.r.ReadOnly)
	if h.chunked && x.cc.stream != nil {
		x.body.open(x.buf.Reader, -1, false)
	} else {
		x.body.open(x.buf.Reader, max(h.length, 0), h.chunked)
	}
}

// checkField marks another proxy's test of whether we serve HTTP.
var checkField = http.CanonicalHeaderKey(director.ClusterIDField)

// run refuses the request, responds to it, or forwards it to a member.
func (x *exchange) run(ctx context.Context) (open bool) {
	defer x.dropReplay()
	if x.path == "*" && x.head.has(checkField) {
		return x.reply(http.StatusOK, http.Header{}, nil)
	}

	defer x.record()
	var err error
	// Buffer a short body for a second member, unless a member has to send 100 Continue first.
	if !x.head.chunked && x.head.length <= replayLimit && !x.expect {
		err = x.fillReplay(int(x.head.length))
	}
	if err == nil {
		err = x.permit()
	}
	if no, ok := errors.AsType[*refusal](err); ok {
		return x.refuse(no)
	}

	switch {
	case err != nil:
		x.countLeft()
		return false
	case x.path == endpointsPath && (socket.Of(x.cc.c).Forbidden == nil || x.r.Director.Access().Serves()):
		return x.listEndpoints()
	case x.r.CORS != nil && x.head.method == http.MethodOptions:
		return x.reply(http.StatusOK, http.Header{}, nil)
	}

	x.beginNotes()
	return x.forward(ctx)
}

// permit returns a *refusal if the request must not reach a member.
func (x *exchange) permit() error {
	r, h := x.r, &x.head
	if r.Instance.Seen(h.joined("Via", "")) {
		return loop("this request has already been through this proxy")
	}

	if origin := h.joined("Origin", ""); origin != "" && !r.allowsOrigin(origin, h.host, socket.Of(x.cc.c).IsTLS) {
		return &refusal{stats.Origin, http.StatusForbidden, "etcdops: the request has the Origin of another site; to let that site's pages in, name it in the proxy's --cors"}
	}

	if r.ReadOnly {
		text, inspect := policy.ReadonlyHTTP(h.method, x.path, h.joined("X-Http-Method-Override", ""), x.upgrade)
		if text != "" {
			return &refusal{stats.Readonly, http.StatusNotImplemented, text}
		}
		if inspect != "" {
			if err := x.inspect(inspect); err != nil {
				return err
			}
		}
	}

	if policy.CallOf(x.path) != 0 && x.cc.stream == nil {
		return &refusal{stats.HTTPVersion, http.StatusHTTPVersionNotSupported, "gRPC needs HTTP/2: configure the client, or the load balancer in front of the proxy, to offer h2 in ALPN"}
	}
	return nil
}

func loop(text string) *refusal {
	return &refusal{stats.Loop, http.StatusLoopDetected, text + ": " + policy.LoopHint}
}
