package h1

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"etcdops/discover/member"
	"etcdops/proxy/director"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

// This file tells the director what a request needs from its member.

// errAskAgain means that the director has learned from a response where or how to send the request instead.
var errAskAgain = errors.New("the member can't serve the request in this form")

// The calls that stand for requests of the v2 API.
var (
	v2Read  = policy.CallOf(etcdserverpb.KV_Range_FullMethodName)
	v2Write = policy.CallOf(etcdserverpb.KV_Put_FullMethodName)
)

var keepAlives = director.Kind{API: stats.JSON, Call: policy.CallOf(etcdserverpb.Lease_LeaseKeepAlive_FullMethodName)}

func (x *exchange) kind() director.Kind {
	switch {
	case x.api != stats.V2:
		return director.Kind{API: x.api, Call: x.call}
	case x.isWrite():
		return director.Kind{API: x.api, Call: v2Write}
	}
	return director.Kind{API: x.api, Call: v2Read}
}

// stay returns the stay of a request that was sent. isAnswered means that its response has begun.
func (x *exchange) stay(isAnswered bool) director.Stay {
	kind := x.call.Kind()
	if x.isWatch() {
		kind = policy.Watch
	}
	return director.StayOf(kind, x.isRetryable(), isAnswered)
}

// isRead reports whether the request is known to change nothing. A WebSocket may carry any call.
func (x *exchange) isRead() bool {
	return !x.upgrade && (policy.HTTPRead(x.head.method, x.path) || x.r.ReadOnly && x.call.Inspected())
}

// isRetryable reports whether another member may get the request although it was sent.
func (x *exchange) isRetryable() bool {
	return x.try.sending == nil && x.body.ended.Load() && !x.answered && !x.resent && x.isRead()
}

// noteToken keeps all clients at their member while one of them uses a simple token.
func (x *exchange) noteToken() {
	r := x.r
	if token := x.head.first("Authorization"); x.api == stats.JSON && token != "" && director.TokenOf(token) != director.AnyMember {
		r.lastToken.Store(x.began.Unix())
		r.session.UseToken(0)
	} else if last := r.lastToken.Load(); last != 0 && x.began.Sub(time.Unix(last, 0)) > director.TokenTime && r.lastToken.CompareAndSwap(last, 0) {
		r.session.UseToken(director.AnyMember)
	}
}

// lacksAPI reports whether this member has no JSON gateway or no v2 API, while another one may have it.
// Both APIs have their own 404, in JSON. Older prefixes than /v3/ don't count: clients use them to find the version.
func (a *attempt) lacksAPI() bool {
	x := a.x
	if a.head.status != http.StatusNotFound || strings.Contains(a.head.first("Content-Type"), "json") {
		return false
	}
	isKnown := x.call != 0 && strings.HasPrefix(x.path, "/v3/") || strings.HasPrefix(x.path, stats.V2Keys+"/")
	return isKnown && a.m.ep.Lacks(x.kind(), member.NoAPI)
}

// refusesHost reports whether the member has refused the Host that has replaced the client's.
func (a *attempt) refusesHost() bool {
	if a.head.status != http.StatusMisdirectedRequest || a.m.ep.TLS || a.x.head.host == "" || a.host == a.x.head.host {
		return false
	}
	a.m.ep.RefusesOwnHost.Store(true)
	return true
}

// mayAskAgain reports whether the request is a read or wasn't sent, and is still complete. It limits the attempts,
// because a request comes back to this member if the others can't be reached.
func (a *attempt) mayAskAgain() bool {
	x := a.x
	x.askedAgain++
	if x.askedAgain > len(x.r.Director.Endpoints()) {
		return false
	}
	return a.sending == nil && !x.answered && (!a.m.sent || x.isRead() || x.head.method == http.MethodGet)
}
