package h2

import (
	"slices"
	"strconv"
	"time"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"

	"etcdops/proxy/director"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

// This file has what the relay does while the leader changes: it holds writes, sends calls again after a proof,
// and releases a member that is stopping.

// isWrite reports whether the request needs a leader to take it.
func (s *stream) isWrite() bool { return s.call.IsProposal() && !s.inspected }

// newWrite returns nil unless the request is a write.
func (s *stream) newWrite() *director.Write {
	if !s.isWrite() {
		return nil
	}
	return &director.Write{Client: s, Patience: s.patience() - time.Since(s.began)}
}

// hold waits like director.Write.Hold. If the write has waited too long, it answers the client.
func (s *stream) hold(w *director.Write, ep *director.Endpoint, b *batch) {
	memory := &s.client.c.buffered
	memory.Add(director.HeldWriteBytes)
	err := w.Hold(ep)
	memory.Add(-director.HeldWriteBytes)
	if err == nil {
		return
	}
	if _, first := s.finish(b); first {
		s.countLost()
		s.count(grpcUnavailable)
		s.fail(grpcUnavailable, "etcdops: "+err.Error(), b)
	}
}

// Gone implements director.Writer.
func (s *stream) Gone() bool { return s.cancelled.Load() }

// Full implements director.Writer. Held writes also use up the client's connection window, half of which may be
// waiting for its refill. The client's reads and keep-alives need the rest.
func (s *stream) Full() bool {
	c := s.client.c
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.buffered.Full() || c.window-c.recvLeft-c.recvOwed > c.window*7/16
}

// keepHeaders keeps a response's header from the client, and reports whether it has. Over TLS, a member sends it
// even before an error (grpc-go, internal/transport/handler_server.go), and the call may have to be sent again.
func (m *memberConn) keepHeaders(hs *halfStream, fields []hpack.HeaderField) bool {
	mayStayAlone := hs.s.call.Kind() != policy.Unary && !m.ep.TLS // a stream's header needn't be followed by anything
	if !hs.s.call.HasProofs() || mayStayAlone || m.rd.listSize > lastLimit || valueOf(fields, ":status") != "200" {
		return false
	}
	hs.kept = append(hs.kept[:0], fields...)
	return true
}

// sendKept sends the header that keepHeaders has kept, if there is one.
func (m *memberConn) sendKept(hs *halfStream) error {
	if len(hs.kept) == 0 {
		return nil
	}
	fields := hs.kept
	hs.kept = hs.kept[:0]
	return m.forwardHeaders(hs, fields, false)
}

// repeat sends the call again if its trailers prove that it wasn't applied, and reports whether it does.
func (m *memberConn) repeat(hs *halfStream, trailers []hpack.HeaderField) bool {
	s, status := hs.s, valueOf(trailers, "grpc-status")
	if status == "0" || s.check {
		return false
	}
	code, _ := strconv.ParseUint(status, 10, 8)
	proof := policy.GRPCProof(s.call, codes.Code(code), valueOf(trailers, "grpc-message"))
	if proof == nil {
		return false
	}
	left := s.patience() - time.Since(s.began)
	s.mu.Lock()
	pause, ok := m.ep.Repeat(&s.repeats, proof, left)
	if ok = ok && s.member == hs && s.replayable && !s.answered && !s.cancelled.Load(); ok {
		s.member, s.tried = nil, nil // from now on, new data from the client is added to the replay buffer
	}
	s.mu.Unlock()
	if !ok {
		return false
	}
	m.closeHalf(hs)
	m.r.Retries[stats.NotApplied].Add(1)
	s.client.c.clientConn.find(s, pause)
	return true
}

// Unanswered implements director.Relay.
func (r *Relay) Unanswered() (calls, writes int) {
	for _, m := range r.memberList() {
		m.mu.Lock()
		for _, hs := range m.streams {
			if hs.s.call.Kind() == policy.Unary && !hs.replied {
				calls++
				if hs.s.call.IsProposal() {
					writes++
				}
			}
		}
		m.mu.Unlock()
	}
	return calls, writes
}

// EndpointStopping implements director.Relay. The connections close after their other calls.
func (r *Relay) EndpointStopping(e *director.Endpoint) {
	var b batch
	for _, m := range slices.DeleteFunc(r.memberList(), func(m *memberConn) bool { return m.ep != e }) {
		var endless []*stream
		m.mu.Lock()
		m.goaway = true
		for _, hs := range m.streams {
			kind := hs.s.call.Kind()
			isLink := kind == policy.Observe && hs.s.check // of another proxy
			if kind == policy.Watch || kind == policy.KeepAlive && hs.replied && !hs.sentEnd || isLink {
				endless = append(endless, hs.s)
				hs.s.holders.Add(1)
			}
		}
		m.streamGone()
		m.mu.Unlock()
		for _, s := range endless {
			s.endUnavailable("etcdops: member "+e.Name()+" is stopping", &b)
		}
	}
	b.flush()
}
