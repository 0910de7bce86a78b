package stats

import (
	"log/slog"
	"strings"
	"sync/atomic"
)

// Reason is why the proxy itself refused a request or a connection.
type Reason uint8

// The reasons.
const (
	Readonly      Reason = iota // the proxy is read-only, and the request may be a write
	Loop                        // the request has already been through this proxy
	Malformed                   // the request violates the protocol
	Abuse                       // the client sends useless frames, or doesn't read its responses
	HeaderTooLong               // the request's header is over the limit
	HeaderTimeout               // the request's header, or the TLS handshake, took too long
	TLSHandshake                // the client's TLS handshake failed
	Connections                 // the limit of client connections is reached
	Silent                      // a connection without a request was evicted for a new one
	Idle                        // an idle connection was evicted for a new one
	Streams                     // the client opened too many streams
	Memory                      // the buffers for requests are full
	NoCluster                   // no member is known
	WrongCluster                // another cluster answers
	Draining                    // the proxy is stopping
	HTTPVersion                 // a gRPC request over HTTP/1.1
	OpenURL                     // the members require a certificate, and the client's URL checks none
	Origin                      // the request is from a web page that --cors doesn't name
	numReasons
)

// String returns the reason's name as a label.
func (r Reason) String() string {
	return [numReasons]string{
		"readonly", "loop", "malformed", "abuse", "header_too_long", "header_timeout", "tls_handshake", "connections", "silent", "idle", "streams",
		"memory", "no_cluster", "wrong_cluster", "draining", "http_version", "open_url", "origin",
	}[r]
}

// maxRequestLen is the maximum length of a request's name in the log, in bytes.
const maxRequestLen = 200

// Refusals counts refusals and logs them.
type Refusals struct {
	Logger *slog.Logger
	Counts [numReasons]atomic.Int64 // the number of refusals for each Reason
}

// Refuse counts a refusal and logs it with a description of the request or, for TLSHandshake, of the failure. It
// removes the query, and the key of a v2 request. The description must contain no other secrets: no body and no header values.
func (r *Refusals) Refuse(reason Reason, description, client string) {
	r.Counts[reason].Add(1)

	if query := strings.IndexAny(description, "?#;&%"); query >= 0 {
		description = description[:query]
	}
	if before, _, isKey := strings.Cut(description, "/keys/"); isKey {
		description = before + "/keys"
	}
	description = description[:min(len(description), maxRequestLen)]

	switch reason {
	case TLSHandshake:
		r.Logger.Warn("refused", "reason", description, "client", client)
	case HTTPVersion: // most clients continue with the other version
		r.Logger.Debug("refused", "reason", reason.String(), "request", description, "client", client)
	default:
		r.Logger.Warn("refused", "reason", reason.String(), "request", description, "client", client)
	}
}

// Cause is the reason why a request was sent again.
type Cause uint8

// The causes.
const (
	NotConnected Cause = iota // connecting to the member failed
	Unprocessed               // the member refused the request, or the request was never sent
	Unanswered                // the request is a read, and the member didn't answer
	NotApplied                // the member's error has proved that the request wasn't applied
	numCauses
)

// String returns the cause's name as a label.
func (c Cause) String() string {
	return [numCauses]string{"not_connected", "unprocessed", "unanswered", "not_applied"}[c]
}

// Retries counts the requests that were sent again, by Cause.
type Retries [numCauses]atomic.Int64
