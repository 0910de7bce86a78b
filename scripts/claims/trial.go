//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"etcdops/scripts/claims/lab"
)

const (
	// quietTime passes between the set-up and the faults, so that the members don't look just restarted.
	quietTime = 5 * time.Second
	// recoveryTimeout is how long a cluster gets to accept writes again, and a member to come back.
	recoveryTimeout = 20 * time.Second
)

// trial is the run of one seed.
type trial struct {
	plan    *plan
	cluster *cluster
	tool    *tool
	log     *lab.Transcript
	record  *record
	began   time.Time
}

// phase is a part of a trial.
type phase struct {
	name string
	run  func(context.Context) error
}

// stopTrial is a trial that tests the verdict and --may-stop.
type stopTrial struct {
	*trial
	result  *result
	stopped *member
}

// runSeed runs a stopTrial in a new directory below dir, and cleans up after it.
func runSeed(ctx context.Context, opts options, seed int, dir string) *result {
	r := &result{}
	t := &stopTrial{trial: newTrial(opts, newPlan(seed), dir, &r.record), result: r}
	etcds := opts.etcdCommands()
	t.cluster.etcd.Command = etcds[seed%len(etcds)]
	r.err = t.run(ctx, []phase{
		{"set up", t.setUp},
		{"cause the faults", t.causeFaults},
		{"check the verdict", t.checkVerdict},
		{"stop a member", t.stopMember},
		{"start it again", t.startAgain},
	})
	t.finish(opts.verbose && r.failed())
	return r
}

func newTrial(opts options, p *plan, dir string, r *record) *trial {
	r.plan = p
	t := &trial{plan: p, log: &lab.Transcript{}, record: r, began: time.Now()}
	t.cluster = &cluster{dir: filepath.Join(dir, strconv.Itoa(p.seed))}
	t.tool = &tool{path: opts.etcdops, cluster: t.cluster, log: t.log}
	t.cluster.tool = t.tool
	return t
}

// finish ends all processes, completes the record, and deletes the directory.
func (t *trial) finish(keepLogs bool) {
	r := t.record
	for _, m := range t.cluster.where(func(m *member) bool { return m.process != nil && !m.process.Running() }) {
		r.notes = append(r.notes, m.name+" has exited by itself")
	}
	t.tool.proxy.Stop(syscall.SIGKILL)
	t.cluster.close()
	r.steps, r.time = t.log.String(), time.Since(t.began)
	if keepLogs {
		kept, err := t.log.KeepLogs(t.cluster.dir, t.plan.seed)
		r.notes, r.err = append(r.notes, "logs in "+kept), errors.Join(r.err, err)
	}
	os.RemoveAll(t.cluster.dir)
}

func (t *trial) run(ctx context.Context, phases []phase) error {
	for _, step := range phases {
		t.log.Printf("%s", step.name)
		if err := step.run(ctx); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	if t.tool.proxy != nil && !t.tool.proxy.Running() {
		return errors.New("the proxy has exited")
	}
	return nil
}

// setUp starts a healthy cluster with the plan's leader, and the proxy.
func (t *trial) setUp(ctx context.Context) error {
	if err := os.Mkdir(t.cluster.dir, 0o700); err != nil {
		return err
	}
	if err := t.cluster.build(ctx, t.plan); err != nil {
		return err
	}
	if err := t.cluster.start(ctx); err != nil {
		return err
	}
	leader := t.cluster.members[t.plan.leader]
	first, err := t.cluster.elect(ctx, leader)
	if err != nil {
		return fmt.Errorf("make %s the leader: %w", leader.name, err)
	}
	t.record.version = first.Version
	if err := t.tool.connect(ctx, t.plan.route); err != nil {
		return fmt.Errorf("start the proxy: %w", err)
	}
	time.Sleep(quietTime)
	if t.plan.askEarly {
		if _, err := t.tool.run(ctx, "members"); err != nil {
			return err
		}
	}
	last, err := t.cluster.elect(ctx, leader)
	t.record.starved = err == nil && last.RaftTerm != first.RaftTerm
	return err
}

// causeFaults causes the plan's faults, and waits for its delay.
func (t *trial) causeFaults(ctx context.Context) error {
	delay := sync.OnceFunc(func() { time.Sleep(t.plan.delay) })
	for _, f := range t.plan.faults {
		if f.stage == afterDelay {
			delay()
		}
		if err := f.cause(ctx, t.cluster); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
		t.log.Printf("%s", f.name)
	}
	delay()
	return nil
}

// checkVerdict asks whether writes work, and tries it before and after. The verdict's sentence is only
// recorded, because testdata/screens checks the wording.
func (t *stopTrial) checkVerdict(ctx context.Context) error {
	before := t.cluster.tryPuts(ctx)
	var screen answer
	var screenErr error
	var asking sync.WaitGroup
	asking.Go(func() { screen, screenErr = t.tool.run(ctx, "members") })
	says, err := t.tool.saysWritesWork(ctx)
	asking.Wait()
	if err := errors.Join(err, screenErr); err != nil {
		return err
	}
	after := t.cluster.tryPuts(ctx)
	t.log.Printf("puts before: %+v, after: %+v", before, after)
	t.result.saysWorks, t.result.sentence, t.result.verdict = says, screen.firstLine(), judge(says, before, after)
	return nil
}

// stopMember asks whether a member may stop, stops it whatever the answer is, and writes.
func (t *stopTrial) stopMember(ctx context.Context) (err error) {
	r, m := t.result, t.cluster.members[t.plan.stop]
	role := ""
	if m.learner {
		role = "learner "
	}
	if t.plan.stopLeader {
		if leader := t.cluster.leader(ctx); leader != nil {
			m, role = leader, "leader "
		}
	}
	if r.permission, err = t.tool.mayStop(ctx, m.name); err != nil {
		return err
	}
	r.wasHealthy = !m.broken && m.servesWithin(ctx, putTimeout)
	r.irrelevant = m.learner && !t.hasQuorum(ctx, putTimeout)
	signal := m.stop(t.plan.signal)
	t.stopped, r.stopped = m, fmt.Sprintf("%s to %s%s", unix.SignalName(signal), role, m.name)
	t.log.Printf("%s: it has ended", r.stopped)
	r.survived = t.hasQuorum(ctx, recoveryTimeout)
	t.log.Printf("writes work: %t", r.survived)
	return nil
}

// hasQuorum reports whether a write works before the limit. A member that was forced to be a cluster
// of one doesn't count, because it is another database.
func (t *stopTrial) hasQuorum(ctx context.Context, limit time.Duration) bool {
	return firstSuccess(ctx, limit, t.cluster.original(), deleteKey) != nil
}

// startAgain finds out whether the stopped member can come back, and if not, whether the tool could
// have known that.
func (t *stopTrial) startAgain(ctx context.Context) error {
	r, m := t.result, t.stopped
	if !r.survived || !r.wasHealthy {
		return nil
	}
	if err := m.start(ctx); err != nil {
		return err
	}
	if m.servesWithin(ctx, recoveryTimeout) {
		r.comeback = cameBack
		return nil
	}
	r.comeback = stayedOut
	// The certificates that the tool could see are the cause if renewing them is enough.
	visible := t.cluster.where(func(m *member) bool { return m.expired && m.up() && !m.peerHidden })
	for _, other := range visible {
		if err := other.writePeerCertificate(time.Time{}); err != nil {
			return err
		}
	}
	if len(visible) > 0 && m.servesWithin(ctx, recoveryTimeout) {
		r.comeback = lockedOut
	}
	return nil
}
