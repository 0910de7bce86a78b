package director

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
)

// Session keeps a client's calls at one member, so that it reads its own writes. Concurrent use is safe.
//
//	the session's member                 | the next call
//	-------------------------------------+--------------------------------------------------------------
//	isn't usable, and another one is     | takes the session there at once
//	is worse than another one            | waits until that one has caught up, and takes the session there
//	is ejected for the call's kind       | waits until another one has caught up, and goes there alone
//	has refused a token from another one | waits until that one has caught up, and takes the session back
type Session struct {
	d        *Director
	isShared bool
	lastCall atomic.Int64            // the time of a shared session's last call, in Unix seconds
	settled  atomic.Pointer[settled] // nil if the next call needs the lock

	mu          sync.Mutex
	ep          *Endpoint
	users       int          // the number of client connections; the session counts at ep while there are any
	kinds       []state.Kind // the kinds of the client's calls that have failed at any member
	generation  uint64       // the Snapshot.Generation in which ep was last compared with the others
	listVersion uint64       // the Snapshot.ListVersion when ep was chosen
	move        move
	auth        auth
}

// settled is a session's choice, which holds for one generation of snapshots.
type settled struct {
	ep         *Endpoint
	generation uint64
	kinds      []state.Kind
}

// NewSession returns a session for one client connection. It has not chosen a member yet.
func (d *Director) NewSession() *Session { return &Session{d: d, users: 1} }

// NewSharedSession returns a session for any number of client connections. Each of them calls Open and Close.
func (d *Director) NewSharedSession() *Session { return &Session{d: d, isShared: true} }

// Open adds a client connection to a shared session.
func (s *Session) Open() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.users++
	if s.users == 1 && s.ep != nil {
		s.ep.addSession()
	}
}

// Close removes a client connection. After the last one, the session no longer counts as a client of its member, but
// it keeps that member for the next connection.
func (s *Session) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.users--
	if s.users == 0 && s.ep != nil {
		s.ep.removeSession()
	}
}

// beginCall reports whether the client has been idle for so long that it may move to an equal member. A shared session
// measures the idle time itself.
func (s *Session) beginCall(now time.Time, idleFor time.Duration) (isIdle bool) {
	if !s.isShared {
		return idleFor > timers.TokenTTL || (idleFor > timers.ClientIdle && s.auth.lastUse.Load() == 0)
	}
	if s.lastCall.Load() == now.Unix() {
		return false
	}
	s.expireToken(now)
	return now.Sub(time.Unix(s.lastCall.Swap(now.Unix()), 0)) > timers.TokenTTL
}

// tryPick returns the endpoint for a new call, or nil if there is none or the call has to wait for a move.
func (s *Session) tryPick(v *view, kind state.Kind, isIdle bool) *Endpoint {
	c := s.settled.Load()
	isStale := c == nil || isIdle || c.generation != v.Generation
	if isStale || (v.HasFailed(kind) && !slices.Contains(c.kinds, kind)) {
		c = s.settle(kind, isIdle)
	}
	if c == nil || len(v.Substitutes(c.ep.id, kind)) > 0 {
		return nil
	}
	return c.ep
}

func (s *Session) settle(kind state.Kind, isIdle bool) (c *settled) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.d.current()
	if e := s.update(v, kind, isIdle); e != nil && !s.isMoving(v) {
		c = &settled{e, v.Generation, s.kinds}
	}
	s.settled.Store(c)
	return c
}

// pick returns the endpoint for a new call, or nil if there is none. It blocks while a member catches up.
func (s *Session) pick(kind state.Kind) *Endpoint {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.update(s.d.current(), kind, false)
	s.finishMove()
	v := s.d.current()
	e := s.update(v, kind, false)
	if e == nil {
		return nil
	}
	return s.substitute(v, kind)
}

// update makes the session choose again if the snapshot gives it a reason. It returns nil if there is no endpoint.
func (s *Session) update(v *view, kind state.Kind, isIdle bool) *Endpoint {
	if v.HasFailed(kind) && !slices.Contains(s.kinds, kind) {
		s.kinds, s.generation = append(s.kinds, kind), 0
	}
	s.returnHome(v)
	if s.ep != nil && (s.mayUse(v, s.ep) || (v.status(s.ep).State != state.Removed && !v.AnyUsable)) {
		s.considerMove(v, isIdle)
		return s.ep
	}
	s.generation = v.Generation
	return s.failOver(v, nil)
}

// mayUse reports whether the endpoint is usable, or worth waiting for: a token would be lost at a member that has
// merely been checked first.
func (s *Session) mayUse(v *view, e *Endpoint) bool {
	status := v.status(e)
	return status.IsUsable || (s.auth.isSticky && status.IsRechecking)
}

// pickOther returns an endpoint for a call that has failed at the endpoints in tried, or nil. The session keeps its own
// endpoint as long as that is usable. If the client has a token, the session's endpoint gets a second attempt, because
// perhaps only a connection has failed.
func (s *Session) pickOther(tried []*Endpoint) *Endpoint {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.d.current()
	if s.ep == nil {
		return s.failOver(v, tried)
	}

	own := v.status(s.ep)
	awaitsRecovery := s.auth.isSticky && !v.AnyUsable && own.State != state.Removed
	switch {
	case !s.mayUse(v, s.ep) && !awaitsRecovery:
		return s.failOver(v, tried)
	case !slices.Contains(tried, s.ep), s.auth.isSticky && len(tried) == 1 && own.IsUsable:
		return s.ep
	}

	// Calls that fail at the same time take turns, because they would all find the same endpoint the least loaded.
	if list := s.candidates(v, tried); len(list) > 0 {
		return v.endpoint(list[s.d.nextTurn(len(list))])
	}
	return nil
}

// failOver chooses the first endpoint, or replaces one that has failed. It prefers another URL of the same member.
func (s *Session) failOver(v *view, tried []*Endpoint) (next *Endpoint) {
	if s.ep != nil {
		if next = s.sameMember(v, s.ep, tried); next == nil {
			s.rememberHome()
		}
	}
	if next == nil {
		next = s.leastLoaded(v, s.candidates(v, tried))
	}
	if next != nil {
		s.use(next)
	}
	return next
}

func (s *Session) candidates(v *view, tried []*Endpoint) []*state.Status {
	untried := state.Filter(v.Endpoints, func(e *state.Status) bool { return !slices.Contains(tried, v.endpoint(e)) })
	return v.Candidates(untried, s.kinds)
}

// leastLoaded returns the endpoint with the fewest other sessions, or nil for an empty list.
func (s *Session) leastLoaded(v *view, list []*state.Status) *Endpoint {
	if len(list) == 0 {
		return nil
	}
	others := func(status *state.Status) int64 {
		e := v.endpoint(status)
		if e == s.ep {
			return e.sessions.Load() - 1
		}
		return e.sessions.Load()
	}
	first := s.d.nextTurn(len(list))
	rotated := slices.Concat(list[first:], list[:first])
	return v.endpoint(slices.MinFunc(rotated, func(a, b *state.Status) int { return cmp.Compare(others(a), others(b)) }))
}

func (d *Director) nextTurn(n int) int { return int(d.turn.Add(1) % uint64(n)) }

// sameMember returns an endpoint of old's member that the session can use, or nil.
func (s *Session) sameMember(v *view, old *Endpoint, tried []*Endpoint) *Endpoint {
	for _, e := range v.endpoints {
		if e.hasMemberOf(old) && s.mayUse(v, e) && !slices.Contains(tried, e) {
			return e
		}
	}
	return nil
}

// use replaces the session's endpoint.
func (s *Session) use(e *Endpoint) {
	s.settled.Store(nil)
	if s.move.to.Load() != e {
		s.move.to.Store(nil)
	}
	if s.users > 0 {
		e.addSession()
		if s.ep != nil {
			s.ep.removeSession()
		}
	}
	if home := s.auth.home; home != nil && e != s.ep && e.hasMemberOf(home) {
		s.auth.home = nil
		s.endRefusal()
	}
	s.ep, s.listVersion = e, s.d.current().ListVersion
	s.noteTokenUse()
}
