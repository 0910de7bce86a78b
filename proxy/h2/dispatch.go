package h2

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"golang.org/x/net/http2/hpack"

	"etcdops/proxy/director"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

// route answers a gRPC request, inspects it, or passes it to dispatch.
func (cc *clientConn) route(s *stream, h *requestHead) {
	if slices.ContainsFunc(h.via, cc.r.Instance.Seen) {
		if h.check { // not counted as a refusal, because this happens at every check
			s.fail(grpcFailedPrecondition, loopText, &cc.rd.b)
		} else {
			cc.refuse(s, stats.Loop, grpcFailedPrecondition, loopText)
		}
		return
	}

	if h.asksCluster() {
		if id := cc.r.Owner.ClusterID(); id != 0 {
			s.fail(0, "", &cc.rd.b, hpack.HeaderField{Name: director.ClusterIDField, Value: id.String()})
			return
		}
	}

	if cc.r.ReadOnly {
		if refusal := policy.ReadonlyGRPC(s.path); refusal != "" {
			cc.refuse(s, stats.Readonly, grpcUnimplemented, "etcdops: "+refusal)
			return
		}
		if s.call.Inspected() {
			s.inspected = true
			cc.inspect(s, nil, s.client.gotEnd)
			return
		}
	}

	cc.dispatch(s)
}

// dispatch places the request on an open connection, or leaves it for dispatchUnplaced.
func (cc *clientConn) dispatch(s *stream) {
	if !cc.tryPlace(s, &cc.rd.b) {
		s.holders.Add(1)
		cc.unplaced = append(cc.unplaced, s)
	}
}

// dispatchUnplaced lets the requests wait for a leader check, or for a member. The reader calls it after all frames in its
// buffer, because a Txn's data may show that it needs no leader.
func (cc *clientConn) dispatchUnplaced() {
	for _, s := range cc.unplaced {
		if !cc.checkLeader(s) {
			cc.find(s)
			s.holders.Add(-1)
		}
	}
	cc.unplaced = nil
}

// tryPlace places a new request, unless placing it would block.
func (cc *clientConn) tryPlace(s *stream, b *batch) bool {
	ep := s.routing.TryPick()
	return ep != nil && cc.placeOnShared(s, ep, b)
}

// placeOnShared places the request on an open shared connection, if it may use one. A client stays on the same member
// connection, also for a request that has waited. Otherwise, the client may end up alone on another connection, where
// no system call serves several requests.
func (cc *clientConn) placeOnShared(s *stream, ep *director.Endpoint, b *batch) bool {
	key := poolKey{ep: ep}
	if s.poolKey(ep) != key {
		return false
	}
	if m := cc.up.Load(); m != nil && m.ep == ep && s.place(m, b) {
		return true
	}
	m := cc.r.pool(key).pick()
	cc.up.Store(m)
	return m != nil && s.place(m, b)
}

func (cc *clientConn) refuse(s *stream, reason stats.Reason, status int, message string) {
	cc.countRefusal(reason, s.path)
	if s.bridge == nil {
		s.count(status)
		s.fail(status, message, &cc.rd.b)
		return
	}

	status = http.StatusServiceUnavailable
	if reason == stats.HeaderTooLong {
		status = http.StatusRequestHeaderFieldsTooLarge
	}
	cc.r.Answers.HTTP(stats.Other, 0, "", status)
	s.endWith(func(hs *halfStream) {
		hs.headers([]hpack.HeaderField{{Name: ":status", Value: strconv.Itoa(status)}}, true)
	})
}

// TestPath is answered with testResponse, without gRPC, for conformance tests such as h2spec.
const TestPath, testResponse = "/etcdops/http2", "HTTP/2 works here.\n"

func (cc *clientConn) answerTest(s *stream, end bool) {
	if !end {
		return
	}
	cc.mu.Lock()
	defer cc.mu.Unlock()
	s.client.headers([]hpack.HeaderField{{Name: ":status", Value: "200"}, {Name: "content-type", Value: "text/plain"}}, false)
	s.client.send([]byte(testResponse), true)
}

// find looks for a member. It uses a new goroutine, because waiting and dialling would block the reader.
func (cc *clientConn) find(s *stream) {
	s.holders.Add(1)
	searching := cc.searching.Add(1)
	cc.r.tasks.Go(func() {
		defer cc.searching.Add(-1)
		defer s.holders.Add(-1)
		var b batch
		if searching > int64(cc.r.MaxStreams) { // includes requests that were reset during their search
			s.failUnplaced(&director.Failure{Code: director.NoAnswer, Err: errNoSlot}, &b)
		} else {
			cc.search(s, &b)
		}
		b.flush()
	})
}

// search tries the members that the director picks, until one of them has the request.
func (cc *clientConn) search(s *stream, b *batch) {
	for {
		ep, failure := s.routing.Pick()
		if failure != nil {
			s.failUnplaced(failure, b)
			return
		}
		isPlaced, err := cc.tryMember(s, ep, b)
		if isPlaced {
			return
		}
		if err != nil {
			s.routing.Done(&director.Result{Endpoint: ep, End: director.NotConnected, Err: err, IsReplayable: true})
		}
	}
}

// tryMember places the request on a connection to one member, unless the director no longer admits it there.
func (cc *clientConn) tryMember(s *stream, ep *director.Endpoint, b *batch) (isPlaced bool, err error) {
	if defrag := s.routing.TakeDefrag(); defrag != nil {
		err = cc.defragment(s, ep, defrag, b)
		return err == nil, err
	}

	s.startAttempt()
	if cc.placeOnShared(s, ep, b) {
		return true, nil
	}

	for { // other requests may take a free slot first
		m, err := cc.r.pool(s.poolKey(ep)).get(&s.routing)
		if err != nil || !s.routing.Admit(ep, time.Now()) {
			return false, err
		}
		s.startAttempt()
		if s.place(m, b) {
			return true, nil
		}
		m.mu.Lock()
		over := m.overShare(s)
		m.mu.Unlock()
		if over || s.cancelled.Load() {
			return false, errNoSlot
		}
	}
}

// startAttempt records the start of an attempt, so that the earlier waiting doesn't count as the member's latency.
func (s *stream) startAttempt() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked = time.Since(s.began)
}

// Status implements director.Client.
func (s *stream) Status() director.ClientStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	return director.ClientStatus{IsGone: s.cancelled.Load(), IsFull: s.Memory().Full(), IsSending: !s.end}
}

// Subscribe implements director.Client.
func (s *stream) Subscribe() (changed <-chan struct{}, stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changed = make(chan struct{}, 1)
	return s.changed, func() {}
}

// notify wakes the request if it waits. The caller must hold mu.
func (s *stream) notify() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// Memory implements director.Client.
func (s *stream) Memory() *policy.Share { return &s.client.c.buffered }

// loopText is the error message for a request that came back to this proxy. The response also
// contains Instance.Refusal, so that the proxy recognises its own refusal.
const loopText = "etcdops: the request came back to this proxy: " + policy.LoopHint

// inspect buffers the next part of a request that a read-only proxy must check before forwarding
// it. Nothing is sent to a member until the request is complete.
func (cc *clientConn) inspect(s *stream, more []byte, end bool) {
	status, reason, refusal := s.inspect(more, end)
	s.client.credit(len(more), false, &cc.rd.b) // so that the rest can arrive
	switch {
	case refusal != "":
		cc.refuse(s, reason, status, "etcdops: "+refusal)
	case end:
		cc.dispatch(s)
	}
}

// inspect buffers data. It returns refusal = "" unless the request is refused.
func (s *stream) inspect(p []byte, end bool) (status int, reason stats.Reason, refusal string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cancelled.Load() { // by enhanceYourCalm, in another goroutine
		return 0, 0, ""
	}
	s.end, s.received = end, s.received+int64(len(p))
	switch {
	case len(s.data)+len(p) > policy.InspectLimit:
		return grpcResourceExhausted, stats.Readonly, fmt.Sprintf("%s with more than %d bytes is refused: this endpoint is read-only and can't inspect it", s.path, policy.InspectLimit)
	case s.client.c.buffered.Full():
		return grpcResourceExhausted, stats.Memory, s.path + " is refused: too many requests are being inspected"
	}
	s.buffer(p)
	if end {
		refusal = policy.InspectGRPC(s.path, s.data)
	}
	return grpcUnimplemented, stats.Readonly, refusal
}
