//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	commandsLoad = "commands"
	etcdctl      = "etcdctl" // the variant that the commands are compared with

	// runsSuffix makes the metric that counts the runs behind a median.
	runsSuffix = ", runs"

	// commandTimeout ends a command that hangs.
	commandTimeout = 5 * time.Minute
)

// commandLoads returns the load "commands", and a load such as "commands-base" for each situation alone.
func commandLoads() []*workload {
	usual := slices.DeleteFunc(allSituations(), func(s situation) bool { return s.extra })
	all := []*workload{commandLoad(commandsLoad, usual...)}
	for _, s := range allSituations() {
		one := commandLoad(s.load(), s)
		one.extra = true
		all = append(all, one)
	}
	return all
}

// commandLoad returns a load that times the commands in the given situations.
func commandLoad(name string, situations ...situation) *workload {
	load := &workload{
		name:    name,
		summary: "Milliseconds from the start of a command to its exit, unless the row counts something: etcdops / etcdctl. Slow commands get fewer rounds",
		run:     func(ctx context.Context, l *lab, r *result) error { return timeSituations(ctx, l, r, situations) },
		table:   func(r *result) string { return commandTable(r, situations) },
		rounds:  11, time: 5 * time.Second, keepLimits: true,
	}
	for _, s := range situations {
		for _, c := range s.commands() {
			if goal, ok := c.goals[s.damage]; ok && (c.goalsIn == nil || slices.Contains(c.goalsIn, s.name)) {
				goal.metric = s.metric(c.name)
				load.limits = append(load.limits, goal)
			}
		}
	}
	return load
}

// timeSituations measures one situation after another, so that their clusters don't compete for the CPU.
func timeSituations(ctx context.Context, l *lab, r *result, situations []situation) error {
	r.round = r.rounds - 1 // the figures are the medians of all rounds
	for _, s := range situations {
		began := time.Now()
		err := l.inLab(ctx, func(ctx context.Context, l *lab) error { return r.measureInNamespaces(ctx, l, r.time, s.load()) })
		if err != nil {
			return err
		}
		fmt.Fprintf(os.Stderr, "The situation %s took %v.\n", s.name, time.Since(began).Round(time.Second))
	}
	return nil
}

// measure runs in a network namespace, which routes the packets between the machines.
func (s situation) measure(ctx context.Context, l *lab, r *result) error {
	site, err := s.start(ctx, l)
	if err != nil {
		return err
	}
	for _, c := range s.commands() {
		if err := site.measure(ctx, r, c); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	return nil
}

// cell is a place for a figure in a situation's column.
type cell struct{ row, caller string }

// measure lets the variants take turns to run a command, and adds the median of each figure.
// No further round begins after r.time, so a slow command gets few.
func (s *site) measure(ctx context.Context, r *result, c timedCommand) error {
	s.figures = map[cell][]float64{}
	began := time.Now()
	for range r.rounds {
		for _, caller := range s.callers {
			if err := s.takeTurn(ctx, caller, c); err != nil {
				return fmt.Errorf("%s: %w", caller.name, err)
			}
		}
		if time.Since(began) > cmp.Or(c.span, 1)*r.time {
			break
		}
	}
	for cell, values := range s.figures {
		r.add(cell.caller, s.metric(cell.row), median(values))
		r.add(cell.caller, s.metric(cell.row)+runsSuffix, float64(len(values)))
	}
	return nil
}

// takeTurn runs a command once, and records its figures.
func (s *site) takeTurn(ctx context.Context, caller caller, c timedCommand) error {
	if c.steps != nil {
		return c.steps(s, ctx, caller)
	}
	call := c.ours
	if caller.isByHand() {
		call = c.theirs
	}
	if call.args == "" {
		return nil
	}
	if c.prepare != nil {
		if err := c.prepare(s, ctx); err != nil {
			return fmt.Errorf("prepare: %w", err)
		}
	}
	done, err := s.timeCall(ctx, caller, call)
	s.record(caller, c.name, milliseconds(done.took))
	return err
}

func (s *site) record(c caller, row string, figure float64) {
	s.figures[cell{row, c.name}] = append(s.figures[cell{row, c.name}], figure)
}

// timing is the result of a call.
type timing struct {
	took    time.Duration
	printed []byte
}

// timeCall runs a program once. It fails unless the exit code and the output are right for the situation.
func (s *site) timeCall(ctx context.Context, caller caller, c call) (t timing, err error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	began := time.Now()
	p, err := s.lab.start(ctx, "command", caller.command(c.args))
	if err != nil {
		return t, err
	}
	<-p.done
	t.took = time.Since(began)

	s.lab.kill(p) // the lab would take an expected exit code of 1 for a failure
	t.printed, err = os.ReadFile(p.log)
	if err := errors.Join(err, os.Remove(p.log)); err != nil {
		return t, err
	}
	code, pattern := c.expected(s.damage)
	pattern = strings.ReplaceAll(pattern, "MEMBERS", strconv.Itoa(s.members))
	if p.ProcessState.ExitCode() != code || !regexp.MustCompile(pattern).Match(t.printed) {
		// Only the end of this error is shown outside the namespace.
		return t, fmt.Errorf("%.1500s\n%q: %v; want exit status %d and output that matches %s", t.printed, c.args, p.ProcessState, code, pattern)
	}
	return t, nil
}

// commandTable returns a table with a column for each situation. With -against, each cell ends with the older time.
func commandTable(r *result, situations []situation) string {
	header := []string{"Command", "etcdctl's"}
	for _, s := range situations {
		header = append(header, s.name)
	}
	var rows [][]string
	for _, c := range allTimedCommands() {
		row := []string{c.name, c.byHand}
		if c.theirs.args != "" {
			row[1] = "`" + c.theirs.args + "`"
		}
		isMeasured := false
		for _, s := range situations {
			cell := commandCell(r, s.metric(c.name), c.showRuns)
			row = append(row, cell)
			isMeasured = isMeasured || cell != ""
		}
		if isMeasured {
			rows = append(rows, row)
		}
	}
	return table(header, rows)
}

func commandCell(r *result, metric string, showRuns bool) (cell string) {
	for _, part := range []struct{ variant, format string }{{ours, "%s"}, {etcdctl, " / %s"}, {before, " (before: %s)"}} {
		if len(r.values(part.variant, metric)) == 0 {
			continue
		}
		figure := fmt.Sprintf("%.0f", r.median(part.variant, metric))
		if showRuns {
			figure += fmt.Sprintf(" ×%.0f", r.median(part.variant, metric+runsSuffix))
		}
		cell += fmt.Sprintf(part.format, figure)
	}
	if strings.HasPrefix(cell, " ") { // etcdops has no figure
		return "–" + cell
	}
	return cell
}
