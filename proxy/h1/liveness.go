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
	switch {
	case cc.unwatch == nil:
		cc.unwatch = cc.notifyGone(func() { check(); cc.cancelRequest() })
	case !m.checked:
		m.checked = true
		check()
		if cc.x.class.Shape == policy.Wait || cc.isOverdue(m) {
			m.ep.RequestCheck()
		}
	case m.renews.Load() && cc.isOverdue(m):
		m.ep.RequestCheck()
	case waited >= timers.KeepAlive/2:
		m.ep.RequestPing()
	}
	if cc.isOverdue(m) && cc.x.routing.ReportOverdue(m.ep) {
		m.cancel(director.ErrOverdue)
		return
	}
	if cc.isOverdue(m) && m.ep.IsGivenUp(waited-timers.Overdue) {
		m.cancel(director.ErrFormerEndpoint)
		return
	}
	lost, next := m.checkSilence(since, cc.x.class.IsRead)
	if lost {
		cc.r.ProbeConnections(m.owes.Since) // at once, so that the retry gets none of these
		cc.r.Director.Report(state.ConnectionLost{Since: m.owes.Since})
		m.cancel(errLost)
		return
	}
	if !m.checked || m.due.Load() || m.renews.Load() {
		next = timers.Overdue
	}
	cc.slow.Reset(next)
}

// isOverdue reports whether a member that works would have answered by now. The caller must hold mu.
func (cc *clientConn) isOverdue(m *memberConn) bool {
	if !m.renews.Load() {
		isOwed := m.due.Load() || m.watches.Load() && m.drainClass() == state.Retryable // it hasn't begun
		return m.checked && isOwed && cc.x.body.ended.Load()
	}
	asked := m.asked.Load()
	return asked != nil && time.Since(*asked) >= timers.Overdue
}

// checkSilence reports whether the network has lost the connection of a request that began at that time, or when to
// ask again. HTTP/1.1 has no PING. In its place, the member's kernel must acknowledge the request, and the
// keep-alive probe after timers.KeepAlive, within timers.KeepAliveTimeout or the request's state.DrainClass.
func (m *memberConn) checkSilence(began time.Time, isRead bool) (lost bool, next time.Duration) {
	sock := m.sock.Load()
	if sock == nil {
		return false, timers.Overdue
	}
	now := time.Now()
	silent, owes := sock.Silence()
	if !owes || now.Sub(m.owes.Since) > silent+timers.SlowRequest {
		m.owes = director.Silence{}
	}
	if owes && m.owes.Since.IsZero() {
		m.owes.Since = now
	}
	switch link := m.ep.Status().LinkLostAt; {
	case owes:
		class, ends := m.owes.Advance(m.ep.Status(), now, timers.KeepAliveTimeout)
		return ends && m.drainClass() <= class, timers.Overdue
	case m.due.Load() && isRead: // a balancer acknowledges data even if its own connection is lost; a guess only costs a retry
		return link.After(began) && link.After(m.dialled) && now.Sub(link) >= timers.KeepAliveTimeout, timers.Overdue
	}
	return false, max(timers.Overdue, timers.KeepAlive-silent)
}
