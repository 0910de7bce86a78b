package promote

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"etcdops/discover/clock"
	"etcdops/discover/datadir"
	"etcdops/promote/cluster"
)

const (
	// leaveTries is the number of attempts to leave, each of which stops etcd. A client that waits for an HTTP/1.1
	// response and can't be disconnected (see cluster.ResetGateway) may use up all the time that etcd takes to stop.
	// After the first attempt, etcd has no clients.
	leaveTries = 3
	// drainGrace is how long the clients of a stopping etcd may take to complete their requests and move
	// to the proxy, before the member is removed.
	drainGrace = time.Second
	// moveGrace is the part of drainGrace before the leader changes. The proxies of other machines may hold
	// their writes for only half a second.
	moveGrace = 100 * time.Millisecond
	// removedGrace is how long a removed member may take to stop. Watches get no events there, so they should
	// end soon.
	removedGrace = time.Second
)

// demote takes the remaining steps of a demotion. Each step ends by beginning the next phase. The error is
// an *UndoneError or a *HalfwayError.
func (p *Promoter) demote(ctx context.Context) (err error) {
	if p.Phase() == PhaseMember {
		err = p.takeClients(ctx)
	}
	if err == nil && p.Phase() == PhaseLeaving {
		err = p.removeMember(ctx)
	}
	if err == nil {
		err = p.keepData(ctx)
	}
	if errors.As(err, new(*UndoneError)) {
		return err
	}
	return halfway(string(p.Phase()), err)
}

// takeClients starts a proxy, which gets all new connections.
func (p *Promoter) takeClients(ctx context.Context) (err error) {
	if err = p.cluster.AwaitRemovable(ctx, p.journal.MemberID); err == nil {
		// Connect to etcd now: later, new connections to its client URLs reach the proxy.
		p.drain, err = p.cluster.OpenDrain(ctx, p.etcdURLs())
	}
	if err != nil {
		return &UndoneError{Err: err, Refused: true}
	}
	if err := p.Agent.StartProxy(); err != nil {
		p.endDrain()
		for _, path := range p.socketPaths() { // the proxy may have taken some before it failed
			err = errors.Join(err, datadir.LinkEtcdSocket(path, p.SocketAccess))
		}
		return &UndoneError{Err: err}
	}
	if err := p.record(stepUndo, eventBegin); err != nil {
		return &UndoneError{Err: errors.Join(err, p.keepMember(ctx))}
	}
	return nil
}

// removeMember removes this machine's member from the cluster. If that fails, the member stays.
func (p *Promoter) removeMember(ctx context.Context) error {
	err := p.leave(ctx)
	isEtcdStopped := func() bool { return p.etcd == nil || !p.etcd.IsRunning() }
	for tries := 1; err != nil && ctx.Err() == nil && isEtcdStopped() && tries < leaveTries; tries++ {
		p.Sayf("trying again: %v", err)
		err = p.leave(ctx)
	}
	if err != nil {
		if ctx.Err() != nil {
			return errInterrupted
		}
		keepErr := p.keepMember(ctx)
		if keepErr == nil {
			return &UndoneError{Err: err}
		}
		// Unless the list shows that the member was removed after all, both attempts have failed.
		if next, listErr := p.successor(ctx, p.journal.MemberID); next != 0 || listErr != nil {
			return fmt.Errorf("%w; the member can't continue either: %w", err, keepErr)
		}
	}
	p.Sayf("removed %s (%s)", p.journal.Plan.Name, p.journal.MemberID)
	return p.record(stepUndo, eventRemoved)
}

// leave removes the member. First its clients move to the proxy, because etcd is stopping. Then the leader
// changes if necessary, and the proxy holds the clients' requests in the meantime.
func (p *Promoter) leave(ctx context.Context) (err error) {
	if err := errors.Join(p.waitServing(ctx), p.cluster.AwaitRemovable(ctx, p.journal.MemberID)); err != nil {
		return err
	}
	next, err := p.successor(ctx, p.journal.MemberID)
	if next == 0 || err != nil {
		return err
	}

	if p.drain == nil { // etcd was started again, so it has no clients
		if p.drain, err = p.cluster.OpenDrain(ctx, []string{"unix://" + p.socket}); err != nil {
			return err
		}
	}
	drain, etcd := p.drain, p.etcd
	defer func() {
		p.endDrain()
		if err != nil {
			err = errors.Join(err, etcd.Stop(context.WithoutCancel(ctx), stopGrace))
		}
	}()

	ctx, cancel := p.whileEtcdRuns(ctx) // the cluster may need this member's vote
	defer cancel(nil)
	drain.ForwardSockets(ctx, p.ClientURLs[0])
	drain.DetectWatches(ctx)
	drain.EndWatchesThrough(p.MoreClientURLs(&p.journal.Plan), p.resetGateway())
	if err := etcd.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	p.Sayf("etcd is stopping, and its clients move to the proxy")
	if err := drain.Wait(ctx, p.resetGateway()); err != nil {
		return err
	}

	if err := clock.Sleep(ctx, moveGrace); err != nil {
		return err
	}
	if err := p.pause(ctx, func(ctx context.Context) error { return drain.MoveLeader(ctx, next) }); err != nil {
		return fmt.Errorf("make member %s the leader: %w", next, err)
	}

	if err := clock.Sleep(ctx, drainGrace-moveGrace); err != nil {
		return err
	}
	return p.cluster.Remove(ctx, p.journal.MemberID, false)
}

// resetGateway returns the function that ends the JSON watches of the current etcd process.
func (p *Promoter) resetGateway() cluster.ResetGateway {
	process := p.etcd
	return func(address string) {
		if err := process.ResetGateway(address); err != nil && process.IsRunning() {
			p.Logger.Warn("etcd may wait for HTTP/1.1 watches, which can't be ended", "error", err)
			p.Sayf("etcd may wait for HTTP/1.1 watches, which can't be ended: %v", err)
		}
	}
}

// keepData renames the directory of the member that has left.
func (p *Promoter) keepData(ctx context.Context) error {
	if err := p.stopEtcd(ctx, removedGrace); err != nil {
		return err
	}
	if !p.willDiscard {
		if err := keepLog(p.journal.data, p.journal.Plan.WALDir, p.journal.MemberID); err != nil {
			return err
		}
	}
	path, err := setAside(p.journal.data, p.journal.Plan.WALDir, p.journal.MemberID)
	if err != nil {
		return err
	}
	if !p.willDiscard {
		p.Sayf("kept the member's data in %s", path)
	}
	return p.stayProxy(ctx)
}

// keepMember ends a demotion before the member has been removed: etcd gets the client URLs back, and the
// proxy stops. The error is a *HalfwayError.
func (p *Promoter) keepMember(ctx context.Context) error {
	p.endDrain()
	if p.Agent.Proxy() == nil { // the demotion had not begun
		return nil
	}
	err := p.waitServing(ctx)
	if err == nil {
		err = p.givePorts(ctx)
	}
	if err == nil && p.Phase() == PhaseLeaving {
		err = p.record(stepUndo, eventRevoked)
	}
	if err == nil {
		p.stopProxy(ctx)
	}
	return halfway(stepUndo, err)
}

func (p *Promoter) endDrain() {
	p.drain.End()
	p.drain = nil
}
