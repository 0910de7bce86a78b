// Package h1 relays HTTP/1.1 between clients and the members of a cluster: etcd's v2 API, its JSON gateway,
// /health and /version. Call [Relay.Serve] with each client connection. Package h2 is the relay for gRPC; its
// other requests come to [Relay.ServeStream]. In both relays, package policy checks requests, and package
// director chooses members.
//
// client_conn.go waits for a request, request_head.go parses it, exchange.go decides what happens to it,
// forward.go asks the director for a member, and attempt.go sends it there and relays the response.
// response.go writes the proxy's own responses, and the headers of the members' responses. liveness.go
// watches requests that take long, and drain.go ends them when the proxy stops.
//
// The relay doesn't use http.Server and http.Transport, because they retry some requests, change
// headers, and need several times as much CPU (docs/reference/benchmarks.md, v2).
package h1

import (
	"context"
	"net"
	"sync"
	"sync/atomic"

	"etcdops/proxy/director"
)

// Relay serves client connections. Set its exported fields before Serve.
type Relay struct {
	director.RelayOptions
	// CORS lists the foreign origins that may send requests, or "*" for all. If it is set, the proxy sets the
	// Access-Control-Allow headers and answers OPTIONS requests. If it is nil, the members do both.
	CORS []string
	// HostNames are the proxy's own names, apart from those that no other site can have: see allowsOrigin.
	HostNames []string
	// Stats may be read at any time.
	Stats Stats

	setUp       sync.Once
	session     *director.Session // shared by all clients, so that they read their own writes
	pools       sync.Map          // the *pool of each *director.Endpoint
	clientConns sync.Map          // the set of open client connections; the keys are *clientConn
	draining    atomic.Bool

	mu      sync.Mutex
	lasting map[*exchange]bool // the open requests that aren't policy.Unary
}

// Stats contains totals since the relay's start, and how many connections and requests are open.
type Stats struct {
	Connections atomic.Int64 // open client connections
	ToMembers   atomic.Int64 // open member connections
	Requests    atomic.Int64 // requests with a valid header
	Inflight    atomic.Int64 // open requests
	Waits       atomic.Int64 // open requests that wait for an event: long polls, watches, locks and elections
	Failed      atomic.Int64 // requests that failed without a complete response from a member
	Left        atomic.Int64 // requests whose client disconnected before the response was complete
}

// Serve serves one client connection until it ends, and closes it. c is a *socket.Conn, or a
// *tls.Conn on top of one. buffered contains the data that was already read from c. When ctx is
// done, the connection and the member connections that were opened for it are closed immediately.
func (r *Relay) Serve(ctx context.Context, c net.Conn, buffered []byte) {
	cc := newClientConn(r, c, buffered)
	r.clientConns.Store(cc, nil)
	defer r.clientConns.Delete(cc)
	r.session.Open()
	defer r.session.Close()
	r.Stats.Connections.Add(1)
	defer r.Stats.Connections.Add(-1)
	defer context.AfterFunc(ctx, cc.close)()
	cc.serve(ctx)
}
