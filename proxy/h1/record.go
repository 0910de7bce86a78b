package h1

import (
	"time"

	"google.golang.org/grpc/codes"

	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
	"etcdops/proxy/traffic"
)

func (x *exchange) isWatch() bool {
	return x.call.Kind() == policy.Watch || x.api == stats.V2 && x.waits
}

// beginWatch registers the request if it is a watch or a long poll.
func (x *exchange) beginWatch() (end func()) {
	if !x.isWatch() {
		return func() {}
	}
	x.readKeys()
	x.noted.Watch = x.r.Tap.BeginWatch(socket.Of(x.cc.c), x.api, x.call, &x.noted.Keys)
	x.noted.Keys = traffic.Keys{} // the watch has what it needs
	return x.noted.Watch.End
}

func (x *exchange) readKeys() { x.noted.Keys.ReadHTTP(x.call, x.head.method, x.head.target, x.replay) }

// record passes the request to the listeners of package traffic, when it has ended.
func (x *exchange) record() {
	if !x.r.Tap.Listening() {
		return
	}
	r := &x.noted
	r.Conn, r.Began, r.API, r.Call, r.Method, r.Path = socket.Of(x.cc.c), x.began, x.api, x.call, x.head.method, x.path
	r.RequestBytes, r.ResponseBytes = x.body.read, x.try.response.read
	if r.Watch == nil {
		x.readKeys()
	}
	x.r.Tap.Add(r)
}

// countLatency counts how long the member has had the request. With a streamed body, that depends on the client.
func (a *attempt) countLatency() {
	x, kind := a.x, stats.TimedCall(a.x.call)
	if x.api == stats.V2 && !x.waits {
		kind = stats.TimedV2(x.head.method, x.path)
	}
	if a.sending == nil {
		a.m.ep.Latency.Add(kind, time.Since(x.cc.since))
	}
}

// countLeft counts a request whose client has disconnected. begun is set if the final response has begun.
func (x *exchange) countLeft(begun bool) (timedOut bool) {
	x.r.Stats.Left.Add(1)
	x.noted.Code = codes.Canceled
	timedOut = !begun && !x.waits && x.api != stats.Other && x.body.ended.Load() && time.Since(x.began) >= stats.Patience
	if timedOut {
		x.r.Outcomes.Add(stats.TimedOut, x.began)
	}
	return timedOut
}

func (x *exchange) countLost() {
	x.r.Stats.Failed.Add(1)
	x.noted.Code = codes.Unavailable
	x.r.Outcomes.Add(stats.Lost, x.began)
}
