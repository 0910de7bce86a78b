//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	unchecked = "skip-leader-check"   // the variant of etcdops that doesn't read before a write
	lonePause = 48 * time.Millisecond // the mean time between an answer and the next write
)

// loneWrite measures what the proxy's check for a leader costs a write that follows a pause. All
// variants use the same follower, because a read takes longer there than at the leader. The figures
// are those of all rounds together, because one round has too few writes for a p99.
func loneWrite(ctx context.Context, l *lab, r *result) error {
	if err := requireDisk(l.dir); err != nil {
		return err
	}
	l.directPeers = true
	members, err := l.startMembers(ctx, 3, "etcdops etcd", "--unsafe-no-fsync=false")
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
	for r.round = range r.rounds {
		for _, w := range writers {
			if err := w.measure(ctx, members, r.time); err != nil {
				return fmt.Errorf("%s: %w", w.name, err)
			}
		}
	}
	if now, err := leaderIndex(ctx, members); err != nil || now != leader {
		return errors.Join(errors.New("the leader has changed"), err)
	}
	for _, w := range writers {
		w.addTo(r)
	}
	return nil
}

// requireDisk fails if a directory is in memory, where a sync takes no time.
func requireDisk(dir string) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return fmt.Errorf("statfs %s: %w", dir, err)
	}
	if kind := uint32(fs.Type); kind == unix.TMPFS_MAGIC || kind == unix.RAMFS_MAGIC {
		return fmt.Errorf("%s is in memory: set TMPDIR to a directory on a disk, such as /var/tmp", dir)
	}
	return nil
}

// loneWriter is the only client of a variant, with the sums of its measurements.
type loneWriter struct {
	*variant
	client                    client
	latencies                 []time.Duration
	proxySeconds, etcdSeconds float64 // CPU time; etcd's is that of all members
}

// startLoneWriters starts proxies that prefer a member. It connects a writer to that member, and one to each proxy.
func (l *lab) startLoneWriters(ctx context.Context, member *variant) ([]*loneWriter, error) {
	names := []string{unchecked, ours}
	if l.programs[before] != "" {
		names = slices.Insert(names, 0, before)
	}
	writers := []*loneWriter{{variant: member}}
	for _, name := range names {
		v, err := l.startProxyForAll(ctx, member, name, "--prefer "+member.etcd.name)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		writers = append(writers, &loneWriter{variant: v})
	}
	for _, w := range writers {
		clients, err := w.connect(ctx, 1, 1)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", w.name, err)
		}
		w.client = clients[0]
	}
	return writers, nil
}

// measure writes for the given time.
func (w *loneWriter) measure(ctx context.Context, members []*variant, length time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, length+time.Minute)
	defer cancel()
	proxyBefore, etcdBefore := w.cpu(members)
	for end, more := time.Now().Add(length), true; more; more = time.Now().Before(end) {
		// Equal pauses would keep the writes in step with etcd's heartbeats and commits.
		_ = pause(ctx, lonePause/2+rand.N(lonePause))
		began := time.Now()
		if err := w.client.put(ctx); err != nil {
			return err
		}
		w.latencies = append(w.latencies, time.Since(began))
	}
	proxy, etcd := w.cpu(members)
	w.proxySeconds += proxy - proxyBefore
	w.etcdSeconds += etcd - etcdBefore
	return nil
}

// cpu returns the CPU time that the writer's proxy and the members have used so far, in seconds.
func (w *loneWriter) cpu(members []*variant) (proxy, etcd float64) {
	if w.proxy != nil {
		proxy = w.proxy.cpu()
	}
	for _, m := range members {
		etcd += m.etcd.cpu()
	}
	return proxy, etcd
}

func (w *loneWriter) addTo(r *result) {
	slices.Sort(w.latencies)
	count := float64(len(w.latencies))
	r.add(w.name, "writes", count)
	r.add(w.name, latencyMedian, percentile(w.latencies, 50))
	r.add(w.name, latency99, percentile(w.latencies, 99))
	r.add(w.name, etcdCPU, w.etcdSeconds*1e6/count)
	if w.proxy != nil {
		r.add(w.name, proxyCPU, w.proxySeconds*1e6/count)
	}
}
