//go:build linux

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	applicationTTL     = 10 * time.Second       // of the lease; clientv3 renews it after a third of this time
	applicationPause   = 100 * time.Millisecond // the mean time between an answer and the next write
	applicationTimeout = 15 * time.Second       // for one write; etcd and the PINGs give up earlier
)

// application is an ordinary program with its own clientv3. It holds a lease, watches a key, and
// writes that key, one write at a time. Read its figures only after running.Wait has returned.
type application struct {
	running   sync.WaitGroup
	stall     time.Duration // the longest time without a successful write, including one pause
	failed    int           // number of writes
	lostLease bool          // as clientv3 reports it; a program then has to give up its locks
}

// startApplication returns when the application has its lease. It runs until ctx is cancelled.
func startApplication(ctx context.Context, endpoints []string, key string) (*application, error) {
	c, err := newClientv3(ctx, endpoints)
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	lease, err := c.Grant(limited, int64(applicationTTL/time.Second))
	if err != nil {
		return nil, fmt.Errorf("grant a lease: %w", err)
	}
	renewals, err := c.KeepAlive(ctx, lease.ID)
	if err != nil {
		return nil, fmt.Errorf("renew the lease: %w", err)
	}
	a := &application{}
	a.running.Go(func() {
		drain(renewals)
		a.lostLease = ctx.Err() == nil
	})
	a.running.Go(func() { drain(c.Watch(ctx, key)) })
	a.running.Go(func() { a.write(ctx, c, key) })
	return a, nil
}

// write writes until ctx is cancelled. A write that is open at the end counts as a stall, but not as a failure.
func (a *application) write(ctx context.Context, kv clientv3.KV, key string) {
	served := time.Now()
	for pause(ctx, rand.N(2*applicationPause)) == nil {
		limited, cancel := context.WithTimeout(ctx, applicationTimeout)
		_, err := kv.Put(limited, key, "x")
		cancel()
		switch {
		case err == nil:
			a.stall = max(a.stall, time.Since(served))
			served = time.Now()
		case ctx.Err() == nil:
			a.failed++
		}
	}
	a.stall = max(a.stall, time.Since(served))
}

// drain discards a channel's values until it is closed.
func drain[T any](values <-chan T) {
	for range values {
	}
}
