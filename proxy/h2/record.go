package h2

import (
	"strconv"
	"sync/atomic"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"

	"etcdops/proxy/stats"
	"etcdops/proxy/traffic"
)

// streamsWithAllKeys limits the memory for a client's keys, which aren't part of Memory.Replay.
const streamsWithAllKeys = 128

// noted is what a stream keeps for the listeners of package traffic.
type noted struct {
	lasting *traffic.Stream // nil unless traffic.IsStream is true for the call
	sent    atomic.Int64    // bytes of the response, if lasting is nil

	// Guarded by stream.mu.
	received int64
	request  *traffic.Request // nil until somebody listens; reused with the stream
	hasKeys  bool             // request is about this call
	recorded bool
}

// keepKeys copies the keys from the replay buffer, if somebody listens. The caller must hold s.mu.
func (s *stream) keepKeys() {
	if s.hasKeys || !s.client.c.r.Tap.Listening() {
		return
	}
	if s.request == nil {
		s.request = &traffic.Request{}
	}
	*s.request, s.hasKeys = traffic.Request{Keys: s.request.Keys}, true
	s.request.Keys.ReadGRPC(s.call, s.data)
	if s.connStreams > streamsWithAllKeys {
		s.request.Keys.Shrink()
	}
}

// noteMessages notes the next data of a request whose field lasting is set. The caller must hold no lock.
func (s *stream) noteMessages(p []byte) {
	member := ""
	if s.client.c.r.Tap.Listening() {
		s.mu.Lock()
		member = s.memberName()
		s.mu.Unlock()
	}
	s.lasting.Receive(p, member)
}

// memberName returns "" if no member has the request. The caller must hold s.mu.
func (s *stream) memberName() string {
	if s.member == nil {
		return ""
	}
	return s.member.c.member.ep.Name()
}

// noteResponse notes the next data of the response.
func (s *stream) noteResponse(p []byte) {
	if s.lasting != nil {
		s.lasting.ResponseBytes.Add(int64(len(p)))
	} else if s.sent.Add(int64(len(p))) == int64(len(p)) && s.client.c.r.Tap.Listening() && traffic.GRPCElse(s.call, p) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.hasKeys {
			s.request.Else = true
		}
	}
}

func (s *stream) recordTrailers(fields []hpack.HeaderField) {
	if s.client.c.r.Tap.Listening() {
		code, err := strconv.ParseUint(valueOf(fields, "grpc-status"), 10, 8)
		if err != nil {
			code = uint64(codes.Unknown)
		}
		s.record(codes.Code(code))
	}
}

// record passes the call to the listeners, with its first result. The caller must hold no lock.
func (s *stream) record(code codes.Code) {
	c := s.client.c
	if !c.r.Tap.Listening() || s.bridge != nil || s.routing.IsProbe {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.keepKeys(); s.recorded || !s.hasKeys {
		return
	}
	s.recorded = true
	r := s.request
	r.Conn = c.sock
	r.Began = s.began
	r.API = stats.GRPC
	r.Call = s.call
	r.Path = s.path
	r.Stream = s.lasting
	r.Code = code
	r.Member = s.memberName()
	r.RequestBytes = s.received
	r.ResponseBytes = s.sent.Load()
	c.r.Tap.Add(r)
}

func (s *stream) countLost() {
	r := s.client.c.r
	r.Stats.Failed.Add(1)
	r.Outcomes.Add(stats.Lost, s.began)
}

func (s *stream) count(status int) {
	s.client.c.r.Answers.GRPC(s.call, strconv.Itoa(status))
}
