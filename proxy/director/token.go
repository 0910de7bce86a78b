package director

import (
	"hash/maphash"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
)

// Only the member that receives a simple token renews it. At the others, the token expires timers.TokenTTL after the
// login. So a client with such a token stays at its member, and returns there if it had to leave and another member
// refuses the token. The client gets that refusal at once, so that it can log in. If it sends the same token again
// instead, only its own member can serve it: see awaitHome.

// Token identifies an auth token without containing it. 0 is an unknown token, as in a login.
type Token uint64

// anyMember is the Token of a client that no member has to keep: it has a JWT, or no token any more.
const anyMember Token = 1

func (t Token) isSimple() bool { return t > anyMember }

var tokenSeed = maphash.MakeSeed()

// TokenOf returns the Token for the value of a header field. A JWT has three parts, and a simple token two.
func TokenOf(value string) Token {
	if strings.Count(value, ".") == 2 {
		return anyMember
	}
	return Token(maphash.String(tokenSeed, value))
}

// auth is what a session knows about its client's token. Session.mu guards it, but the atomic fields may be read
// without the lock.
type auth struct {
	lastUse  atomic.Int64 // the time of the last UseToken, in Unix seconds; or 0
	token    Token
	isSticky bool // the token is a simple one, which keeps the session at its member

	home     *Endpoint // where the token was valid when the session had to leave, or nil
	leftHome time.Time
	refusal  atomic.Pointer[refusal] // nil unless the session wants to return home
}

// refusal lists what other members have refused since a session left home. It is never changed.
type refusal struct {
	home  *Endpoint
	calls []refusedCall
}

// refusedCall includes the method, because members don't check the token for all of them.
type refusedCall struct {
	token Token
	call  policy.Call
}

// maxRefusedCalls limits refusal.calls, which can grow in a shared session. Further calls don't wait.
const maxRefusedCalls = 64

// UseToken records that the client has an auth token. A new session begins at the member that last received it. A shared
// session has to be told at each call, and then stays while any of its clients has a simple token.
func (s *Session) UseToken(t Token, now time.Time) {
	if s.isShared {
		if t == anyMember || s.auth.lastUse.Load() == now.Unix() {
			return
		}
		t = 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setToken(t)
	s.auth.lastUse.Store(now.Unix())
}

// expireToken frees a shared session whose clients' tokens have all expired.
func (s *Session) expireToken(now time.Time) {
	if last := s.auth.lastUse.Load(); last != 0 && now.Sub(time.Unix(last, 0)) > timers.TokenTTL {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.auth.lastUse.CompareAndSwap(last, 0) {
			s.setToken(anyMember)
		}
	}
}

func (s *Session) setToken(t Token) {
	a := &s.auth
	isFirst := !a.isSticky
	a.isSticky = t != anyMember
	if t == a.token {
		return
	}
	a.token, a.home, s.generation = t, nil, 0
	s.endRefusal()
	s.settled.Store(nil)
	if last := s.d.tokens.see(t); isFirst && last != nil && last.at.Load() != nil {
		s.use(last.at.Load())
	} else {
		s.noteTokenUse()
	}
}

// hasToken reports whether the session stays at its member because of a simple token.
func (s *Session) hasToken() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.auth.isSticky
}

// rememberHome is called before the session leaves a member that fails.
func (s *Session) rememberHome() {
	if a := &s.auth; a.isSticky && !a.hasHome() {
		a.home, a.leftHome = s.ep, time.Now()
		s.endRefusal()
	}
}

// hasHome reports whether the token can still be valid at a member that the session has left.
func (a *auth) hasHome() bool { return a.home != nil && time.Since(a.leftHome) < timers.TokenTTL }

// TokenRefused records that the member has refused the call's token. If the client sent no token, the member may have
// refused policy.NoUser.
func (c *Call) TokenRefused(e *Endpoint) {
	if use := e.d.tokens.see(c.Token); use != nil {
		use.isRefused.Store(true)
		c.Session.noteRefusedToken(refusedCall{c.Token, c.Call})
	} else if c.Token == 0 && e.target.HidesUser() && e.Status().AwaitsNoUserRefused() {
		e.d.Report(state.NoUserRefused{Endpoint: e.id})
	}
}

// noteRefusedToken makes the session return home as soon as that member can serve.
func (s *Session) noteRefusedToken(c refusedCall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch a, r := &s.auth, s.auth.refusal.Load(); {
	case !a.hasHome(): // there is no member to return to
	case r == nil:
		a.refusal.Store(&refusal{a.home, []refusedCall{c}})
		s.settled.Store(nil)
		s.d.Report(state.CheckNow{Endpoint: a.home.id})
	case len(r.calls) < maxRefusedCalls && !slices.Contains(r.calls, c):
		a.refusal.Store(&refusal{a.home, append(slices.Clip(r.calls), c)})
	}
}

// noteLogin cancels a return: the client whose token was refused gets a new one. If the login was from another client
// of a shared session, the next refusal asks for the return again.
func (s *Session) noteLogin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endRefusal()
}

// endRefusal also wakes the calls in awaitHome.
func (s *Session) endRefusal() {
	if s.auth.refusal.Swap(nil) != nil {
		s.d.WakeCalls()
	}
}

// hangingHome returns the only member that may still accept the call's token, if that member hangs. Otherwise, it
// returns nil.
func (c *Call) hangingHome(v *view) *Endpoint {
	r := c.Session.auth.refusal.Load()
	if r != nil && v.status(r.home).IsHanging() && slices.Contains(r.calls, refusedCall{c.Token, c.Call}) {
		return r.home
	}
	return nil
}

// awaitHome waits for one check of the member that hangingHome returns, as a direct client would wait at the member
// itself.
func (c *Call) awaitHome() {
	before := c.options.Director.current()
	home := c.hangingHome(before)
	if home == nil {
		return
	}
	defer c.reserveMemory()()
	home.d.request(before, state.CheckNow{Endpoint: home.id})
	c.wait(c.timeLeft(time.Now())/2, func(v *view, client ClientStatus) bool { // the other half is for a login after all
		return client.IsFull || c.hangingHome(v) == nil || v.status(home).FailedChecks != before.status(home).FailedChecks
	})
}

// returnHome leaves a serving member only by a move, because other clients of a shared session may have written there.
func (s *Session) returnHome(v *view) {
	a := &s.auth
	if !a.hasHome() {
		s.endRefusal()
	}
	if a.refusal.Load() == nil {
		return
	}

	switch e := s.sameMember(v, a.home, nil); {
	case e == nil, e == s.ep: // the home member isn't usable yet, or the session is already there
	case v.status(s.ep).State != state.Serving:
		s.use(e)
	case v.status(e).State == state.Serving:
		s.endRefusal()
		s.beginMove(e)
	}
}
