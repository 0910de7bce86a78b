package h2

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"golang.org/x/net/http2/hpack"

	"etcdops/discover/member"
	"etcdops/proxy/director"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

// route answers a gRPC request, inspects it, or passes it to dispatch.
func (cc *clientConn) route(s *stream, h *requestHead, quiet bool) {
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
	cc.dispatch(s, quiet)
}

// dispatch places the request on an open connection, or looks for a member in the background.
func (cc *clientConn) dispatch(s *stream, quiet bool) {
	ep := cc.session.Ready(s.kind(), quiet)
	isPlain := ep != nil && !s.private && !s.call.Defragments() && cc.r.Owner.Unavailable() == nil
	if isPlain && (!s.isWrite() || ep.TakesWrite(s.began)) {
		if cc.up != nil && cc.up.ep == ep && s.place(cc.up, &cc.rd.b) {
			return
		}
		if cc.up = cc.pool(ep, false).pick(); cc.up != nil && s.place(cc.up, &cc.rd.b) {
			return
		}
	}
	cc.find(s, 0)
}

func (s *stream) kind() director.Kind { return director.Kind{API: stats.GRPC, Call: s.call} }

func (cc *clientConn) refuse(s *stream, reason stats.Reason, status int, message string) {
	cc.countRefusal(reason, s.path)
	if s.bridge == nil {
		s.count(status)
		s.fail(status, message, &cc.rd.b)
		return
	}
	if status = http.StatusServiceUnavailable; reason == stats.HeaderTooLong {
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

// find looks for a member after a pause. It uses a new goroutine, because dialling would block the reader.
func (cc *clientConn) find(s *stream, pause time.Duration) {
	s.holders.Add(1)
	searching := cc.searching.Add(1)
	cc.r.tasks.Go(func() {
		defer cc.searching.Add(-1)
		defer s.holders.Add(-1)
		var b batch
		if searching > int64(cc.r.MaxStreams) { // includes requests that were reset during their search
			s.failUnplaced(errNoSlot, &b)
		} else {
			time.Sleep(pause)
			cc.search(s, &b)
		}
		b.flush()
	})
}

// search tries one member after another until one accepts the request. If no member accepts the
// request, and none has received it, search holds the request and then tries all members again.
func (cc *clientConn) search(s *stream, b *batch) {
	var held time.Time
	w := s.newWrite()
	defer w.End(false)
	for err := cc.tryMembers(s, w, b); err != nil; err = cc.tryMembers(s, w, b) {
		// Another proxy's check only waits in a pause, as it would at a member whose leader changes.
		isFinal, isPaused := s.wasPlaced() || s.check || errors.Is(s.lastErr, director.ErrLoop), errors.Is(err, director.ErrPaused)
		if isFinal && !isPaused || !cc.r.Director.Hold(&held, s.patience()-time.Since(s.began)) {
			if errors.As(err, new(*member.WrongClusterError)) {
				cc.countRefusal(stats.WrongCluster, s.path)
			} else if len(s.tried) == 0 && !isPaused {
				cc.countRefusal(stats.NoCluster, s.path)
			}
			s.failUnplaced(err, b)
			return
		}
		s.tried, s.back = nil, nil
	}
}

func (cc *clientConn) tryMembers(s *stream, w *director.Write, b *batch) error {
	for !s.cancelled.Load() {
		if err := cc.r.Owner.Unavailable(); err != nil {
			return err
		}
		var ep *director.Endpoint
		var err error
		if len(s.tried) == 0 {
			ep, err = cc.session.Endpoint(s.kind(), false)
		} else {
			ep, err = cc.session.Next(s.tried)
		}
		if err != nil && s.back != nil {
			ep, err, s.back = s.back, nil, nil
		}
		if err != nil {
			return err
		}
		switch err = cc.tryMember(s, w, ep, b); {
		case err == nil:
			w.End(s.wasPlaced())
			return nil
		case errors.Is(err, errHeld):
			if slices.Contains(s.tried, ep) {
				s.back = ep
			}
			s.hold(w, ep, b)
		default:
			s.blame(ep, err)
		}
	}
	return nil
}

var errHeld = errors.New("the write has to wait for a leader")

// tryMember places the request on a connection to one member. After an error, nothing was sent.
func (cc *clientConn) tryMember(s *stream, w *director.Write, ep *director.Endpoint, b *batch) error {
	if s.call.Defragments() {
		return cc.defragment(s, ep, b)
	}
	for { // other requests may take a free slot first
		if !w.Passes(ep) {
			return errHeld
		}
		m, err := cc.pool(ep, s.private).get(cc.ctx)
		if err == nil && !w.Passes(ep) { // dialling takes time
			return errHeld
		}
		s.mu.Lock()
		s.asked = time.Since(s.began) // the search isn't this member's latency
		s.mu.Unlock()
		if err != nil || s.place(m, b) {
			return err
		}
		m.mu.Lock()
		over := m.overShare(s)
		m.mu.Unlock()
		if over {
			return errNoSlot
		}
	}
}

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
		cc.dispatch(s, false)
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
