package h1

import (
	"bufio"
	"context"
	"net"
	"strings"

	"etcdops/proxy/policy"
)

// Stream is one request of an HTTP/2 client. Read returns it in the syntax of HTTP/1.1, and Write takes the
// response in that syntax, except that no body has chunks: a request that is marked as chunked ends with
// io.EOF. The relay never closes a Stream, and sets only read deadlines.
type Stream interface {
	net.Conn
	// NotifyGone is like socket.Conn.NotifyGone.
	NotifyGone(f func()) (stop func())
	// Replay returns the share of Memory.Replay that all streams of the connection use together.
	Replay() *policy.Share
	// NetConn returns the client's connection.
	NetConn() net.Conn
}

// ServeStream serves a stream, which counts as a connection. It returns the field lines of the response's
// trailer, and whether the response is complete. ctx is the same as for Serve.
func (r *Relay) ServeStream(ctx context.Context, s Stream) (trailer string, complete bool) {
	cc := newClientConn(r, s, nil)
	cc.stream, cc.replay, cc.hasRequested = s, s.Replay(), true // the HTTP/2 relay reports the first request
	r.session.Open()
	defer r.session.Close()
	r.Stats.Connections.Add(1)
	defer r.Stats.Connections.Add(-1)
	defer cc.slow.Stop()
	defer cc.endExchange()
	cc.serveOne(ctx)
	x := cc.x
	if x.try.response.trailer == nil {
		return "", x.complete
	}
	var lines strings.Builder
	w := bufio.NewWriter(&lines)
	(&head{fields: x.try.response.trailer}).passOn(w, ourFields)
	_ = w.Flush() // can't fail
	return lines.String(), x.complete
}
