package director

import (
	"net/http"
	"strings"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"etcdops/proxy/director/state"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

// Class is all that the policy has to know about what a call does. A call can be both a read and a write: a login and a
// quorum read of the v2 API change nothing, but are proposals.
type Class struct {
	state.Kind
	Shape   policy.Kind // how it is answered
	IsRead  bool        // it is known to change nothing
	IsWrite bool        // it needs a leader to take it
	IsProbe bool        // it is another proxy's probe
	timed   stats.Timed
}

// ClassifyGRPC returns the class of a gRPC call. A read-only proxy only forwards a Txn that it has found to be a read.
func ClassifyGRPC(call policy.Call, isReadOnly, isProbe bool) Class {
	isInspected := isReadOnly && call.Inspected()
	return Class{
		Kind: state.Kind{API: stats.GRPC, Call: call}, Shape: call.Kind(), IsProbe: isProbe, timed: stats.TimedCall(call),
		IsRead: call.ChangesNothing() || isInspected, IsWrite: call.IsProposal() && !isInspected,
	}
}

// The calls that stand for requests of the v2 API.
var (
	v2Read  = policy.CallOf(etcdserverpb.KV_Range_FullMethodName)
	v2Write = policy.CallOf(etcdserverpb.KV_Put_FullMethodName)
)

// ClassifyHTTP returns the class of any other request. call is policy.CallAt for the target's path.
func ClassifyHTTP(call policy.Call, method, target string, isWebSocket, isReadOnly bool) Class {
	c := ClassifyGRPC(call, isReadOnly, false)
	path, _, _ := strings.Cut(target, "?")
	c.IsRead = !isWebSocket && (policy.HTTPRead(method, path) || (isReadOnly && call.Inspected())) // a WebSocket may carry any call
	switch {
	case strings.HasPrefix(path, "/v3"):
		c.API, c.IsWrite = stats.JSON, c.IsWrite && method == http.MethodPost
		return c
	case strings.HasPrefix(path, "/v2/"):
		c.API, c.Call, c.timed = stats.V2, v2Read, stats.TimedV2(method, path)
		if !c.IsRead || policy.V2Flag(target, "quorum") {
			c.Call, c.IsWrite = v2Write, true
		}
	default:
		c.API = stats.Other
	}
	if policy.V2Flag(target, "wait") { // a long poll
		c.Shape, c.timed = policy.Watch, stats.Untimed
	}
	return c
}

// AwaitsEvent reports whether the call waits for an event, so that a late response is no sign of a failure.
func (c *Class) AwaitsEvent() bool { return c.Shape == policy.Watch || c.MayStaySilent() }

// IsOrdinary reports whether the call has one prompt answer, and Call.Review only ends it because its member has stalled.
func (c *Class) IsOrdinary() bool {
	return c.Shape == policy.Unary && c.Call != 0 && !c.Call.MeansOneMember() && !c.Call.IsLogin()
}

// MayStaySilent reports whether a working member may not even begin its response for hours.
func (c *Class) MayStaySilent() bool { return c.Shape == policy.Wait || c.Shape == policy.Observe }

// DrainClass returns the class of a call that was sent. mayResend is the result of Call.MayResend.
func (c *Class) DrainClass(mayResend, hasResponded bool) state.DrainClass {
	switch {
	case c.Call.IsLogin(): // Call.Review ends it earlier, unless the member is only busy
	case c.isMovable(): // it only moves if another member is better: see Call.DrainClassAt and Call.Review
	case c.Shape == policy.KeepAlive, !hasResponded && (mayResend || c.Shape == policy.Watch):
		return state.Retryable
	case c.Shape == policy.Watch:
		return state.Resumable
	}
	return state.Pinned
}
