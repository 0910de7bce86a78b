package h2

import (
	"time"

	"etcdops/proxy/director"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
	"etcdops/proxy/traffic"
)

// debts lists the streams on which a member owes an answer. A connection may have thousands of quiet watches, so looking
// at all its streams in each review would be too expensive. The connection's mu guards it.
type debts struct {
	slots []debt  // the debts; halfStream.debt numbers the slots from 1
	free  []int32 // the numbers of the empty slots

	// The missing acknowledgements: since any debt has been open, and since a write has. A write gets the whole time.
	acks, writeAcks director.Silence
}

// debt is one missing answer. It isn't part of the stream, because larger streams cost measurable CPU time.
type debt struct {
	director.Owed
	hs      *halfStream // nil in an empty slot
	isWrite bool        // a copy of the call's IsWrite, so that a review only loads the overdue streams
}

// renewals counts the messages of a keep-alive stream. It may carry many leases, so one answer doesn't cover them all.
type renewals struct {
	asked, answered traffic.MessageCounter
	partial         []byte // the start of an answer; guarded by stream.mu
}

// onAsked records that a part of the request is sent at this time. The caller must hold c.mu.
func (hs *halfStream) onAsked(p []byte, end bool, now time.Time) {
	isOwed := end && !hs.replied
	switch hs.s.routing.Shape {
	case policy.KeepAlive:
		if hs.renewals == nil {
			hs.renewals = &renewals{}
		}
		isOwed = hs.renewals.asked.Add(p) > hs.renewals.answered.Add(nil)
	case policy.Watch:
		isOwed = len(p) > 0
	case policy.Unary, policy.Stream, policy.Wait, policy.Observe:
	}
	if isOwed && !hs.detached {
		hs.c.member.addDebt(hs, now)
	}
}

// onAnswered records a response's header, or its data. The caller must hold c.mu.
func (hs *halfStream) onAnswered(p []byte) {
	m, r, isLong := hs.c.member, hs.renewals, hs.s.routing.Shape == policy.Stream && hs.sentEnd
	if (r != nil || isLong) && len(p) == 0 {
		return
	}
	if hs.debt != 0 {
		hs.latency = m.heard.Sub(m.debts.slots[hs.debt-1].Since)
	}
	m.removeDebt(hs)
	owesMore := isLong || (r != nil && r.answered.Add(p) < r.asked.Add(nil))
	if owesMore && !hs.detached {
		m.addDebt(hs, m.heard)
	}
}

func (m *memberConn) addDebt(hs *halfStream, now time.Time) {
	if hs.debt != 0 {
		return
	}
	l := &m.debts
	if len(l.free) == len(l.slots) { // otherwise, a review is already due
		m.watchBy(now.Add(timers.MinOverdue.Base))
		l.slots, l.free = l.slots[:0], l.free[:0]
	}
	if last := len(l.free) - 1; last >= 0 {
		hs.debt, l.free = l.free[last], l.free[:last]
	} else {
		l.slots = append(l.slots, debt{})
		hs.debt = int32(len(l.slots))
	}
	l.slots[hs.debt-1] = debt{director.Owed{Since: now}, hs, hs.s.routing.IsWrite}
}

func (m *memberConn) removeDebt(hs *halfStream) {
	if hs.debt != 0 {
		l := &m.debts
		l.slots[hs.debt-1].hs = nil
		l.free, hs.debt = append(l.free, hs.debt), 0
	}
}

// reviewDebts ends the calls that the director wants elsewhere, and the whole connection if a write waits at a dead
// machine. The caller must hold mu.
func (m *memberConn) reviewDebts(now time.Time) {
	if len(m.debts.free) == len(m.debts.slots) || m.defrag != nil { // a defragmentation is expected to take long
		return
	}

	var ending []*halfStream
	var oldest time.Duration
	hasWrite := false
	next := timers.MinOverdue.Base // for the calls that are still to come
	readLimit := min(m.ep.OverdueAfter(false, now), timers.Overdue)
	writeLimit := min(m.ep.OverdueAfter(true, now), timers.Overdue)
	ackLeft, owesAck := m.debts.acks.Observe(now, m.sock)
	for i := range m.debts.slots {
		d := &m.debts.slots[i]
		if d.hs == nil {
			continue
		}

		waited, limit := now.Sub(d.Since), readLimit
		if d.isWrite {
			limit, hasWrite = writeLimit, hasWrite || waited >= timers.MinOverdue.Base
		}
		if waited < limit {
			next = min(next, limit-waited)
			continue
		}

		next = min(next, d.NextReview(now))
		if d.hs.left <= 0 { // a slow client has closed the window
			continue
		}
		oldest = max(oldest, waited)
		if m.review(d, owesAck && ackLeft <= 0, now) {
			ending = append(ending, d.hs)
		}
	}

	m.watchBy(now.Add(max(next, timers.MinReviewInterval)))
	m.endStreams(ending, director.ErrOverdue)
	if m.ep.IsGivenUp(oldest) {
		m.closeBecause(director.ErrFormerEndpoint)
	} else if min(oldest, now.Sub(m.heard)) >= timers.Overdue && len(m.streams) > 0 {
		// The connection may have been lost since its last PING.
		m.pingEarly(now)
	}

	if !hasWrite {
		return
	}
	if left, owes := m.debts.writeAcks.Observe(now, m.sock); owes && left <= 0 {
		m.sock.ResetOnClose() // otherwise, the write might still arrive after the client's next one
		m.closeBecause(director.ErrNoAck)
	} else if owes {
		m.watchBy(now.Add(left))
	}
}

// review reports whether a call must end. Some silences only cause a check: a long response may pause, a lock may wait for
// hours, and some requests on a watch stream get no answer. For a lock or a watch, one check is enough.
func (m *memberConn) review(d *debt, isUnacknowledged bool, now time.Time) (mustEnd bool) {
	switch hs, call := d.hs, &d.hs.s.routing; {
	case hs.renewals != nil && isUnacknowledged && call.ReviewUnacknowledged(m.ep, &d.Owed, now):
		return true
	case hs.renewals != nil, !hs.replied && !call.MayStaySilent():
		return call.Review(m.ep, &d.Owed, hs.retryable, now)
	case now.Sub(d.Since) >= timers.Overdue:
		m.ep.RequestCheck()
		if call.AwaitsEvent() {
			m.removeDebt(hs)
		}
	}
	return false
}
