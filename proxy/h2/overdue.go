package h2

import (
	"errors"
	"time"

	"golang.org/x/net/http2"

	"etcdops/proxy/director/state"
)

// This file examines a member connection every second, and ends calls that have to move.

// check is called every second. It applies ReadTimeout. If the pool is unused, the connection closes after its last stream.
func (m *memberConn) check(now time.Time, unused bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.abandoned = 0
	if unused {
		m.goaway = true
		m.streamGone()
	}
	if m.progress || len(m.streams) == 0 {
		m.progress, m.progressAt = false, now
	}
	if limit := m.r.ReadTimeout; limit > 0 && now.Sub(m.progressAt) > limit {
		m.closeBecause(errors.New("no response within --proxy-read-timeout"))
	}
	if m.pool.isPinned && len(m.streams) > 0 {
		m.ep.RequestPing()
	}
}

// drainCalls ends the calls of this class and of lower ones. If none is left, it closes the connection. The caller must hold mu.
func (m *memberConn) drainCalls(class state.DrainClass, cause error) {
	var ending []*halfStream
	for _, hs := range m.streams {
		if hs.s.routing.DrainClassAt(m.ep, hs.retryable, hs.forwarded) <= class {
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
