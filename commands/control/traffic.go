package control

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"os"
	"sync/atomic"
	"time"

	"etcdops/proxy/traffic"
)

// pidSpaceField names the agent's PID namespace. A command in another one can't use the agent's process IDs.
const pidSpaceField = "Etcdops-Pid-Namespace"

func pidSpace() string {
	name, _ := os.Readlink("/proc/self/ns/pid") // "" on other systems
	return name
}

// HandleTraffic sends the records of a listener until the command closes its side of the connection, or the proxy stops.
func HandleTraffic(mux *http.ServeMux, listen func(traffic.Filter) (*traffic.Listener, error)) {
	mux.HandleFunc(trafficRoute.method+" "+trafficRoute.path, func(w http.ResponseWriter, req *http.Request) {
		var filter traffic.Filter
		if !decodeRequest(w, req, &filter) { // only after the body's end does the server notice that the command has closed its side
			return
		}
		listener, err := listen(filter)
		if err != nil {
			refuse(w, err)
			return
		}
		defer listener.Close()
		w.Header().Set(pidSpaceField, pidSpace())
		_ = listener.Send(req.Context(), flushed{w}) // it only fails if the command has exited
	})
}

// flushed sends each Write at once, even an empty one.
type flushed struct{ http.ResponseWriter }

func (f flushed) Write(p []byte) (int, error) {
	n, err := f.ResponseWriter.Write(p)
	return n, errors.Join(err, http.NewResponseController(f.ResponseWriter).Flush())
}

// Traffic is the stream of a proxy's records.
type Traffic struct {
	records  *traffic.Reader
	conn     net.Conn
	body     io.ReadCloser
	hasPIDs  bool
	isEnding atomic.Bool
}

// Listen returns the records of the proxy's requests from now on. The caller must close the result. If the agent
// runs no proxy, or has too many listeners, the error is a *RefusedError.
func (c *Client) Listen(ctx context.Context, filter traffic.Filter) (*Traffic, error) {
	t := &Traffic{}
	opening, cancel := context.WithTimeoutCause(ctx, trafficRoute.timeout, ErrNoAnswer)
	defer cancel()
	lasting, abort := context.WithCancelCause(context.WithoutCancel(ctx)) // End still needs the connection
	defer context.AfterFunc(opening, func() { abort(context.Cause(opening)) })()
	lasting = httptrace.WithClientTrace(lasting, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { t.conn = got.Conn }})
	res, err := trafficRoute.send(lasting, c, filter) //nolint:bodyclose // Close closes it
	if err != nil {
		return nil, err
	}
	t.body, t.hasPIDs, t.records = res.Body, res.Header.Get(pidSpaceField) == pidSpace(), traffic.NewReader(t)
	return t, nil
}

// Next blocks until there is a record, which is valid until the next call. After End and the last record, the
// error is io.EOF. If the proxy stops before that, it is ErrExiting.
func (t *Traffic) Next() (*traffic.Record, error) {
	record, err := t.records.Next()
	switch {
	case err == nil && !t.hasPIDs:
		record.Peer.PID = 0
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = ErrNoAnswer
	case isClosed(err) && (!errors.Is(err, io.EOF) || !t.isEnding.Load()):
		err = ErrExiting
	}
	return record, err
}

// Read implements io.Reader for the records. After End, it doesn't wait for a proxy that hangs.
func (t *Traffic) Read(p []byte) (int, error) {
	if t.isEnding.Load() {
		_ = t.conn.SetReadDeadline(time.Now().Add(quick)) // if this fails, so does the read
	}
	return t.body.Read(p)
}

// Buffered reports whether the next record has already begun to arrive.
func (t *Traffic) Buffered() bool { return t.records.Buffered() }

// End makes the proxy send its last records. It may be called while Next is blocked.
func (t *Traffic) End() {
	t.isEnding.Store(true)
	_ = t.conn.(*net.UnixConn).CloseWrite() // if these fail, so does Next
	_ = t.conn.SetReadDeadline(time.Now().Add(quick))
}

// Close closes the connection.
func (t *Traffic) Close() { _ = t.body.Close() }
