package director

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

const (
	// writeOverdue is how long a member may answer no write, not counting round trips, before its leader is in doubt.
	writeOverdue = 150 * time.Millisecond
	// leaderPoll is how often a member is asked whether it has a leader, while it doesn't answer a read.
	leaderPoll = 100 * time.Millisecond
)

// epoch is the origin of times that are stored as numbers. It is in 1970, so that these are positive in simulated
// time too, which begins in 2000. It is derived from time.Now to keep the monotonic clock.
var epoch = time.Now().Add(time.Until(time.Unix(0, 0)))

func sinceEpoch() int64 { return int64(time.Since(epoch)) }

// SentWrite is a write that a member has.
type SentWrite struct {
	e     *Endpoint
	first int64 // e.writeSent when it was sent
}

// WriteSent records that the member has got a write. When that ends, call WriteAnswered or SentWrite.Abandon.
func (e *Endpoint) WriteSent(now time.Time) SentWrite {
	e.writesMu.Lock()
	defer e.writesMu.Unlock()
	if e.writeSent.CompareAndSwap(0, int64(now.Sub(epoch))) {
		e.writesOpen = 0
	}
	e.writesOpen++
	return SentWrite{e, e.writeSent.Load()}
}

// Abandon records that no answer can arrive, because the client has left or the connection has ended. Unless the
// answer was already overdue, its absence says nothing about the leader. For the zero value, Abandon does nothing.
func (w SentWrite) Abandon() {
	e := w.e
	if e == nil || e.isOverdue(time.Duration(sinceEpoch()-w.first)) {
		return
	}
	e.writesMu.Lock()
	defer e.writesMu.Unlock()
	if e.writeSent.Load() != w.first {
		return
	}
	if e.writesOpen--; e.writesOpen <= 0 {
		e.writeSent.CompareAndSwap(w.first, 0)
	}
}

// isOverdue reports whether the member should have answered a write within this time.
func (e *Endpoint) isOverdue(waited time.Duration) bool { return waited >= writeOverdue+e.trips(3) }

// WriteAnswered records that the member has answered a write, with whatever result.
func (e *Endpoint) WriteAnswered() { e.writeSent.Store(0) }

// lastingError is how long after repeating has failed at a member its next proof counts as the same error.
const lastingError = time.Second

// Repeat reports whether to send a request again after the member's error, and how long to wait first. The proof may be
// nil. left is the time until the client gives up. While an error lasts, nothing is repeated: clientv3 tries a read
// 100 times, and the delays would add up.
func (e *Endpoint) Repeat(r *policy.Repeats, p *policy.Proof, left time.Duration) (pause time.Duration, ok bool) {
	if p == nil {
		return 0, false
	}
	if last := e.repeatedInVain.Load(); last == nil || time.Since(*last) > lastingError {
		pause, ok = r.After(p, e.Trip())
	}
	if !ok {
		e.repeatedInVain.Store(new(time.Now()))
	}
	return pause, ok && pause+e.Trip() < left
}

// doubtIfOverdue begins a hold if the member has answered no write for too long. It needs no timer, because a
// hold only matters when the next write arrives. After a failed check, the proxy already knows that the member has
// no quorum, and requests go there only because no other member is better.
func (e *Endpoint) doubtIfOverdue(now time.Time) {
	sent := e.writeSent.Load()
	waited := now.Sub(epoch) - time.Duration(sent)
	if sent == 0 || !e.isOverdue(waited) || !e.writeSent.CompareAndSwap(sent, 0) {
		return
	}
	if e.is(serving) && e.d.holdFor(e, false) == nil && waited < longestHold { // otherwise, the client has left long ago
		e.d.begin(e.ctx, &hold{at: e, member: e.Name(), probe: e.awaitLeader}, stats.NoAnswer)
	}
}

// writeStored ends the doubt about a member that was only slow. Its probe would wait for the member's whole backlog,
// and the held writes once more. After a link's end, an earlier write proves nothing.
func (e *Endpoint) writeStored() {
	e.storedSince.Store(true)
	if h := e.d.holdFor(e, true); h != nil && *h.cause.Load() == stats.NoAnswer {
		h.end()
	}
}

// doubtLeader holds the writes for each member, because the link has ended. Its member may have been the leader.
func (d *Director) doubtLeader(ended *link) {
	cause := ended.endCause()
	for _, e := range d.Endpoints() {
		d.begin(e.ctx, &hold{at: e, member: ended.e.Name(), probe: e.awaitLeader}, cause)
	}
}

// awaitLeader blocks until the member has reached a leader, or until waiting makes no sense.
func (e *Endpoint) awaitLeader(ctx context.Context) {
	defer e.WriteAnswered()
	defer time.AfterFunc(compareAfter+e.trips(3), e.RequestCheck).Stop() // the member itself may hang
	if l := e.link.Load(); l != nil && l.ctx.Err() == nil && l.awaitLeader(ctx) {
		return
	}
	// A check that fails closes the link, and may do so before a slow election has ended.
	if l, err := e.newLink(ctx); err == nil {
		defer l.close()
		l.awaitLeader(ctx)
	}
}

// awaitLeader reports whether the member has answered a linearizable read, or has said that it has no leader. In
// that case, it keeps writes until there is one, instead of forwarding them (raft/node.go, run).
func (l *link) awaitLeader(ctx context.Context) bool {
	reading, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for sleep(reading, leaderPoll+l.e.trips(1)) {
			_, err := healthpb.NewHealthClient(l.cc).Check(needLeader(l.mark(reading)), &healthpb.HealthCheckRequest{})
			if errors.Is(rpctypes.Error(err), rpctypes.ErrNoLeader) {
				cancel(rpctypes.ErrNoLeader)
			}
		}
	}()
	err := l.read(needLeader(reading))
	return err == nil || errors.Is(err, rpctypes.ErrNoLeader)
}

// sleep waits for d, and reports whether ctx is still active.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
