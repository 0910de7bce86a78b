package h2

import (
	"encoding/binary"
	"errors"
	"slices"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/protobuf/proto"

	"etcdops/proxy/policy"
)

// Many programs never open a second keep-alive stream, so this one moves to another member instead of ending. A member
// answers each request once and in order, and a renewal does no harm twice. So the stream keeps its header, and its
// replay buffer has the requests that are still unanswered. The client sees one header and only whole answers.
// director/renewal.go says when the stream leaves its member.

const (
	messagePrefix = 5 // a flag for compression, and the length
	// maxRenewalBytes is far more than a renewal or its answer needs. A stream may buffer that much even if its
	// client's other calls have used up the memory.
	maxRenewalBytes = 1 << 10
)

// These make a keep-alive stream move.
var (
	errStopping = errors.New("the member is stopping")
	errNoStatus = errors.New("the stream has ended without a status")
)

func (s *stream) isKeepAlive() bool { return s.routing.Shape == policy.KeepAlive }

// mayMove reports whether the stream can continue elsewhere after its response has begun. The caller must hold no lock.
func (s *stream) mayMove() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isKeepAlive() && s.replayable
}

// forwardAnswers is like forwardData, for a keep-alive stream. It holds s.mu throughout, so that a request is either
// answered or sent again, and an earlier member's answer can't follow a later one's.
func (s *stream) forwardAnswers(from *halfStream, p []byte, end bool) (done int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.member != from {
		return len(p), nil
	}
	p = append(from.renewals.partial, p...)
	rest := p
	for n := messageSize(rest); n > 0; n = messageSize(rest) {
		s.settleRenewal(rest[messagePrefix:n])
		rest = rest[n:]
	}
	if !s.replayable || len(rest) > maxRenewalBytes {
		s.forgetRequest()
		rest = nil
	}
	from.renewals.partial = slices.Clone(rest)
	return s.forwardData(p[:len(p)-len(rest)], end)
}

// settleRenewal removes the oldest request from the replay buffer. The caller must hold s.mu.
func (s *stream) settleRenewal(answer []byte) {
	n := messageSize(s.data)
	if n == 0 {
		return
	}
	s.client.c.buffered.Add(-n)
	s.data = s.data[n:]
	if len(s.data) == 0 { // a burst may have left a large array
		s.data = nil
	}
	var lease etcdserverpb.LeaseKeepAliveResponse
	_ = proto.Unmarshal(answer, &lease) // if it is compressed, the TTL stays unknown
	s.routing.Renewed(lease.GetTTL())
}

// stopMoving passes on the start of an answer that its member's trailers have cut off.
func (s *stream) stopMoving(from *halfStream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetRequest()
	_, _ = s.forwardData(from.renewals.partial, false) // without a header, there is no such start
}

// messageSize returns the size of the first gRPC message with its prefix, or 0 if that is incomplete.
func messageSize(p []byte) int {
	if len(p) < messagePrefix {
		return 0
	}
	size := messagePrefix + int64(binary.BigEndian.Uint32(p[1:]))
	if size > int64(len(p)) {
		return 0
	}
	return int(size)
}

// asTrailers returns a response that has only a header, for a client that has got its header from an earlier member.
func asTrailers(fields []hpack.HeaderField) []hpack.HeaderField {
	return slices.DeleteFunc(slices.Clone(fields), func(f hpack.HeaderField) bool { return f.IsPseudo() || f.Name == "content-type" })
}
