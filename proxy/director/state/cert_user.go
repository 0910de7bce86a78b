package state

import (
	"time"

	"etcdops/proxy/director/timers"
)

// This file keeps clients without a token from acting as the user in our certificate at an old member.
//
// While its auth is off, such a member refuses policy.NoUser, and nothing tells us when auth is enabled. It accepts
// remote.GatewayField, which also hides the user, but it logs each call with that field. So a call goes without both if a
// lookup has just shown that the certificate names no user with a role, and otherwise gets the field.
//
// A lookup is an entry in the cluster's log, so after the first one, only calls cause more.

// CertUser is what is known about the user in our certificate. It is the zero value unless the member asks for that
// certificate and refuses policy.NoUser.
type CertUser struct {
	Name    string // the certificate's common name
	Lookup  UserLookup
	askedAt time.Time // when the last lookup that has ended began
}

// UserLookup is the result of a lookup.
type UserLookup uint8

// The results.
const (
	NotLookedUp   UserLookup = iota
	UserHasNoRole            // or doesn't exist
	UserHasRole
	LookupFailed
)

// UserLookupRequested reports a call without a token. It is only needed if Status.AwaitsUserLookup says so.
type UserLookupRequested struct{ Endpoint ID }

func (r UserLookupRequested) apply(m *Machine) {
	if e := m.find(r.Endpoint); e != nil {
		m.lookUpUser(e)
	}
}

// AwaitsUserLookup reports whether UserLookupRequested would cause a lookup.
func (e *Status) AwaitsUserLookup(now time.Time) bool {
	return e.CertUser.Name != "" && e.Link != 0 && !e.isLookingUp && now.Sub(e.CertUser.askedAt) >= timers.UserLookupInterval
}

// ExposesUser reports whether a call without a token and without remote.GatewayField might act as a user with a role.
func (e *Status) ExposesUser(now time.Time) bool {
	u := e.CertUser
	return u.Name != "" && (u.Lookup != UserHasNoRole || now.Sub(u.askedAt) >= timers.UserLookupLasts)
}

// MayClearUser reports whether a lookup is running that will probably end ExposesUser.
func (e *Status) MayClearUser(now time.Time) bool {
	return e.isLookingUp && e.CertUser.Lookup <= UserHasNoRole && e.ExposesUser(now.Add(timers.SlowProbe.At(e.RTT)))
}

func (m *Machine) lookUpUser(e *endpoint) {
	if e.facts.CertUser.Name == "" || !m.status(e).AwaitsUserLookup(m.now) {
		return
	}
	began := m.now
	m.start(&e.link.userLookup, e, Probe{Question: LookUpUser, Timeout: timers.UserLookupLasts}, func(r Result) {
		u := &e.facts.CertUser
		if r.HasRole && u.Lookup != UserHasRole {
			m.do(EndExposedWatches{e.id})
		}

		u.askedAt = began
		switch {
		case r.HasRole:
			u.Lookup = UserHasRole
		case r.Err != nil:
			u.Lookup = LookupFailed
		default:
			u.Lookup = UserHasNoRole
		}
	})
}

// updateCertUser starts over if a ping shows another name, or that auth was enabled or disabled.
func (m *Machine) updateCertUser(e *endpoint, p Pong) {
	name := ""
	if p.RefusesNoUser && e.facts.ShowsCertificate {
		name = p.CertName
	}
	if name == e.facts.CertUser.Name {
		return
	}
	if e.facts.CertUser.Name != "" { // no more lookups will be made for that name
		m.do(EndExposedWatches{e.id})
	}
	e.facts.CertUser = CertUser{Name: name}
	if e.link != nil {
		m.cancel(&e.link.userLookup)
	}
}
