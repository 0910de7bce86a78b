package proxy

import (
	"context"
	"time"
)

// stoppingMessage is the response to gRPC requests that the drain ends: watches and lease keep-alives
// at its start, and the rest at its time limit.
const stoppingMessage = "etcdops: the proxy is stopping"

const (
	// During a drain, a connection without a first byte within drainFirstByte is closed.
	drainFirstByte = 500 * time.Millisecond
	// abortGrace is the time limit for clients to receive the responses to aborted requests.
	abortGrace = 500 * time.Millisecond
	// handoverGrace is how long the listeners stay open after a hand-over, for clients that have already
	// started to connect.
	handoverGrace = time.Second
)

// drain ends gRPC watches and lease keep-alives, waits up to DrainTimeout for other open requests, and
// aborts the rest. It returns how many it aborted, not counting watches and other streams, because
// clients reopen those. After a hand-over, the listeners stay open during the drain, for at least
// handoverGrace. After that time, the drain ends early when ctx is done.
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
	sleep(limit, time.Until(handed.Add(handoverGrace)))
	defer context.AfterFunc(ctx, cancel)()
	s.conns.wait(limit)
	s.stopAccepting()
	if !s.conns.wait(limit) && s.kill.Err() == nil {
		failed = s.abortRequests()
	}
	return failed
}

func (s *Server) stopAccepting() {
	s.Ports.Close()
	s.accepting.Wait()
}

func (s *Server) abortRequests() (failed int) {
	all, waits := int(s.h1.Stats.Inflight.Load()), int(s.h1.Stats.Waits.Load())
	open := s.h2.Open()
	s.h2.Abort(stoppingMessage)
	streams, locks := int(open["stream"]+open["watch"]+open["lease_keepalive"]), int(open["wait"])
	all += int(open["unary"]) + streams + locks
	s.Logger.Info("drain limit reached", "aborted", all, "streams", streams, "waits", waits+locks)
	grace, cancel := context.WithTimeout(s.kill, abortGrace)
	defer cancel()
	s.conns.wait(grace)
	return all - streams
}

// Pause holds new requests until resume is called, for example while the leader changes: see director.Director.Pause.
func (s *Server) Pause(ctx context.Context) (resume func()) { return s.director.Pause(ctx) }
