package director

import (
	"errors"
	"time"

	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
)

// Silence is a connection to a member that owes an answer. The zero value owes none.
type Silence struct {
	Since time.Time

	elsewhere time.Time // when the member was first seen to answer on another connection
}

// Advance returns the highest class of calls that have to end now, and false until the timeout has passed. All end if the
// member has answered elsewhere for that time, because the network has then lost this connection. Call it repeatedly.
func (s *Silence) Advance(e *state.Status, now time.Time, timeout time.Duration) (class state.DrainClass, ends bool) {
	if s.elsewhere.IsZero() && e.AnsweredAt.After(s.Since) {
		s.elsewhere = now
	}
	switch silent := now.Sub(s.Since); {
	case silent < timeout:
		return state.Retryable, false
	case silent >= state.Pinned.Timeout(), !s.elsewhere.IsZero() && now.Sub(s.elsewhere) >= timeout:
		return state.Pinned, true
	case silent >= state.Resumable.Timeout():
		return state.Resumable, true
	}
	return state.Retryable, true
}

// ErrFormerEndpoint is the cause with which relays close a connection for Endpoint.IsGivenUp.
var ErrFormerEndpoint = errors.New("no answer at a former endpoint")

// IsGivenUp reports whether a connection whose calls have been overdue for this time has to be closed, because it leads
// to a former fallback. No check would ever drain it.
func (e *Endpoint) IsGivenUp(overdueFor time.Duration) bool {
	return e.Fallback && e.IsRemoved() && overdueFor >= timers.KeepAliveTimeout
}
