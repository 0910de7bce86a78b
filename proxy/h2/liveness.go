package h2

import (
	"errors"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"etcdops/proxy/director"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
)

// Pings are the times after which the relay tests a member connection. The PINGs of clients end at the proxy, so
// it sends its own. The zero value sends none. Any data from the member counts as an answer.
//
//	no answer …                  | for     | then
//	-----------------------------+---------+---------------------------------------------------------
//	to a request                 | Overdue | PING; or, if no stream is left, the connection is closed
//	while streams are open       | Quiet   | PING
//	to a PING                    | Overdue | new calls use another connection; the member is checked,
//	                             |         | and all other silent connections are tested
//	to a PING                    | Timeout | its calls end, each after its state.DrainClass
type Pings struct {
	Overdue time.Duration // the time that an answer may take, in addition to two round trips
	Quiet   time.Duration // the silence before a PING; doubled each time the member says too_many_pings
	Timeout time.Duration
}

// DefaultPings end a quiet watch on a dead connection no later than clientv3 does.
var DefaultPings = Pings{Overdue: timers.PingOverdue, Quiet: timers.PinnedDrain - timers.ResumableDrain, Timeout: timers.KeepAliveTimeout}

// freePings is how many PINGs a member accepts after each response, whatever its --grpc-keepalive-min-time.
// At the next PING, the member may close the connection (grpc-go, internal/transport/http2_server.go, handlePing).
const freePings = 3

var errNoPong = errors.New("no answer to a PING")

// liveness is what a member connection is waiting for. The connection's mu guards it.
type liveness struct {
	heard      time.Time        // when data was last received
	asked      time.Time        // when the first request after heard was sent, or zero
	pinged     time.Time        // when a PING was sent after heard, or zero
	isSuspect  bool             // the PING is overdue
	isUntested bool             // the connection has been silent since another was lost, so it gets no new calls
	silence    director.Silence // the silence since the overdue PING
	induced    bool             // the PING was sent because another connection is silent
	pongs      int              // PINGs that the member has acknowledged since its last response
	backoff    int32            // pingBackoff at the last PING

	pingBackoff *atomic.Int32 // how often Pings.Quiet was doubled; the counter belongs to the endpoint's shared pool

	timer *time.Timer // calls watch
	due   time.Time   // when the timer fires; zero if it doesn't run
}

// onRead records that data was received.
func (m *memberConn) onRead() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.heard = time.Now()
	m.asked = time.Time{}
	m.pinged = time.Time{}
	m.isSuspect = false
	m.isUntested = false
}

// expect records that a request, or a part of one, was sent. The caller must hold mu.
func (m *memberConn) expect() {
	if m.asked.IsZero() {
		m.asked = time.Now()
		m.watchBy(m.asked.Add(m.overdueAfter()))
	}
}

func (m *memberConn) overdueAfter() time.Duration {
	return min(m.r.Pings.Overdue+2*m.trip.min, m.r.Pings.Timeout)
}

// watchBy makes watch run no later than at t. A timer that fires earlier is kept, because resetting it for
// each request costs CPU. The caller must hold mu.
func (m *memberConn) watchBy(t time.Time) {
	switch {
	case m.r.Pings == Pings{} || (!m.due.IsZero() && !t.Before(m.due)): // PINGs are off, or the timer fires early enough
	case m.timer == nil:
		m.due, m.timer = t, time.AfterFunc(time.Until(t), m.watch)
	default:
		m.due = t
		m.timer.Reset(time.Until(t))
	}
}

// watch reviews the missing answers, and takes the next step in the table of Pings.
func (m *memberConn) watch() {
	m.mu.Lock()
	m.due = time.Time{}
	m.reviewDebts(time.Now())
	silentSince := m.step(time.Now())
	induced := m.induced
	m.mu.Unlock()
	m.onDrain()
	if !silentSince.IsZero() {
		m.ep.RequestCheck()
		if !induced {
			m.r.Director.Report(state.ConnectionLost{Since: silentSince})
		}
	}
}

// step takes the next step in the table of Pings. If the connection has just begun to look dead, step returns the
// time of the unanswered request or PING. The caller must hold mu.
func (m *memberConn) step(now time.Time) (silentSince time.Time) {
	// waits reports whether the limit hasn't passed yet. If so, it schedules another step for the end of the limit.
	waits := func(since time.Time, limit time.Duration) bool {
		if now.Sub(since) < limit {
			m.watchBy(since.Add(limit))
		}
		return now.Sub(since) < limit
	}

	pinged, asked := !m.pinged.IsZero(), !m.asked.IsZero()
	switch {
	case m.closed: // there is nothing left to test
	case pinged && waits(m.pinged, m.overdueAfter()): // the answer to the PING isn't overdue yet
	case pinged && m.sock.IsReadable(): // the answer has arrived, but this machine is too busy to read it
		m.watchBy(now.Add(m.overdueAfter()))
	case pinged && !m.isSuspect:
		m.isSuspect, m.silence = true, director.Silence{Since: m.pinged}
		m.watchBy(now.Add(timers.SilenceInterval))
		return m.pinged
	case pinged:
		m.watchBy(now.Add(timers.SilenceInterval))
		class, ends := m.silence.Advance(m.ep.Status(), now, m.r.Pings.Timeout)
		if class == state.Resumable && !asked && !m.induced && now.Sub(m.heard) >= timers.PinnedDrain { // a direct client gives up now
			class = state.Pinned
		}
		if ends {
			m.drainCalls(class, errNoPong)
		}
	case asked && waits(m.asked, m.overdueAfter()): // the answer to the request isn't overdue yet
	case asked && len(m.streams) == 0:
		m.induced = false
		m.closeLocked()
		return m.asked
	case asked && m.pingEarly(now): // pingEarly has sent a PING, and scheduled the next step
	case len(m.streams) > 0 && !waits(m.heard, m.r.Pings.Quiet<<m.pingBackoff.Load()):
		m.ping(now)
	}
	return time.Time{}
}

// pingEarly sends a PING before Pings.Quiet has passed, unless the member might refuse it. A defragmentation
// is expected to take long. The caller must hold mu, and a stream must be open: etcd refuses PINGs otherwise.
func (m *memberConn) pingEarly(now time.Time) (sent bool) {
	if m.r.Pings == (Pings{}) || !m.pinged.IsZero() || m.pongs >= max(1, freePings>>m.pingBackoff.Load()) || m.defrag != nil {
		return false
	}
	m.ping(now)
	return true
}

// ping sends a PING. The last free PING is followed by a cheap call, whose response allows more PINGs.
// The caller must hold mu.
func (m *memberConn) ping(now time.Time) {
	m.pinged, m.induced, m.backoff = now, false, m.pingBackoff.Load()
	m.appendFrame(http2.FramePing, 0, 0, make([]byte, 8))
	m.watchBy(now.Add(m.overdueAfter()))
	if m.pongs >= freePings-1 && m.admit() {
		m.abandoned++ // the call takes a slot for a moment
		m.sendOwnCall(healthpb.Health_Check_FullMethodName, "")
	}
}

// pingLessOften handles too_many_pings. Connections that are closed for the same rate count once.
func (m *memberConn) pingLessOften() {
	const maxCount = 10
	m.mu.Lock()
	refused := m.backoff
	m.mu.Unlock()
	if refused < maxCount && m.pingBackoff.CompareAndSwap(refused, refused+1) {
		m.r.Logger.Warn("member says too_many_pings, sending half as many", "endpoint", m.ep.String(), "interval", m.r.Pings.Quiet<<(refused+1))
	}
}

// ProbeConnections tests the connections that have received nothing since the given time. If such a connection has no
// streams, it is closed instead.
func (r *Relay) ProbeConnections(since time.Time) {
	for _, m := range r.memberList() {
		m.mu.Lock()
		switch {
		case m.heard.After(since): // data has arrived, so the connection works
		case len(m.streams) == 0:
			m.closeLocked()
		case m.pingEarly(time.Now()):
			m.induced, m.isUntested = true, true
		default:
			m.isUntested = !m.pinged.IsZero()
		}
		m.mu.Unlock()
		m.onDrain()
	}
}
