package h2

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http2"

	"etcdops/discover/member"
	"etcdops/proxy/director"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

// This file tells the director how calls fare at a member, and ends those that have to move.

// check is called every second. It looks for calls that are overdue although the connection may work, and
// applies ReadTimeout. If the pool is unused, the connection closes after its last stream.
func (m *memberConn) check(now time.Time, unused bool) {
	defer m.onDrain()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.abandoned = 0; unused {
		m.goaway = true
		m.streamGone()
	}
	if m.progress || len(m.streams) == 0 {
		m.progress, m.progressAt = false, now
	}
	if limit := m.r.ReadTimeout; limit > 0 && now.Sub(m.progressAt) > limit {
		m.closeBecause(errors.New("no response within --proxy-read-timeout"))
		return
	}
	calls, locks := m.overdue()
	if len(calls) == 0 {
		m.promptAt = now
	}
	switch {
	case len(calls) > 0 && m.ep.Fallback && m.ep.Left() && now.Sub(m.promptAt) >= director.AnswerTime: // nobody checks it any more
		m.closeBecause(errors.New("no answer at a former endpoint"))
	case len(calls) > 0:
		m.ep.RequestCheck()
		if now.Sub(m.heard) > m.patience() {
			m.pingEarly(time.Now())
		}
		m.reportOverdue(calls)
	case locks:
		m.ep.ClientsWait()
	}
}

// overdue returns the calls whose answers have been missing since the last check. Those that may rightly wait for
// hours count only once, and then as locks, because each check of a member needs a quorum. The caller must hold mu.
func (m *memberConn) overdue() (calls []*halfStream, locks bool) {
	for _, hs := range m.streams {
		if hs.overdue && hs.checked {
			locks = true
		} else if hs.overdue {
			calls, hs.checked = append(calls, hs), hs.s.call.Waits()
		}
		switch hs.s.call.Kind() {
		case policy.Unary, policy.Wait, policy.Observe:
			hs.overdue = hs.sentEnd && !hs.replied
		case policy.Stream: // unless a slow client has closed the window
			hs.overdue = hs.sentEnd && hs.left > 0
		case policy.KeepAlive, policy.Watch:
			hs.overdue = hs.asking && hs.left > 0
		}
	}
	return calls, locks
}

// reportOverdue tells the director, and ends the calls that another member can serve. The caller must hold mu.
func (m *memberConn) reportOverdue(calls []*halfStream) {
	var moving []*halfStream
	for _, hs := range calls {
		if hs.isOwedAnswer() && m.ep.Overdue(hs.s.kind(), hs.s.began) {
			moving = append(moving, hs)
		}
	}
	m.endStreams(moving, director.ErrOverdue)
}

// isOwedAnswer reports whether a member that works would have answered at once. The caller must hold c.mu.
func (hs *halfStream) isOwedAnswer() bool {
	switch kind := hs.s.call.Kind(); {
	case hs.s.check, kind == policy.Wait, kind == policy.Observe:
		return false
	case kind == policy.KeepAlive:
		return hs.asking
	case kind == policy.Watch:
		return hs.asking && !hs.replied
	}
	return hs.sentEnd && !hs.replied
}

// endCalls ends the calls with this stay or a shorter one. If none is left, it closes the connection. The caller must hold mu.
func (m *memberConn) endCalls(stay director.Stay, cause error) {
	var ending []*halfStream
	for _, hs := range m.streams {
		if director.StayOf(hs.s.call.Kind(), hs.retryable, hs.forwarded) <= stay {
			ending = append(ending, hs)
		}
	}
	if len(ending) == len(m.streams) {
		m.closeBecause(cause)
	} else {
		m.endStreams(ending, cause)
	}
}

// endStreams cancels calls at the member, and treats them as if their connection were lost. The caller must hold mu.
func (m *memberConn) endStreams(list []*halfStream, cause error) {
	var lost []*halfStream
	for _, hs := range list {
		if !hs.gotEnd && !m.closed { // otherwise, the reader takes care of it
			hs.s.holders.Add(1)
			hs.rst(http2.ErrCodeCancel)
			lost = append(lost, hs)
		}
	}
	if len(lost) == 0 {
		return
	}
	m.abandoned += len(lost)
	go func() {
		var b batch
		b.add(m.conn)
		for _, hs := range lost {
			hs.s.onLost(hs, true, cause, &b)
		}
		b.flush()
	}()
}

// countData counts the first data after a request.
func (m *memberConn) countData(s *stream, p []byte) {
	m.ep.Worked(s.kind())
	if stats.GRPCStored(s.call, p) {
		m.r.Record(m.ep, s.kind(), stats.Stored, s.began)
	}
}

// countAnswer counts a call that the member has ended with this grpc-status and grpc-message.
func (m *memberConn) countAnswer(s *stream, code, message string) {
	m.ep.Answers.GRPC(s.call, code)
	if s.check {
		return
	}
	kind := s.kind()
	if strings.HasPrefix(message, "grpc: ") { // the member can't decode the request, which is the client's fault
		kind = director.Kind{}
	}
	m.r.Record(m.ep, kind, stats.GRPCOutcome(s.call, code, message), s.began)
	if code == unimplemented { // an older member
		m.ep.Failed(kind, s.began, member.Errors)
	}
}

var unimplemented = strconv.Itoa(grpcUnimplemented)

// countIncomplete counts a call that the member has ended without trailers, as https members do when they stop.
func (m *memberConn) countIncomplete(s *stream) {
	m.ep.Answers.GRPC(s.call, "")
	m.ep.Failed(s.kind(), s.began, member.Errors)
	s.countLost()
}

// countCancelled counts a call that its client has given up. The caller must hold mu.
func (m *memberConn) countCancelled(hs *halfStream) {
	m.ep.Answers.GRPC(hs.s.call, grpcCancelled)
	if !hs.replied && hs.isOwedAnswer() && time.Since(hs.s.began) >= stats.Patience {
		m.ep.Failed(hs.s.kind(), hs.s.began, member.NoAnswer)
	}
}
