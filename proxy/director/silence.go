package director

import (
	"errors"
	"time"

	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/socket"
)

// Silence is a connection to a member that owes an answer. The zero value owes none.
type Silence struct {
	Since time.Time

	acked     uint64    // see Observe
	elsewhere time.Time // when the member was first seen to answer on another connection
}

// ErrNoAck is the cause with which relays abort a connection after Silence.Observe.
var ErrNoAck = errors.New("the network has lost the connection, or the member's machine is down")

// Observe follows the acknowledgements that the member's kernel owes. A paused process still sends those, and other
// packets don't count, because only one direction may be lost. If one is missing, Observe returns how much longer a write
// may wait: a direct client with keep-alives gives up after the same time, by TCP_USER_TIMEOUT. Call it every second.
func (s *Silence) Observe(now time.Time, c *socket.Conn) (left time.Duration, owes bool) {
	if _, owes = c.Silence(); !owes {
		*s = Silence{}
		return 0, false
	}
	if acked := c.Acknowledged(); s.Since.IsZero() || acked != s.acked {
		*s = Silence{Since: now, acked: acked}
	}
	return timers.KeepAliveTimeout - now.Sub(s.Since), true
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

// IsGivenUp reports whether a connection that has owed an answer for this time has to be closed, because it leads
// to a former fallback. No check would ever drain it.
func (e *Endpoint) IsGivenUp(waited time.Duration) bool {
	return e.Fallback && e.IsRemoved() && waited >= timers.Overdue+timers.KeepAliveTimeout
}
