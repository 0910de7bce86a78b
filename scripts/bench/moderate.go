//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

const (
	unchecked  = "skip-leader-check" // the variant of etcdops that doesn't read before a write
	directRead = "direct-read"       // a direct client that sends linearizable reads instead of writes

	checkLatency = "check ÷ direct read" // what the leader check adds to the median latency
)

// moderate is a load of writes at random times, which leaves the proxy idle in between. It then pays for waking up, and
// for the leader check. Equal gaps would keep the writes in step with etcd's heartbeats and commits.
type moderate struct {
	perSecond int
	minGap    time.Duration // 0 means that writes begin independently of each other
}

// run reports the figures of all rounds together, because one round has too few writes for a p99.
func (load moderate) run(ctx context.Context, l *lab, r *result) error {
	members, err := l.startSyncingMembers(ctx, "etcdops etcd")
	if err != nil {
		return err
	}
	writers, err := l.startWriters(ctx, r, members[0], directRead, "gateway", "haproxy", before, unchecked, ours)
	if err != nil {
		return err
	}
	for r.round = range r.rounds {
		if err := takeTurns(ctx, writers, members, load.schedule(r.time)); err != nil {
			return err
		}
	}
	if leader, err := leaderIndex(ctx, members); err != nil || leader == 0 {
		return errors.Join(errors.New("the leader has changed"), err)
	}
	for _, w := range writers {
		w.addTo(r)
	}
	if load.minGap > 0 { // each write is checked
		added := r.median(ours, latencyMedian) - r.median(unchecked, latencyMedian)
		r.add(ours, checkLatency, added/r.median(directRead, latencyMedian))
	}
	return nil
}

// compare adds the figures of one round of -quick.
func (load moderate) compare(ctx context.Context, r *result, members, proxies []*variant) error {
	ctx, disconnect := context.WithCancel(ctx)
	defer disconnect()
	writers, err := connectWriters(ctx, proxies...)
	if err != nil {
		return err
	}
	for range 2 {
		if err := takeTurns(ctx, writers, members, load.schedule(r.time)); err != nil {
			return err
		}
		slices.Reverse(writers)
	}
	for _, w := range writers {
		w.addTo(r)
	}
	return nil
}

// schedule returns the times at which the writes of one turn begin.
func (load moderate) schedule(length time.Duration) []time.Duration {
	times := make([]time.Duration, max(1, int(float64(load.perSecond)*length.Seconds())))
	for i := range times {
		times[i] = rand.N(max(1, length-time.Duration(len(times))*load.minGap))
	}
	slices.Sort(times)
	for i := range times {
		times[i] += time.Duration(i+1) * load.minGap
	}
	return times
}

// startSyncingMembers starts three members that sync their logs, and returns the leader last. All variants use the first
// one, because a read takes longer at a follower.
func (l *lab) startSyncingMembers(ctx context.Context, program string) ([]*variant, error) {
	l.directPeers = true
	members, err := l.startMembers(ctx, 3, program, "--unsafe-no-fsync=false")
	if err != nil {
		return nil, err
	}
	leader, err := leaderIndex(ctx, members)
	if err != nil {
		return nil, err
	}
	members[leader], members[2] = members[2], members[leader]
	l.member = members[0].address
	return members, nil
}

// startWriters connects a writer to the member itself, and one to each of the named variants that this run has.
func (l *lab) startWriters(ctx context.Context, r *result, member *variant, names ...string) ([]*writer, error) {
	variants := []*variant{member}
	for _, name := range names {
		var v *variant
		var err error
		switch {
		case name == directRead:
			v = &variant{name: name, address: member.address}
		case name == before && l.programs[before] == "", !l.isAvailable(ctx, r, name):
			continue
		case name == "gateway", name == "haproxy":
			v, err = l.startProxy(ctx, member, name, "")
		default:
			v, err = l.startProxyForAll(ctx, member, name, "--prefer "+member.etcd.name)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		variants = append(variants, v)
	}
	return connectWriters(ctx, variants...)
}

// writer is the only connection to a variant, with the sums of its measurements.
type writer struct {
	*variant
	idle                      chan *grpcClient
	latencies                 []time.Duration
	proxySeconds, etcdSeconds float64 // CPU time; etcd's is that of all members
}

func connectWriters(ctx context.Context, variants ...*variant) (writers []*writer, err error) {
	for _, v := range variants {
		clients, err := v.connect(ctx, 1, 32) // far more than have a write open at a time
		if err != nil {
			return nil, fmt.Errorf("%s: %w", v.name, err)
		}
		w := &writer{variant: v, idle: make(chan *grpcClient, len(clients))}
		for _, c := range clients {
			w.idle <- c.(*grpcClient)
		}
		writers = append(writers, w)
	}
	return writers, nil
}

// takeTurns gives all writers the same schedule, because the gaps decide how many writes are checked.
func takeTurns(ctx context.Context, writers []*writer, members []*variant, schedule []time.Duration) error {
	for _, w := range writers {
		proxyBefore, etcdBefore := w.cpu(members)
		latencies, err := w.send(ctx, schedule)
		if err != nil {
			return fmt.Errorf("%s: %w", w.name, err)
		}
		proxy, etcd := w.cpu(members)
		w.proxySeconds += proxy - proxyBefore
		w.etcdSeconds += etcd - etcdBefore
		w.latencies = append(w.latencies, latencies...)
	}
	return nil
}

// send begins a request at each time of the schedule, and returns the sorted latencies.
func (w *writer) send(ctx context.Context, schedule []time.Duration) ([]time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, slices.Max(schedule)+time.Minute)
	defer cancel()
	latencies, errs := make([]time.Duration, len(schedule)), make([]error, len(schedule))
	var requests sync.WaitGroup
	for i, at := range schedule {
		requests.Go(func() {
			_ = pause(ctx, at)
			began := time.Now()
			c := <-w.idle
			if w.name == directRead {
				errs[i] = c.count(ctx)
			} else {
				errs[i] = c.put(ctx)
			}
			w.idle <- c
			latencies[i] = time.Since(began)
		})
	}
	requests.Wait()
	slices.Sort(latencies)
	return latencies, cmp.Or(errs...)
}

// cpu returns the CPU time that the writer's proxy and the members have used so far, in seconds.
func (w *writer) cpu(members []*variant) (proxy, etcd float64) {
	if w.proxy != nil {
		proxy = w.proxy.cpu()
	}
	for _, m := range members {
		etcd += m.etcd.cpu()
	}
	return proxy, etcd
}

func (w *writer) addTo(r *result) {
	slices.Sort(w.latencies)
	count := float64(len(w.latencies))
	r.add(w.name, "requests", count)
	r.add(w.name, latencyMedian, percentile(w.latencies, 50))
	r.add(w.name, latency99, percentile(w.latencies, 99))
	r.add(w.name, etcdCPU, w.etcdSeconds*1e6/count)
	if w.proxy != nil {
		r.add(w.name, proxyCPU, w.proxySeconds*1e6/count)
	}
}
