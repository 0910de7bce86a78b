package h1

import (
	"bytes"
	"errors"
	"net/http"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/proxy/director"
	"etcdops/proxy/director/state"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

// This file translates the end of an attempt into a director.Result.

var invalidToken = []byte(rpctypes.ErrInvalidAuthToken.Error())

// answer returns the result for a final response whose header has been read.
func (a *attempt) answer() director.Result {
	x, status := a.x, a.head.status
	body, _ := a.buf.Peek(a.buf.Reader.Buffered()) // members send a short body together with the header
	r := director.Result{
		Endpoint: a.m.ep, End: director.Answered, Outcome: stats.HTTPOutcome(x.class.API, x.call, status, body),
		IsSent:       a.m.sent.Load() && !x.upgrade, // a WebSocket that was refused has carried nothing
		IsReplayable: a.sending == nil, HasResponded: x.answered,
	}
	switch {
	case status == http.StatusOK:
		r.IsTokenRefused = x.call.Kind() == policy.Watch && policy.IsWatchRefused(body, x.token() != "")
	case x.class.API == stats.JSON && bytes.Contains(body, invalidToken): // 401 or, from a lock, 500
		r.IsTokenRefused = true
	case status == http.StatusNotFound && a.isMissingAPI():
		r.End = director.NoAPI
	case status == http.StatusMisdirectedRequest && !a.m.ep.TLS && x.head.host != "" && a.host != x.head.host:
		r.End = director.Misdirected
	case status == http.StatusNotImplemented: // the gateway also sends that for other methods
		r.IsUnimplemented = x.class.API == stats.JSON && x.head.method == http.MethodPost
	case status >= http.StatusInternalServerError:
		r.Proof = policy.JSONProof(x.call, body)
	}
	return r
}

// isMissingAPI reports whether a 404 means that the member has no JSON gateway or no v2 API. Both APIs have their own
// 404, in JSON. Older prefixes than /v3/ don't count: clients use them to find the version.
func (a *attempt) isMissingAPI() bool {
	x := a.x
	isV3Call := x.call != 0 && strings.HasPrefix(x.path, "/v3/")
	isKnown := isV3Call || strings.HasPrefix(x.path, stats.V2Keys+"/") ||
		x.path == "/v2/machines" || x.path == "/v2/members" // clients begin with these
	return isKnown && !strings.Contains(a.head.first("Content-Type"), "json")
}

// interruption returns the result for an attempt that has ended with an error.
func (a *attempt) interruption(err error) director.Result {
	r := director.Result{
		Endpoint: a.m.ep, End: director.Interrupted, Err: err, Latency: a.latency(time.Now()),
		IsSent: a.sent, IsReplayable: a.sending == nil, HasResponded: a.x.answered, IsConnOnly: errors.Is(err, errLost),
	}
	if errors.Is(err, state.ErrLoop) {
		r.End, r.IsSent = director.Looped, false
	}
	return r
}

// latency returns how long the member has had the request. With a streamed body, that depends on the client.
func (a *attempt) latency(now time.Time) time.Duration {
	if a.sending != nil {
		return director.NoLatency
	}
	return now.Sub(a.x.cc.since)
}
