package state

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/stats"
)

// After SIGTERM, a member sends GOAWAY and waits for its clients' streams. Only then does a leader hand over
// (server/embed/etcd.go, Close). A link has such a stream, so each proxy can delay the hand-over until it has no
// write under way, without knowing the other proxies.

// stopPhase is how far a stop has got. A stop ends early once another member is known to lead.
type stopPhase uint8

const (
	suspected stopPhase = iota // a connection has ended, and a new one shows whether the member stops; writes wait
	confirmed                  // the link delays the member until the open writes are answered; writes wait
	released                   // the link and the clients' streams are closed, so the member may hand over; writes wait
	delayed                    // the member hasn't handed over, because a client without a proxy delays it; writes pass
	forced                     // etcd is about to give up on that client; writes wait
)

// stop follows a member that may have begun to stop.
type stop struct {
	endpoint *endpoint
	member   member.MemberID
	link     ProbeID // 0 once it is closed
	hold     *hold   // its probe confirms the stop, and then asks who leads

	phase      stopPhase
	began      time.Time
	phaseBegan time.Time
	gotGoAway  bool
	isDemoted  bool // a proxy has its port

	// What the other members have said about the leader.
	hasAsked bool
	leads    bool
	term     uint64 // the first Raft term that the other members have reported
	turn     int    // which of them is asked
	backoff  time.Duration
	askAt    time.Time
}

func (s *stop) holdsWrites() bool { return s.phase != delayed }

// GoAway reports that a link's connection accepts no new streams.
type GoAway struct{ Link ProbeID }

func (g GoAway) apply(m *Machine) {
	if e := m.linkOwner(g.Link); e != nil {
		m.recordOpenLink(e)
		if e.link.member != 0 { // another proxy's stop causes no hand-over
			m.suspectStop(e)
		}
		m.replaceLink(e)
	}
	if s := m.stopOn(g.Link); s != nil {
		s.gotGoAway = true
	}
}

// watchShutdown keeps an idle HTTP/1.1 connection to a member with an http URL while calls are expected. Such a member
// sends no GOAWAY while any HTTP/1.1 request is open, but it closes idle connections at once. The proxy gives up if the
// member doesn't speak HTTP/1.1, or if something in between closes idle connections immediately.
func (m *Machine) watchShutdown(e *endpoint) {
	switch l := e.link; {
	case !m.expectsCalls():
		m.cancel(&l.idleConn)
	case e.lacksIdleConn() && m.stopOn(l.id) == nil:
		m.start(&l.idleConn, e, Probe{Question: AwaitClose, Timeout: m.checkTimeout(e)}, func(r Result) {
			l.idleConnFails = r.Took < timers.Overdue
			if r.Err == nil {
				m.suspectStop(e)
			}
		})
	}
}

// lacksIdleConn reports whether the endpoint could have an idle connection, but has none. It must have a link.
func (e *endpoint) lacksIdleConn() bool {
	l := e.link
	return l.idleConn == 0 && !l.idleConnFails && !e.isTLS && l.member != 0
}

// expectsCalls reports whether the proxy has clients, or has just had some.
func (m *Machine) expectsCalls() bool {
	u := m.total()
	return u.Sessions > 0 || !m.dueOrWake(u.LastSession.Add(timers.ClientLinger))
}

// suspectStop tries a new connection. A member stops if that fails, or reaches a proxy as in a demotion. Load balancers
// end connections, too. Writes wait meanwhile, because a demotion doesn't wait for this proxy.
func (m *Machine) suspectStop(e *endpoint) {
	s := m.stopOn(e.link.id)
	if s == nil {
		s = &stop{endpoint: e, member: e.link.member, link: e.link.id, began: m.now, hold: m.newHold(0, e, "")}
		m.stops = append(m.stops, s)
	}
	m.start(&s.hold.probe, e, Probe{Question: Ping, NewConn: true, Timeout: e.scale(timers.PromptOnNewConn)}, func(r Result) {
		if errors.Is(r.Err, ErrTimeout) || (r.Err == nil && r.Member != 0) {
			m.dismissStop(s)
			return
		}
		s.phase, s.phaseBegan, s.isDemoted = confirmed, m.now, r.Err == nil
		s.hold.Cause, m.lastStop = stats.MemberStopped, s.hold
		if e.linkID() == s.link {
			m.replaceLink(e)
		}
	})
}

// onLinkEndDuringStop tells a crash from a stop: a crash closes idle connections and refuses new ones, too.
func (m *Machine) onLinkEndDuringStop(s *stop, isBroken bool) {
	if !s.gotGoAway && (isBroken || s.phase == suspected) {
		s.hold.Cause, m.lastStop = stats.MemberLost, s.hold
		m.dismissStop(s)
	}
}

func (m *Machine) advanceStops() {
	for _, s := range m.stops {
		needsProbe := s.phase != suspected && s.holdsWrites() && s.hold.waiting > 0 && s.hold.probe == 0
		if needsProbe && m.dueOrWake(s.askAt) {
			m.askWhoLeads(s)
		}
	}
	for _, s := range m.stops {
		e := s.endpoint
		switch {
		case s.phase == confirmed && m.mayRelease(s):
			m.release(s)
		case s.phase == released && m.dueOrWake(s.handOverDeadline()):
			m.cancel(&s.hold.probe)
			s.phase = delayed
		case s.phase == forced && m.dueOrWake(s.handOverDeadline()):
			m.endStop(s)
		}
		if s.phase == delayed && m.dueOrWake(s.began.Add(timers.LateHandOver-e.scale(timers.OpenWritesWait))) {
			s.phase, s.phaseBegan, s.backoff = forced, m.now, 0
			s.hold = m.newHold(0, e, stats.MemberStopped)
			m.lastStop = s.hold
			m.wakeBy(s.handOverDeadline())
		}
	}
}

// mayRelease reports whether the member has been delayed long enough.
func (m *Machine) mayRelease(s *stop) bool {
	after := func(d timers.Scaled) bool { return m.dueOrWake(s.phaseBegan.Add(s.endpoint.scale(d))) }
	isQuiet := m.dueOrWake(s.began.Add(timers.SendLag)) && m.total().OpenWrites == 0
	if after(timers.OpenWritesWait) {
		return true
	}
	return isQuiet && (s.hasAsked || !m.expectsCalls() || after(timers.FirstWriteWait))
}

func (m *Machine) release(s *stop) {
	m.info("member is stopping", "endpoint", s.endpoint.String())
	m.do(ReleaseMember{s.endpoint.id})
	m.closeLink(s.endpoint, s.link, stats.MemberStopped)
	s.phase, s.phaseBegan, s.link = released, m.now, 0
}

func (s *stop) handOverDeadline() time.Time {
	if s.isDemoted && s.leads {
		return s.phaseBegan.Add(s.endpoint.scale(timers.DemotionHandOver))
	}
	return s.phaseBegan.Add(s.endpoint.scale(timers.HandOver))
}

// askWhoLeads ends the stop if another member leads, or if there is no other one. With auth, only a new term shows it.
func (m *Machine) askWhoLeads(s *stop) {
	others := Filter(m.endpoints, func(e *endpoint) bool { return e != s.endpoint && e.member.ID != s.member })
	linked := Filter(others, func(e *endpoint) bool { return e.link != nil })
	switch {
	case len(others) == 0:
		m.endStop(s)
	case len(linked) > 0:
		e := linked[s.turn%len(linked)]
		m.start(&s.hold.probe, e, Probe{Question: WhoLeads, Timeout: e.scale(timers.OpenWritesWait)}, func(r Result) { m.onLeader(s, r) })
	case !s.hasAsked: // in a rolling restart, the others may just have come back
		s.hasAsked = true
		CheckNow{}.apply(m)
	}
}

func (m *Machine) onLeader(s *stop, r Result) {
	s.hasAsked, s.term = true, cmp.Or(s.term, r.Term)
	s.backoff = min(max(2*s.backoff, timers.MinLeaderBackoff), timers.MaxLeaderBackoff)
	s.askAt = m.now.Add(s.backoff + s.endpoint.rtt.estimate())
	switch {
	case r.Leader == s.member:
		s.leads, s.hold.Cause = true, stats.LeaderStopped
	case r.Leader != 0 || r.Term > s.term:
		m.endStop(s)
	case r.Term == 0:
		s.turn++
	}
}

// endStop ends a stop after which no hand-over can follow any more.
func (m *Machine) endStop(s *stop) {
	if s.phase == confirmed {
		m.release(s)
	}
	m.dismissStop(s)
}

// dismissStop forgets a stop. It closes the link if that was only kept open for the stop.
func (m *Machine) dismissStop(s *stop) {
	m.cancel(&s.hold.probe)
	m.stops = Filter(m.stops, func(other *stop) bool { return other != s })
	if s.link != 0 && s.link != s.endpoint.linkID() {
		m.closeLink(s.endpoint, s.link, stats.MemberLost)
	}
}

// stopOn returns the stop that keeps the link open, or nil.
func (m *Machine) stopOn(link ProbeID) *stop {
	return first(m.stops, func(s *stop) bool { return s.link == link })
}

func (m *Machine) delaysMember() bool {
	return slices.ContainsFunc(m.stops, func(s *stop) bool { return s.phase == confirmed })
}
