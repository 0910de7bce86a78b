package h1

import (
	"time"

	"etcdops/proxy/stats"
)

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
	timedOut = !begun && !x.waits && x.api != stats.Other && x.body.ended.Load() && time.Since(x.began) >= stats.Patience
	if timedOut {
		x.r.Outcomes.Add(stats.TimedOut, x.began)
	}
	return timedOut
}

func (x *exchange) countLost() {
	x.r.Stats.Failed.Add(1)
	x.r.Outcomes.Add(stats.Lost, x.began)
}
