package state

import (
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/stats"
)

// link is the connection for probes that a passed check leaves open. It has a stream that ends when the member loses
// its leader or exits, so an idle proxy learns that without sending anything.
type link struct {
	id              ProbeID
	member          member.MemberID // the one that answers; 0 if a proxy does
	isDefragmenting bool
	logsReads       bool
	leaderRead      LeaderRead

	ping         ProbeID
	isPingWanted bool      // see NoUserRefused
	probedAt     time.Time // when the last check or ping ended
	requestedAt  time.Time // when waiting calls last caused a ping
	redial       ProbeID   // a ping on a new connection, because the link is silent
	handshake    ProbeID
	userLookup   ProbeID // see cert_user.go

	idleConn      ProbeID // see watchShutdown
	idleConnFails bool
}

type (
	// LinkEnded reports the end of a link's stream. IsBroken means that its connection has failed, too.
	LinkEnded struct {
		Link     ProbeID
		IsBroken bool
	}
	// LinkSilent reports that a link has received nothing for timers.SilentLink since it was asked.
	LinkSilent struct {
		Link  ProbeID
		Since time.Time
	}
	// DefragNotice reports that a member with StopGRPCServiceOnDefrag begins or ends a defragmentation.
	DefragNotice struct {
		Link      ProbeID
		IsRunning bool
	}
	// PingRequested reports calls that may rightly wait for hours, and so wouldn't notice a frozen member.
	PingRequested struct{ Endpoint ID }
	// NoUserRefused reports that the member has refused a call without a token. An old member also refuses policy.NoUser
	// after "auth disable", which a ping finds out. It is only needed if Status.AwaitsNoUserRefused says so.
	NoUserRefused struct{ Endpoint ID }
	// ConnectionLost reports a connection that has been silent since it was asked. A network that loses one connection
	// has often lost all, and each would otherwise cost a request.
	ConnectionLost struct{ Since time.Time }
)

func (end LinkEnded) apply(m *Machine) {
	if e := m.linkOwner(end.Link); e != nil {
		m.recordOpenLink(e)
		m.replaceLink(e)
	}
	if s := m.stopOn(end.Link); s != nil {
		m.onLinkEndDuringStop(s, end.IsBroken)
	}
}

// If the member answers on a new connection, a NAT has forgotten the link, or the member has another address now.
func (s LinkSilent) apply(m *Machine) {
	e := m.linkOwner(s.Link)
	if e == nil || e.link.redial != 0 {
		return
	}
	m.start(&e.link.redial, e, Probe{Question: Ping, NewConn: true, IsComparison: true, Timeout: m.checkTimeout(e)}, func(r Result) {
		if r.Err == nil && !r.LinkHeard.After(s.Since) {
			e.facts.LinkLostAt = m.now
			m.cancelCheck(e)
			m.replaceLink(e)
			ConnectionLost{s.Since}.apply(m)
		}
	})
}

func (n DefragNotice) apply(m *Machine) {
	if e := m.linkOwner(n.Link); e != nil {
		e.link.isDefragmenting = n.IsRunning
		m.cancelCheck(e)
		e.check.isWanted = true
	}
}

func (r PingRequested) apply(m *Machine) {
	if e := m.find(r.Endpoint); e != nil {
		m.requestPing(e)
	}
}

func (r NoUserRefused) apply(m *Machine) {
	if e := m.find(r.Endpoint); e != nil && e.link != nil {
		e.link.isPingWanted = true
	}
}

// AwaitsNoUserRefused reports whether NoUserRefused would cause another ping.
func (e *Status) AwaitsNoUserRefused() bool { return e.Link != 0 && !e.isPingWanted }

func (l ConnectionLost) apply(m *Machine) {
	m.do(ProbeConnections(l))
	for _, e := range m.endpoints {
		m.requestPing(e)
	}
}

// AwaitsPingRequest reports whether PingRequested would cause a ping: about one per timers.KeepAlive at most.
func (e *Status) AwaitsPingRequest(now time.Time) bool {
	return e.Link != 0 && now.Sub(e.pingRequestedAt) >= timers.KeepAlive-timers.Overdue
}

func (m *Machine) requestPing(e *endpoint) {
	if m.status(e).AwaitsPingRequest(m.now) {
		e.link.requestedAt = m.now
		m.ping(e)
	}
}

// advanceLink pings a member while the proxy has clients or doesn't know its distance. Without clients, it also pings
// one that refuses policy.NoUser, to notice when auth is enabled.
func (m *Machine) advanceLink(e *endpoint) {
	l := e.link
	if l == nil {
		return
	}
	m.watchShutdown(e)
	if e.facts.CertUser.Lookup == NotLookedUp {
		m.lookUpUser(e)
	}
	interval := timers.PingInterval
	if l.isPingWanted { // a client without a user may be refused thousands of times a second
		interval = timers.SlowProbe.Base
	} else if e.rtt.isUncertain() {
		interval = timers.RemeasureInterval
	}
	if e.state == Looping || e.check.probe != 0 || l.ping != 0 || !m.dueOrWake(l.probedAt.Add(interval)) {
		return
	}
	hadClients := m.total().Sessions > 0 || m.total().LastSession.After(l.probedAt) // their writes raise the member's mark
	l.probedAt = m.now
	m.wakeBy(m.now.Add(interval))
	if l.isPingWanted || e.rtt.isUncertain() || hadClients || e.facts.RefusesNoUser {
		l.isPingWanted = false
		m.ping(e)
	}
	m.refreshCertificate(e)
}

func (m *Machine) ping(e *endpoint) {
	l := e.link
	if l == nil || l.ping != 0 {
		return
	}
	m.start(&l.ping, e, Probe{Question: Ping, Timeout: e.scale(timers.PromptOnLink)}, func(r Result) {
		l.probedAt = m.now
		if r.Err != nil {
			e.check.isWanted = true
		} else {
			m.recordOpenLink(e)
		}
	})
}

// refreshCertificate makes a handshake if the certificate or an issuer expires soon. A member loads a new one without
// closing its connections, so the proxy might never see it.
func (m *Machine) refreshCertificate(e *endpoint) {
	c := &e.facts.Certificate
	if !c.seenAt.IsZero() && c.chainEnds.Sub(m.now) <= timers.CertificateWarning && m.now.Sub(c.seenAt) >= timers.CertificateInterval {
		c.seenAt = m.now
		m.start(&e.link.handshake, e, Probe{Question: Handshake, Timeout: m.checkTimeout(e)}, func(Result) {})
	}
}

// recordOpenLink records that the member has kept its link until now, so it had a leader a moment ago.
func (m *Machine) recordOpenLink(e *endpoint) {
	m.do(Record{e.id, SawOpenLink, m.now.Add(-timers.LeaderLossLag)})
}

func (m *Machine) adoptLink(e *endpoint, r Result) {
	m.dropLink(e)
	e.link = &link{id: r.Probe, member: r.Member, probedAt: m.now}
	e.facts.IsMember = r.Member != 0
}

func (m *Machine) replaceLink(e *endpoint) {
	m.dropLink(e)
	e.check.isWanted = true
}

// dropLink stops using the endpoint's link, and forgets what was known about the process behind it. If that process
// may be stopping, its stop closes the link later.
func (m *Machine) dropLink(e *endpoint) {
	l := e.link
	if l == nil {
		return
	}
	e.link = nil
	e.facts.LinksEnded++
	for _, running := range []*ProbeID{&l.ping, &l.redial, &l.handshake, &l.userLookup, &l.idleConn, &e.lag.probe} {
		m.cancel(running)
	}
	m.clearEjections(e, func(*ejection) bool { return true })
	if m.stopOn(l.id) == nil {
		m.closeLink(e, l.id, stats.MemberLost)
	}
}

func (m *Machine) closeLink(e *endpoint, id ProbeID, cause stats.HoldCause) {
	m.do(CancelProbe{ID: id})
	m.holdAfterLinkEnd(e, cause)
}

// linkOwner returns the endpoint that uses the link, or nil.
func (m *Machine) linkOwner(id ProbeID) *endpoint {
	return first(m.endpoints, func(e *endpoint) bool { return e.link != nil && e.link.id == id })
}

func (e *endpoint) linkID() ProbeID {
	if e.link == nil {
		return 0
	}
	return e.link.id
}
