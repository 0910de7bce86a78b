package proxy

import (
	"context"
	"time"

	"etcdops/discover/clock"
)

// stoppingMessage is the response to gRPC requests that the drain ends.
const stoppingMessage = "etcdops: the proxy is stopping"

const (
	// During a drain, a connection without a first byte within drainFirstByte is closed.
	drainFirstByte = 500 * time.Millisecond
	// abortGrace is the time limit for clients to receive the responses to aborted requests.
	abortGrace = 500 * time.Millisecond
	// handoverGrace is how long the listeners stay open after a hand-over, for clients that have already
	// started to connect.
	handoverGrace = time.Second
	// lockGrace is how long a stopping proxy waits for Lock and Campaign. That is enough to get a free lock, and
	// shorter than the second for which a restart keeps the ports open.
	lockGrace = 500 * time.Millisecond
	// sweepInterval is how often it looks for new requests that wait for an event.
	sweepInterval = 50 * time.Millisecond
)

// drain ends the requests that wait for events, waits up to DrainTimeout for the others, and aborts the rest.
// It returns how many it aborted then, not counting watches and other streams, because clients reopen those.
//
// After a hand-over, etcd serves new connections, so a long drain costs clients nothing. Only gRPC watches and
// lease keep-alives end at once, and the listeners stay open during the drain, for at least handoverGrace.
// After that time, the drain ends early when ctx is done.
func (s *Server) drain(ctx context.Context) (failed int) {
	s.Logger.Info("draining", "timeout", s.DrainTimeout)
	limit, cancel := context.WithTimeout(s.kill, s.DrainTimeout)
	defer cancel()
	handed := s.Ports.HandedOver()
	if handed.IsZero() {
		s.stopAccepting()
	}
	s.h1.Drain()
	s.h2.Drain()
	s.h2.EndWatches(stoppingMessage)
	s.startDraining()
	_ = clock.Sleep(limit, time.Until(handed.Add(handoverGrace)))
	defer context.AfterFunc(ctx, cancel)()
	if handed.IsZero() {
		s.endWaits(limit)
	}
	s.conns.wait(limit)
	s.stopAccepting()
	if !s.conns.wait(limit) && s.kill.Err() == nil {
		failed = s.abortRequests()
	}
	return failed
}

// endWaits ends the requests that wait for an event, until no connection is open or ctx is done. They may take
// hours, and nobody serves the ports until this proxy has exited.
func (s *Server) endWaits(ctx context.Context) {
	for began := time.Now(); s.conns.count() > 0 && ctx.Err() == nil; {
		withLocks := time.Since(began) >= lockGrace
		s.h1.EndWaits(withLocks)
		s.h2.EndWaits(stoppingMessage, withLocks)
		next, cancel := context.WithTimeout(ctx, sweepInterval)
		s.conns.wait(next)
		cancel()
	}
}

func (s *Server) stopAccepting() {
	s.Ports.Close()
	s.accepting.Wait()
}

func (s *Server) abortRequests() (failed int) {
	all, waits := int(s.h1.Stats.Inflight.Load()), int(s.h1.Stats.Waits.Load())
	watches := s.h1.EndWaits(false)
	open := s.h2.Open()
	s.h2.Abort(stoppingMessage)
	streams, locks := int(open["stream"]+open["watch"]+open["lease_keepalive"]), int(open["wait"])
	all += int(open["unary"]) + streams + locks
	s.Logger.Info("drain limit reached", "aborted", all, "streams", streams, "waits", waits+locks)
	grace, cancel := context.WithTimeout(s.kill, abortGrace)
	defer cancel()
	s.conns.wait(grace)
	return all - streams - watches
}

// Pause holds new requests until resume is called, for example while the leader changes: see director.Director.Pause.
func (s *Server) Pause(ctx context.Context) (resume func()) { return s.director.Pause(ctx) }
