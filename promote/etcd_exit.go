package promote

import (
	"context"
	"errors"
	"time"

	"etcdops/discover/clock"
	"etcdops/discover/member"
	"etcdops/promote/cluster"
	"etcdops/promote/etcd"
)

// keepRunning starts etcd and calls f. If etcd exits before f succeeds, it follows the phase's exitRule.
// etcd hasn't failed on its own if a signal killed it, or if the cluster isn't ready to accept it.
func (p *Promoter) keepRunning(ctx context.Context, f func(*cluster.Learner) error) error {
	for began := time.Now(); ; {
		if err := p.start(ctx); err != nil {
			return err
		}
		err := f(p.learner(p.etcd))
		if err == nil || p.etcd.IsRunning() || time.Since(began) > p.stall {
			return err
		}
		exit, hasFailed := errors.AsType[*etcd.ExitError](p.exitError(ctx))
		if hasFailed && exit.Removed() {
			return exit
		}
		isEarly := hasFailed && exit.ClusterNotReady() && time.Since(began) < clusterReady
		if _, signal := p.etcd.Exit(); signal == 0 && !isEarly && phases[p.Phase()].onExit != restarts {
			return err
		}
		if err := clock.Sleep(ctx, restartPause); err != nil {
			return err
		}
	}
}

// guardEtcd follows the phase's exitRule while no operation is running.
func (p *Promoter) guardEtcd(ctx context.Context) {
	for rule := phases[p.Phase()].onExit; rule == restarts || rule == restartsOrUndoes; {
		if p.etcd != nil {
			select {
			case <-ctx.Done():
			case <-p.etcd.Done():
			}
		}
		if ctx.Err() != nil || p.wasRemoved(ctx) || clock.Sleep(ctx, restartPause) != nil {
			return
		}
		_ = p.start(ctx) // after an error, the loop tries again
	}
}

// endIfEtcdExited follows the rule endsProcess. It is called when etcd exits, and when the phase changes.
func (p *Promoter) endIfEtcdExited() {
	p.locked(func() {
		if phases[p.journal.phase()].onExit == endsProcess && p.etcd != nil && !p.etcd.IsRunning() {
			p.end()
		}
	})
}

func (p *Promoter) wasRemoved(ctx context.Context) bool {
	var exit *etcd.ExitError
	return p.etcd != nil && errors.As(p.exitError(ctx), &exit) && exit.Removed()
}

// removalTimeout is how long the other members may take to agree that this one was removed.
const removalTimeout = 5 * time.Second

// exitError returns why etcd has exited on its own, or nil. Its log may not show a removal, so the cluster is asked.
func (p *Promoter) exitError(ctx context.Context) error {
	exit, ok := errors.AsType[*etcd.ExitError](p.etcd.Err())
	if !ok || !exit.MayBeRemoved() {
		return p.etcd.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()
	for {
		list, err := p.Follower.Refresh(ctx)
		if err == nil && list.ClusterID == p.journal.Plan.ClusterID && !list.IsHidden && !member.HasID(list.Members, p.journal.MemberID) {
			return exit.AsRemoved()
		}
		if clock.Sleep(ctx, restartPause) != nil {
			return exit
		}
	}
}

// whileEtcdRuns returns a context that is also done when etcd exits.
func (p *Promoter) whileEtcdRuns(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func(exited <-chan struct{}) {
		select {
		case <-exited:
			cancel(errors.New("etcd exited too early"))
		case <-ctx.Done():
		}
	}(p.etcd.Done())
	return ctx, cancel
}
