//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// slowSyncs goes before a program, each of whose syncs then takes 8 ms longer.
const slowSyncs = "strace -D -qq -f --seccomp-bpf -o /dev/null -e trace=fdatasync -e inject=fdatasync:delay_exit=8000 "

// cloudDisk is like loneWrite, on slow disks that other machines keep busy. A read then waits for their writes.
func cloudDisk(ctx context.Context, l *lab, r *result) error {
	etcdops, err := l.program(ctx, "etcdops")
	if err != nil {
		return err
	}
	l.directPeers = true
	members, err := l.startMembers(ctx, 3, slowSyncs+etcdops+" etcd", "--unsafe-no-fsync=false")
	if err != nil {
		return err
	}
	leader, err := leaderIndex(ctx, members)
	if err != nil {
		return err
	}
	writers, err := l.startLoneWriters(ctx, members[(leader+1)%len(members)])
	if err != nil {
		return err
	}
	other := members[(leader+2)%len(members)]
	idle := map[*variant]chan client{}
	for _, w := range append(writers, &loneWriter{variant: other}) {
		clients, err := w.connect(ctx, 1, 32) // far more than have a write open at a time
		if err != nil {
			return err
		}
		idle[w.variant] = make(chan client, len(clients))
		for _, c := range clients {
			idle[w.variant] <- c
		}
	}
	for r.round = range r.rounds {
		for _, perSecond := range []int{10, 100} {
			for _, w := range writers {
				foreign := make(chan error)
				go func() {
					_, err := writeAtRandom(ctx, idle[other], 100, r.time)
					foreign <- err
				}()
				median, err := writeAtRandom(ctx, idle[w.variant], perSecond, r.time)
				if err = errors.Join(err, <-foreign); err != nil {
					return fmt.Errorf("%s: %w", w.name, err)
				}
				r.add(w.name, fmt.Sprintf("%d a second: %s", perSecond, latencyMedian), median)
			}
		}
	}
	return nil
}

// writeAtRandom begins writes independently of each other, as many programs do, and returns their median latency.
func writeAtRandom(ctx context.Context, idle chan client, perSecond int, length time.Duration) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, length+time.Minute)
	defer cancel()
	count := max(1, int(float64(perSecond)*length.Seconds()))
	latencies, errs := make([]time.Duration, count), make([]error, count)
	var writes sync.WaitGroup
	for i := range count {
		writes.Go(func() {
			_ = pause(ctx, rand.N(length))
			began := time.Now()
			c := <-idle
			errs[i] = c.put(ctx)
			idle <- c
			latencies[i] = time.Since(began)
		})
	}
	writes.Wait()
	slices.Sort(latencies)
	return percentile(latencies, 50), errors.Join(errs...)
}
