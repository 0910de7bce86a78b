package director

import (
	"math/rand/v2"
	"sync/atomic"
	"time"

	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/stats"
)

// A member may be ejected for a kind of call because of one program's requests. Other members would refuse the simple
// tokens of the other programs at that member. So a call with such a token only leaves if the token is new, if its own
// calls have failed, too, or if the member lacks the API. Once a member has refused the token, only a missing API sends
// its calls away: they would fail elsewhere, and the token would meanwhile expire at the only member that knows it.

// tokenUses remembers simple tokens across their clients' connections. A new entry may replace any other in
// its bucket, so each token that stays in use soon has an entry of its own.
type tokenUses [1 << 12][4]atomic.Pointer[tokenUse]

type tokenUse struct {
	token     Token
	firstAt   time.Time
	failedAt  atomicTime               // when a call with the token last counted against a member
	isRefused atomic.Bool              // a member has refused the token
	maxPause  atomicDuration           // the Call.maxPause of the token's latest keep-alive stream
	at        atomic.Pointer[Endpoint] // the endpoint of the token's latest gRPC session
}

// see returns the token's entry, which it adds if necessary. It returns nil unless the token is a simple one.
func (u *tokenUses) see(t Token) *tokenUse {
	if !t.isSimple() {
		return nil
	}
	bucket := &u[t%Token(len(u))]
	for i := range bucket {
		if use := bucket[i].Load(); use != nil && use.token == t {
			return use
		}
	}
	use := &tokenUse{token: t, firstAt: time.Now()}
	bucket[rand.IntN(len(bucket))].Store(use)
	return use
}

func (u *tokenUses) noteFailure(t Token) {
	if use := u.see(t); use != nil {
		use.failedAt.set(time.Now())
	}
}

func (s *Session) noteTokenUse() {
	if use := s.d.tokens.see(s.auth.token); use != nil && s.ep != nil {
		use.at.Store(s.ep)
	}
}

// ignoresEjection reports whether the token's calls of this kind stay at a member that is ejected for them.
func (u *tokenUses) ignoresEjection(v *view, t Token, kind state.Kind) bool {
	use := u.see(t)
	if use == nil {
		return false
	}
	since := v.FailingSince(kind)
	if use.isRefused.Load() {
		return !since.IsZero()
	}
	return use.failedAt.get().Before(since) && time.Since(use.firstAt) > timers.NewToken
}

// routedKind returns the kind whose ejections apply to the call.
func (c *Call) routedKind(v *view) state.Kind {
	if c.options.Director.tokens.ignoresEjection(v, c.Token, c.Kind) {
		return state.Kind{API: stats.GRPC} // no member is ejected for unknown calls
	}
	return c.Kind
}

// routedKinds returns the kinds whose ejections move the whole session. A shared session has the tokens of many
// programs, which are only useless at a member without a JSON gateway.
func (s *Session) routedKinds(v *view) []state.Kind {
	return state.Filter(s.kinds, func(kind state.Kind) bool {
		if s.isShared && s.auth.isSticky {
			return kind.API == stats.JSON && v.FailingSince(kind).IsZero()
		}
		return !s.d.tokens.ignoresEjection(v, s.auth.token, kind)
	})
}
