// Package defrag is the work and the dialogue of "defrag". Call [Run].
//
// cluster.go gathers the facts, plan.go decides without I/O, and steps.go acts. A run keeps no state on disk: the
// next one sees from the members what is left to do. Two things keep a run from blocking a second member: the lock
// excludes another run that is alive, and a new reading before each member finds any member that a dead run has left
// blocked.
package defrag

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"etcdops/commands/console"
	"etcdops/commands/lookup"
	"etcdops/discover/health"
	"etcdops/discover/health/collect"
	"etcdops/discover/health/plan"
	"etcdops/discover/prose"
)

const (
	startWait   = 30 * time.Second // the wait before any change, such as for a member that an earlier run left blocked
	catchUpWait = 2 * time.Minute  // the wait until the next step is safe, once the work has begun
)

// Options are the command's flags.
type Options struct {
	Compact       bool
	All           bool
	AllowDowntime bool
	DryRun        bool
	Yes           bool
	JSON          bool
}

// run is one use of the command. The JSON is written to standard output, everything else to standard error.
type run struct {
	Options
	env       *console.Console
	progress  console.Progress
	target    *lookup.Target
	collector collect.Collector

	cluster    *cluster // the last reading
	counted    *cluster // the last reading whose count of heartbeats has proved all links, or nil
	result     *Result
	lock       *lock // nil while the database is too full for a lock
	hasChanged bool  // a request that changes the cluster has been sent
}

// Run shows the plan, asks for confirmation, and takes the steps.
func Run(ctx context.Context, env *console.Console, target *lookup.Target, opts Options) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	r := &run{Options: opts, env: env, progress: console.Progress{Console: env}, target: target}
	if err := r.plan(ctx); err != nil {
		return errors.Join(r.documentRefusal(err), r.failure(ctx, err))
	}

	r.showPlan()
	switch {
	case r.DryRun:
		return r.document(StatePlanned)
	case r.isIdle():
		return r.document(StateDone)
	case !r.Yes:
		if err := env.Confirm(ctx, "Continue?"); err != nil {
			return err
		}
	}

	err := r.work(ctx)
	if len(r.result.names(Started)) == 0 { // otherwise, the request may be under way, and not yet show at the member
		r.lock.release(ctx)
	}
	if err != nil {
		if !r.hasChanged {
			r.result.Refusals = console.RefusalsOf(err)
		}
		return errors.Join(r.document(StateFailed), r.failure(ctx, err))
	}

	r.showEnd()
	return r.document(StateDone)
}

// plan sets r.result, or returns why the work can't begin.
func (r *run) plan(ctx context.Context) error {
	err := r.read(ctx, health.DepthFreshLinks)
	if isRetryable(err) && r.cluster != nil && len(plan.MayBeBlocked(r.cluster.Verdict)) > 0 {
		err = r.awaitOtherRun(ctx)
	}
	if err != nil {
		return err
	}

	if err := awaitUnlocked(ctx, r.cluster, &r.progress); err != nil {
		return err
	}
	if err := r.prepare(ctx); err != nil {
		return err
	}

	decide := func() error {
		r.result = newResult(r.cluster.id, r.cluster.Verdict, r.Options)
		return r.mayBlock(r.pending())
	}
	if r.Compact { // the history is deleted before the reading for the first member
		return r.await(ctx, health.DepthHeartbeats, 0, decide)
	}
	if err := r.await(ctx, health.DepthFreshLinks, 0, decide); err != nil || !r.DryRun || len(r.pending()) == 0 {
		return err
	}
	return r.await(ctx, health.DepthHeartbeats, 0, decide) // a dry run has no reading for the first member
}

// prepare checks that each voter can be defragmented, and makes the members count their free space if that may matter.
func (r *run) prepare(ctx context.Context) error {
	defer r.env.Await("checking the access to the members, and their free space")()
	if err := r.cluster.check(ctx); err != nil {
		return err
	}
	if len(newResult(r.cluster.id, r.cluster.Verdict, r.Options).names(LittleGain)) == 0 {
		return nil
	}
	return r.cluster.countFreeSpace(ctx)
}

// awaitOtherRun waits for a member that is blocked, unless the run that blocks it is alive.
func (r *run) awaitOtherRun(ctx context.Context) error {
	if leader := r.cluster.voters().Leader(); leader != nil { // only the leader knows about the lock
		if err := awaitUnlocked(ctx, r.cluster, &r.progress); err != nil {
			return err
		}
	}
	return r.await(ctx, health.DepthFreshLinks, startWait, nil)
}

func (r *run) pending() health.Rows { return r.result.with(Pending, r.cluster.Verdict) }

func (r *run) isIdle() bool { return len(r.pending()) == 0 && !r.result.Alarm }

// mayBlock returns an error unless each of these members could be the next one.
func (r *run) mayBlock(members health.Rows) error {
	c := r.cluster
	if missed := plan.Missed(c.Verdict); len(missed) > 0 && len(members) > 0 && !c.Has(health.Full) {
		return console.MarkRetryable(refusal(seeMembers, "this machine can't see whether %s is being defragmented", missed.Names("or")))
	}
	if risky := plan.MayCrash(c.Verdict).Where(members.Has); len(risky) > 0 && !r.AllowDowntime {
		return console.MarkRetryable(refusal(
			prose.F("first bring the other voters back: %s; or, if each member has %s of free disk space, add --allow-downtime", seeMembers, members.CopySize()),
			"etcd %s crashes if its disk has no room for a copy of the data, and the quorum needs %s: %s", risky[0].Version, risky[0].Name, plan.Downtime(c.Verdict, &risky[0])))
	}

	if r.AllowDowntime || c.Has(health.Full) {
		return nil
	}
	for _, m := range members {
		if reason := plan.Downtime(c.Verdict, &m); reason != "" {
			hint := prose.Text("if clients may wait, and leases may expire, add --allow-downtime")
			if c.Voters > 2 {
				hint = seeMembers + "; or, " + hint
			}
			return console.MarkRetryable(refusal(hint, "%s must not be blocked: %s", m.Name, reason))
		}
	}
	return nil
}

func (r *run) document(state State) error {
	if !r.JSON {
		return nil
	}
	r.result.State, r.result.Alarm = state, r.cluster.Has(health.Full)
	return r.env.PrintJSON(r.result)
}

// documentRefusal prints the JSON if the plan is refused, with as much of the plan as is known.
func (r *run) documentRefusal(err error) error {
	refusals := console.RefusalsOf(err)
	if !r.JSON || len(refusals) == 0 {
		return nil
	}
	result := new(Result)
	if r.cluster != nil {
		result = newResult(r.cluster.id, r.cluster.Verdict, r.Options)
	}
	result.State, result.Refusals = StateRefused, refusals
	return r.env.PrintJSON(result)
}

// failure adds to an error what was done, and how to go on.
func (r *run) failure(ctx context.Context, err error) error {
	const again prose.Text = "run this command again: without --all, it skips the members that are done"
	known, isKnown := errors.AsType[*console.Failure](err)
	switch {
	case errors.Is(err, errNoRoom):
		return err
	case r.hasChanged: // the error must list what was done: see below
	case !isKnown:
		return console.Fail(console.ExitFailed, err, "nothing was changed; "+seeMembers)
	case known.Code == console.ExitRefused:
		return &prose.Error{Text: "refused, nothing was changed: " + prose.OfError(err), Err: err}
	default:
		return err
	}

	code, text, hint := console.ExitHalfway, prose.OfError(err), cmp.Or(console.Hint(err), seeMembers+"; then "+again)
	if ctx.Err() != nil {
		code, text, hint = console.ExitInterrupted, "interrupted", again
		if started := r.result.names(Started); len(started) > 0 {
			text += prose.F(", but %s goes on until it is defragmented", started[0])
		}
	}

	var steps []string
	if r.result.Compacted {
		steps = append(steps, "; the history is deleted")
	}
	if done := r.result.names(Defragmented); len(done) > 0 {
		steps = append(steps, "; done: "+english.WordSeries(done, "and"))
	}
	if left := r.result.names(Pending); len(left) > 0 {
		steps = append(steps, "; left: "+english.WordSeries(left, "and"))
	}
	return console.Fail(code, &prose.Error{Text: text + prose.Of(strings.Join(steps, ""))}, hint)
}

func isRetryable(err error) bool {
	failure, ok := errors.AsType[*console.Failure](err)
	return ok && failure.Retryable
}
