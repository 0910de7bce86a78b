package state

import (
	"cmp"
	"slices"
	"time"

	"etcdops/proxy/director/timers"
)

// Facts are what probes have seen at an endpoint. They outlast its link.
type Facts struct {
	IsLocal       bool  // the address belongs to this machine
	IsMember      bool  // the last link has reached a member, not a proxy
	RefusesNoUser bool  // the member refuses policy.NoUser although auth is off, as before etcd 3.4.28 and 3.5.10
	Revision      int64 // the member's revision at the last ping
	Certificate   Certificate

	ShowsCertificate bool // the member has asked for our certificate in the latest handshake that has got that far
	IsOpen           bool // the member has answered a ping without that question, and hasn't asked since
	CertUser         CertUser

	// NoCertUserAt is the address at which the last ping has seen that auth is on, and that a watch with
	// remote.GatewayField has no user; or "". The endpoint's name may lead to other addresses too.
	NoCertUserAt string

	CheckedFrom  time.Time     // when the last passed check began
	CheckTook    time.Duration // how long that check's read took
	FailedChecks uint64

	AnsweredAt time.Time // when the last answered ping began
	LinkLostAt time.Time // when the network last lost the link, while new connections worked
	LinksEnded uint64    // the number of links that have ended; if it has changed, another process may answer
}

// Certificate describes the certificate from the member's latest handshake, even if it was refused. The zero value is
// none.
type Certificate struct {
	Subject   string
	NotAfter  time.Time
	chainEnds time.Time // when the certificate or one of its issuers expires
	seenAt    time.Time
}

type (
	// Pong reports that a member of the cluster has answered without asking others, in a probe or for a new connection.
	Pong struct {
		Endpoint      ID
		Began         time.Time
		Took          time.Duration
		Revision      int64
		IsLocal       bool
		RefusesNoUser bool
		NoCertUserAt  string
		CertName      string // the common name in our certificate
	}
	// Handshaken reports a handshake that has shown whether the member asks for a certificate.
	Handshaken struct {
		Endpoint         ID
		ShowsCertificate bool
	}
	// CertificateSeen reports a handshake.
	CertificateSeen struct {
		Endpoint  ID
		Subject   string
		NotAfter  time.Time
		ChainEnds time.Time
	}
)

func (p Pong) apply(m *Machine) {
	if e := m.find(p.Endpoint); e != nil {
		f := &e.facts
		if e.link != nil && f.RefusesNoUser != p.RefusesNoUser { // auth is enabled or disabled at all members
			for _, other := range m.endpoints {
				m.ping(other)
			}
		}
		m.updateCertUser(e, p)
		f.AnsweredAt = p.Began
		f.IsOpen = !f.ShowsCertificate
		f.Revision = p.Revision
		f.IsLocal = p.IsLocal
		f.RefusesNoUser = p.RefusesNoUser
		f.NoCertUserAt = p.NoCertUserAt
		e.rtt.add(m.now, p.Took)
	}
}

func (h Handshaken) apply(m *Machine) {
	if e := m.find(h.Endpoint); e != nil {
		e.facts.ShowsCertificate = h.ShowsCertificate
		e.facts.IsOpen = e.facts.IsOpen && !h.ShowsCertificate
	}
}

func (c CertificateSeen) apply(m *Machine) {
	if e := m.find(c.Endpoint); e != nil {
		e.facts.Certificate = Certificate{c.Subject, c.NotAfter, c.ChainEnds, m.now}
	}
}

// rtt estimates the round-trip time. A busy machine only makes pings longer, so the shortest recent one counts.
type rtt struct {
	samples     []time.Duration // one for each of the last rttPeriods periods that had a ping
	periodBegan time.Time
	min         time.Duration // the shortest of all pings, so a congested network doesn't raise it
}

const rttPeriods = 5

func (r *rtt) add(now time.Time, sample time.Duration) {
	r.min = min(cmp.Or(r.min, sample), sample)
	if last := len(r.samples) - 1; last >= 0 && now.Sub(r.periodBegan) < timers.RTTPeriod {
		r.samples[last] = min(r.samples[last], sample)
		return
	}
	r.samples = append(r.samples[max(0, len(r.samples)+1-rttPeriods):], sample)
	r.periodBegan = now
}

// estimate returns 0 before the first ping. A single period proves no more than timers.Overdue: the member may have paused.
func (r *rtt) estimate() time.Duration {
	switch len(r.samples) {
	case 0:
		return 0
	case 1:
		return min(r.samples[0], timers.Overdue)
	}
	return slices.Min(r.samples)
}

// isUncertain reports whether the member may be far, but too few pings have shown that.
func (r *rtt) isUncertain() bool {
	n := len(r.samples)
	return (n == 1 && r.estimate() > timers.NearRTT) || (n > 1 && isMuchLonger(r.samples[n-1], r.estimate()))
}

// isMuchLonger compares two round-trip times. An unknown one is neither longer nor shorter.
func isMuchLonger(rtt, other time.Duration) bool { return other > 0 && rtt > 2*other+timers.NearRTT }

func (e *endpoint) scale(d timers.Scaled) time.Duration { return d.At(e.rtt.estimate()) }

// viaLeader scales the timeout for a call that a member passes on to the leader, which may be the farthest member.
func (m *Machine) viaLeader(d timers.Scaled) time.Duration {
	maxDuration := d.Base
	for _, e := range m.endpoints {
		maxDuration = max(maxDuration, e.scale(d))
	}
	return maxDuration
}
