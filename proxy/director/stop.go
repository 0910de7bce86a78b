package director

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"etcdops/discover/remote"
	"etcdops/proxy/stats"
)

// After SIGTERM, a member sends GOAWAY and waits for its clients' streams. Only then does a leader hand over
// (server/embed/etcd.go, Close). A link has such a stream, so each proxy can delay the hand-over until it has no
// write under way, without knowing the other proxies.

// These times don't include round trips.
const (
	openWritesWait = 200 * time.Millisecond // for the writes that members have when one begins to stop
	firstWriteWait = 50 * time.Millisecond  // for a write, whose probe then sees the term before the hand-over
	handOverTime   = 500 * time.Millisecond // how long writes wait for a hand-over
	demotionTime   = time.Second            // how much longer, if the leader is being demoted
	// lateHandOver is how long etcd waits for the streams of clients that use no proxy: 5 s and two election timeouts.
	lateHandOver = 7 * time.Second

	drainPoll               = 2 * time.Millisecond
	firstPause, longerPause = 5 * time.Millisecond, 40 * time.Millisecond // between two questions about the leader
)

// awaitEnd closes the link's connection when the link ends. If the member has begun to stop, it prepares that first.
func (l *link) awaitEnd() {
	defer l.disconnect()
	l.cc.WaitForStateChange(l.ctx, connectivity.Ready)
	l.recordOpen()
	l.cancel()
	hasFailed := l.conn.failed.Load() != nil
	if !hasFailed && l.stopping.Load() == nil && l.cc.GetState() != connectivity.Ready { // GOAWAY
		l.confirmStop()
	}
	l.settleStop(hasFailed)
}

// noStop is the stop of a link that has ended for another reason.
var noStop = new(stop)

// settleStop releases the member if it is stopping. Any other stop ends, also if the guard confirms it later: a crash
// refuses connections, too.
func (l *link) settleStop(hasFailed bool) {
	switch {
	case l.stopping.CompareAndSwap(nil, noStop):
	case hasFailed:
		l.stopping.Swap(noStop).cancel(stats.MemberLost)
	default:
		l.stopping.Load().release()
	}
}

// endCause returns why the link has ended, as far as that is known.
func (l *link) endCause() stats.HoldCause {
	if s := l.stopping.Load(); s != nil && s != noStop {
		return stats.MemberStopped
	}
	return stats.MemberLost
}

// stop is a member that has begun to stop.
type stop struct {
	link      *link
	began     time.Time
	first     *hold
	confirmed chan struct{}   // closed when the member is known to stop
	isDemoted bool            // a proxy has its port; valid once confirmed
	ctx       context.Context // done when no hand-over can follow
	end       context.CancelFunc
	term      atomic.Uint64 // the first term that another member has reported, or 0
	asked     atomic.Bool   // another member has answered, or all are being checked
	leads     atomic.Bool   // another member has named it as the leader
}

// confirmStop reports whether the member that has ended a connection is stopping: new connections fail, or reach a
// proxy, as in a demotion. Load balancers and proxies also end connections, but that is no sign of a hand-over.
// Writes wait meanwhile, because a demotion doesn't wait for us.
func (l *link) confirmStop() (isStopping bool) {
	if l.memberID.Load() == 0 {
		return false
	}
	s := &stop{link: l, began: time.Now(), confirmed: make(chan struct{})}
	s.ctx, s.end = context.WithCancel(l.e.d.ctx)
	s.first = s.hold(unconfirmed)
	first := s.first.cause.Load()
	ctx, cancel := context.WithTimeout(l.e.ctx, graceTime+l.e.trips(checkTrips))
	defer cancel()
	if other, err := l.e.newLink(ctx); err != nil {
		isStopping = ctx.Err() == nil
	} else {
		s.isDemoted = other.memberID.Load() == 0
		isStopping = s.isDemoted
		other.close()
	}
	switch {
	case !isStopping:
		s.end()
	case l.stopping.CompareAndSwap(nil, s):
		s.first.cause.CompareAndSwap(first, new(stats.MemberStopped)) // unless it was cancelled
		close(s.confirmed)
	case l.stopping.Load() != noStop: // the link and its guard have both noticed the stop, and the other hold learns the cause
		s.end()
	default:
		s.cancel(l.endCause())
	}
	return isStopping
}

// cancel ends a stop that isn't released. Writes that have waited are reported with the cause.
func (s *stop) cancel(cause stats.HoldCause) {
	s.first.cause.Store(&cause)
	s.end()
}

// release waits for the writes under way, and then ends the clients' streams at the member. When it returns, the link
// may be closed.
func (s *stop) release() {
	e, d := s.link.e, s.link.e.d
	for began := time.Now(); time.Since(began) < openWritesWait+e.trips(4) && sleep(s.first.ctx, drainPoll); {
		if _, writes := d.Unanswered(); writes == 0 && (s.asked.Load() || !d.expectsRequests() || time.Since(began) > firstWriteWait+e.trips(2)) {
			break
		}
	}
	d.Logger.Info("member is stopping", "endpoint", e.String())
	for _, relay := range d.Relays {
		relay.EndpointStopping(e)
	}
	s.afterHandOverTime(s.first.end)
	time.AfterFunc(lateHandOver-openWritesWait-e.trips(2)-time.Since(s.began), func() {
		s.hold(stats.MemberStopped)
		s.afterHandOverTime(s.end)
	})
}

// afterHandOverTime calls end when writes have waited long enough. A leader that is being demoted gets more time, because
// it doesn't wait for the clients at its last URL.
func (s *stop) afterHandOverTime(end func()) {
	time.AfterFunc(handOverTime+s.link.e.trips(4), func() {
		if s.isDemoted && s.leads.Load() {
			time.AfterFunc(demotionTime, end)
		} else {
			end()
		}
	})
}

func (s *stop) hold(cause stats.HoldCause) *hold {
	h := &hold{member: s.link.e.Name()}
	h.probe = func(ctx context.Context) {
		select {
		case <-s.confirmed:
			s.awaitHandOver(ctx, h)
		case <-ctx.Done():
		}
	}
	s.link.e.d.begin(s.ctx, h, cause)
	return h
}

// awaitHandOver blocks until the stopping member is known not to be the leader, or no other member can be asked.
func (s *stop) awaitHandOver(ctx context.Context, h *hold) {
	for turn, pause := 0, firstPause; ctx.Err() == nil; pause = min(2*pause, longerPause) {
		links, hasOthers := s.others()
		if !hasOthers {
			s.end()
			return
		}
		if len(links) > 0 {
			leader, term := links[turn%len(links)].leader(ctx)
			s.term.CompareAndSwap(0, term)
			s.asked.Store(true)
			switch {
			case leader == s.link.memberID.Load():
				s.leads.Store(true)
				h.cause.Store(new(stats.LeaderStopped))
			case leader != 0 || term > s.term.Load():
				s.end()
				return
			case term == 0:
				turn++
			}
		}
		sleep(ctx, pause+s.link.e.trips(1))
	}
}

// others returns the open links to other members, and whether there are any other members. If there is no link, it
// has them checked: in a rolling restart, they may just have come back.
func (s *stop) others() (links []*link, hasOthers bool) {
	stopping := s.link
	others := slices.DeleteFunc(stopping.e.d.Endpoints(), func(e *Endpoint) bool {
		return e == stopping.e || uint64(e.MemberID) == stopping.memberID.Load()
	})
	for _, e := range others {
		if l := e.link.Load(); l != nil && l.ctx.Err() == nil {
			links = append(links, l)
		}
	}
	if len(links) == 0 && !s.asked.Swap(true) {
		stopping.e.d.Check()
	}
	return links, len(others) > 0
}

// loginCodes are those of etcd's errors for a missing user, an invalid token and a missing permission.
var loginCodes = []codes.Code{codes.InvalidArgument, codes.Unauthenticated, codes.PermissionDenied}

// leader returns the leader and the term that the member knows. Either is 0 if it is unknown: with auth, only the
// term can be asked without a login.
func (l *link) leader(ctx context.Context) (id, term uint64) {
	ctx, cancel := context.WithTimeout(l.mark(ctx), openWritesWait+l.e.trips(2))
	defer cancel()
	if !l.needsLogin.Load() {
		answer, err := etcdserverpb.NewMaintenanceClient(l.cc).Status(ctx, &etcdserverpb.StatusRequest{})
		if err == nil {
			return answer.GetLeader(), answer.GetRaftTerm()
		}
		l.needsLogin.Store(slices.Contains(loginCodes, status.Code(err)))
	}
	answer, _, _ := remote.WatchNothing(ctx, l.cc)
	return 0, answer.GetHeader().GetRaftTerm()
}

// Unanswered adds up Relay.Unanswered.
func (d *Director) Unanswered() (calls, writes int) {
	for _, relay := range d.Relays {
		c, w := relay.Unanswered()
		calls, writes = calls+c, writes+w
	}
	return calls, writes
}

func (d *Director) hasClients() bool {
	return slices.ContainsFunc(d.Endpoints(), func(e *Endpoint) bool { return e.load.Load() > 0 })
}
