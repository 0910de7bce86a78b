//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"time"
)

const (
	commandsLoad = "commands"
	etcdctl      = "etcdctl" // the variant that the commands are compared with

	// commandTimeout ends a command that hangs.
	commandTimeout = 3 * time.Minute
)

// commandLoads returns the load "commands", and a load such as "commands-base" for each situation alone.
func commandLoads() []*workload {
	all := []*workload{commandLoad(commandsLoad, allSituations()...)}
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
		summary: "Milliseconds from the start of a command to its exit: etcdops / etcdctl. Slow commands get fewer rounds",
		run:     func(ctx context.Context, l *lab, r *result) error { return timeSituations(ctx, l, r, situations) },
		table:   func(r *result) string { return commandTable(r, situations) },
		rounds:  11, time: 5 * time.Second, keepLimits: true,
	}
	for _, s := range situations {
		for _, c := range s.commands() {
			if goal, ok := c.goals[s.damage]; ok {
				goal.metric = s.metric(c)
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

// measure runs in a network namespace, which is the machine of the commands and the proxy.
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

// measure lets the variants take turns to run a command, and adds the median time of each.
// No further round begins after r.time, so a slow command gets few.
func (s *site) measure(ctx context.Context, r *result, c timedCommand) error {
	times := map[string][]float64{}
	began := time.Now()
	for range r.rounds {
		for _, caller := range s.callers {
			call := c.ours
			if caller.name == etcdctl {
				call = c.theirs
			}
			if call.args == "" {
				continue
			}
			if c.prepare != nil {
				if err := c.prepare(s, ctx); err != nil {
					return fmt.Errorf("prepare: %w", err)
				}
			}
			took, err := s.timeCall(ctx, caller, call)
			if err != nil {
				return fmt.Errorf("%s: %w", caller.name, err)
			}
			times[caller.name] = append(times[caller.name], milliseconds(took))
		}
		if time.Since(began) > r.time {
			break
		}
	}
	for name, values := range times {
		r.add(name, s.metric(c), median(values))
	}
	return nil
}

// timeCall runs a program once. It fails unless the exit code and the output are right for the situation.
func (s *site) timeCall(ctx context.Context, caller caller, c call) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	began := time.Now()
	p, err := s.lab.start(ctx, "command", caller.program+" "+c.args)
	if err != nil {
		return 0, err
	}
	<-p.done
	took := time.Since(began)

	s.lab.kill(p) // the lab would take an expected exit code of 1 for a failure
	printed, err := os.ReadFile(p.log)
	if err := errors.Join(err, os.Remove(p.log)); err != nil {
		return 0, err
	}
	code, pattern := c.expected(s.damage)
	if p.ProcessState.ExitCode() != code || !regexp.MustCompile(pattern).Match(printed) {
		// Only the end of this error is shown outside the namespace.
		return 0, fmt.Errorf("%.1500s\n%q: %v; want exit status %d and output that matches %s", printed, c.args, p.ProcessState, code, pattern)
	}
	return took, nil
}

// commandTable returns a table with a column for each situation. With -against, each cell ends with the older time.
func commandTable(r *result, situations []situation) string {
	header := []string{"Command", "etcdctl's"}
	for _, s := range situations {
		header = append(header, s.name)
	}
	var rows [][]string
	for _, c := range allTimedCommands() {
		row := []string{c.name, ""}
		if c.theirs.args != "" {
			row[1] = "`" + c.theirs.args + "`"
		}
		isMeasured := false
		for _, s := range situations {
			cell := commandCell(r, s.metric(c))
			row = append(row, cell)
			isMeasured = isMeasured || cell != ""
		}
		if isMeasured {
			rows = append(rows, row)
		}
	}
	return table(header, rows)
}

func commandCell(r *result, metric string) (cell string) {
	for _, part := range []struct{ variant, format string }{{ours, "%.0f"}, {etcdctl, " / %.0f"}, {before, " (before: %.0f)"}} {
		if len(r.values(part.variant, metric)) > 0 {
			cell += fmt.Sprintf(part.format, r.median(part.variant, metric))
		}
	}
	return cell
}
