//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// rate is a load that counts requests and measures their latency. In a closed loop, each stream waits
// for the response before it sends its next request. In an open loop, requests are sent at fixed times,
// even if earlier ones haven't been answered yet.
type rate struct {
	conns, streams int       // streams per connection
	put            bool      // instead of get
	list           bool      // instead of get, with gRPC: see listKeys
	valueSize      int       // in bytes, for puts with gRPC; 0 means 64
	v2, json       bool      // instead of gRPC
	tls            bool      // the member speaks https
	perSecond      float64   // rate of an open loop; 0 means a closed loop
	open           bool      // open loop, at half the highest rate that the "direct" variant reaches
	watches        bool      // for -quick: see watchTogether
	moderate       *moderate // for -quick: it replaces the other fields
}

func (load rate) run(ctx context.Context, l *lab, r *result) error {
	program, flags, etcdProxy := "etcdops etcd", "", "grpc-proxy"
	if load.v2 {
		program, flags, etcdProxy = "etcd-3.5", "--enable-v2", "v2-proxy"
	}
	variants, err := l.startVariants(ctx, r, program, flags, "gateway", etcdProxy, "haproxy", ours)
	if err != nil {
		return err
	}
	if !load.v2 && !load.open && load.conns > 1 {
		few := *variants[0]
		few.name, few.conns = "direct-few", min(runtime.NumCPU(), 4)
		variants = slices.Insert(variants, 1, &few)
	}
	if load.open {
		highest := &result{workload: r.workload}
		if err := highest.turns(ctx, variants[:1], load.measure); err != nil {
			return err
		}
		load.perSecond = highest.median("direct", throughput) / 2
		r.notes = append(r.notes, fmt.Sprintf("The rate is %.0f requests/s.", load.perSecond))
	}
	if err := r.turns(ctx, variants, load.measure); err != nil {
		return err
	}
	direct := r.values("direct", latencyMean)
	for _, f := range r.figures {
		if load.conns == 1 && f.metric == latencyMean {
			r.figures = append(r.figures, figure{f.round, f.variant, addedLatency, f.value - direct[f.round]})
		}
	}
	return nil
}

// runBesideRivals is like run, but the only other proxies are the gateway and HAProxy.
func (load rate) runBesideRivals(ctx context.Context, l *lab, r *result) error {
	l.json, l.haproxyTuning = load.json, load.haproxyTuning()
	variants, err := l.startVariants(ctx, r, "etcdops etcd", "", "gateway", "haproxy", ours)
	if err != nil {
		return err
	}
	return r.turns(ctx, variants, load.measure)
}

// measure adds the figures of one measurement. Before it, there is a warm-up of half its length.
func (load rate) measure(ctx context.Context, r *result, v *variant) error {
	// Use a timer instead of a deadline, because gRPC would send the deadline with each request.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(2*r.time+time.Minute, func() { cancel(errors.New("requests hang")) }).Stop()
	clients, err := v.connect(ctx, load.conns, load.streams)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	if load.isLarge() {
		if err := load.enlarge(ctx, clients); err != nil {
			return fmt.Errorf("prepare: %w", err)
		}
	}
	var measuring, ended atomic.Bool
	next := func() (time.Time, bool) { return time.Now(), !ended.Load() }
	if load.perSecond > 0 {
		queue := pace(ctx, load.perSecond, r.time+r.time/2)
		next = func() (due time.Time, more bool) {
			due, more = <-queue
			return due, more
		}
	}
	latencies := make([][]time.Duration, len(clients))
	var all sync.WaitGroup
	for i, c := range clients {
		request := c.get
		if load.put {
			request = c.put
		}
		all.Go(func() {
			for start, more := next(); more; start, more = next() {
				if err := request(ctx); err != nil {
					cancel(err) // the first error remains the cause
					return
				}
				if measuring.Load() {
					latencies[i] = append(latencies[i], time.Since(start))
				}
			}
		})
	}
	_ = pause(ctx, r.time/2)
	start := v.usage()
	measuring.Store(true)
	_ = pause(ctx, r.time)
	if load.perSecond > 0 {
		all.Wait() // late responses are counted, too
	}
	measuring.Store(false)
	ended.Store(true)
	end := v.usage()
	all.Wait()
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	for _, c := range clients {
		if load.put && err == nil {
			err = c.get(ctx)
		}
	}
	return errors.Join(err, r.addRequests(v, start, end, slices.Concat(latencies...)))
}

// pace returns a queue with the times at which requests are due. If all clients are waiting for
// responses, requests stay in the queue, and this time is part of their latency.
func pace(ctx context.Context, perSecond float64, length time.Duration) <-chan time.Time {
	gap := time.Duration(float64(time.Second) / perSecond)
	queue := make(chan time.Time, length/gap+2) // room for all requests
	go func() {
		defer close(queue)
		runtime.LockOSThread() // Nanosleep blocks the thread; Go's timers can be a millisecond late
		defer runtime.UnlockOSThread()
		start := time.Now()
		for due := start; due.Sub(start) < length && ctx.Err() == nil; due = due.Add(gap) {
			for wait := time.Until(due); wait > 0; wait = time.Until(due) {
				ts := unix.NsecToTimespec(int64(wait))
				_ = unix.Nanosleep(&ts, nil) // a signal may end the pause early
			}
			queue <- due
		}
	}()
	return queue
}
