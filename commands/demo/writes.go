package demo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/discover/remote"
)

const (
	noKey      = "etcdops-demo/none"
	writePause = 10 * time.Millisecond
	maxWrites  = 300              // the limit on each route: enough for an election, and a slow machine can catch up
	writeLimit = 20 * time.Second // longer than the timeouts of etcd and of the proxy
)

// crash kills the leader, and starts it again when another member has been elected. Meanwhile, it compares writes.
// Lost writes take seconds to fail, so a goroutine in comparing reports the result later.
func (d *demo) crash(ctx context.Context, leader *demoMember, comparing *sync.WaitGroup) error {
	follower := d.members[slices.IndexFunc(d.members, func(m *demoMember) bool { return m != leader })]
	c, err := newComparison(ctx, d.conf.ListenClientURLs[0].String(), follower.client)
	if err != nil {
		return err
	}

	// The first writes open the connections. They fail if the user has enabled auth, for example.
	canWrite := c.proxied.write(ctx) == nil && c.direct.write(ctx) == nil
	over := make(chan struct{})
	defer close(over)
	comparing.Go(func() {
		defer c.close()
		defer func() { <-over }() // the wait for the election uses a client
		if !canWrite {
			return
		}
		c.run(ctx, over)
		if ctx.Err() == nil {
			d.say("  %s's crash: %d of %d writes failed through the proxy, and %d without it",
				leader.name, c.proxied.failed.Load(), c.sent, c.direct.failed.Load())
		}
	})

	if err := leader.etcd.Kill(); err != nil {
		return err
	}
	d.hasKilled = true
	killed := time.Now()
	d.say("killed %s, the leader", leader.name)

	err = d.poll(ctx, c.direct.reachLeader)
	if ctx.Err() != nil {
		return nil
	}
	if err == nil { // otherwise, the election may need this member
		d.say("  another member leads after %v; starting %s again", time.Since(killed).Round(100*time.Millisecond), leader.name)
	}
	return d.startMember(leader)
}

// comparison sends the same writes through the proxy and directly to a follower.
type comparison struct {
	proxied, direct route
	sent            int // the number of writes sent on each route
	open            sync.WaitGroup
}

type route struct {
	client *clientv3.Client
	failed atomic.Int64
}

func newComparison(ctx context.Context, proxyURL, followerURL string) (*comparison, error) {
	proxied, err := remote.Dialer{}.Connect(ctx, proxyURL)
	if err != nil {
		return nil, fmt.Errorf("connect to the proxy: %w", err)
	}
	direct, err := remote.Dialer{}.Connect(ctx, followerURL)
	if err != nil {
		_ = proxied.Close()
		return nil, fmt.Errorf("connect to a follower: %w", err)
	}
	return &comparison{proxied: route{client: proxied}, direct: route{client: direct}}, nil
}

func (c *comparison) close() {
	_ = c.proxied.client.Close()
	_ = c.direct.client.Close()
}

// run sends writes at a steady rate until stop is closed or all are sent, and then waits for their results. No write
// waits for an earlier one, as if each came from another program.
func (c *comparison) run(ctx context.Context, stop <-chan struct{}) {
	defer c.open.Wait()
	for ticker := time.Tick(writePause); c.sent < maxWrites; {
		c.sent++
		for _, r := range []*route{&c.proxied, &c.direct} {
			c.open.Go(func() {
				if r.write(ctx) != nil {
					r.failed.Add(1)
				}
			})
		}
		select {
		case <-stop:
			return
		case <-ticker:
		}
	}
}

// write deletes a key that doesn't exist: that needs the leader like any write, but the user's programs see no key,
// event or revision.
func (r *route) write(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, writeLimit)
	defer cancel()
	_, err := r.client.Delete(ctx, noKey)
	return err
}

// reachLeader does a linearizable read. With auth, the member also reaches the leader before it refuses the read.
func (r *route) reachLeader(ctx context.Context) error {
	_, err := r.client.Get(ctx, noKey)
	if errors.Is(err, remote.ErrNeedsUser) {
		return nil
	}
	return err
}
