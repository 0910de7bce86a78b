// Package h2 relays HTTP/2 (RFC 9113): many client connections share a few member connections.
// Package h1 is the relay for HTTP/1.1.
//
// Fill in a [Relay], start Run, and call Serve with each client connection. Each request is a
// stream. It begins in clientConn.onHeaders. route refuses what package policy doesn't allow.
// dispatch asks the director for a member and places the stream on a connection to it. The stream
// then has a halfStream on each connection, which forwards data and flow-control credit.
//
// A request that isn't gRPC gets a [Bridge] instead of a member, and the HTTP/1.1 relay serves it.
//
// Each connection has one goroutine that reads. It handles all frames in its buffer, and then
// flushes each connection that it wrote to, once. A flush never blocks (see socket.Conn), so a peer
// that doesn't read can't block the reader of another connection. A goroutine that holds a stream's
// mu may lock a connection's mu, but it must never hold the mu of two connections at the same time.
//
// liveness.go notices connections that the network has lost, and overdue.go calls that a member doesn't answer.
//
// # When a gRPC request is retried
//
// A write is applied at most once. Before it is sent, it may wait for a leader: see director.Write. "Sent" means that any byte of the request's
// HEADERS was passed to write(). "Buffered" means that the replay buffer contains the whole request
// so far, which is at most 64 KiB. The buffer is dropped when the client gets a header. The
// text safeToRetry makes clientv3 retry a write.
//
//	the member …                     | request        | what the client sees
//	---------------------------------+----------------+------------------------------------------
//	can't be dialled, sends no       | any            | next member; if none is left, the proxy
//	SETTINGS, or has no free slot    |                | tries all again for up to 2.5 s, then
//	                                 |                | UNAVAILABLE with the cause
//	is lost, nothing was sent        | any, buffered  | next member
//	                                 | not buffered   | UNAVAILABLE with safeToRetry
//	sends REFUSED_STREAM             | any, buffered  | next member
//	                                 | not buffered   | UNAVAILABLE with safeToRetry
//	sends a final GOAWAY with an ID  | any, buffered  | next member; if none is left, another
//	below the stream                 |                | connection to the same member, once
//	                                 | not buffered   | UNAVAILABLE with safeToRetry
//	sends our own refusal, because   | any, buffered  | next member; if none is left,
//	there is a loop                  |                | FAILED_PRECONDITION
//	                                 | not buffered   | UNAVAILABLE with safeToRetry, or
//	                                 |                | FAILED_PRECONDITION if no member is left
//	answers with one of              | any, buffered  | again after a pause; after the proof's
//	policy.Proofs                    |                | limit, the last answer
//	is lost after the request was    | read, buffered | one other member
//	sent, without a response         | other read     | trailers-only UNAVAILABLE
//	                                 | write          | the same with "outcome unknown"; clients with
//	                                 |                | a retry policy don't retry it
//	is lost during the response      | any            | trailers with UNAVAILABLE
//	sends RST_STREAM, or no trailers | any            | the same
//	completes the response before    | any            | the response, and RST_STREAM with NO_ERROR
//	the request is complete          |                |
//	sends grpc-go's first GOAWAY,    | any            | nothing: the stream continues
//	with 2^31-1                      |                |
//
// If a request was sent, the proxy itself never answers with REFUSED_STREAM, CANCEL, or a GOAWAY
// below the stream, because grpc-go would retry the request, and clientv3's watch would stop.
package h2
