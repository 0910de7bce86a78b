package defrag

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/commands/console"
	"etcdops/commands/maintenance"
	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/prose"
)

// spareSteps are for the hand-over with its count, and for steps that start over because the leader has changed or the lock has expired.
const spareSteps = 10

var errNoRoom = errors.New("the alarm NOSPACE stays")

// work takes the steps of the plan.
func (r *run) work(ctx context.Context) error {
	if r.Compact {
		if err := r.compact(ctx); err != nil {
			return err
		}
	}
	for {
		if err := r.defragmentPending(ctx); err != nil || !r.cluster.Has(health.Full) {
			return err
		}
		// A skipped member that serves again would raise the alarm again. That happens after the hand-over, if only the
		// old leader couldn't reach the member.
		returned := r.result.with(Unavailable, r.cluster.Verdict).Serving()
		if len(returned) == 0 {
			return r.disarm(ctx)
		}
		for _, m := range returned {
			r.result.member(m.ID).Outcome = Pending
		}
	}
}

// defragmentPending takes steps until no member is pending, and waits for the last one to catch up.
func (r *run) defragmentPending(ctx context.Context) error {
	for left := len(r.pending()) + spareSteps; len(r.pending()) > 0; left-- {
		if left == 0 {
			return errors.New("the leader keeps changing, or the lock can't be renewed")
		}
		if err := r.step(ctx); err != nil {
			return err
		}
	}
	return r.await(ctx, health.DepthFreshLinks, catchUpWait, r.caughtUp)
}

// takeLock gets the lock, unless this run has it. If the database is too full for the lock, the run continues without
// it, provided that the plan has warned of that, or that there is only one voter.
func (r *run) takeLock(ctx context.Context) (err error) {
	if r.lock.isHeld() {
		return nil
	}
	if err := awaitUnlocked(ctx, r.cluster, &r.progress); err != nil {
		return err
	}

	r.lock, err = acquire(ctx, r.cluster)
	switch {
	case !errors.Is(err, rpctypes.ErrNoSpace):
		return err
	case r.cluster.Voters > 1 && !slices.Contains(r.result.Risks, RiskNoLock):
		return refusal("run this command again for a new plan", "the database has just become full, so other runs can't be locked out")
	}
	return nil
}

// compact deletes the history. The first call compacts the whole cluster, and each call waits for its member.
func (r *run) compact(ctx context.Context) error {
	if err := r.takeLock(ctx); err != nil {
		return err
	}

	r.progress.Show("deleting the history", 0)
	defer r.progress.End()
	r.hasChanged = true
	for _, m := range r.cluster.voters() {
		if _, err := r.cluster.call(ctx, &m, maintenance.Request{Operation: maintenance.Compact, Revision: r.result.Revision}); err != nil {
			return fmt.Errorf("compact at %s: %w", m.Name, err)
		}
		r.result.Compacted = true
	}

	r.sayf("deleted the history before revision %d", r.result.Revision)
	return r.cluster.countFreeSpace(ctx)
}

// step reads the cluster while it has the lock, and then defragments one member, or hands over the leadership.
func (r *run) step(ctx context.Context) error {
	if err := r.takeLock(ctx); err != nil {
		return err
	}

	limit := catchUpWait
	if !r.hasChanged {
		limit = startWait
	}
	err := r.await(ctx, health.DepthHeartbeats, limit, func() error {
		if err := r.caughtUp(); err != nil {
			return err
		}
		r.skipDone()
		return r.mayBlock(r.pending())
	})
	if err != nil || len(r.pending()) == 0 {
		return err
	}

	switch {
	case r.lock.isHeld():
		r.lock.cluster.Store(r.cluster)
	case r.lock != nil, !r.cluster.Has(health.Full): // the reading only counts with the lock, so start over
		return nil
	}

	next, successor := &r.pending()[0], plan.Successor(r.cluster.Verdict)
	switch {
	case !next.Leader || successor == nil:
		return r.defragment(ctx, next)
	case r.cluster.Evidence().Depth != health.DepthHeartbeats:
		// A follower's read proves its link to the leader, but only a new count proves its link to the successor.
		r.counted = nil
		return nil
	}
	return r.handOver(ctx, next, successor)
}

// caughtUp returns an error unless all members of the plan serve, and the defragmented ones have all the data. So if
// defragmentation harms members, it only harms one, even if the quorum could spare more.
func (r *run) caughtUp() error {
	c := r.cluster
	done := r.result.with(Defragmented, c.Verdict)
	all := slices.Concat(done, r.pending())
	if late := slices.Concat(all.Without(all.Serving()...), done.Where(c.With(health.Behind).Has)); len(late) > 0 {
		return console.MarkRetryable(refusal(seeMembers+"; then run this command again", "%s doesn't serve, or hasn't caught up", late[0].Name))
	}
	return nil
}

// skipDone takes members out of the plan if they turn out to have little to gain.
func (r *run) skipDone() {
	for _, m := range r.pending() {
		entry := r.result.member(m.ID)
		entry.Size, entry.InUse = m.DBSize, m.DBInUse
		if outcome := skip(r.cluster.Verdict, &m, r.Options); outcome != "" {
			entry.Outcome = outcome
			r.showMember(entry)
		}
	}
}

// handOver moves the leadership before the leader is defragmented, because a blocked leader would renew no leases.
func (r *run) handOver(ctx context.Context, leader, successor *health.Row) error {
	r.hasChanged = true
	switch _, err := r.cluster.call(ctx, leader, maintenance.Request{Operation: maintenance.MoveLeader, Successor: successor.ID}); {
	case err == nil:
		r.result.member(leader.ID).Successor = successor.Name
	case !errors.Is(err, rpctypes.ErrNotLeader):
		return fmt.Errorf("hand the leadership from %s to %s: %w", leader.Name, successor.Name, err)
	}
	return r.await(ctx, health.DepthFreshLinks, catchUpWait, nil) // calls about the lock go to the new leader: a follower may fail to pass them on
}

func (r *run) defragment(ctx context.Context, m *health.Row) error {
	entry := r.result.member(m.ID)
	entry.Outcome, r.hasChanged = Started, true
	r.showDefragmenting(m)
	defer r.progress.End()

	switch answer, err := r.cluster.call(ctx, m, maintenance.Request{Operation: maintenance.Defragment, MayLead: m.Leader}); {
	case errors.Is(err, maintenance.ErrLeads):
		entry.Outcome = Pending
	case isDiskFull(err):
		hint := prose.F("%s needs about %s of free disk space for a copy of its data; delete the partial copy member/snap/db.tmp.* there at once", m.Name, health.Rows{*m}.CopySize())
		if plan.CrashesWithoutSpace(m) {
			hint += prose.F(", and restart %s, because etcd %s crashes after this error", m.Name, m.Version)
		}
		return console.Fail(console.ExitHalfway, fmt.Errorf("defragment %s: %w", m.Name, err), hint+"; make that room on all members, and run this command again")
	case err != nil:
		return console.Fail(console.ExitHalfway, fmt.Errorf("defragment %s: %w", m.Name, err),
			prose.F("%s may still be working; read its log, check that its disk has room for a copy of the data, and run this command again", m.Name))
	default:
		entry.Outcome, entry.SizeAfter, entry.Seconds = Defragmented, answer.Size, answer.Took.Seconds()
		r.showMember(entry)
	}
	return nil
}

// isDiskFull reports whether etcd couldn't write a file for lack of space. etcd only passes on the system's text.
func isDiskFull(err error) bool {
	return err != nil && (strings.Contains(err.Error(), syscall.ENOSPC.Error()) || strings.Contains(err.Error(), syscall.EDQUOT.Error()))
}

// disarm ends the alarm if there is room. A member may hide its quota, so only a write at each member proves
// that there is room.
func (r *run) disarm(ctx context.Context) error {
	c := r.cluster
	if full := withoutRoom(c.Verdict); len(full) > 0 {
		return r.noRoom(full)
	}

	r.hasChanged = true
	if _, err := c.call(ctx, &c.voters()[0], maintenance.Request{Operation: maintenance.Disarm}); err != nil {
		return fmt.Errorf("disarm the alarm: %w", err)
	}

	for _, m := range c.voters() {
		if err := c.write(ctx, &m); errors.Is(err, rpctypes.ErrNoSpace) {
			break
		} else if err != nil {
			return err
		}
	}

	if err := r.await(ctx, health.DepthFreshLinks, catchUpWait, nil); err != nil {
		return err
	}
	if r.cluster.Has(health.Full) {
		return r.noRoom(r.cluster.With(health.Full))
	}
	r.result.Disarmed = true
	return nil
}

// noRoom says what is left to do about members that are still full.
func (r *run) noRoom(full health.Rows) error {
	var hint prose.Text
	switch voters := full.Voters(); {
	case len(voters) == 0:
		hint = "etcd doesn't defragment learners: `etcdops members` prints the command that removes one; then run this command again"
	case len(voters.Serving()) == 0:
		hint = prose.F("run this command on a machine that reaches the client URL of %s", voters[0].Name)
	case !r.Compact && !r.cluster.Members.HaveNoHistory():
		hint = "run `etcdops du` to see what fills it; to delete the history of all keys, run this command again with --compact"
	default:
		hint = "delete keys, or raise the quota of all members; then run this command again, with --compact: see `etcdops help database-full`"
	}
	return console.WithReason(console.ReasonNoRoom,
		console.Fail(console.ExitFailed, fmt.Errorf("%w, and writes fail: the database of %s is still full", errNoRoom, full.Names("and")), hint))
}
