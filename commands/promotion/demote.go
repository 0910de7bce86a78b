package promotion

import (
	"context"
	"errors"
	"time"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup"
	"etcdops/promote"
)

// Demote starts a demotion. If one is already in progress, it continues it, undoes it or shows its progress.
func Demote(ctx context.Context, finder lookup.Finder, opts *Options) error {
	opts.Request = promote.Request{Demote: true}
	err := run(ctx, finder, opts, (*command).demote)
	if errors.Is(err, lookup.ErrNoProxy) {
		return console.Fail(console.ExitNoProxy, err, "if it has exited, "+lookup.StartAgain+
			"; for a member that wasn't made with proxy promote, run: `etcdops etcdctl member remove ID`; then start a proxy with the member's data directory and --discard-data")
	}
	return err
}

func (d *command) demote(ctx context.Context, state *control.State) (err error) {
	switch isResumed := d.opts.Continue || d.opts.Abort; {
	case state.Phase == promote.PhaseProxy && d.opts.Abort:
		return refusal("see the members with: `etcdops proxy members`", "no demotion is in progress: this machine is a proxy")
	case state.Phase == promote.PhaseProxy:
		d.sayf("this machine is a proxy")
		if d.opts.Discard && !d.opts.DryRun {
			if err = d.confirm(ctx, "Delete the data of members that have left the cluster?"); err == nil {
				err = d.discard(ctx)
			}
		}
		return errors.Join(d.document(StateProxy, state), err)
	case state.Phase == promote.PhaseMember && !isResumed:
		state, err = d.start(ctx, d.showDemotionPlan)
	case state.Phase == promote.PhaseMember && !state.Running:
		return refusal("start one with: `etcdops proxy demote`", "no demotion is in progress")
	case state.Phase == promote.PhaseMember, state.Phase.IsDemotion():
		state, err = d.resume(ctx, state)
	case state.Running && d.waitsFor(state.Plan.Name+" is still being promoted"):
		return errBusy
	default:
		return refusal("continue or undo that with: `etcdops proxy promote`", "%s is still being promoted", state.Plan.Name)
	}
	switch {
	case state == nil:
		return err
	case state.Phase.IsMember():
		d.sayf("%s stays a member", state.Plan.Name)
		return d.undone(StateMember, state)
	case state.Phase != promote.PhaseProxy:
		return d.restarted()
	}
	d.sayf("%s this machine is a proxy again, and %s has left the cluster (%v)", d.env.Err.Good.Sprint("✓"), d.plan.Name, state.Took.Round(10*time.Millisecond))
	if err := d.document(StateProxy, state); err != nil || d.opts.Abort || !d.opts.Discard {
		return err
	}
	return d.discard(ctx)
}

// discard deletes the data that demotions have kept.
func (d *command) discard(ctx context.Context) error {
	answer, err := d.ask(ctx, control.Discard)
	if err == nil && (answer == nil || !answer.Unchanged) { // agents up to 0f07a4c5 don't tell
		d.changed = true
		d.sayf("deleted the data of members that have left the cluster")
	}
	return err
}
