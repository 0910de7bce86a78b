//go:build linux

package main

import (
	"context"

	"etcdops/scripts/claims/lab"
	"etcdops/scripts/claims/lives"
)

// lifeOutcome is the outcome of a seed with -lives.
type lifeOutcome struct{ *lives.Result }

func (o lifeOutcome) seed() int { return o.Seed }

func (o lifeOutcome) failed() bool { return o.Err != nil }

func (o lifeOutcome) describe(verbose bool) string { return o.Describe(verbose) }

func runLives(ctx context.Context, opts options, etcds lab.Etcds, dir string) error {
	config := lives.Config{Etcdops: opts.etcdops, Etcds: etcds, Dir: dir, KeepLogs: opts.verbose}
	return runSeeds(opts, lifeTotals, func(seed int) lifeOutcome { return lifeOutcome{lives.Play(ctx, config, seed)} })
}

func lifeTotals(outcomes []lifeOutcome) string {
	var results []*lives.Result
	for _, o := range outcomes {
		results = append(results, o.Result)
	}
	return lives.Totals(results)
}
