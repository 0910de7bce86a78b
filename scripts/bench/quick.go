//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"time"
)

const (
	quickLoads = "range-10,put-10,range-100,json-put,lone-write,write-150"
	// quickTime leaves a part of five minutes for "go run" and for the last round.
	quickTime = 280 * time.Second
	// turnTime is the usual length of one measurement. It is short, so that both versions find the machine equally fast.
	turnTime = 100 * time.Millisecond
	// minRounds are measured even if the builds have used up the time.
	minRounds = 5
	// quickLimit is how much more CPU time per request the current version may use, in percent.
	quickLimit = 3
)

// runQuickly compares the named loads with another version. The length includes the builds.
func runQuickly(ctx context.Context, names, against string, length time.Duration) error {
	end := time.Now().Add(length)
	chosen, err := choose(names)
	if err != nil {
		return err
	}
	for _, load := range chosen {
		if load.quick == nil {
			return fmt.Errorf("-quick can't run %s; its loads are %s, put-large, list, json-range, watch and those with TLS or 1,000 connections", load.name, quickLoads)
		}
	}
	return withBench(ctx, against, func(b *bench) error { return b.compareQuickly(ctx, chosen, end) })
}

// compareQuickly prints how the CPU time and the rate or latency differ from those of the older etcdops. The loads share
// the time until end. It fails if a load misses the limit by more than the noise.
func (b *bench) compareQuickly(ctx context.Context, chosen []*workload, end time.Time) error {
	if _, err := b.program(ctx, ours); err != nil {
		return err
	}
	var costs, rates, latencies [][]string
	var slower []string
	for n, load := range chosen {
		share, r := max(0, time.Until(end))/time.Duration(len(chosen)-n), &result{workload: load}
		fmt.Fprintf(os.Stderr, "Measuring %s for %v, and at least %d rounds.\n", load.name, share.Round(time.Second), minRounds)
		if err := b.inLab(ctx, func(ctx context.Context, l *lab) error { return l.compareFor(ctx, r, share) }); err != nil {
			return fmt.Errorf("%s: %w", load.name, err)
		}
		verdict := r.change(proxyCPU).verdict(quickLimit)
		if verdict == missed {
			slower = append(slower, load.name)
		}
		row := func(metric string, more ...string) []string {
			medians := number(r.median(before, metric)) + " → " + number(r.median(ours, metric))
			return append([]string{load.name, fmt.Sprint(r.round), medians, r.change(metric).String()}, more...)
		}
		costs = append(costs, row(proxyCPU, verdict))
		if load.quick.moderate != nil { // its rate is fixed
			latencies = append(latencies, row(latencyMedian))
		} else {
			rates = append(rates, row(throughput, fmt.Sprintf("%.0f", r.median(ours, otherCPU))))
		}
	}
	fmt.Println(b.machine(ctx))
	if rates != nil {
		fmt.Println(table([]string{"load", "rounds", throughput, "change", otherCPU}, rates))
	}
	if latencies != nil {
		fmt.Println(table([]string{"load", "rounds", latencyMedian, "change"}, latencies))
	}
	fmt.Println(table([]string{"load", "rounds", proxyCPU, "change", fmt.Sprintf("CPU ≤ +%d %%", quickLimit)}, costs))
	fmt.Printf("± is the 95 %% confidence interval. %q: it includes the limit.\n", unknown)
	if slower != nil {
		return fmt.Errorf("limits not met in %s", strings.Join(slower, ", "))
	}
	return nil
}

// compareFor starts a cluster, and measures rounds for the given time.
func (l *lab) compareFor(ctx context.Context, r *result, length time.Duration) error {
	began := time.Now()
	members, proxyFlags, err := l.startQuickCluster(ctx, r.quick)
	if err != nil {
		return err
	}
	members[0].json, members[0].tls = r.quick.json, nil // the proxies' clients speak http
	for names := []string{before, ours}; r.round < minRounds || time.Since(began) < length; r.round++ {
		if err := l.compareOnce(ctx, r, members, names, proxyFlags); err != nil {
			return err
		}
		slices.Reverse(names)
	}
	return nil
}

// startQuickCluster returns the members for a load, and the flags that proxies need to use the first one.
func (l *lab) startQuickCluster(ctx context.Context, load *rate) (members []*variant, proxyFlags string, err error) {
	switch {
	case load.moderate != nil:
		if members, err = l.startSyncingMembers(ctx, "etcdops etcd"); err == nil {
			proxyFlags = " --prefer " + members[0].etcd.name
		}
	case load.tls:
		members, err = l.startMembers(ctx, 1, "etcdops etcd", memberTLS)
		proxyFlags = trustMember
	default:
		members, err = l.startMembers(ctx, 1, "etcdops etcd", "")
	}
	return members, proxyFlags, err
}

// compareOnce adds the figures of one round. It starts new proxies, so that differences between processes
// of the same program count as noise.
func (l *lab) compareOnce(ctx context.Context, r *result, members []*variant, names []string, flags string) error {
	var proxies []*variant
	defer func() {
		for _, v := range proxies {
			l.kill(v.proxy)
		}
	}()
	for _, name := range names {
		v, err := l.startProxy(ctx, members[0], name, commands[name]+flags)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		proxies = append(proxies, v)
	}
	if r.quick.watches {
		return watchTogether(ctx, r, members[0], proxies)
	}
	if r.quick.moderate != nil {
		return r.quick.moderate.compare(ctx, r, members, proxies)
	}
	turns := &result{workload: &workload{time: cmp.Or(r.time, turnTime)}}
	for turns.round = range 4 {
		for _, v := range proxies {
			err := r.quick.measure(ctx, turns, v)
			for errors.Is(err, errNoAnswers) { // the machine is busy; requests that hang cause another error
				turns.time *= 2
				err = r.quick.measure(ctx, turns, v)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", v.name, err)
			}
		}
		slices.Reverse(proxies) // A B B A cancels a steady change in the machine's speed
	}
	for _, name := range names {
		for _, metric := range []string{proxyCPU, throughput, otherCPU} {
			r.add(name, metric, turns.median(name, metric))
		}
	}
	return nil
}

// change is the difference from the older etcdops, with half the width of its 95 % confidence interval.
// Both are in percent.
type change struct{ mean, noise float64 }

// change returns the geometric mean of the rounds' ratios. It needs at least minRounds.
func (r *result) change(metric string) change {
	var sum, squares float64
	old := r.values(before, metric)
	for round, value := range r.values(ours, metric) {
		log := math.Log(value / old[round])
		sum, squares = sum+log, squares+log*log
	}
	n := float64(len(old))
	standardError := math.Sqrt(max(0, squares-sum*sum/n) / (n - 1) / n)
	student := 1.96 + 2.4/(n-2) // approximates the 97.5 % quantile of Student's t-distribution
	ratio := math.Exp(sum / n)
	return change{mean: 100 * (ratio - 1), noise: 100 * ratio * student * standardError}
}

// verdict returns kept or missed if the whole interval is on one side of the limit.
func (c change) verdict(limit float64) string {
	switch {
	case c.mean+c.noise <= limit:
		return kept
	case c.mean-c.noise > limit:
		return missed
	}
	return unknown
}

func (c change) String() string { return fmt.Sprintf("%+.1f ± %.1f %%", c.mean, c.noise) }
