package state

import (
	"slices"
	"time"

	"etcdops/proxy/director/timers"
	"etcdops/proxy/stats"
)

// When does a write wait?
//
// A write is a call that makes one proposal, such as Put, Txn or a login, but not a lock. A follower forwards it to the
// member that it takes for the leader. If that one is gone or is handing over, the write is lost, and nobody is told.
// So it waits in the proxy while a hold applies to its member:
//
//	a hold begins when              | for         | and ends when
//	--------------------------------+-------------+-------------------------------------------------------------
//	any link for probes ends        | each member | it answers a linearizable read, says that it has no leader,
//	                                |             |   or can't be asked; at the latest after timers.MaxHold
//	a member has answered no write  | that member | the same, or it stores one of those writes
//	  for timers.WriteOverdue       |             |
//	a member may have begun to stop | all members | it doesn't stop, or another one leads; at the latest
//	                                |             |   timers.HandOver after the proxy has ended its streams there
//	it may still lead shortly       | all members | another one leads; at the latest after timers.HandOver
//	  before timers.LateHandOver    |             |
//
// Members are only asked while a write waits, and once for all writes. A write fails unsent after timers.MaxHold, or
// just before its deadline. It is sent despite a stop after half of that time, and despite any hold if its client has
// no memory left: see Gate.
//
// Like any call, a write also waits during a Pause, while no member can be reached, and for its client's move.

// Hold is one reason for writes to wait.
type Hold struct {
	ID       uint64
	Endpoint ID // whose writes wait; 0 means all, because a member stops
	// Cause is "" while a connection's end may mean nothing. Such a wait isn't reported.
	Cause  stats.HoldCause
	Member string // the one that has caused it
	Began  time.Time
}

// EndsWhenStored reports whether a stored write ends the hold, because the member was only slow. Its probe would wait
// for the member's whole backlog, and the held writes once more. After a link's end, an earlier write proves nothing.
func (h *Hold) EndsWhenStored() bool { return h.Cause == stats.NoAnswer }

// HoldAt returns the oldest hold that applies to the endpoint's writes, or nil. An unusable endpoint only gets
// requests if all are unusable, and then waiting gains nothing.
func (s *Snapshot) HoldAt(e *Status, withStops bool) *Hold {
	for i := range s.holds {
		if h := &s.holds[i]; (h.Endpoint == e.ID || h.Endpoint == 0 && withStops) && e.State.rank() > unusable {
			return h
		}
	}
	return nil
}

// Write is what Gate has to know about a write.
type Write struct {
	Timeout time.Duration // how long its client waits, from when it was first held
	Waited  time.Duration // since then
	IsFull  bool          // its client has no memory left for waiting
}

// Gate returns the hold for which a write waits, and how much longer it does so at most. Without a hold, the write is
// sent. With a hold but no time left, it fails.
func (s *Snapshot) Gate(e *Status, w Write) (h *Hold, left time.Duration) {
	limit := min(w.Timeout, timers.MaxHold)
	// While a member stops, the leader still works, so an attempt after half the time is better than a certain failure.
	switch h = s.HoldAt(e, w.Waited < limit/2); {
	case h == nil || w.IsFull:
		return nil, 0
	case h.Endpoint == 0:
		return h, limit/2 - w.Waited
	}
	return h, limit - w.Waited
}

// hold is a Hold with its probe.
type hold struct {
	Hold
	waiting int    // writes
	stored  uint64 // Usage.Stored at its start
	probe   ProbeID
	slowAt  time.Time // when that probe causes a check, because the member itself may be frozen
}

type (
	// WriteOverdue reports a write that arrives while the member has answered none since another one was sent.
	WriteOverdue struct {
		Endpoint ID
		SentAt   time.Time
	}
	// WritesWaiting adds to the number of writes that wait for a hold.
	WritesWaiting struct {
		Hold  uint64
		Delta int
	}
	// Pause makes all new calls wait, or ends that. A demotion pauses the proxy while the leader changes.
	Pause struct{ IsOn bool }
)

// After a failed check, the proxy already knows that the member has no quorum. It only gets writes because no other
// member is better.
func (w WriteOverdue) apply(m *Machine) {
	e := m.find(w.Endpoint)
	if e == nil || e.state != Serving || e.hold != nil || slices.ContainsFunc(m.stops, (*stop).holdsWrites) {
		return
	}
	if !w.SentAt.Before(e.leaderSeenAt) && m.now.Sub(w.SentAt) < timers.MaxHold { // otherwise, its client has left long ago
		e.hold = m.newHold(e.id, e, stats.NoAnswer)
	}
}

func (w WritesWaiting) apply(m *Machine) {
	if h := first(m.holds(), func(h *hold) bool { return h.ID == w.Hold }); h != nil {
		h.waiting += w.Delta
	}
}

func (p Pause) apply(m *Machine) {
	m.pausedAt = time.Time{}
	if p.IsOn {
		m.pausedAt = m.now
	}
}

// holdAfterLinkEnd holds the writes for each member, because the link's member may have been the leader. It replaces
// earlier holds, whose probes may have begun too early to prove anything.
func (m *Machine) holdAfterLinkEnd(ended *endpoint, cause stats.HoldCause) {
	for _, e := range m.endpoints {
		m.endHold(e)
		e.hold = m.newHold(e.id, ended, cause)
	}
}

func (m *Machine) newHold(at ID, because *endpoint, cause stats.HoldCause) *hold {
	return &hold{Hold: Hold{m.newID(), at, cause, because.name(), m.now}, stored: m.usage[at].Stored}
}

func (m *Machine) advanceHold(e *endpoint) {
	switch h := e.hold; {
	case h == nil:
	case m.dueOrWake(h.Began.Add(timers.MaxHold)), h.EndsWhenStored() && h.stored != m.usage[e.id].Stored:
		m.endHold(e)
	case h.waiting == 0:
		m.cancel(&h.probe)
	case h.probe == 0:
		h.slowAt = m.now.Add(e.scale(timers.SlowProbe))
		m.awaitLeader(e, e.link == nil)
	case m.dueOrWakeIfSet(h.slowAt):
		h.slowAt = time.Time{}
		m.requestCheck(e)
	}
}

// awaitLeader ends the hold when the member has reached a leader, or can't be asked. A member that knows that it has
// no leader keeps writes until there is one, instead of forwarding them (raft/node.go, run).
func (m *Machine) awaitLeader(e *endpoint, onNewConn bool) {
	m.start(&e.hold.probe, e, Probe{Question: AwaitLeader, NewConn: onNewConn, Timeout: timers.MaxHold}, func(r Result) {
		if r.Err != nil && !onNewConn { // the link may end before a slow election does
			m.awaitLeader(e, true)
			return
		}
		e.leaderSeenAt = m.now
		m.endHold(e)
	})
}

func (m *Machine) endHold(e *endpoint) {
	if e.hold != nil {
		m.cancel(&e.hold.probe)
		e.hold = nil
	}
}

// holds returns the holds that apply now.
func (m *Machine) holds() (list []*hold) {
	for _, s := range m.stops {
		if s.holdsWrites() {
			list = append(list, s.hold)
		}
	}
	for _, e := range m.endpoints {
		if e.hold != nil {
			list = append(list, e.hold)
		}
	}
	return list
}
