package h2

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"

	"etcdops/proxy/director"
	"etcdops/proxy/director/state"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

// This file reports the end of each attempt to the director, and turns the verdict into a response for the client.

// keepHeaders holds back a response's header, and reports whether it has done so. Over TLS, a member sends a header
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

var unimplemented = strconv.Itoa(grpcUnimplemented)

// reportAnswer handles a member's trailers before the client gets them. If it returns true, the call is sent again instead.
func (m *memberConn) reportAnswer(hs *halfStream, trailers []hpack.HeaderField) (isRetried bool) {
	s, status, message := hs.s, valueOf(trailers, "grpc-status"), valueOf(trailers, "grpc-message")
	r := director.Result{Endpoint: m.ep, End: director.Answered, IsSent: true, Outcome: stats.GRPCOutcome(s.call, status, message)}
	if status != "0" {
		code, _ := strconv.ParseUint(status, 10, 8)
		r.Proof = policy.GRPCProof(s.call, codes.Code(code), message)
		r.IsClientFault = strings.HasPrefix(message, "grpc: ") // the member can't decode the request
		r.IsUnimplemented, r.IsTokenRefused = status == unimplemented, message == invalidToken
	}
	if verdict, _ := s.done(hs, &r); verdict != director.Retry {
		return false
	}
	m.closeHalf(hs)
	s.client.c.clientConn.find(s)
	return true
}

// reportTruncation handles a call that the member has ended without trailers, as https members do when they stop.
// The caller must hold no lock.
func (m *memberConn) reportTruncation(hs *halfStream) {
	m.ep.Answers.GRPC(hs.s.call, "")
	hs.s.done(hs, &director.Result{Endpoint: m.ep, End: director.Truncated, IsSent: true})
	hs.s.countLost()
}

// done completes a result, and returns the director's verdict. isCurrent is false if the attempt no longer matters.
func (s *stream) done(from *halfStream, r *director.Result) (verdict director.Verdict, isCurrent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.member != from || s.cancelled.Load() {
		return director.Deliver, false
	}

	r.IsReplayable, r.HasResponded = s.replayable, s.answered
	if r.End == director.Interrupted {
		r.Latency, r.IsClientFault = s.latency(time.Now()), s.private
	}

	verdict = s.routing.Done(r)
	if verdict == director.Retry {
		s.private = s.private || (from.c.member.provoked.Load() && !s.answered) // a header that was answered is harmless
		s.hasMoved, s.answered = s.hasMoved || s.answered, false
		s.member = nil // from now on, new data from the client is added to the replay buffer
	}
	return verdict, true
}

// onLost retries or answers the request after its member connection was lost, or after the member refused it.
// If sent is set, part of the request was passed to write(), and the member may have processed it.
func (s *stream) onLost(from *halfStream, sent bool, cause error, b *batch) {
	ep := from.c.member.ep
	r := director.Result{
		Endpoint: ep, End: director.Interrupted, Err: cause, IsSent: sent,
		IsConnOnly: errors.Is(cause, errAboveGoAway) || errors.Is(cause, errNoPong) || errors.Is(cause, director.ErrNoAck),
	}
	if !sent && errors.Is(cause, state.ErrLoop) {
		r.End = director.Looped
	}

	switch verdict, isCurrent := s.done(from, &r); {
	case !isCurrent:
		return
	case verdict == director.Retry:
		s.client.c.clientConn.find(s)
		return
	}

	if _, first := s.finish(b); !first {
		return
	}
	s.countLost()
	ep.Answers.GRPC(s.call, "")

	switch {
	case r.HasResponded || sent:
		unknown := ", outcome unknown"
		if s.routing.IsRead {
			unknown = ""
		}
		s.fail(grpcUnavailable, fmt.Sprintf("etcdops: lost member %s during %s%s: %v", ep, s.path, unknown, cause), b, s.noRetry()...)
	case r.End == director.Looped && !s.client.c.r.Director.Snapshot().AnyUsable:
		s.fail(grpcFailedPrecondition, loopText, b)
	default:
		s.fail(grpcUnavailable, safeToRetry, b)
	}
}

// noRetry returns the trailer that prevents retries of a write whose outcome is unknown (grpc/proposal, A6).
func (s *stream) noRetry() []hpack.HeaderField {
	if s.routing.IsRead {
		return nil
	}
	return []hpack.HeaderField{{Name: "grpc-retry-pushback-ms", Value: "-1"}}
}

// failUnplaced fails a request that gets no further attempt.
func (s *stream) failUnplaced(f *director.Failure, b *batch) {
	if _, first := s.finish(b); !first || f.Code == director.ClientGone {
		return
	}

	cc := s.client.c.clientConn
	if f.Code == director.OpenURL { // after UNAVAILABLE, clients would retry, and never show the message
		cc.countRefusal(stats.OpenURL, s.path)
		s.count(grpcPermissionDenied)
		s.fail(grpcPermissionDenied, f.Err.Error(), b)
		return
	}
	if f.Code == director.Unavailable || f.Code == director.NoEndpoints {
		cc.countRefusal(f.Refusal(), s.path)
	}

	status, message := grpcUnavailable, f.Err.Error()
	switch {
	case f.Code == director.Loop:
		status, message = grpcFailedPrecondition, loopText
	case f.Code == director.DefragBusy: // after UNAVAILABLE, clientv3 would retry and never show the message
		status = grpcFailedPrecondition
	case f.Code == director.NoLeader:
		message = "etcdops: " + message
	case s.wasPlaced() && !s.call.ChangesNothing() && !s.isKeepAlive():
		message = safeToRetry // a direct client would try again, too
	case f.Code == director.NoAnswer:
		message = fmt.Sprintf("etcdops: no member answered %s: %v", s.path, f.Err)
	}

	if f.Code != director.DefragBusy {
		s.countLost()
	}
	path, _, _ := strings.Cut(s.path, "?")
	cc.r.Logger.Debug("no member accepted the request", "call", path, "error", f.Err)
	s.count(status)
	s.fail(status, message, b)
}

// abandon tells the director if the client has given up a call after sending a request, and before any response.
func (s *stream) abandon() {
	s.mu.Lock()
	defer s.mu.Unlock()
	hasAsked := s.end || (s.received > 0 && s.routing.Shape != policy.Unary && s.routing.Shape != policy.Stream)
	switch {
	case !hasAsked || s.answered || s.hasMoved || s.bridge != nil:
		// The client wasn't waiting for a first response, or the HTTP/1.1 relay tells the director itself.
	case s.member == nil:
		s.routing.Abandon(nil, director.NoLatency)
	default:
		s.routing.Abandon(s.member.c.member.ep, s.latency(time.Now()))
	}
}

// latency returns how long the member has had the whole request. The caller must hold mu.
func (s *stream) latency(now time.Time) time.Duration {
	if !s.end {
		return director.NoLatency
	}
	return max(0, now.Sub(s.began)-s.asked)
}
