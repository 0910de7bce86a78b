package h1

import (
	"errors"
	"time"

	"etcdops/proxy/director"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
)

var errLost = errors.New("the network has lost the connection")

// watch is called repeatedly while a request takes a long time. It watches for the client to disconnect, and
// for the member or the connection to it to fail.
func (cc *clientConn) watch() {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	m, since := cc.member, cc.since
	if m == nil {
		cc.armed = false
		return
	}
	waited := time.Since(since)
	if waited < timers.SlowRequest {
		cc.slow.Reset(timers.SlowRequest - waited)
		return
	}

	check := func() {
		if m.due.Load() {
			m.ep.RequestCheck()
			cc.r.ProbeConnections(since)
		}
	}
	now, isOwed := since.Add(waited), cc.updateOwed(m)
	switch {
	case cc.unwatch == nil:
		cc.unwatch = cc.notifyGone(func() { check(); cc.cancelRequest() })
	case !m.checked && waited >= timers.Overdue:
		m.checked = true
		check()
		if cc.x.class.Shape == policy.Wait || m.sock.Load() == nil { // no review covers a lock, an election or a dial
			m.ep.RequestCheck()
		}
	case waited >= timers.KeepAlive/2 && now.Sub(m.pinged) >= timers.Overdue:
		m.pinged = now
		m.ep.RequestPing()
	}

	if isOwed && cc.x.routing.Review(m.ep, &m.owed, m.isRetryable(), now) {
		m.cancel(director.ErrOverdue)
		return
	}
	if isOwed && m.ep.IsGivenUp(now.Sub(m.owed.Since)) {
		m.cancel(director.ErrFormerEndpoint)
		return
	}

	next, err := m.checkSilence(since, &cc.x.class)
	if err != nil {
		cc.r.ProbeConnections(m.owes.Since) // at once, so that the retry gets no idle connection that may be lost too
		cc.r.Director.Report(state.ConnectionLost{Since: m.owes.Since})
		m.sock.Load().ResetOnClose() // otherwise, a write might still arrive after the client's next one
		m.cancel(err)
		return
	}

	if isOwed {
		next = min(next, m.owed.NextReview(now))
	} else if !m.checked || m.due.Load() || m.renews.Load() {
		next = min(next, timers.Overdue)
	}
	cc.slow.Reset(next)
}

// updateOwed reports whether the member owes an answer, and if so sets m.owed. The caller must hold mu.
func (cc *clientConn) updateOwed(m *memberConn) bool {
	since, isRetryable := cc.since, m.isRetryable()
	switch asked := m.asked.Load(); {
	case m.renews.Load() && asked != nil:
		since = *asked
	case m.renews.Load() && m.sock.Load() != nil:
		return false
	case m.due.Load() && cc.x.body.ended.Load(): // the response is owed since the attempt began, so since is right
	case m.watches.Load() && cc.x.body.ended.Load() && isRetryable: // likewise for a watch whose response hasn't begun
	default:
		return false
	}

	if !m.owed.Since.Equal(since) {
		m.owed = director.Owed{Since: since}
	}
	return true
}

// checkSilence returns an error if the network has lost the connection of a request that started at began. Otherwise,
// it returns the time until the next check. HTTP/1.1 has no PING, so the relay relies on TCP: the member's kernel must
// acknowledge the request, and the keep-alive probe that follows after timers.KeepAlive. The time limit is
// timers.KeepAliveTimeout, or the timeout of the request's state.DrainClass.
func (m *memberConn) checkSilence(began time.Time, call *director.Class) (next time.Duration, err error) {
	sock := m.sock.Load()
	if sock == nil {
		return timers.Overdue, nil
	}

	now := time.Now()
	left, owes := m.owes.Observe(now, sock)
	var isLost bool
	switch link := m.ep.Status().LinkLostAt; {
	case owes && call.IsWrite && m.drainClass() == state.Pinned:
		if left <= 0 {
			return 0, director.ErrNoAck
		}
		return min(left, timers.Overdue), nil
	case owes:
		class, ends := m.owes.Advance(m.ep.Status(), now, timers.KeepAliveTimeout)
		isLost = ends && m.drainClass() <= class
	case m.due.Load() && call.IsRead:
		// A load balancer acknowledges data even if its own connection is lost. A wrong guess only costs a retry.
		isLost = link.After(began) && link.After(m.dialled) && now.Sub(link) >= timers.KeepAliveTimeout
	default:
		silent, _ := sock.Silence()
		return max(timers.Overdue, timers.KeepAlive-silent), nil
	}

	if isLost {
		return 0, errLost
	}
	return timers.Overdue, nil
}
