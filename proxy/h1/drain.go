package h1

import (
	"time"

	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
)

// Drain closes idle client connections immediately, and the others after their next response.
func (r *Relay) Drain() {
	r.draining.Store(true)
	for cc := range r.clientConns.Range {
		cc.(*clientConn).closeIfIdle()
	}
}

// EndWaits aborts the open watches, long polls, Observe calls and keep-alive streams. If withLocks is set,
// it also aborts Lock and Campaign. It returns their number.
func (r *Relay) EndWaits(withLocks bool) (ended int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for x := range r.lasting {
		if x.isEndless() || (withLocks && x.class.Shape == policy.Wait) {
			x.abort()
			ended++
		}
	}
	return ended
}

// track lets EndWaits find a request until untrack is called.
func (r *Relay) track(x *exchange) (untrack func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lasting == nil {
		r.lasting = map[*exchange]bool{}
	}
	r.lasting[x] = true
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.lasting, x)
	}
}

// isEndless reports whether the request only ends with an event, or when its client ends it.
func (x *exchange) isEndless() bool {
	switch x.class.Shape {
	case policy.Watch, policy.Observe:
		return x.class.API == stats.JSON || x.class.IsRead // members ignore wait=true in a v2 write
	case policy.KeepAlive: // a single renewal may be chunked, too, but its body ends promptly
		return x.upgrade || (x.head.chunked && !x.body.ended.Load() && time.Since(x.began) >= timers.SlowRequest)
	}
	return false
}

// abort interrupts the request from another goroutine. The client gets no further data: its connection is
// closed, or its stream is reset.
func (x *exchange) abort() {
	x.aborted.Store(true)
	if x.cc.stream != nil {
		x.cc.readWithin(0)
	} else {
		x.closeTruncated()
	}
	x.cc.cancelRequest()
}

// closeTruncated closes the client's connection so that the response doesn't look complete.
func (x *exchange) closeTruncated() {
	c := socket.Of(x.cc.c)
	if x.head.minor == 0 { // without chunks, FIN would mark the end of the response
		c.ResetOnClose()
	}
	_ = c.Close() // not TLS's Close, which would end the stream cleanly, and may block
}
