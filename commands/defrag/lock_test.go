package defrag

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/commands/maintenance"
)

func TestReleasedLock(t *testing.T) {
	const released int64 = 0x657463646f707331
	if got := int64(lockLease); got != released {
		t.Errorf("the lock is lease %x, so it doesn't exclude a run of 0.5.0, which holds %x", got, released)
	}
}

// leaseCaller grants and revokes any lease, and answers renewals as it is told.
type leaseCaller struct {
	delay   time.Duration
	err     error
	revoked atomic.Bool
}

func (c *leaseCaller) Call(_ context.Context, r maintenance.Request) (maintenance.Answer, error) {
	if r.Operation == maintenance.RenewLease {
		time.Sleep(c.delay)
		return maintenance.Answer{}, c.err
	}
	c.revoked.Store(r.Operation == maintenance.RevokeLease)
	return maintenance.Answer{}, nil
}

// A lease that may have expired may be another run's by now. So the lock no longer counts, and isn't revoked.
func TestLockIsHeldWhileItIsRenewed(t *testing.T) {
	for name, test := range map[string]struct {
		renewals *leaseCaller
		after    time.Duration
		isHeld   bool
	}{
		"renewals succeed":       {&leaseCaller{}, 2 * lockTTL, true},
		"the first one fails":    {&leaseCaller{err: errBroken}, renewInterval, true},
		"all of them fail":       {&leaseCaller{err: errBroken}, lockTTL - renewTimeout, false},
		"the lease is gone":      {&leaseCaller{err: rpctypes.ErrLeaseNotFound}, renewInterval, false},
		"the answer is too late": {&leaseCaller{delay: lockTTL - renewTimeout - renewInterval}, lockTTL - renewTimeout, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := planned("fine", Options{}).cluster
			c.caller = test.renewals
			l, err := acquire(t.Context(), c)
			must(t, err)

			time.Sleep(test.after)
			synctest.Wait()
			isHeld := l.isHeld()
			l.release(t.Context())

			if isRevoked := test.renewals.revoked.Load(); isHeld != test.isHeld || isRevoked != test.isHeld {
				t.Errorf("%s: held is %v and revoked is %v, want both %v", name, isHeld, isRevoked, test.isHeld)
			}
		})
	}
}

// The lease expires while this machine is suspended, but the monotonic clock doesn't count that time.
func TestLockEndsDuringASuspend(t *testing.T) {
	// Package time can't move one clock alone. The wall clock's seconds begin at bit 30 of a Time's first word.
	now := time.Now()
	renewed := now
	*(*uint64)(unsafe.Pointer(&renewed)) -= uint64(lockTTL/time.Second) << 30
	if now.Sub(renewed) != 0 || now.Round(0).Sub(renewed) != lockTTL {
		t.Fatal("the layout of time.Time has changed")
	}

	l := new(lock)
	l.renewed.Store(&renewed)
	if l.isHeld() {
		t.Error("the lock is still held")
	}
}
