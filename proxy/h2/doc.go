// Package h2 relays HTTP/2 (RFC 9113): many client connections share a few member connections.
// Package h1 is the relay for HTTP/1.1.
//
// Fill in a [Relay], start Run, and call Serve with each client connection. Each request is a
// stream. It begins in clientConn.onHeaders. route refuses what package policy doesn't allow.
// dispatch asks the director for a member and places the stream on a connection to it. The stream
// then has a halfStream on each connection, which forwards data and flow-control credit.
//
// A lone write first waits for a read: see leader_check.go.
//
// A request that isn't gRPC gets a [Bridge] instead of a member, and the HTTP/1.1 relay serves it.
//
// Each connection has one goroutine that reads. It handles all frames in its buffer, and then
// flushes each connection that it wrote to, once. A flush never blocks (see socket.Conn), so a peer
// that doesn't read can't block the reader of another connection. A goroutine that holds a stream's
// mu may lock a connection's mu, but it must never hold the mu of two connections at the same time.
//
// liveness.go notices connections that the network has lost, and owed.go calls that a member doesn't answer.
//
// # Connections and windows
//
// Clients share one connection per core to each member, but at most maxSpread, unless all stream slots are in use. That
// is why etcd needs less CPU time behind the proxy. Locks, elections and snapshots share a second set, and a request that
// could make a member close a connection gets one that only its client uses: see pool.go.
//
// A stream's flow-control window starts at 64 KiB. Its limit is nearWindow on a near link, and up to maxStreamWindow on a
// far one. window.go says how a window gets larger, and backlog.go limits the data that slow clients leave in the proxy.
//
// # Attempts
//
// director.Call decides whether a request is sent again; result.go gives it the facts. A request is "sent" once any byte
// of its HEADERS was passed to write(), unless the member answers with REFUSED_STREAM, or with a final GOAWAY below the
// stream. grpc-go's first GOAWAY, with 2^31-1, proves nothing. A request is replayable while the replay buffer has all of
// it, which is at most 64 KiB. A keep-alive stream stays replayable: see keepalive.go. If a request gets no other
// attempt, the client sees this:
//
//	the request                            | the client gets
//	---------------------------------------+--------------------------------------------------------------
//	has found no member                    | UNAVAILABLE with the cause
//	was refused by a member, or not sent   | UNAVAILABLE with safeToRetry, so that clientv3 retries a write
//	has come back from all members         | FAILED_PRECONDITION
//	was sent, and has lost its member      | UNAVAILABLE; for a write with "outcome unknown", and so that
//	                                       |   clients with a retry policy don't retry it
//	  a unary read, during its message     | RST_STREAM with REFUSED_STREAM, so that clientv3 retries it
//	has got RST_STREAM, or no trailers     | the same end
//	is incomplete when the response ends   | the response, and RST_STREAM with NO_ERROR
//
// If any other request was sent, the proxy itself never answers with REFUSED_STREAM, CANCEL, or a GOAWAY
// below the stream, because grpc-go would retry the request, and clientv3's watch would stop. REFUSED_STREAM for
// a sent read departs from RFC 9113, section 8.7, which reserves it for unprocessed requests, but a read changes nothing.
package h2
