package director

import (
	"context"
	"time"

	"etcdops/proxy/policy"
)

// Stay is how long an open call stays at a member that doesn't answer. The member may only pause, and the longer a
// call stays, the more its client would lose by its end.
type Stay int32

// The stays, from short to long.
const (
	Moves   Stay = iota // retryable reads, keep-alives and requests that weren't sent: another member can serve them at once
	Resumes             // watches: after a compaction, their clients may be unable to resume them
	Waits               // snapshots, sent writes, locks and the rest: nobody resumes them
)

// stayTimes count from when the member was asked in vain. The last one is that of a direct client with PINGs.
var stayTimes = [...]time.Duration{Resumes: 5 * time.Second, Waits: QuietTime + AnswerTime}

// Time returns how long the call stays.
func (s Stay) Time() time.Duration { return stayTimes[s] }

// StayOf returns the stay of a call that was sent. isRetryable means that it is a read that the relay can send to
// another member, and isAnswered that its response has begun.
func StayOf(kind policy.Kind, isRetryable, isAnswered bool) Stay {
	switch {
	case kind == policy.KeepAlive, !isAnswered && (isRetryable || kind == policy.Watch):
		return Moves
	case kind == policy.Watch:
		return Resumes
	}
	return Waits
}

// endCalls ends the calls at a member that hasn't served since that time, each after its stay. It stops when the
// member is back. Checks are too rare to show that, so it asks the member just before each stay ends.
func (e *Endpoint) endCalls(since time.Time) {
	end := func(stay Stay) {
		for _, relay := range e.d.Relays {
			relay.EndCalls(e, stay)
		}
	}
	end(Moves)
	if e.ctx == nil {
		return
	}
	servedUntil := e.servedUntil.Load()
	hasServed := func() bool { return e.is(serving) || e.servedUntil.Load() != servedUntil }
	e.d.tasks.Go(func() {
		for _, stay := range []Stay{Resumes, Waits} {
			if !sleep(e.d.ctx, time.Until(since.Add(stay.Time()-graceTime))) || hasServed() || e.isBack() || hasServed() {
				return
			}
			end(stay)
		}
	})
}

// isBack reports whether the member answers promptly, and as well as the others. If so, it requests a check.
func (e *Endpoint) isBack() bool {
	ctx, cancel := context.WithTimeout(e.d.ctx, e.d.promptTime()+e.trips(checkTrips))
	defer cancel()
	l, err := e.newLink(ctx)
	if err != nil {
		<-ctx.Done() // a stopping member refuses connections, but completes its calls
		return false
	}
	defer l.close()
	if e.d.hasQuorum() && l.read(ctx) != nil {
		return false
	}
	e.d.mu.Lock()
	e.isEnding = false
	e.d.mu.Unlock()
	e.check()
	return true
}

// Silence is a connection to a member that owes an answer. The zero value owes none.
type Silence struct {
	Since time.Time

	elsewhere time.Time // when the member was first seen to answer on another connection
}

// Ends returns the longest stay that is over, and false until limit has passed. All are over if the member has
// answered elsewhere for that time, because the network has then lost this connection. Call it repeatedly.
func (s *Silence) Ends(e *Endpoint, now time.Time, limit time.Duration) (stay Stay, ends bool) {
	if s.elsewhere.IsZero() && e.answered.Load() > int64(s.Since.Sub(epoch)) {
		s.elsewhere = now
	}
	switch silent := now.Sub(s.Since); {
	case silent < limit:
		return Moves, false
	case silent >= Waits.Time(), !s.elsewhere.IsZero() && now.Sub(s.elsewhere) >= limit:
		return Waits, true
	case silent >= Resumes.Time():
		return Resumes, true
	}
	return Moves, true
}
