package director

import (
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// TokenTime is how long etcd's simple auth tokens last by default. Only the member that receives a token
// renews it (server/auth/simple_token.go), so its client counts as idle only after this time without a call.
const TokenTime = 5 * time.Minute

// Token identifies an auth token without containing it. 0 is an unknown one.
type Token uint64

var tokenSeed = maphash.MakeSeed()

// AnyMember is the Token of a client that no member has to keep: it has a JWT, or no token any more.
const AnyMember Token = 1

// TokenOf returns the Token for the value of a header field. A JWT has three parts, and a simple token two.
func TokenOf(value string) Token {
	if strings.Count(value, ".") == 2 {
		return AnyMember
	}
	return Token(maphash.String(tokenSeed, value))
}

// tokenUses remembers where tokens were last used, for clients that reconnect. A new entry may replace any other.
type tokenUses [1 << 12]atomic.Pointer[tokenUse]

type tokenUse struct {
	token Token
	at    *Endpoint
}

func (u *tokenUses) slot(t Token) *atomic.Pointer[tokenUse] { return &u[t%Token(len(u))] }

// Session keeps requests on one member, so that clients read their own writes. Concurrent use is safe.
type Session struct {
	d *Director

	mu       sync.Mutex
	ep       *Endpoint
	shuffle  uint64 // d.shuffle when ep was chosen
	news     uint64 // d.news when it was last compared with the others
	kinds    []Kind // of the client's calls, as far as they have failed at any member
	hasToken bool   // a simple one
	token    Token
	users    int // client connections; the session counts in ep.load while there are any

	// See move.go.
	to   atomic.Pointer[Endpoint] // the member that the session moves to by choice, or has moved to; or nil
	seen int64                    // when another member last answered, since epoch
	by   *Endpoint                // that member

	home     *Endpoint // the member that the session had to leave with its token, or nil
	leftHome time.Time
	refused  bool // another member has refused the token since then
}

// NewSession returns a session for one client connection. It has not chosen a member yet.
func (d *Director) NewSession() *Session { return &Session{d: d, users: 1} }

// NewSharedSession returns a session for any number of client connections. Each of them calls Open and Close.
func (d *Director) NewSharedSession() *Session { return &Session{d: d} }

// UseToken records that the client has an auth token. From now on, the session avoids other members
// while its own can serve. A new session begins at the member that last received the token.
func (s *Session) UseToken(t Token) {
	s.mu.Lock()
	defer s.mu.Unlock()
	first := !s.hasToken
	if s.hasToken = t != AnyMember; t == s.token {
		return
	}
	s.token, s.home, s.news = t, nil, 0
	if last := s.d.tokens.slot(t).Load(); first && last != nil && last.token == t {
		s.use(last.at)
	} else {
		s.noteToken()
	}
}

// TokenRefused records that a member has refused the client's token. If the session had to leave the
// member where the token is still valid, it returns as soon as that member can serve.
func (s *Session) TokenRefused() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.refused && s.hasHome() {
		s.home.check()
	}
	s.refused = true
}

// hasHome reports whether the token can still be valid at a member that the session has left.
func (s *Session) hasHome() bool { return s.home != nil && time.Since(s.leftHome) < TokenTime }

func (s *Session) noteToken() {
	if s.token > AnyMember && s.ep != nil {
		s.d.tokens.slot(s.token).Store(&tokenUse{s.token, s.ep})
	}
}

// Endpoint returns the member for the session's next call. It chooses another one if the current one is no longer
// usable, if another one suits the client better, or if the client is idle and the list was shuffled. It may then
// block for a moment: see move.go. A call whose kind fails at the session's member may get another one. The only error is ErrNoEndpoints.
func (s *Session) Endpoint(kind Kind, idle bool) (*Endpoint, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, err := s.endpoint(kind, idle)
	if err == nil && s.isMoving() {
		for s.isMoving() && !s.finishMove() {
		}
		e, err = s.endpoint(kind, false)
	}
	if err == nil && e.hasSubstitute(kind) {
		e = s.substitute(e, kind)
	}
	return e, err
}

// Ready is like Endpoint, but returns nil instead of an error, and instead of blocking.
func (s *Session) Ready(kind Kind, idle bool) *Endpoint {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e, err := s.endpoint(kind, idle); err == nil && !s.isMoving() && !e.hasSubstitute(kind) {
		return e
	}
	return nil
}

func (s *Session) endpoint(kind Kind, idle bool) (*Endpoint, error) {
	if s.d.troubles.has(kind) && !slices.Contains(s.kinds, kind) {
		s.kinds, s.news = append(s.kinds, kind), 0
	}
	if s.refused && s.hasHome() {
		if e := s.sameMember(s.home, nil); e != nil {
			s.use(e)
			s.home = nil
		}
	}
	if s.ep != nil && (s.ep.Usable() || s.mayRecover() || !s.ep.Left() && !s.d.AnyUsable()) {
		s.reconsider(idle)
		return s.ep, nil
	}
	s.news = s.d.news.Load()
	return s.move(nil)
}

// mayRecover reports whether a session with a token waits for its member, because no other member is
// better or because another one was merely checked first.
func (s *Session) mayRecover() bool {
	return s.hasToken && !s.ep.Left() && (s.ep.rechecking.Load() || !s.d.AnyUsable())
}

// Next returns a member for a request that failed at the members in tried. The session keeps its
// own member as long as that member is usable. With a token, that member gets a second attempt,
// because perhaps only a connection has failed. The only error is ErrNoEndpoints.
func (s *Session) Next(tried []*Endpoint) (*Endpoint, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.ep == nil || !s.ep.Usable() && !s.mayRecover():
		return s.move(tried)
	case s.hasToken && len(tried) == 1 && s.ep.Usable():
	case slices.Contains(tried, s.ep):
		return s.d.choose(tried, s.kinds, true)
	}
	return s.ep, nil
}

// move chooses the first endpoint, or replaces one that has failed. It prefers another URL of the same member.
func (s *Session) move(tried []*Endpoint) (*Endpoint, error) {
	if s.ep != nil {
		if e := s.sameMember(s.ep, tried); e != nil {
			s.use(e)
			return e, nil
		}
		s.rememberHome()
	}
	next, err := s.d.choose(tried, s.kinds, false)
	if err == nil {
		s.use(next)
	}
	return next, err
}

// rememberHome is called before the session leaves a member that fails.
func (s *Session) rememberHome() {
	if s.hasToken && !s.hasHome() {
		s.home, s.leftHome, s.refused = s.ep, time.Now(), false
	}
}

// sameMember returns an endpoint of old's member that the session can use, or nil.
func (s *Session) sameMember(old *Endpoint, tried []*Endpoint) *Endpoint {
	for _, e := range s.d.Endpoints() {
		same := e == old || e.MemberID == old.MemberID && e.MemberID != 0
		if same && (e.Usable() || s.hasToken && e.rechecking.Load()) && !slices.Contains(tried, e) {
			return e
		}
	}
	return nil
}

// use replaces the session's endpoint.
func (s *Session) use(e *Endpoint) {
	if s.to.Load() != e {
		s.to.Store(nil)
	}
	if s.users > 0 {
		s.ep.addLoad(-1)
		e.addLoad(1)
	}
	s.ep, s.shuffle = e, s.d.shuffle.Load()
	s.noteToken()
}

// Open adds a client connection to a shared session.
func (s *Session) Open() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.users++
	if s.users == 1 {
		s.ep.addLoad(1)
	}
}

// Close removes a client connection. After the last one, the session no longer counts as a client of its member, but
// it keeps that member for the next one.
func (s *Session) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.users--
	if s.users == 0 && s.ep != nil {
		s.d.lastClient.Store(sinceEpoch())
		s.ep.addLoad(-1)
	}
}

// addLoad counts a session that comes or leaves. e may be nil.
func (e *Endpoint) addLoad(n int64) {
	if e != nil && e.load.Add(n) == n {
		e.d.startGuards()
	}
}
