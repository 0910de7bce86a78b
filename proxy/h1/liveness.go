package h1

import (
	"errors"
	"time"

	"etcdops/proxy/director"
)

// watchAfter is how long a request may take before we watch for its client to disconnect. If
// there is still no response after another checkAfter, the member is checked.
const watchAfter, checkAfter = 100 * time.Millisecond, time.Second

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
	if waited < watchAfter {
		cc.slow.Reset(watchAfter - waited)
		return
	}
	check := func() {
		if m.due.Load() {
			m.ep.RequestCheck()
			cc.r.Doubt(since)
		}
	}
	switch {
	case cc.unwatch == nil:
		cc.unwatch = cc.notifyGone(func() { check(); cc.cancelRequest() })
	case !m.checked:
		m.checked = true
		if check(); m.lock || cc.isOverdue(m) {
			m.ep.RequestCheck()
		}
	case waited >= director.QuietTime/2:
		m.ep.ClientsWait()
	}
	if cc.isOverdue(m) && m.ep.Overdue(cc.x.kind(), since) {
		m.cancel(director.ErrOverdue)
		return
	}
	lost, next := m.isLost(since)
	if lost {
		m.cancel(errLost)
		go cc.r.Director.Doubt(m.owes.Since)
		return
	}
	if !m.checked || m.due.Load() || m.renews.Load() {
		next = checkAfter
	}
	cc.slow.Reset(next)
}

// isOverdue reports whether a member that works would have answered by now. For the later messages of a keep-alive,
// it requests a check. The caller must hold mu.
func (cc *clientConn) isOverdue(m *memberConn) bool {
	if !m.renews.Load() {
		isOwed := m.due.Load() || m.watches.Load() && director.Stay(m.stay.Load()) == director.Moves // it hasn't begun
		return m.checked && isOwed && cc.x.body.ended.Load()
	}
	asked := m.asked.Load()
	if asked == nil || time.Since(*asked) < checkAfter {
		return false
	}
	m.ep.RequestCheck()
	return true
}

// isLost reports whether the network has lost the connection of a request that began at that time, or when to
// ask again. HTTP/1.1 has no PING. In its place, the member's kernel must acknowledge the request, and the
// keep-alive probe after director.QuietTime, within director.AnswerTime or the request's director.Stay.
func (m *memberConn) isLost(began time.Time) (lost bool, next time.Duration) {
	sock := m.sock.Load()
	if sock == nil {
		return false, checkAfter
	}
	now := time.Now()
	silent, owes := sock.Silence()
	if !owes || now.Sub(m.owes.Since) > silent+watchAfter {
		m.owes = director.Silence{}
	}
	if owes && m.owes.Since.IsZero() {
		m.owes.Since = now
	}
	switch link := m.ep.LostAt(); {
	case owes:
		stay, ends := m.owes.Ends(m.ep, now, director.AnswerTime)
		return ends && director.Stay(m.stay.Load()) <= stay, checkAfter
	case m.due.Load() && m.read: // a balancer acknowledges data even if its own connection is lost; a guess only costs a retry
		return link.After(began) && link.After(m.dialled) && now.Sub(link) >= director.AnswerTime, checkAfter
	}
	return false, max(checkAfter, director.QuietTime-silent)
}

// Doubt closes the connections that have been idle since that time. They can't be tested, and new ones are cheap.
func (r *Relay) Doubt(since time.Time) {
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	for _, idle := range r.pool.idle {
		for _, m := range idle {
			if m.since.Before(since) {
				m.cancel(errUnused)
			}
		}
	}
}
