//go:build linux

// Claims tests what "etcdops proxy members" says by doing it. Run it as root, in the root of the
// repository. It requires ip and nft.
//
//	go run ./scripts/claims [-seeds N] [-parallel N] [-etcdops PATH] [-etcd PATH,...]
//	go run ./scripts/claims -first 17 -seeds 1 -v    # repeat one seed; use the same -etcd
//
// Each seed starts a cluster with TLS, with each member in its own network namespace, and causes one
// to three faults. Then it
//
//   - asks whether writes work, and compares the answer with real writes before and after it,
//   - asks whether a member may stop, stops it whatever the answer was, and writes again,
//   - starts that member again, to see whether it can come back.
//
// A seed always has the same plan, but etcd's elections are random, so its outcome can vary.
//
// The run fails if an outage was approved, a verdict about writes was wrong, a member was allowed to
// stop although a visible expired certificate keeps it from coming back, or a seed couldn't be completed.
//
// With -follow, the seeds have other plans, with two or three faults, and test the advice. -etcd must
// then have 3.5 and 3.6, each with its etcdctl in the same directory. The program takes the first step of
// the advice and asks again, until --check passes, no advice is left, and each member accepts a write.
// It pastes the commands, and does the other steps by their code, for the named members only. A seed
// fails if a step is refused or can't be taken, if a state comes back, if there is no advice although the
// cluster isn't healthy, or if an acknowledged write is lost without a warning.
//
// With -lives, the seeds test how proxies follow the member list. Each is a random life of a cluster without
// TLS: members join, leave, lose power, and are recovered or restored, while four proxies start and stop.
// A seed fails if a proxy doesn't do its duty within a minute after a step. Package life has the plans
// and the duties, and package lives plays them.
//
// To read the program, begin with trial.go, or with follow.go. To add a fault, add an entry to faults.go
// or follow_plan.go. That changes the plans of all seeds.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"etcdops/scripts/claims/lab"
)

// builtIn stands for "etcdops etcd" in the list of -etcd.
const builtIn = "built-in"

// errFailed means that the run has failed, and that the reason has been printed.
var errFailed = errors.New("failed")

// options are the values of the flags.
type options struct {
	first, seeds, parallel int
	etcdops, etcds         string
	follow, lives, verbose bool
}

// The main goroutine stays on the first thread. So that thread never enters a machine's namespace,
// and never ends before the program does, which would trigger Pdeathsig.
func init() { runtime.LockOSThread() }

func main() {
	var opts options
	flag.IntVar(&opts.seeds, "seeds", 32, "run `N` seeds")
	flag.IntVar(&opts.first, "first", 1, "begin with seed `N`")
	flag.IntVar(&opts.parallel, "parallel", min(3*runtime.NumCPU(), 16), "run `N` seeds at once")
	flag.StringVar(&opts.etcdops, "etcdops", "", "test the binary at `PATH` (default: build this checkout)")
	flag.StringVar(&opts.etcds, "etcd", builtIn, "use the etcd binaries `PATH,...` in turn; "+builtIn+` is "etcdops etcd"`)
	flag.BoolVar(&opts.follow, "follow", false, "follow the advice until the cluster is healthy")
	flag.BoolVar(&opts.lives, "lives", false, "test that proxies follow the members through random lives of a cluster")
	flag.BoolVar(&opts.verbose, "v", false, "print the steps and the whole answers, and keep the logs of failed seeds")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, opts)
	stop()
	if err == nil {
		return
	}
	if !errors.Is(err, errFailed) {
		fmt.Fprintln(os.Stderr, "claims:", err)
	}
	os.Exit(1)
}

func run(ctx context.Context, opts options) error {
	switch {
	case flag.NArg() > 0:
		return fmt.Errorf("unexpected argument %q", flag.Arg(0))
	case opts.follow && opts.lives:
		return errors.New("use either -follow or -lives")
	case opts.seeds < 1 || opts.parallel < 1 || opts.first < 0:
		return errors.New("-seeds and -parallel must be greater than zero, and -first must not be negative")
	}
	dir := os.Getenv(dirVariable)
	if dir == "" {
		return runInNamespaces(ctx, opts)
	}
	if err := prepareNamespaces(dir); err != nil {
		return err
	}
	if !opts.follow && !opts.lives {
		return runSeeds(opts, totals, func(seed int) *result { return runSeed(ctx, opts, seed, dir) })
	}
	etcds, err := lab.FindEtcds(ctx, opts.etcdCommands())
	if err != nil {
		return err
	}
	if opts.lives {
		return runLives(ctx, opts, etcds, dir)
	}
	return runSeeds(opts, wayTotals, func(seed int) *way { return followSeed(ctx, opts, etcds, seed, dir) })
}

// outcome is what a seed has found.
type outcome interface {
	seed() int
	failed() bool
	describe(verbose bool) string
}

// runSeeds prints the outcome of each seed when it ends, and then the totals.
func runSeeds[R outcome](opts options, totals func([]R) string, run func(seed int) R) error {
	began := time.Now()
	results := make([]R, opts.seeds)
	slots := make(chan struct{}, opts.parallel)
	var running sync.WaitGroup
	for i := range results {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			results[i] = run(opts.first + i)
			fmt.Println(results[i].describe(opts.verbose))
		})
		time.Sleep(time.Second) // a cluster needs most CPU time when it starts
	}
	running.Wait()
	fmt.Printf("\n%s\ntime: %v\n", totals(results), time.Since(began).Round(time.Second))
	for _, r := range results {
		if r.failed() {
			return errFailed
		}
	}
	return nil
}

// etcdCommands returns the commands that run the etcds in -etcd.
func (o options) etcdCommands() (commands [][]string) {
	for path := range strings.SplitSeq(o.etcds, ",") {
		if path == builtIn {
			commands = append(commands, []string{o.etcdops, "etcd"})
		} else {
			commands = append(commands, []string{path})
		}
	}
	return commands
}
