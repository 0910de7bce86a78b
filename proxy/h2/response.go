package h2

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"etcdops/proxy/director/state"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

// This file passes a member's response on to its client.

func (m *memberConn) onHeaders(id uint32, fields []hpack.HeaderField, end, tooLarge bool) error {
	m.mu.Lock()
	hs := m.streams[id]
	known, isKept := m.wasOpened(id), hs != nil && !hs.replied && !end && m.keepHeaders(hs, fields)
	m.pongs = 0
	if hs != nil {
		hs.replied, m.answered, m.progress = true, true, true
		hs.gotEnd, hs.forwarded = hs.gotEnd || end, !isKept
		hs.attempt.Close()
		hs.onAnswered(nil)
	}
	m.mu.Unlock()

	switch {
	case hs == nil && !known:
		return connError{http2.ErrCodeProtocol, "HEADERS on an idle stream"}
	case hs == nil: // the client has just reset the stream, or the call is the relay's own
		if end {
			m.endLeaderCheck(id, valueOf(fields, "grpc-status"), &m.rd.b)
		}
		return nil
	case tooLarge:
		return http2.StreamError{StreamID: id, Code: http2.ErrCodeEnhanceYourCalm}
	}

	s := hs.s
	if end && valueOf(fields, ":status") != "" && m.r.Instance.Refused(valueOf(fields, "proxy-status")) {
		// The request came back to us, and we refused it: no member has processed it.
		m.closeHalf(hs)
		s.onLost(hs, false, state.ErrLoop, &m.rd.b)
		return nil
	}

	if isKept || (end && m.reportAnswer(hs, fields)) {
		return nil
	}
	if err := m.sendKept(hs); err != nil {
		return err
	}
	return m.forwardHeaders(hs, fields, end)
}

// forwardHeaders sends a member's header or trailers to the client.
func (m *memberConn) forwardHeaders(hs *halfStream, fields []hpack.HeaderField, end bool) error {
	s := hs.s
	if !s.beginResponse(hs) {
		if m.defrag != nil { // the defragmentation's client has left
			m.close()
		}
		return nil
	}

	c := s.client.c
	if end && s.noUser && valueOf(fields, "grpc-message") == invalidToken {
		fields = slices.Clone(fields)
		explainNoUser(fields)
	}
	if end {
		s.recordTrailers(fields)
	}
	if end && s.isKeepAlive() {
		s.stopMoving(hs)
	}

	if !s.sendHeaders(fields, end) {
		return http2.StreamError{StreamID: hs.id, Code: http2.ErrCodeProtocol}
	}
	m.rd.b.add(c)

	if end {
		m.ep.Answers.GRPC(s.call, valueOf(fields, "grpc-status"))
		if m.closeHalf(hs) {
			s.holders.Add(-1) // see freelist.go
		}
	}
	return nil
}

// sendHeaders sends a header or trailers to the client. It returns false if the fields aren't valid after what the
// client has received so far.
func (s *stream) sendHeaders(fields []hpack.HeaderField, end bool) bool {
	hs, status := &s.client, valueOf(fields, ":status")
	hs.c.mu.Lock()
	defer hs.c.mu.Unlock()
	switch {
	case hs.began && s.isKeepAlive() && status == "200": // the stream has moved
		if end {
			hs.headers(asTrailers(fields), true)
		}
	case hs.began && !end, hs.began == (status != ""):
		return false
	default:
		hs.headers(fields, end)
		hs.began = end || !strings.HasPrefix(status, "1") // otherwise, the final response is still to come
	}
	return true
}

// If auth is enabled, members respond with invalidToken to requests with the token policy.NoUser.
var invalidToken = rpctypes.ErrorDesc(rpctypes.ErrGRPCInvalidAuthToken)

// explainNoUser replaces the error for an invalid token with the error for a missing token, because the client
// sent none. After the original error, clientv3 would retry the call a hundred times to renew the token.
func explainNoUser(fields []hpack.HeaderField) {
	for i := range fields {
		switch fields[i].Name {
		case "grpc-status":
			fields[i].Value = strconv.Itoa(int(status.Code(rpctypes.ErrGRPCUserEmpty)))
		case "grpc-message":
			fields[i].Value = rpctypes.ErrorDesc(rpctypes.ErrGRPCUserEmpty)
		}
	}
}

// closeHalf ends a stream, and reports whether the connection no longer refers to it.
func (m *memberConn) closeHalf(hs *halfStream) (gone bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	hs.conclude()
	return !hs.listed
}

func (m *memberConn) onData(hs *halfStream, p []byte, end bool) (err error) {
	if err := m.sendKept(hs); err != nil {
		return err
	}
	if end && hs.s.mayMove() { // the next member gives the answers in p again
		m.closeHalf(hs)
		hs.s.onLost(hs, true, errNoStatus, &m.rd.b)
		return nil
	}

	if hs.s.noteResponse(p); end {
		hs.s.record(codes.Internal) // as grpc-go reports a response without trailers
	}
	var done int
	if hs.s.isKeepAlive() {
		done, err = hs.s.forwardAnswers(hs, p, end)
	} else {
		done, err = hs.s.forwardData(p, end)
	}
	if err != nil {
		return http2.StreamError{StreamID: hs.id, Code: http2.ErrCodeProtocol}
	}
	m.rd.b.add(hs.s.client.c)

	m.mu.Lock()
	hs.onAnswered(p)
	if hs.asking {
		hs.s.routing.Served(m.ep, m.heard, hs.latency, stats.GRPCStored(hs.s.call, p))
	}
	isRefused := hs.asking && hs.s.routing.Shape == policy.Watch && policy.IsWatchRefused(p, hs.s.routing.Token != 0)
	hs.asking, m.pongs, m.progress = false, 0, true
	hs.forwarded = true
	hs.consumed(int64(done), done == len(p))
	if end {
		hs.conclude()
	}
	m.mu.Unlock()

	if isRefused {
		hs.s.routing.TokenRefused(m.ep)
	}
	if end {
		m.reportTruncation(hs)
	}
	return nil
}

// forwardData sends a member's data to the client, and returns how much of it isn't queued.
func (s *stream) forwardData(p []byte, end bool) (done int, err error) {
	s.client.c.mu.Lock()
	defer s.client.c.mu.Unlock()
	if !s.client.began {
		return 0, errProtocol
	}
	return s.client.send(p, end), nil
}

func (m *memberConn) onReset(hs *halfStream, code http2.ErrCode) error {
	if code == http2.ErrCodeRefusedStream {
		hs.s.onLost(hs, false, errors.New("stream refused"), &m.rd.b)
		return nil
	}
	if code != http2.ErrCodeCancel && hs.s.mayMove() {
		hs.s.onLost(hs, true, errNoStatus, &m.rd.b)
		return nil
	}

	if err := m.sendKept(hs); err != nil {
		return err
	}
	s := hs.s
	if code == http2.ErrCodeCancel { // the client's deadline has passed
		if _, first := s.finish(&m.rd.b); !first {
			return nil
		}
		s.abandon()
		s.record(codes.DeadlineExceeded)
		m.ep.Answers.GRPC(s.call, grpcCancelled)
	} else {
		if !s.beginResponse(hs) {
			return nil
		}
		s.record(codes.Internal)
		m.reportTruncation(hs)
	}

	c := s.client.c
	c.mu.Lock()
	s.client.resetAfterData(code)
	c.mu.Unlock()
	m.rd.b.add(c)
	return nil
}

var errProtocol = errors.New("the member violated the HTTP/2 protocol")
