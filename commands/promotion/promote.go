package promotion

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/dustin/go-humanize/english"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup"
	"etcdops/discover/prose"
	"etcdops/promote"
)

// Promote starts a promotion. If a promotion is already in progress, Promote continues, undoes or follows it.
func Promote(ctx context.Context, finder lookup.Finder, opts *Options) error {
	opts.Request.EtcdFlags = withAbsolutePaths(opts.Request.EtcdFlags)
	if err := opts.check(); err != nil {
		return err
	}
	return run(ctx, finder, opts, (*command).promote)
}

func (cmd *command) promote(ctx context.Context, state *control.State) (err error) {
	if state.Staged != nil && !state.Running && (cmd.opts.Continue || cmd.opts.Abort) {
		return cmd.resumeStaged(ctx, state.Staged)
	}
	if state.Running && (state.Phase == promote.PhaseProxy || state.Phase.IsDemotion()) && cmd.waitsFor(promote.ErrRunning.Error()) {
		return errBusy
	}

	if err := cmd.opts.checkPromotion(state); err != nil {
		return err
	}

	switch {
	case state.Phase == promote.PhaseProxy && len(cmd.opts.Request.Lacks()) > 0:
		return cmd.missingValues(ctx)
	case state.Phase == promote.PhaseProxy:
		state, err = cmd.start(ctx, cmd.showPromotionPlan)
	case state.Phase.IsMember() && state.Running:
		state, err = cmd.follow(ctx)
	case state.Phase == promote.PhaseMember:
		if (cmd.opts.HasEnvFormat || cmd.opts.DryRun) && cmd.opts.Output != console.FormatJSON {
			err = cmd.printVariables(state.Variables) // first, so that the result stays on the screen
		}
		cmd.sayf("%s is a member of cluster %s (member ID %s)", state.Plan.Name, state.Plan.ClusterID, state.MemberID)
		if flag := otherFlag(&cmd.opts.Request, &state.Plan.Request); flag != "" {
			cmd.sayf("note: the different %s has no effect; to change a member's settings, add --update", flag)
		}
		return cmp.Or(err, cmd.document(StateMember, state))
	default:
		cmd.opts.Abort = cmd.opts.Abort || state.Phase.IsUndo()
		state, err = cmd.resume(ctx, state)
	}

	if state == nil {
		return err
	}
	return cmd.finishPromotion(state)
}

// missingValues returns the error for a request without a name or a peer URL. It names all that is missing, and has
// the agent's proposal. An agent has no proposal if it knows no cluster.
func (cmd *command) missingValues(ctx context.Context) error {
	if err := cmd.logIn(ctx); err != nil {
		return err
	}
	defer cmd.env.Await("asking the members")()
	r := cmd.opts.Request
	problem := "the new member needs " + english.WordSeries(r.Lacks(), "and")
	hint := prose.Text("for example: `etcdops proxy promote m4 --peer-urls http://10.0.0.4:2380 --advertise-client-urls http://10.0.0.4:2379`")
	answer, err := cmd.client.Change(ctx, control.Propose, control.ChangeRequest{Request: r, Options: promote.Options{User: cmd.login}, DryRun: cmd.opts.DryRun})
	if err == nil && answer.Preview != nil {
		all := cmd.withCommands(answer.Preview.Refusals)
		problem, hint = all[0].Message, all[0].Hint
		for _, other := range all[1:] { // what no proposal can solve, such as a missing etcd
			problem, hint = problem+"; also, "+other.Message, other.Hint+"; "+hint
		}
	}
	return console.WithReason(console.ReasonMissingValues, console.UsageError(hint, "%s", problem))
}

func (cmd *command) finishPromotion(state *control.State) error {
	done := cmd.env.Err.Good.Sprint("✓")
	switch {
	case state.Phase.IsMember():
		clients := "no request failed"
		if !state.Plan.Binary.SharesPorts() {
			clients = fmt.Sprint("local clients had no endpoint for ", state.Downtime.Round(10*time.Millisecond))
		} else if state.Failed > 0 {
			clients = english.Plural(state.Failed, "request", "") + " failed"
		}
		cmd.sayf("%s %s is a member (%v, %s)", done, state.Plan.Name, state.Took.Round(10*time.Millisecond), clients)
		for _, note := range cmd.memberNotes(state) {
			cmd.sayf("warning: %s", note)
		}
		return cmd.document(StateMember, state)
	case state.Phase != promote.PhaseProxy:
		return cmd.restarted()
	case cmd.opts.Request.AddOnly:
		cmd.sayf("%s %s was added as a learner (%s). Now:", done, cmd.opts.Request.Name, state.MemberID)
		cmd.showManualSteps(state.MemberID, state.Variables)
		state.Plan = cmd.plan // the agent keeps no plan for --stage env
		return cmd.document(StateAdded, state)
	}
	cmd.sayf("%s promotion undone: this machine is still a proxy", done)
	return cmd.undone(StateUndone, state)
}
