//go:build linux

package main

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// lossyKV never answers its first writes.
type lossyKV struct {
	clientv3.KV
	losses int
}

func (kv *lossyKV) Put(ctx context.Context, _, _ string, _ ...clientv3.OpOption) (*clientv3.PutResponse, error) {
	if kv.losses > 0 {
		kv.losses--
		<-ctx.Done()
	}
	return &clientv3.PutResponse{}, ctx.Err()
}

func TestApplicationCountsStallAndFailures(t *testing.T) {
	const length = 5 * applicationTimeout / 2
	for _, test := range []struct {
		losses, failed int
		stall          time.Duration // without the pauses
	}{
		{0, 0, 0},
		{2, 2, 2 * applicationTimeout},
		{3, 2, length}, // the third write is open at the end
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), length)
			defer cancel()
			var a application
			a.write(ctx, &lossyKV{losses: test.losses}, "key")
			if a.failed != test.failed || a.stall.Truncate(time.Second) != test.stall.Truncate(time.Second) {
				t.Errorf("%d losses: got %d failures and a stall of %v; want %d and %v", test.losses, a.failed, a.stall, test.failed, test.stall)
			}
		})
	}
}
