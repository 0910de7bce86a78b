package director

import (
	"sync/atomic"

	"etcdops/proxy/director/state"
)

// move takes a session to another member by choice. The session's calls wait until the new member has applied
// everything that other members have told the client: see state.CatchUpRequested. Session.mu guards a move, but the
// field "to" may be read without the lock.
type move struct {
	to   atomic.Pointer[Endpoint] // where the session moves, or has moved; or nil
	seen uint64                   // Snapshot.CatchUps when another member last answered
	by   *Endpoint                // the member that gave that answer
}

// considerMove begins a move if the session's member can serve, but another one suits it better.
func (s *Session) considerMove(v *view, isIdle bool) {
	isIdle = isIdle && s.listVersion != v.ListVersion
	if to := s.move.to.Load(); (to != nil && to != s.ep) || (s.generation == v.Generation && !isIdle) {
		return
	}
	s.generation = v.Generation
	if isIdle {
		s.listVersion = v.ListVersion
	}

	targets, isForced := v.MoveTargets(state.Client{At: v.status(s.ep), Kinds: s.routedKinds(v), HasToken: s.auth.isSticky, IsIdle: isIdle})
	if isForced {
		s.rememberHome()
	}
	if to := s.leastLoaded(v, targets); to != nil && to != s.ep {
		s.beginMove(to)
	}
}

func (s *Session) beginMove(to *Endpoint) {
	s.settled.Store(nil)
	s.move.to.Store(to)
	s.move.seen = s.d.current().CatchUps // only now, so that no answer falls in between
}

// noteAnswer records that a member has answered a call. Call it before the client gets the response.
func (s *Session) noteAnswer(by *Endpoint) {
	if to := s.move.to.Load(); to != nil && to != by {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.settled.Store(nil)
		s.move.seen, s.move.by = s.d.current().CatchUps, by
	}
}

func (s *Session) isMoving(v *view) bool {
	to := s.move.to.Load()
	return to != nil && (to != s.ep || v.status(to).CaughtUp <= s.move.seen)
}

// finishMove waits for the new member, and gives up the move if that takes too long. It unlocks s.mu meanwhile.
func (s *Session) finishMove() {
	for m := &s.move; s.isMoving(s.d.current()); {
		to := m.to.Load()
		hasAll := s.awaitCatchUp(to, m.seen)
		switch {
		case m.to.Load() != to: // the move has changed during the wait, so the result is outdated
		case hasAll: // later answers only concern later calls
			s.use(to)
			return
		case s.ep == to && m.by != nil && m.by != to && m.by.Status().AcceptsMoves(): // m.by has answered during the move, so the new member may lack that revision
			s.beginMove(m.by)
		default:
			m.to.Store(nil)
		}
	}
}

// substitute returns another endpoint if the session's is ejected for the kind. The session itself stays, because the
// call may fail everywhere, or the client's other calls may fail at the substitute. It unlocks s.mu meanwhile.
func (s *Session) substitute(v *view, kind state.Kind) *Endpoint {
	e := s.leastLoaded(v, v.Substitutes(s.ep.id, kind))
	if e == nil {
		return s.ep
	}
	if v.HasQuorum {
		s.move.to.CompareAndSwap(nil, s.ep) // so that the next call waits for what this call sees
		s.awaitCatchUp(e, v.CatchUps)       // even if the catch-up fails, the call is more likely to work there
	}
	return e
}

// awaitCatchUp reports whether the member answers a catch-up read whose number is higher than after. It unlocks s.mu
// meanwhile.
func (s *Session) awaitCatchUp(e *Endpoint, after uint64) bool {
	s.mu.Unlock()
	defer s.mu.Lock()
	before := s.d.current()
	failures := before.status(e).Failures
	s.d.request(before, state.CatchUpRequested{Endpoint: e.id, After: after})
	s.d.await(nil, forever, func(v *view) bool {
		now := v.status(e)
		return now.CaughtUp > after || now.Failures != failures || now.State == state.Removed
	})
	return e.Status().CaughtUp > after
}
