package defrag

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/commands/console"
	"etcdops/commands/maintenance"
	"etcdops/discover/clock"
)

const (
	// lockLease is "etcdops1" in ASCII. All releases must use this ID, or they wouldn't exclude each other.
	lockLease     = 0x657463646f707331
	lockTTL       = 15 * time.Second
	renewInterval = 2 * time.Second
	renewTimeout  = 4 * time.Second // at one member
)

// lock keeps other runs out. It is a lease with a fixed ID, which etcd only grants once. So it needs no key, no
// watcher sees it, and it ends by itself after a crash.
type lock struct {
	cluster atomic.Pointer[cluster]   // a usable reading, for the renewals
	renewed atomic.Pointer[time.Time] // when the last successful request was sent
	stop    context.CancelFunc
}

// acquire returns the lock, and keeps renewing it. The error is rpctypes.ErrNoSpace if the database is too full for that.
func acquire(ctx context.Context, c *cluster) (*lock, error) {
	sent := time.Now()
	switch _, err := c.call(ctx, &c.voters()[0], maintenance.Request{Operation: maintenance.GrantLease, Lease: lockLease, TTL: lockTTL}); {
	case errors.Is(err, rpctypes.ErrLeaseExist):
		return nil, lockedFailure()
	case err != nil:
		return nil, fmt.Errorf("lock out other runs: %w", err)
	}
	l := new(lock)
	l.cluster.Store(c)
	l.renewed.Store(&sent)
	ctx, l.stop = context.WithCancel(ctx)
	go func() {
		for clock.Sleep(ctx, renewInterval) == nil && l.isHeld() {
			l.renew(ctx)
		}
	}()
	return l, nil
}

// awaitUnlocked waits until the lock of a run that has ended expires. It fails if a run renews the lock.
func awaitUnlocked(ctx context.Context, c *cluster, p *console.Progress) error {
	defer p.End()
	var last time.Duration
	for isFirst := true; ; isFirst = false {
		switch lease, err := c.call(ctx, &c.voters()[0], maintenance.Request{Operation: maintenance.ReadLease, Lease: lockLease}); {
		case err != nil:
			return fmt.Errorf("ask %s: %w", c.voters()[0].Name, err)
		case !lease.Exists:
			return nil
		case !isFirst && lease.TTL > last:
			return lockedFailure()
		default:
			last = lease.TTL
		}
		p.Show("waiting for the lock of an earlier run", 0)
		if err := clock.Sleep(ctx, retryPause); err != nil {
			return err
		}
	}
}

func lockedFailure() error {
	return console.Fail(console.ExitLocked, errors.New("another run is defragmenting this cluster"), "let it finish; it may be on another machine")
}

// isHeld reports whether the lease is certainly this run's, and will be for one more request. After it has expired,
// another run may have got the same ID. l may be nil.
func (l *lock) isHeld() bool {
	if l == nil {
		return false
	}
	renewed := *l.renewed.Load()
	// Only the wall clock goes on while this machine is suspended.
	return max(time.Since(renewed), time.Since(renewed.Round(0))) < lockTTL-renewTimeout
}

func (l *lock) renew(ctx context.Context) {
	c := l.cluster.Load()
	for _, m := range c.voters() {
		sent := time.Now()
		asking, cancel := context.WithTimeout(ctx, renewTimeout)
		_, err := c.call(asking, &m, maintenance.Request{Operation: maintenance.RenewLease, Lease: lockLease})
		cancel()
		switch {
		case !l.isHeld():
			return
		case errors.Is(err, rpctypes.ErrLeaseNotFound):
			l.renewed.Store(new(time.Time))
			return
		case err == nil:
			l.renewed.Store(&sent)
			return
		}
	}
}

// release ends the lock, also if ctx is done. l may be nil.
func (l *lock) release(ctx context.Context) {
	if !l.isHeld() {
		return
	}
	l.stop()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), renewTimeout)
	defer cancel()
	c := l.cluster.Load()
	_, _ = c.call(ctx, &c.voters()[0], maintenance.Request{Operation: maintenance.RevokeLease, Lease: lockLease}) // otherwise, it expires
}
