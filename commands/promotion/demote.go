package promotion

import (
	"context"
	"errors"
	"time"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup"
	"etcdops/commands/lookup/local"
	"etcdops/promote"
)

// Demote starts a demotion. If a demotion is already in progress, Demote continues, undoes or follows it.
func Demote(ctx context.Context, finder lookup.Finder, opts *Options) error {
	opts.Request = promote.Request{Demote: true}
	err := run(ctx, finder, opts, (*command).demote)
	if errors.Is(err, local.ErrNoProxy) {
		return console.Fail(console.ExitNoProxy, err, "if it has exited, "+local.StartAgain+
			"; for a member that wasn't made with proxy promote, run: `etcdops etcdctl member remove ID`; then start a proxy with the member's data directory and --discard-data")
	}
	return err
}

func (cmd *command) demote(ctx context.Context, state *control.State) (err error) {
	switch isResumed := cmd.opts.Continue || cmd.opts.Abort; {
	case state.Phase == promote.PhaseProxy && cmd.opts.Abort:
		return refusal("see the members with: `etcdops proxy members`", "no demotion is in progress: this machine is a proxy")
	case state.Phase == promote.PhaseProxy:
		cmd.sayf("this machine is a proxy")
		if cmd.opts.Discard && !cmd.opts.DryRun {
			if err = cmd.confirm(ctx, "Delete the data of members that have left the cluster?"); err == nil {
				err = cmd.discard(ctx)
			}
		}
		return errors.Join(cmd.document(StateProxy, state), err)
	case state.Phase == promote.PhaseMember && !isResumed:
		state, err = cmd.start(ctx, cmd.showDemotionPlan)
	case state.Phase == promote.PhaseMember && !state.Running:
		return refusal("start one with: `etcdops proxy demote`", "no demotion is in progress")
	case state.Phase == promote.PhaseMember, state.Phase.IsDemotion():
		state, err = cmd.resume(ctx, state)
	case state.Running && cmd.waitsFor(state.Plan.Name+" is still being promoted"):
		return errBusy
	default:
		return refusal("if the promotion is still running, add --wait 5m; otherwise, continue or undo it with: `etcdops proxy promote`", "%s is still being promoted", state.Plan.Name)
	}

	switch {
	case state == nil:
		return err
	case state.Phase.IsMember():
		cmd.sayf("%s stays a member", state.Plan.Name)
		return cmd.undone(StateMember, state)
	case state.Phase != promote.PhaseProxy:
		return cmd.restarted()
	}

	cmd.sayf("%s this machine is a proxy again, and %s has left the cluster (%v)", cmd.env.Err.Good.Sprint("✓"), cmd.plan.Name, state.Took.Round(10*time.Millisecond))
	if err := cmd.document(StateProxy, state); err != nil || cmd.opts.Abort || !cmd.opts.Discard {
		return err
	}
	return cmd.discard(ctx)
}

// discard deletes the data that demotions have kept.
func (cmd *command) discard(ctx context.Context) error {
	answer, err := cmd.ask(ctx, control.Discard)
	if err == nil && !answer.Unchanged {
		cmd.changed = true
		cmd.sayf("deleted the data of members that have left the cluster")
	}
	return err
}
