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

func (d *command) sayf(format string, args ...any) {
	d.endLine()
	d.env.Sayf(format, args...)
}

func (d *command) endLine() {
	if d.open {
		fmt.Fprint(d.env.Stderr, "\r\033[K")
		d.open = false
	}
}

// withCommands replaces the proposals in refusals with command lines in their hints.
func (d *command) withCommands(all []preflight.Refusal) []preflight.Refusal {
	for i, r := range all {
		if r.Proposal != nil {
			d.proposed = true
			all[i].Hint, all[i].Proposal = prose.F("%s: `%s`", r.Hint, d.opts.commandLine(r.Proposal)), nil
		}
	}
	return all
}

func (d *command) refuse(preview *preflight.Preview) error {
	all, others := d.withCommands(preview.Refusals), preview.Refusals[1:]
	if d.opts.Output == console.FormatJSON {
		if err := d.env.PrintJSON(Result{State: StateRefused, Plan: preview.Plan, Refusals: all}); err != nil {
			return err
		}
		others = nil
	}
	for _, r := range others {
		d.sayf("%s %s\n%s %s", d.env.Err.Bad.Sprint("refused:"), quote.OneLine(r.Message), d.env.Err.Strong.Sprint("hint:"), quote.OneLine(r.Hint))
	}
	if preview.Busy && d.opts.Wait == 0 {
		d.sayf("note: with --wait 5m, this command waits while a member joins, leaves or starts")
	}
	err := refusal(all[0].Hint, "refused, nothing was changed: %s", all[0].Message)
	if d.proposed {
		return console.WithReason(console.ReasonMissingValues, err)
	}
	return err
}

func (d *command) confirm(ctx context.Context, question string) error {
	if d.opts.Yes || d.opts.Continue || d.opts.Abort {
		return nil
	}
	return d.env.Confirm(ctx, question)
}

// showState shows the state of a promotion or demotion that this command didn't start.
func (d *command) showState(state *control.State) {
	what, how := d.Noun, "was interrupted"
	switch {
	case d.opts.Request.Demote:
		state.Done, state.Left = nil, nil // these are the steps of the promotion
	case state.Phase.IsUndo():
		what = "undo of the promotion"
	}
	if state.Running {
		how = "is running"
	}
	d.sayf("The %s of %s %s.", what, state.Plan.Name, how)
	d.showSteps("done", state.Done)
	d.showSteps("left", state.Left)
}

// showSteps describes each step on a terminal. A pipe gets the steps' names, as in JSON.
func (d *command) showSteps(heading string, steps []string) {
	if d.env.StderrWidth > 0 {
		for _, step := range steps {
			d.sayf("  %s  %s", heading, promote.DescribeStep(step))
		}
	} else if len(steps) > 0 {
		d.sayf("  %s  %s", heading, strings.Join(steps, ", "))
	}
}

func (d *command) show(state *control.State) error {
	if len(state.Variables.Set) > 0 && !d.printed && !d.opts.Abort && !d.opts.Request.Demote && !state.Phase.IsUndo() {
		d.printed = true
		d.showLines(state.Lines[:cmp.Or(state.AddedAt, len(state.Lines))])
		if err := d.showVariables(state.Variables); err != nil {
			return err
		}
	}
	d.showLines(state.Lines)
	if state.Progress == nil || !state.Progress.Unknown && state.Progress.Behind == 0 {
		return nil
	}
	text := describeProgress(state.Progress)
	switch {
	case d.env.StderrWidth > 0:
		d.endLine()
		fmt.Fprint(d.env.Stderr, text)
		d.open = true
	case time.Since(d.last) >= progressPause:
		d.last = time.Now()
		d.sayf("%s", text)
	}
	return nil
}

// showLines shows those of the agent's lines that are new.
func (d *command) showLines(lines []string) {
	for _, line := range lines[min(d.lines, len(lines)):] {
		d.sayf("%s", line)
	}
	d.lines = len(lines)
}

// showVariables prints all variables for whoever will use them. A person who only follows the steps sees those that
// "etcdctl member add" prints.
func (d *command) showVariables(variables promote.Variables) error {
	d.endLine()
	onTerminal := d.env.StdoutWidth > 0
	wantsAll := d.opts.Output != console.FormatJSON && (!onTerminal || d.opts.Request.AddOnly || d.opts.HasEnvFormat)
	if wantsAll && onTerminal {
		d.sayf("%s uses these variables:", variableMap(variables)["ETCD_NAME"])
	} else if d.env.StderrWidth > 0 {
		for _, line := range variables.OfMemberAdd() {
			fmt.Fprintln(d.env.Stderr, console.Textf("  %s", line)) // not wrapped, because people copy it
		}
	}
	if !wantsAll {
		return nil
	}
	return d.printVariables(variables)
}

func (d *command) printVariables(variables promote.Variables) error {
	return variables.Format(d.env.Stdout, d.opts.EnvFormat)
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
