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
	// net/http answers this request without asking etcd. Other proxies do the same because of ClusterIDField.
	_, _ = fmt.Fprintf(c, "OPTIONS * HTTP/1.1\r\nHost: %s\r\n%s: ?\r\nConnection: close\r\n\r\n", e.HostHeader(), ClusterIDField)
	first, err := io.ReadAll(io.LimitReader(c, int64(len("HTTP/"))))
	if string(first) == "HTTP/" {
		e.servesHTTP.Store(true)
		return false
	}
	op, _ := errors.AsType[*net.OpError](err)
	return ctx.Err() == nil && (op == nil || op.Op != "remote error") // a TLS alert, for example about our certificate
}
