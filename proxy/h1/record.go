package h1

import (
	"bytes"
	"io"

	"google.golang.org/grpc/codes"

	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
	"etcdops/proxy/traffic"
)

// beginNotes prepares for what the listeners of package traffic learn while the request is forwarded. record ends that.
func (x *exchange) beginNotes() {
	tap, isBuffered := x.r.Tap, x.body.ended.Load()
	switch {
	case x.class.API == stats.V2 && x.class.AwaitsEvent():
		x.noted.Stream = tap.BeginPoll(socket.Of(x.cc.c), x.head.target)
	case traffic.IsStream(x.call) && !x.isOneRenewal():
		x.noted.Stream, x.body.notes = tap.BeginStream(socket.Of(x.cc.c), x.class.API, x.call), x
		x.noteBody(x.replay)
	case !isBuffered:
		if x.streamed = tap.BeginBody(x.call); x.streamed != nil {
			x.body.notes = x
		}
	}
}

// isOneRenewal reports whether the request is a keep-alive with a single message. That is how JSON clients
// usually renew a lease, and it is recorded like any call with one response.
func (x *exchange) isOneRenewal() bool {
	return x.call.Kind() == policy.KeepAlive && !x.upgrade && x.body.ended.Load() && bytes.Count(x.replay, []byte("{")) <= 1
}

// noteBody notes the next part of the request's body.
func (x *exchange) noteBody(p []byte) {
	if x.streamed != nil {
		x.streamed.Receive(p)
	} else {
		x.noted.Stream.Receive(p, x.noted.Member)
	}
}

// tunnelRequest returns what the client sends on a WebSocket, and notes its messages.
func (x *exchange) tunnelRequest() io.Reader {
	if x.noted.Stream == nil {
		return x.buf.Reader
	}
	return io.TeeReader(x.buf.Reader, &traffic.WebSocket{Stream: x.noted.Stream, Member: x.noted.Member})
}

// tunnelResponse returns what the member sends on a WebSocket, and counts it.
func (x *exchange) tunnelResponse(member io.Reader) io.Reader {
	if x.noted.Stream == nil {
		return member
	}
	return io.TeeReader(member, responseCounter{x.noted.Stream})
}

type responseCounter struct{ stream *traffic.Stream }

func (c responseCounter) Write(p []byte) (int, error) {
	c.stream.ResponseBytes.Add(int64(len(p)))
	return len(p), nil
}

// record passes the request to the listeners of package traffic, when it has ended.
func (x *exchange) record() {
	r, body := &x.noted, x.replay
	if r.Stream != nil {
		r.Stream.End()
	}
	if x.streamed != nil {
		body = x.streamed.Start
		defer x.streamed.End()
	}
	if !x.r.Tap.Listening() {
		return
	}
	r.Conn = socket.Of(x.cc.c)
	r.Began = x.began
	r.API = x.class.API
	r.Call = x.call
	r.Method = x.head.method
	r.Path = x.path
	r.RequestBytes, r.ResponseBytes = x.body.read, x.try.response.read
	r.Keys.ReadHTTP(x.call, x.head.method, x.head.target, body)
	x.r.Tap.Add(r)
}

// countLeft counts a request whose client has disconnected.
func (x *exchange) countLeft() {
	x.r.Stats.Left.Add(1)
	x.noted.Code = codes.Canceled
}

func (x *exchange) countLost() {
	x.r.Stats.Failed.Add(1)
	x.noted.Code = codes.Unavailable
	x.r.Outcomes.Add(stats.Lost, x.began)
}
