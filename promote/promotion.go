package promote

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"etcdops/discover/datadir"
	"etcdops/promote/cluster"
	"etcdops/promote/etcd"
)

var promotionSteps = []struct {
	name string
	take work
}{
	{StepAdd, (*Promoter).add},
	{StepStart, (*Promoter).start},
	{StepCatchUp, (*Promoter).catchUp},
	{StepHandOver, (*Promoter).handOver},
	{StepFinish, (*Promoter).finish},
}

// promoteNew writes a journal and takes all steps. With AddOnly, it only adds the member.
func (p *Promoter) promoteNew(ctx context.Context, plan *Plan) error {
	if plan.AddOnly {
		return p.stage(ctx, plan)
	}
	plan.ServiceEtcd = p.Etcd
	journal, err := createJournal(new(p.recordService(*plan)))
	if err != nil {
		return err
	}
	p.locked(func() { p.journal = journal })
	fmt.Fprintln(p.Journaled, "plan")
	p.logOverrides()
	if p.staged != nil { // from now on, an undo looks for the staged learner
		if err := errors.Join(p.record(StepAdd, eventBegin), p.setStaged(nil)); err != nil {
			return &HalfwayError{StepAdd, err}
		}
	}
	return p.promote(ctx)
}

// promote takes the steps that aren't done yet according to the journal. An interrupted step is
// repeated, but skips the parts that were already done.
//
// The error is a *HalfwayError or an *UndoneError.
func (p *Promoter) promote(ctx context.Context) error {
	mayBeAdded := p.journal.has(StepAdd, eventBegin) // an interrupted attempt may have added the member
	for _, step := range promotionSteps {
		if p.journal.has(step.name, eventDone) {
			continue
		}
		err := ctx.Err()
		if err == nil && !p.journal.has(step.name, eventBegin) {
			err = p.record(step.name, eventBegin)
		}
		if err == nil {
			err = step.take(p, ctx)
		}
		if err != nil && (step.name != StepAdd || !mayBeAdded) {
			return p.failed(ctx, step.name, err)
		}
		if err == nil {
			err = p.record(step.name, eventDone)
		}
		if err != nil {
			return &HalfwayError{step.name, err}
		}
	}
	return nil
}

// failed handles an error of a step. If the promotion would fail again, it is undone. Otherwise the
// operator can continue it.
func (p *Promoter) failed(ctx context.Context, step string, err error) error {
	var outcome *cluster.UnknownOutcomeError
	var learner *cluster.LearnerError
	isUnknown := errors.As(err, &outcome)
	failedToAddOrStart := (step == StepAdd && !isUnknown) || step == StepStart
	cannotCatchUp := func() bool {
		return step == StepCatchUp && (errors.As(err, &learner) || (p.etcd != nil && !p.etcd.IsRunning()))
	}
	isPermanent := failedToAddOrStart || (step != StepFinish && p.wasRemoved(ctx)) || cannotCatchUp()

	switch {
	case ctx.Err() != nil && !isUnknown:
		return &HalfwayError{step, errInterrupted}
	case ctx.Err() != nil || !isPermanent:
		return &HalfwayError{step, err}
	case step == StepAdd:
		old := p.journal.Plan.Old
		if err := p.stayProxy(ctx); err != nil {
			return &HalfwayError{step, err}
		}
		return &UndoneError{Err: err, Refused: !old.IsLost()} // the old member may have been removed
	}

	if p.etcd != nil && p.etcd.Err() != nil {
		err = p.etcd.Err()
	}
	if undoErr := p.undo(ctx); undoErr != nil {
		return &HalfwayError{step, fmt.Errorf("%w; the promotion couldn't be undone: %w", err, undoErr)}
	}
	return &UndoneError{Err: err}
}

func (p *Promoter) add(ctx context.Context) error {
	j := p.journal
	if j.Plan.Old.IsLost() {
		if err := p.removeOld(ctx); err != nil {
			return err
		}
	}
	id, initialCluster, err := p.cluster.Add(ctx, j.Plan.Name, j.Plan.PeerURLs)
	if err != nil {
		return err
	}
	p.Sayf("added %s as a learner (%s)", j.Plan.Name, id)
	p.locked(func() { j.MemberID, j.InitialCluster, p.last.AddedAt = id, initialCluster, len(p.last.Lines) })
	return nil
}

// start renames the directories that prevent etcd from starting, and starts etcd.
func (p *Promoter) start(ctx context.Context) error {
	p.Follower.StopWriting()
	if err := p.preparePorts(ctx); err != nil {
		return err
	}
	if !p.journal.has(StepStart, eventDone) {
		if err := p.renameDirs(); err != nil {
			return err
		}
	}

	if p.etcd != nil && p.etcd.IsRunning() {
		return nil
	} else if p.etcd != nil && p.etcd.Err() != nil {
		p.Sayf("starting etcd again: %v", p.etcd.Err())
	}
	if err := p.startEtcd(ctx); err != nil {
		return err
	}
	p.Sayf("started etcd %s, process %d", p.journal.Plan.Binary.Version, p.etcd.Pid())
	return nil
}

// preparePorts lets etcd listen at the proxy's URLs. The proxy keeps their clients if etcd can share a port, and
// stops otherwise.
func (p *Promoter) preparePorts(ctx context.Context) error {
	if p.journal.Plan.Binary.SharesPorts() {
		return p.Agent.Proxy().Hold(ctx)
	}
	if p.Agent.Proxy() != nil {
		failed := p.Agent.StopProxy(context.WithoutCancel(ctx))
		p.locked(func() { p.last.Failed = failed })
		p.Sayf("stopped the proxy")
	}
	return nil
}

func (p *Promoter) renameDirs() error {
	plan := &p.journal.Plan
	// If there is a directory "proxy", etcd 3.6 and later refuse to start, and earlier versions start
	// as a proxy (server/etcdmain/etcd.go).
	for _, dir := range []string{datadir.ProxyDir, etcd.MemberDir} {
		if dir == etcd.MemberDir && !plan.Leftover {
			continue
		}
		if _, err := p.journal.data.Lstat(plan.renamed(dir)); err == nil {
			continue // this directory was renamed before an interruption
		}
		if err := p.journal.data.Rename(dir, plan.renamed(dir)); err != nil {
			return err
		}
	}
	return nil
}

func (p *Promoter) catchUp(ctx context.Context) error {
	err := p.keepRunning(ctx, func(l *cluster.Learner) error {
		if err := p.awaitReached(ctx, l); err != nil {
			return err
		}
		return p.cluster.CatchUp(ctx, l, p.stall)
	})
	if err == nil {
		p.Sayf("%s has all the data and is now a voter", p.journal.Plan.Name)
	}
	return err
}

// waitServing waits until the member serves requests, which can take some seconds after it has become a voter.
func (p *Promoter) waitServing(ctx context.Context) error {
	return p.keepRunning(ctx, func(l *cluster.Learner) error { return p.cluster.WaitServing(ctx, l, p.stall) })
}

// handOver hands the client URLs over to the new member, unless the proxy has already stopped (etcd 3.4).
func (p *Promoter) handOver(ctx context.Context) error {
	if err := p.waitServing(ctx); err != nil || !p.journal.Plan.Binary.SharesPorts() {
		return err
	}
	if old := p.journal.Plan.Old; old != nil && !old.IsLost() { // the proxy can hold requests while the leader changes, but etcd can't
		if err := p.pause(ctx, p.moveLeader); err != nil {
			return err
		}
	}
	return p.givePorts(ctx)
}

func (p *Promoter) givePorts(ctx context.Context) error {
	plan := &p.journal.Plan
	isListenedAt := func(raw string) bool {
		return !slices.Contains(p.closedURLs(plan), plan.Hosts.resolve([]string{raw})[0])
	}
	if err := p.Agent.Proxy().HandOver(ctx, slices.DeleteFunc(slices.Clone(p.ClientURLs), isListenedAt)...); err != nil {
		return err
	}
	p.Sayf("clients now connect to etcd instead of the proxy")
	return nil
}

// finish stops the proxy and deletes its directory.
func (p *Promoter) finish(ctx context.Context) error {
	p.followAsMember()
	if p.Agent.Proxy() != nil {
		p.stopProxy(ctx)
		p.Sayf("stopped the proxy")
	}
	if j := p.journal; !j.Plan.Binary.SharesPorts() {
		p.locked(func() { p.last.Downtime = j.timeOf(StepHandOver, eventDone).Sub(j.timeOf(StepStart, eventBegin)) })
	}

	if err := p.etcd.Err(); err != nil {
		return err
	}
	if err := p.journal.data.Remove(p.journal.Plan.renamed(datadir.ProxyDir)); err != nil {
		return err
	}
	p.Sayf("deleted %s", p.journal.data.Path(datadir.ProxyDir))
	if old := p.journal.Plan.Old; old != nil && !old.IsLost() {
		return p.removeOld(ctx)
	}
	return nil
}

// stopProxy stops the proxy after a hand-over. Its remaining requests may finish, even if this process was
// asked to stop. But if etcd exits, this process must exit soon, too: the quorum may need the member.
func (p *Promoter) stopProxy(ctx context.Context) {
	ctx, cancel := p.whileEtcdRuns(context.WithoutCancel(ctx))
	defer cancel(nil)
	failed := p.Agent.StopProxy(ctx)
	p.locked(func() { p.last.Failed = failed })
}
