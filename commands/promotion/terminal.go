package promotion

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover/prose"
	"etcdops/discover/quote"
	"etcdops/promote"
	"etcdops/promote/cluster"
	"etcdops/promote/preflight"
)

const progressPause = 5 * time.Second // between two progress lines if there is no terminal

func (cmd *command) sayf(format string, args ...any) {
	cmd.endLine()
	cmd.env.Sayf(format, args...)
}

func (cmd *command) endLine() {
	if cmd.endAwait != nil {
		cmd.endAwait()
		cmd.endAwait = nil
	}
	if cmd.open {
		fmt.Fprint(cmd.env.Stderr, "\r\033[K")
		cmd.open = false
	}
}

// withCommands replaces the proposals in refusals with command lines in their hints.
func (cmd *command) withCommands(all []preflight.Refusal) []preflight.Refusal {
	for i, r := range all {
		if r.Proposal != nil {
			cmd.proposed = true
			all[i].Hint, all[i].Proposal = prose.F("%s: `%s`", r.Hint, cmd.opts.commandLine(r.Proposal)), nil
		}
	}
	return all
}

func (cmd *command) refuse(preview *preflight.Preview) error {
	all, others := cmd.withCommands(preview.Refusals), preview.Refusals[1:]
	if cmd.opts.Output == console.FormatJSON {
		if err := cmd.env.PrintJSON(Result{State: StateRefused, Plan: preview.Plan, Refusals: all}); err != nil {
			return err
		}
		others = nil
	}
	for _, r := range others {
		cmd.sayf("%s %s\n%s %s", cmd.env.Err.Bad.Sprint("refused:"), quote.OneLine(r.Message), cmd.env.Err.Strong.Sprint("hint:"), quote.OneLine(r.Hint))
	}
	if preview.Busy && cmd.opts.Wait == 0 {
		cmd.sayf("note: with --wait 5m, this command waits while a member joins, leaves or starts")
	}
	err := refusal(all[0].Hint, "refused, nothing was changed: %s", all[0].Message)
	if cmd.proposed {
		return console.WithReason(console.ReasonMissingValues, err)
	}
	return err
}

func (cmd *command) confirm(ctx context.Context, question string) error {
	if cmd.opts.Yes || cmd.opts.Continue || cmd.opts.Abort {
		return nil
	}
	err := cmd.env.Confirm(ctx, question)
	cmd.confirmed = time.Now()
	return err
}

// showState shows the state of a promotion or demotion that this command didn't start.
func (cmd *command) showState(state *control.State) {
	what, how := cmd.Noun, "was interrupted"
	switch {
	case cmd.opts.Request.Demote:
		state.Done, state.Left = nil, nil // these are the steps of the promotion
	case state.Phase.IsUndo():
		what = "undo of the promotion"
	}
	if state.Running {
		how = "is running"
	}
	cmd.sayf("The %s of %s %s.", what, state.Plan.Name, how)
	cmd.showSteps("done", state.Done)
	cmd.showSteps("left", state.Left)
}

// showSteps describes each step on a terminal. A pipe gets the steps' names, as in JSON.
func (cmd *command) showSteps(heading string, steps []string) {
	if cmd.env.StderrWidth > 0 {
		for _, step := range steps {
			cmd.sayf("  %s  %s", heading, promote.DescribeStep(step))
		}
	} else if len(steps) > 0 {
		cmd.sayf("  %s  %s", heading, strings.Join(steps, ", "))
	}
}

func (cmd *command) show(state *control.State) error {
	hasNewVariables := len(state.Variables.Set) > 0 && !cmd.printed
	if hasNewVariables && !cmd.opts.Abort && !cmd.opts.Request.Demote && !state.Phase.IsUndo() {
		cmd.printed = true
		cmd.showLines(state.Lines[:cmp.Or(state.AddedAt, len(state.Lines))])
		if err := cmd.showVariables(state.Variables); err != nil {
			return err
		}
	}
	cmd.showLines(state.Lines)
	if state.Progress == nil || (!state.Progress.Unknown && state.Progress.Behind == 0) {
		cmd.awaitStep(state)
		return nil
	}
	text := describeProgress(state.Progress)
	switch {
	case cmd.env.StderrWidth > 0:
		cmd.endLine()
		fmt.Fprint(cmd.env.Stderr, text)
		cmd.open = true
	case time.Since(cmd.last) >= progressPause:
		cmd.last = time.Now()
		cmd.sayf("%s", text)
	}
	return nil
}

// awaitStep names the agent's current step on a terminal, if that takes long.
func (cmd *command) awaitStep(state *control.State) {
	step := "waiting for etcd and the other members"
	if len(state.Left) > 0 && !state.Phase.IsUndo() && !state.Phase.IsDemotion() {
		step = "current step: " + promote.DescribeStep(state.Left[0])
	}
	if cmd.endAwait == nil || step != cmd.step {
		cmd.endLine()
		cmd.step, cmd.endAwait = step, cmd.env.Await(step)
	}
}

// showLines shows those of the agent's lines that are new.
func (cmd *command) showLines(lines []string) {
	for _, line := range lines[min(cmd.lines, len(lines)):] {
		cmd.sayf("%s", line)
	}
	cmd.lines = len(lines)
}

// showVariables prints all variables for whoever will use them. A person who only follows the steps sees those that
// "etcdctl member add" prints.
func (cmd *command) showVariables(variables promote.Variables) error {
	cmd.endLine()
	onTerminal := cmd.env.StdoutWidth > 0
	wantsAll := cmd.opts.Output != console.FormatJSON && (!onTerminal || cmd.opts.Request.AddOnly || cmd.opts.HasEnvFormat)
	if wantsAll && onTerminal {
		cmd.sayf("%s uses these variables:", variableMap(variables)["ETCD_NAME"])
	} else if cmd.env.StderrWidth > 0 {
		for _, line := range variables.OfMemberAdd() {
			fmt.Fprintln(cmd.env.Stderr, console.Textf("  %s", line)) // not wrapped, because people copy it
		}
	}
	if !wantsAll {
		return nil
	}
	return cmd.printVariables(variables)
}

func (cmd *command) printVariables(variables promote.Variables) error {
	return variables.Format(cmd.env.Stdout, cmd.opts.EnvFormat)
}

func describeProgress(p *cluster.Progress) string {
	pace := ""
	switch {
	case p.Rate >= 0 && p.Unknown:
		pace = fmt.Sprintf(", %s/s", humanize.Bytes(uint64(p.Rate)))
	case p.Rate >= 0:
		pace = fmt.Sprintf(", %s/s", humanize.Comma(int64(p.Rate)))
	}
	if p.Left > 0 {
		pace += fmt.Sprintf(", about %v left", p.Left.Round(time.Second))
	}
	switch {
	case !p.Unknown:
		return fmt.Sprintf("catching up: %s entries behind%s", humanize.Comma(int64(p.Behind)), pace)
	case p.SnapshotBytes == 0:
		return "catching up: waiting for etcd to answer"
	}
	return fmt.Sprintf("catching up: %s of %s received%s", humanize.Bytes(uint64(p.SnapshotBytes)), humanize.Bytes(uint64(p.SnapshotTotal)), pace)
}
