package probe

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// ErrOnlyGRPC means that a member answers gRPC at its client URL, but not HTTP/1.1.
var ErrOnlyGRPC = errors.New("the member serves only gRPC at its client URL: use gRPC, or its --listen-client-http-urls")

// optionsLimit is the maximum length of the answer to OPTIONS *, in bytes.
const optionsLimit = 16 << 10

// sendOptions sends a request that net/http answers without asking etcd. Other proxies do the same because of ClusterIDField.
func (t *Target) sendOptions(ctx context.Context, connection string) (net.Conn, error) {
	c, err := t.dial(ctx, t.Address, "http/1.1")
	if err == nil {
		_, _ = fmt.Fprintf(c, "OPTIONS * HTTP/1.1\r\nHost: %s\r\n%s: ?\r\nConnection: %s\r\n\r\n", t.Authority, ClusterIDField, connection)
	}
	return c, err
}

// interruptWith makes reads fail when ctx is done.
func interruptWith(ctx context.Context, c net.Conn) (stop func() bool) {
	return context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
}

// refusesHTTP reports whether the endpoint accepts a connection, but ends it instead of answering in HTTP/1.1.
// A client's request can't be used to find that out: the same would happen if the member applied it and exited.
func (t *Target) refusesHTTP(ctx context.Context, timeout time.Duration) bool {
	if t.servesHTTP.Load() || t.ClusterID == 0 {
		return false
	}
	ctx, cancel := withTimeout(ctx, timeout)
	defer cancel()
	c, err := t.sendOptions(ctx, "close")
	if err != nil {
		return false
	}
	defer c.Close()
	defer interruptWith(ctx, c)()
	first, err := io.ReadAll(io.LimitReader(c, int64(len("HTTP/"))))
	if string(first) == "HTTP/" {
		t.servesHTTP.Store(true)
		return false
	}
	op, _ := errors.AsType[*net.OpError](err)
	return ctx.Err() == nil && (op == nil || op.Op != "remote error") // a TLS alert, for example about our certificate
}

// awaitClose returns how long a connection was idle before the member closed it. To the member, it is only idle after a
// response, which has to arrive before asking is done.
func (t *Target) awaitClose(ctx, asking context.Context) (time.Duration, error) {
	c, err := t.sendOptions(asking, "keep-alive")
	if err != nil {
		return 0, err
	}
	defer c.Close()
	stop := interruptWith(asking, c)
	answer, err := http.ReadResponse(bufio.NewReader(io.LimitReader(c, optionsLimit)), nil)
	if err == nil {
		err = answer.Body.Close()
	}
	if !stop() {
		err = context.Cause(asking)
	}
	if err != nil {
		return 0, err
	}
	defer interruptWith(ctx, c)()
	began := time.Now()
	_, _ = c.Read(make([]byte, 1))
	return time.Since(began), ctx.Err()
}
