//go:build linux

// Bench compares "etcdops proxy start" with other proxies, and with etcd without a proxy. It compares
// the other commands with etcdctl. It fails if a limit isn't met. Run it in the root of the repository:
//
//	go run ./scripts/bench [-load NAME,...] [-rounds N] [-time D] [-against COMMIT|BINARY]
//	go run ./scripts/bench -quick -against COMMIT|BINARY [-load NAME,...] [-time D]
//	go run ./scripts/bench >all.md    # docs/reference/benchmarks.md has the main figures
//
// A run of all loads takes about 120 minutes. Don't use the machine for anything else during this time.
// The faults load requires strace, unshare, ip and nft, and either root or user namespaces.
// The loads far-member, far-transfers and slow-readers require the same, with nsenter and /dev/net/tun instead of strace.
// The failover load requires the same without strace, and the commands load with nsenter and /dev/net/tun instead of it.
// The cloud-disk load requires strace. The loads keys-small and keys-large require 16 GB of memory, and 8 GB in TMPDIR.
//
// With -against, the only other proxy is an older etcdops, and the limit is 5 % more CPU time than it
// uses. The loads range-10, put-10, range-100 and watch then also have the variant "listened": the
// current proxy while "etcdops proxy requests >/dev/null" listens to it. Its limit is 15 % more CPU
// time. The command's own CPU time is reported, but has no limit. The loads commands, failover, far-transfers, slow-readers,
// lone-write and write-150 keep their variants and limits, and only add the older etcdops. The loads put-large, list, json-range, json-put and
// v2-get keep the gateway and HAProxy.
//
// With -quick, it only compares the CPU time and the speed of the two versions, and shows the noise. That takes
// five minutes, builds included: see quick.go and docs/contributing/longer-tests.md.
//
// To add a load, add an entry to loads.go. Its run function starts processes in a lab and adds figures
// to the result. The entry's limits apply to these figures. To test that clients are served while the
// cluster changes, use underLoad. To compare another program, add its path to lab.go and its command
// line to variants.go.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"
)

func main() {
	names := flag.String("load", "", "run only the loads `NAME,...`")
	rounds := flag.Int("rounds", 0, "measure each variant `N` times (default: depends on the load)")
	length := flag.Duration("time", 0, "length `D` of one measurement, of the soak load, or of the whole run with -quick (default: depends on the load)")
	against := flag.String("against", "", "compare only with an older `COMMIT` or binary; the limit is 5 % more CPU time, or 15 % while a command listens")
	quick := flag.Bool("quick", false, "with -against: compare the main loads within five minutes; the limit is 3 % more CPU time")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal stops this program at once
	debug.SetGCPercent(800)      // save CPU time: this process shares the CPUs with the measured programs
	if name := os.Getenv(faultVariable); name != "" {
		exitOn(runInNamespace(ctx, name, flag.Args(), *rounds, *length))
		return
	}
	if *quick {
		if *against == "" || *rounds != 0 {
			exitOn(errors.New("-quick requires -against, and takes -time instead of -rounds"))
		}
		exitOn(runQuickly(ctx, cmp.Or(*names, quickLoads), *against, cmp.Or(*length, quickTime)))
		return
	}
	chosen, err := choose(*names)
	exitOn(err)
	for _, l := range chosen {
		l.rounds, l.time = cmp.Or(*rounds, l.rounds, 35), cmp.Or(*length, l.time, 400*time.Millisecond)
		if *against != "" && !l.keepLimits {
			l.limits = []limit{{metric: proxyCPU, atMost: 1.05, of: before}}
			if slices.Contains(listenedLoads, l.name) {
				l.limits = append(l.limits, limit{variant: listened, metric: proxyCPU, atMost: 1.15, of: before})
			}
		}
	}
	if *names == "" {
		fmt.Print(introduction)
	}
	exitOn(withBench(ctx, *against, func(b *bench) error { return b.run(ctx, chosen) }))
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func choose(names string) (chosen []*workload, err error) {
	all := loads()
	if names == "" {
		return slices.DeleteFunc(all, func(l *workload) bool { return l.extra }), nil
	}
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(all, func(l *workload) bool { return l.name == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown load %q", name)
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}

// run prints a page with the results. It fails if a limit isn't met.
func (b *bench) run(ctx context.Context, chosen []*workload) error {
	var missed []string
	for _, load := range chosen {
		began, r := time.Now(), &result{workload: load}
		if err := b.inLab(ctx, func(ctx context.Context, l *lab) error { return load.run(ctx, l, r) }); err != nil {
			return fmt.Errorf("%s: %w", load.name, err)
		}
		fmt.Println(r)
		fmt.Fprintf(os.Stderr, "%s took %v.\n", load.name, time.Since(began).Round(time.Second))
		if r.missesLimit() {
			missed = append(missed, load.name)
		}
	}
	fmt.Print(b.machine(ctx))
	if missed != nil {
		return fmt.Errorf("limits not met in %s", strings.Join(missed, ", "))
	}
	return nil
}
