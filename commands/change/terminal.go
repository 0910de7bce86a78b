package change

import (
	"bufio"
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

func (d *dialogue) sayf(format string, args ...any) {
	d.endLine()
	d.env.Sayf(format, args...)
}

func (d *dialogue) endLine() {
	if d.open {
		fmt.Fprint(d.env.Stderr, "\r\033[K")
		d.open = false
	}
}

func (d *dialogue) refuse(preview *preflight.Preview) error {
	all, others := preview.Refusals, preview.Refusals[1:]
	for i, r := range all {
		if r.Proposal != nil {
			d.proposed = true
			all[i].Hint, all[i].Proposal = prose.F("%s: `%s`", r.Hint, d.opts.commandLine(r.Proposal)), nil
		}
	}
	if d.opts.Output == console.FormatJSON {
		if err := d.env.PrintJSON(Result{State: StateRefused, Plan: preview.Plan, Refusals: all}); err != nil {
			return err
		}
		others = nil
	}
	for _, r := range others {
		d.sayf("%s %s\n%s %s", d.env.Err.Bad.Sprint("refused:"), quote.OneLine(r.Problem), d.env.Err.Strong.Sprint("hint:"), quote.OneLine(r.Hint))
	}
	err := refusal(all[0].Hint, "refused, nothing was changed: %s", all[0].Problem)
	if d.proposed {
		return console.WithReason(console.ReasonMissingValues, err)
	}
	return err
}

func notConfirmed(hint prose.Text) error {
	return console.WithReason(console.ReasonNotConfirmed, refusal(hint, "not confirmed, nothing was changed"))
}

func (d *dialogue) confirm(ctx context.Context, question string) error {
	if d.opts.Yes || d.opts.Continue || d.opts.Abort {
		return nil
	}
	if !d.env.StdinTTY {
		return notConfirmed("add --yes, or run this command in a terminal")
	}
	d.env.ReleaseNotes()
	fmt.Fprintf(d.env.Stderr, "%s [y/N] ", question)
	typed := make(chan string, 1)
	go func() {
		// Reading from a terminal can't be interrupted, but after a signal the process exits anyway.
		line, _ := bufio.NewReader(d.env.Stdin).ReadString('\n')
		typed <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case line := <-typed:
		if line == "y" || line == "yes" {
			return nil
		}
		return notConfirmed("run this command again and answer y, or add --yes")
	case <-ctx.Done():
		fmt.Fprintln(d.env.Stderr)
		return fmt.Errorf("nothing was changed: %w", context.Cause(ctx))
	}
}

// showState shows the state of a promotion or demotion that this command didn't start.
func (d *dialogue) showState(state *control.State) {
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
func (d *dialogue) showSteps(heading string, steps []string) {
	if d.env.StderrWidth > 0 {
		for _, step := range steps {
			d.sayf("  %s  %s", heading, promote.DescribeStep(step))
		}
	} else if len(steps) > 0 {
		d.sayf("  %s  %s", heading, strings.Join(steps, ", "))
	}
}

func (d *dialogue) show(state *control.State) error {
	for _, line := range state.Lines[min(d.lines, len(state.Lines)):] {
		d.sayf("%s", line)
	}
	d.lines = len(state.Lines)
	isWanted := d.env.StdoutWidth == 0 || d.opts.Request.AddOnly // on a terminal, they would only push the plan off the screen
	if len(state.Variables.Set) > 0 && isWanted && !d.printed && !d.opts.Abort && !d.opts.Request.Demote && !state.Phase.IsUndo() && d.opts.Output != console.FormatJSON {
		d.printed = true
		if d.env.StdoutWidth > 0 {
			d.sayf("%s uses these variables:", d.opts.Request.Name)
		}
		if err := state.Variables.Format(d.env.Stdout, d.opts.EnvFormat); err != nil {
			return err
		}
	}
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
