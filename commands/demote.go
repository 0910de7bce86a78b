package commands

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/promote"
	"etcdops/promote/preflight"
)

func newProxyDemoteCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:     "demote",
		Category: categoryChange,
		Usage:    "make the member on this machine a proxy again",
		Description: `Removes the member from the cluster, and runs a proxy on the same client URLs. No client
request fails, with a few exceptions for HTTP clients: see docs/promote.md. The command shows
the plan and asks for confirmation. Ctrl-C stops only this command. The member's data is kept
until you delete it with --discard-data.

Examples:
  etcdops proxy demote
  etcdops proxy demote --continue
  etcdops proxy demote --abort`,
		Flags: append(changeFlags("keep the member; only possible until it has left the cluster"),
			&cli.BoolFlag{Name: "discard-data", Usage: "delete the member's data when it has left the cluster"}),
		Action: interruptible(func(ctx context.Context, c *cli.Context) error {
			opts := readChangeOptions(env, c)
			opts.Request, opts.Discard = promote.Request{Demote: true}, c.Bool("discard-data")
			err := runChange(ctx, env, opts, runProxyDemote)
			if errors.Is(err, errNoProxy) {
				return console.Fail(console.ExitNoProxy, err, "if it has exited, "+startAgain+"; for a member that wasn't made with proxy promote, run: etcdctl member remove ID; then start a proxy with the member's data directory and --discard-data")
			}
			return err
		}),
	}
}

// runProxyDemote starts a demotion. If one is already in progress, it continues it, undoes it or shows its progress.
func runProxyDemote(ctx context.Context, t *changeTerminal, state *control.State) (err error) {
	switch isResumed := t.opts.Continue || t.opts.Abort; {
	case state.Phase == promote.PhaseProxy && t.opts.Abort:
		return refusal("see the members with: etcdops proxy members", "no demotion is in progress: this machine is a proxy")
	case state.Phase == promote.PhaseProxy:
		t.sayf("this machine is a proxy")
		if err := t.document("proxy", state); err != nil || t.opts.DryRun || !t.opts.Discard {
			return err
		}
		if err := t.confirm(ctx, "Delete the data of members that have left the cluster?"); err != nil {
			return err
		}
		return t.discard(ctx)
	case state.Phase == promote.PhaseMember && !isResumed:
		state, err = t.start(ctx, t.showDemotionPlan)
	case state.Phase == promote.PhaseMember && !state.Running:
		return refusal("start one with: etcdops proxy demote", "no demotion is in progress")
	case state.Phase == promote.PhaseMember, state.Phase.IsDemotion():
		state, err = t.resume(ctx, state)
	default:
		return refusal("continue or undo that with: etcdops proxy promote", "%s is still being promoted", state.Plan.Name)
	}
	switch {
	case state == nil:
		return err
	case state.Phase.IsMember():
		t.sayf("%s stays a member", state.Plan.Name)
		return t.undone("member", state)
	case state.Phase != promote.PhaseProxy:
		return t.restarted()
	}
	t.sayf("%s this machine is a proxy again, and %s has left the cluster (%v)", t.env.Err.Good.Sprint("✓"), t.plan.Name, state.Took.Round(10*time.Millisecond))
	if err := t.document("proxy", state); err != nil || t.opts.Abort || !t.opts.Discard {
		return err
	}
	return t.discard(ctx)
}

func (t *changeTerminal) showDemotionPlan(preview *preflight.Preview) {
	plan, now := preview.Plan, preview.Members
	t.sayf("%s leaves cluster %s, which shrinks from %d to %d members.\n", plan.Name, plan.ClusterID, now, now-1)
	data := fmt.Sprintf("kept in %s/member.%s", plan.DataDir, preview.MemberID)
	if t.opts.Discard {
		data = "deleted"
	}
	rows := [][2]string{clientURLRow(preview), {"quorum", quorum(now - 1)}, {"data", data}}
	if len(preview.Closed) > 0 {
		rows = append(rows, [2]string{"closes", strings.Join(preview.Closed, ",") + ", because the proxy doesn't listen there"})
	}
	t.showRows(rows)
}

// discard deletes the data that demotions have kept.
func (t *changeTerminal) discard(ctx context.Context) error {
	_, err := t.ask(ctx, control.Discard)
	if err == nil {
		t.sayf("deleted the data of members that have left the cluster")
	}
	return err
}
