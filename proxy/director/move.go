package director

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"etcdops/discover/member"
)

// A session that moves by choice must not go back in time: the new member may not have applied the client's last
// write yet, and would answer a serializable read without it. It has all of them once it has answered a linearizable
// read that began after the last response from another member. Calls wait for that read.

// IdleTime is how long a client without a token must have been idle before a shuffle moves it.
const IdleTime = 5 * time.Second

// reconsider begins a move if the session's member can serve, but another one suits it better.
func (s *Session) reconsider(idle bool) {
	news, shuffle := s.d.news.Load(), s.d.shuffle.Load()
	isShuffled, to := idle && s.shuffle != shuffle, s.to.Load()
	if s.news == news && !isShuffled || to != nil && to != s.ep {
		return
	}
	s.news = news
	if isShuffled {
		s.shuffle = shuffle
	}
	if !s.d.hasQuorum() || !s.ep.Usable() {
		return
	}
	usable := where(s.d.Endpoints(), (*Endpoint).Usable)
	list := s.d.candidates(usable, s.kinds)
	switch {
	case !slices.Contains(suited(usable, s.kinds), s.ep):
		s.rememberHome()
	case isShuffled:
		list = where(list, func(e *Endpoint) bool { return !s.ep.isBetter(e) })
	case s.hasToken:
		return
	default:
		list = where(list, func(e *Endpoint) bool {
			why := e.advantage(s.ep)
			return e.isSteady() && why != "" && (why != member.Near || !s.ep.isDistanceUnsure())
		})
	}
	if len(list) == 0 {
		return
	}
	s.ep.load.Add(-1) // this session must not influence the choice
	defer s.ep.load.Add(1)
	if to = s.d.leastLoaded(list); to != s.ep {
		s.to.Store(to)
		s.seen = sinceEpoch()
	}
}

// Answered records that a member has answered a call. Call it before the client gets the response.
func (s *Session) Answered(by *Endpoint) {
	if to := s.to.Load(); to != nil && to != by {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.seen, s.by = sinceEpoch(), by
	}
}

// isMoving reports whether the next call has to wait for finishMove.
func (s *Session) isMoving() bool {
	to := s.to.Load()
	return to != nil && (to != s.ep || to.progress.read.Load() <= s.seen)
}

// finishMove waits for the new member, and gives up the move if that takes too long. It returns false if the session
// moves to another member now. It unlocks s.mu meanwhile.
func (s *Session) finishMove() (isDone bool) {
	to, seen := s.to.Load(), s.seen
	s.mu.Unlock()
	hasAll := to.catchUp(seen)
	s.mu.Lock()
	switch {
	case s.to.Load() != to:
		return false
	case hasAll && s.ep != to:
		s.use(to)
	case hasAll:
	case s.ep == to && s.by != nil && s.by != to && s.by.Usable() && s.by.isSteady(): // it lacks a late answer
		s.to.Store(s.by)
		s.seen = sinceEpoch()
		return false
	default:
		s.to.Store(nil)
	}
	return true
}

// substitute returns the member for one call of a kind that fails at the session's member. The session itself
// stays: the call may fail everywhere, or the client's other calls at that member. It unlocks s.mu meanwhile.
func (s *Session) substitute(own *Endpoint, kind Kind) *Endpoint {
	list := where(s.d.Endpoints(), func(e *Endpoint) bool { return e.Usable() && !e.fails(kind) })
	if len(list) == 0 {
		return own
	}
	e := s.d.leastLoaded(s.d.candidates(list, nil))
	if s.d.hasQuorum() {
		s.to.CompareAndSwap(nil, s.ep) // so that the next call waits for what this one has seen
		s.mu.Unlock()
		defer s.mu.Lock()
		e.catchUp(sinceEpoch()) // if not, it is still the better attempt
	}
	return e
}

// progress is how recent a member's data is known to be. Its times count from epoch.
type progress struct {
	read atomic.Int64 // when the last successful linearizable read began

	mu     ioMutex // held during such a read
	failed int64   // when the last one failed
}

// catchUp blocks until the member has all that the cluster had at that time, and reports whether it has. Callers
// that wait at the same time share one read.
func (e *Endpoint) catchUp(at int64) bool {
	p, asked := &e.progress, sinceEpoch()
	p.mu.Lock()
	defer p.mu.Unlock()
	if hasAll := p.read.Load() > at; hasAll || p.failed > asked {
		return hasAll
	}
	if began := sinceEpoch(); e.readsPromptly() {
		p.read.Store(began)
		return true
	}
	p.failed = sinceEpoch()
	e.beginSteadyTime()
	e.RequestCheck()
	return false
}

// readsPromptly reports whether the member answers a linearizable read within about a second.
func (e *Endpoint) readsPromptly() bool {
	l := e.link.Load()
	if l == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(l.ctx, e.d.promptTime())
	defer cancel()
	return l.read(ctx) == nil
}

// promptTime is the time limit for a call that a member passes on to the leader, which may be the farthest member.
func (d *Director) promptTime() time.Duration {
	var farthest time.Duration
	for _, e := range d.Endpoints() {
		farthest = max(farthest, e.Distance())
	}
	return graceTime + 3*farthest
}
