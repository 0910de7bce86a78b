package state

import (
	"cmp"
	"slices"
	"time"

	"etcdops/proxy/director/timers"
	"etcdops/proxy/stats"
)

// When does a write wait?
//
// A write is a call that makes one proposal, such as Put, Unlock or a login, but not Lock. A follower forwards it to the
// member that it takes for the leader. If that member is gone or is handing over, the write is lost, and nobody is
// told. So it waits in the proxy while a hold applies to its member:
//
//	a hold begins when              | for         | and ends when
//	--------------------------------+-------------+-------------------------------------------------------------
//	any link for probes ends        | each member | it answers a linearizable read, says that it has no leader,
//	                                |             |   or can't be asked; at the latest after timers.MaxHold
//	a write needs a leader check:   | that member | the same, or it stores an earlier write, or a short pause of
//	  see director/leader.go        |             |   its own shows that the check is too expensive there
//	a member may have begun to stop | all members | it doesn't stop, or another one leads; at the latest
//	                                |             |   timers.HandOver after the proxy has ended its streams there
//	it may still lead shortly       | all members | another one leads; at the latest after timers.HandOver
//	  before timers.LateHandOver    |             |
//
// A write needs a leader check unless its member has just answered a write or a linearizable read. Where the check is
// expensive, it is only made after an overdue write. A prompt check may need no hold: see director/leader.go.
//
// Members are only asked because of a write, and once for all that wait. A write fails unsent just before its deadline
// or, without one, after timers.MaxHold. It is sent despite a stop after half of that time, despite a second leader check
// at its member, and despite any hold if its client has no memory left: see Gate.
//
// Like any call, a write also waits during a Pause, while no member can be reached, for a connection, for a retry's
// backoff, and while its next member catches up. If its token has been refused, it waits for one check of the hanging
// member that knows that token: see director/token.go.

// Hold is one reason for writes to wait.
type Hold struct {
	ID       uint64
	Endpoint ID // whose writes wait; 0 means all, because a member stops
	// Cause is "" while a connection's end may mean nothing. Such a wait isn't reported.
	Cause  stats.HoldCause
	Member string // the member that has caused the hold
	Began  time.Time

	isLeaderless bool // the member has said that it has no leader; see mayReleaseLeaderless
}

// IsLeaderCheck reports whether nothing but a missing answer has caused the hold. A stored write then ends it, because
// the probe may wait for the member's whole backlog. After a link's end, an earlier write proves nothing.
func (h *Hold) IsLeaderCheck() bool { return h.Cause == stats.NoAnswer }

// HoldAt returns the oldest hold that applies to the endpoint's writes, or nil.
func (s *Snapshot) HoldAt(e *Status, withStops bool) *Hold {
	return s.firstHold(e, func(h *Hold) bool { return h.Endpoint != 0 || withStops })
}

// An unusable endpoint only gets requests if all are unusable, and then waiting gains nothing.
func (s *Snapshot) firstHold(e *Status, matches func(*Hold) bool) *Hold {
	for i := range s.holds {
		if h := &s.holds[i]; (h.Endpoint == e.ID || h.Endpoint == 0) && e.State.rank() > unusable && matches(h) {
			return h
		}
	}
	return nil
}

// Write is what Gate has to know about a write.
type Write struct {
	Timeout time.Duration // how long the write may wait, from when it was first held
	Waited  time.Duration // the time since the write was first held
	IsFull  bool          // its client has no memory left for waiting

	LeaderCheck   uint64 // the ID of the leader check that the write has joined, or 0; other checks don't hold the write
	DemandsLeader bool   // a member without a leader refuses the write
}

// Gate returns the hold for which a write waits, and how much longer it does so at most. Without a hold, the write is
// sent. With a hold but no time left, it fails.
func (s *Snapshot) Gate(e *Status, w Write) (h *Hold, left time.Duration) {
	forStops := min(w.Timeout, timers.MaxHold) / 2
	h = s.firstHold(e, func(h *Hold) bool {
		switch {
		case h.Endpoint == 0: // the leader still works, so an attempt after half the time is better than a certain failure
			return w.Waited < forStops
		case h.isLeaderless && w.DemandsLeader:
			return false
		}
		return !h.IsLeaderCheck() || h.ID == w.LeaderCheck
	})
	switch {
	case h == nil || w.IsFull:
		return nil, 0
	case h.Endpoint == 0:
		return h, forStops - w.Waited
	}
	return h, w.Timeout - w.Waited
}

// hold is a Hold with its probe.
type hold struct {
	Hold
	waiting int    // the sum of WritesWaiting
	stored  uint64 // Usage.Stored at its start
	probe   ProbeID
	slowAt  time.Time // when the probe causes a check, because the member itself may be frozen
}

type (
	// LeaderCheckRequested reports a write whose member has to show first that it has a leader.
	LeaderCheckRequested struct{ Endpoint ID }
	// WritesWaiting reports that the first write waits for a hold (Delta 1), or that the last one has left (-1). The
	// deltas add up, because one event may overtake another.
	WritesWaiting struct {
		Hold  uint64
		Delta int
	}
	// Pause makes all new calls wait, or ends that. A demotion pauses the proxy while the leader changes.
	Pause struct{ IsOn bool }
)

func (r LeaderCheckRequested) apply(m *Machine) {
	if e := m.find(r.Endpoint); e != nil && e.hold == nil {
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
	return &hold{Hold: Hold{ID: m.newID(), Endpoint: at, Cause: cause, Member: because.name(), Began: m.now}, stored: m.usage[at].Stored}
}

func (m *Machine) advanceHold(e *endpoint) {
	switch h := e.hold; {
	case h == nil: // the endpoint's writes aren't held
	case h.IsLeaderCheck() && h.stored != m.usage[e.id].Stored, h.isLeaderless && m.mayReleaseLeaderless(e),
		m.dueOrWake(h.Began.Add(timers.MaxHold)):
		m.endHold(e)
	case h.waiting == 0 && !h.IsLeaderCheck():
		m.cancel(&h.probe)
	case h.probe == 0:
		h.slowAt = m.now.Add(max(e.scale(timers.SlowProbe), m.snapshot.CheckDelay(m.total().RecentWrite)))
		m.awaitLeader(e, e.link == nil)
	case m.dueOrWakeIfSet(h.slowAt):
		h.slowAt = time.Time{}
		if e.state == Serving {
			CallOverdue{e.id, m.now}.apply(m)
		} else {
			m.requestCheck(e)
		}
	}
}

// awaitLeader ends the hold when the member has reached a leader, or can't be asked.
func (m *Machine) awaitLeader(e *endpoint, onNewConn bool) {
	h, p := e.hold, Probe{Question: AwaitLeader, NewConn: onNewConn, Timeout: timers.MaxHold, UntilPause: e.hold.IsLeaderCheck()}
	if h.isLeaderless {
		p.Question = Read
	}
	m.start(&h.probe, e, p, func(r Result) {
		if l := e.link; l != nil {
			l.logsReads, l.leaderRead = l.logsReads || r.IsLogged, r.Read
		}
		switch {
		case r.IsLeaderless:
			h.isLeaderless, e.leaderlessSince = true, cmp.Or(e.leaderlessSince, m.now)
		case r.Err == nil:
			m.recordRead(e, r)
			m.endHold(e)
		case onNewConn:
			m.endHold(e)
		default: // the link may end before a slow election does
			m.awaitLeader(e, true)
		}
	})
}

// mayReleaseLeaderless reports whether a member that has no leader gets the writes. Such a member keeps the writes
// until there is a leader, instead of forwarding them (raft/node.go, run). But if it is cut off from the others, it
// never gets a leader. So another member that may have a leader first gets timers.Overdue to show that.
func (m *Machine) mayReleaseLeaderless(e *endpoint) bool {
	mayHaveLeader := func(other *endpoint) bool { return other != e && other.state == Serving }
	if e.state != Serving || !slices.ContainsFunc(m.endpoints, mayHaveLeader) {
		return true
	}
	isOutrun := e.check.comparison != nil && e.check.comparison.isAnswered
	return !isOutrun && m.dueOrWake(e.leaderlessSince.Add(timers.Overdue))
}

func (m *Machine) recordRead(e *endpoint, r Result) {
	e.leaderlessSince = time.Time{}
	m.do(RecordRead{e.id, r.Took})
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
