package director

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// ErrOnlyGRPC means that a member answers gRPC at its client URL, but not HTTP/1.1.
var ErrOnlyGRPC = errors.New("the member serves only gRPC at its client URL: use gRPC, or its --listen-client-http-urls")

const (
	// nearTrip is the longest round trip that a write pays to be safe from a stopping member.
	nearTrip = 10 * time.Millisecond
	// farAfter is how many writes must have found a member at the same great distance.
	farAfter = 16
)

// ShouldAskFirst reports whether to send a write with "Expect: 100-continue". A member that is stopping may read a
// request and close the connection, which looks like a crash after the write. Once it has sent 100 Continue, it
// finishes the request; until then, it has no body that it could apply.
func (e *Endpoint) ShouldAskFirst() bool {
	return e.isMember.Load() && !e.IgnoresExpect.Load() && (e.Trip() <= nearTrip || e.slowContinues.Load() < farAfter)
}

// Continued records how long the member has taken to send 100 Continue. Distance delays all answers alike,
// while a busy machine delays each differently. So only an answer within a quarter of the shortest one counts as far.
func (e *Endpoint) Continued(took time.Duration) {
	e.AnswersExpect.Store(true)
	trip := e.Trip()
	if trip <= nearTrip {
		return
	}
	e.shortest.Store(int64(min(took, trip)))
	if (took - trip).Abs() <= trip/4 {
		e.slowContinues.Add(1)
	}
}

// askOptions sends a request that net/http answers without asking etcd. Other proxies do the same because of ClusterIDField.
func (e *Endpoint) askOptions(c net.Conn, connection string) {
	_, _ = fmt.Fprintf(c, "OPTIONS * HTTP/1.1\r\nHost: %s\r\n%s: ?\r\nConnection: %s\r\n\r\n", e.HostHeader(), ClusterIDField, connection)
}

// refusesHTTP reports whether the endpoint accepts a connection, but ends it instead of answering in HTTP/1.1.
// A client's request can't be used to find that out: the same would happen if the member applied it and exited.
func (e *Endpoint) refusesHTTP(ctx context.Context) bool {
	if e.servesHTTP.Load() || e.ClusterID == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, e.answerTimeout())
	defer cancel()
	c, err := e.dial(ctx, "http/1.1")
	if err != nil {
		return false
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })()
	e.askOptions(c, "close")
	first, err := io.ReadAll(io.LimitReader(c, int64(len("HTTP/"))))
	if string(first) == "HTTP/" {
		e.servesHTTP.Store(true)
		return false
	}
	op, _ := errors.AsType[*net.OpError](err)
	return ctx.Err() == nil && (op == nil || op.Op != "remote error") // a TLS alert, for example about our certificate
}
