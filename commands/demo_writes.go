package commands

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/discover/remote"
)

// After the leader is killed, the demo sends this many writes on each route, for about as long as an election takes.
const (
	demoWrites     = 50
	demoWritePause = 20 * time.Millisecond
	demoWriteLimit = 10 * time.Second // longer than etcd's own
)

// prepareComparison connects to the proxy, and to a member other than the leader. The function that it returns sends
// writes on both routes, and says how many have failed. Call it when the leader has been killed.
func (d *demo) prepareComparison(ctx context.Context, leader *demoMember) (compare func()) {
	follower := d.members[slices.IndexFunc(d.members, func(m *demoMember) bool { return m != leader })]
	proxied, proxyErr := remote.Dialer{}.Connect(ctx, d.conf.ListenClientURLs[0].String())
	direct, directErr := remote.Dialer{}.Connect(ctx, follower.client)
	return func() {
		for _, client := range []*clientv3.Client{proxied, direct} {
			if client != nil {
				defer client.Close()
			}
		}
		if proxyErr != nil || directErr != nil {
			return
		}
		var both sync.WaitGroup
		var through, without string
		both.Go(func() { through = sendWrites(ctx, proxied) })
		both.Go(func() { without = sendWrites(ctx, direct) })
		both.Wait()
		if ctx.Err() == nil {
			d.say("  of %d writes after that, %s through the proxy, and %s without it", demoWrites, through, without)
		}
	}
}

// sendWrites says how many writes have failed. They delete a key that doesn't exist: that needs the leader like any
// write, but the user's programs see no key, event or revision.
func sendWrites(ctx context.Context, client *clientv3.Client) string {
	results := make(chan error, demoWrites)
	for range demoWrites {
		time.Sleep(demoWritePause)
		go func() {
			ctx, cancel := context.WithTimeout(ctx, demoWriteLimit)
			defer cancel()
			_, err := client.Delete(ctx, "etcdops-demo/none")
			results <- err
		}()
	}
	failed := 0
	for range demoWrites {
		if <-results != nil {
			failed++
		}
	}
	return fmt.Sprintf("%d failed", failed)
}
