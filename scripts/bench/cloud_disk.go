//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
)

// slowSyncs goes before a program, each of whose syncs then takes 8 ms longer.
const slowSyncs = "strace -D -qq -f --seccomp-bpf -o /dev/null -e trace=fdatasync -e inject=fdatasync:delay_exit=8000 "

// cloudDisk is a moderate load on slow disks that other machines keep busy. A read then waits for their writes.
func cloudDisk(ctx context.Context, l *lab, r *result) error {
	etcdops, err := l.program(ctx, "etcdops")
	if err != nil {
		return err
	}
	members, err := l.startSyncingMembers(ctx, slowSyncs+etcdops+" etcd")
	if err != nil {
		return err
	}
	writers, err := l.startWriters(ctx, r, members[0], before, unchecked, ours)
	if err != nil {
		return err
	}
	others, err := connectWriters(ctx, members[1])
	if err != nil {
		return err
	}
	for r.round = range r.rounds {
		for _, perSecond := range []int{10, 100} {
			for _, w := range writers {
				foreign := make(chan error)
				go func() {
					_, err := others[0].send(ctx, moderate{perSecond: 100}.schedule(r.time))
					foreign <- err
				}()
				latencies, err := w.send(ctx, moderate{perSecond: perSecond}.schedule(r.time))
				if err = errors.Join(err, <-foreign); err != nil {
					return fmt.Errorf("%s: %w", w.name, err)
				}
				r.add(w.name, fmt.Sprintf("%d a second: %s", perSecond, latencyMedian), percentile(latencies, 50))
			}
		}
	}
	return nil
}
