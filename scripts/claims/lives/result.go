//go:build linux

package lives

import (
	"fmt"
	"strings"
	"time"

	"etcdops/scripts/testkit/life"
)

// Result is what a seed has found.
type Result struct {
	Seed int
	Err  error // why the last step has failed

	minor      int         // of etcd's version
	steps      []string    // those that were begun
	duties     []life.Duty // those that were checked
	transcript string
	logs       string // their directory, if they were kept
	time       time.Duration
}

// Describe returns the seed's line, and the details of a failure. If verbose is set, the transcript follows.
func (r *Result) Describe(verbose bool) string {
	text := fmt.Sprintf("seed %d | etcd 3.%d | %d steps | %.0fs", r.Seed, r.minor, len(r.steps), r.time.Seconds())
	if r.Err != nil {
		text += fmt.Sprintf(" | FAILED\nsteps: %s\n%v", strings.Join(r.steps, ", "), r.Err)
	}
	if r.logs != "" {
		text += "\nlogs in " + r.logs
	}
	text = strings.ReplaceAll(text, "\n", "\n    ")
	if verbose {
		text += "\n" + r.transcript
	}
	return text
}

// Totals returns the summary of a run.
func Totals(results []*Result) string {
	var steps int
	var failed []int
	var duties []life.Duty
	for _, r := range results {
		steps += len(r.steps)
		duties = append(duties, r.duties...)
		if r.Err != nil {
			failed = append(failed, r.Seed)
		}
	}
	count := func(is func(life.Duty) bool) (n int) {
		for _, duty := range duties {
			if is(duty) {
				n++
			}
		}
		return n
	}
	return strings.Join([]string{
		fmt.Sprint("seeds: ", len(results)),
		fmt.Sprint("steps: ", steps),
		fmt.Sprint("duties to serve: ", count(func(d life.Duty) bool { return d.Serves })),
		fmt.Sprint("  with auth and --endpoints: ", count(func(d life.Duty) bool { return d.MayBeHidden })),
		fmt.Sprint("  after a restore or a wiped founder: ", count(func(d life.Duty) bool { return d.MayNeedAccept })),
		fmt.Sprint("  with bans: ", count(func(d life.Duty) bool { return len(d.Bans) > 0 })),
		fmt.Sprint("  with a rollback to report: ", count(func(d life.Duty) bool { return d.ReportsRollback })),
		fmt.Sprint("duties to refuse a wiped founder: ", count(func(d life.Duty) bool { return d.RefusesWiped })),
		fmt.Sprint("duties to avoid an old half: ", count(func(d life.Duty) bool { return len(d.Avoids) > 0 })),
		fmt.Sprint("failed seeds: ", len(failed), failed),
	}, "\n")
}
