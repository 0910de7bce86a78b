//go:build linux

package main

import (
	"context"
	"fmt"
	"time"
)

const (
	idleProxy = 100 // number of proxies
	memberCPU = "% of a core per 1,000 proxies"
)

// idleCluster is a cluster of three members, and the proxies of one variant.
type idleCluster struct {
	lab              *lab
	variant          string // empty for the cluster that gets no proxies
	members, proxies []*process
	first            variant // the first member
}

// idleProxies measures the CPU time that proxies without clients cost a member, and use themselves in a second. Each
// variant has its own cluster. They are compared with one that has no proxies, because the speed of the machine changes.
func idleProxies(ctx context.Context, l *lab, r *result) error {
	clusters := []*idleCluster{{}, {variant: ours}}
	if l.programs[before] != "" {
		clusters = []*idleCluster{{}, {variant: before}, {variant: ours}}
	}
	return l.withIdleClusters(ctx, clusters, func(ctx context.Context) error {
		alone, _, err := r.idleCPU(ctx, clusters)
		if err != nil {
			return err
		}
		for n := range idleProxy {
			for _, c := range clusters[1:] {
				v, err := c.lab.startProxy(ctx, &c.first, fmt.Sprintf("p%d", n), commands[c.variant])
				if err != nil {
					return err
				}
				c.proxies = append(c.proxies, v.proxy)
			}
		}
		_ = pause(ctx, time.Minute) // a new proxy refreshes the member list more often
		for r.round = range r.rounds {
			members, proxies, err := r.idleCPU(ctx, clusters)
			if err != nil {
				return err
			}
			for i := 1; i < len(clusters); i++ {
				added := members[i] - members[0] - (alone[i] - alone[0])
				r.add(clusters[i].variant, memberCPU, 100*added*1000/idleProxy)
				r.add(clusters[i].variant, proxyCPU, proxies[i]*1e6)
			}
		}
		return nil
	})
}

// withIdleClusters starts the members of each cluster in a lab of its own, and then calls run.
func (b *bench) withIdleClusters(ctx context.Context, clusters []*idleCluster, run func(context.Context) error) error {
	if len(clusters) == 0 {
		return run(ctx)
	}
	return b.inLab(ctx, func(ctx context.Context, l *lab) error {
		// With these flags, the members communicate less often, so that their own CPU time is small.
		const flags = "--heartbeat-interval 1000 --election-timeout 10000 --backend-batch-interval 1s"
		members, err := l.startMembers(ctx, 3, "etcdops etcd", flags)
		if err != nil {
			return err
		}
		c := clusters[0]
		c.lab, c.first = l, *members[0]
		c.first.idle = true
		for _, m := range members {
			c.members = append(c.members, m.etcd)
		}
		return b.withIdleClusters(ctx, clusters[1:], run)
	})
}

// idleCPU waits for one measurement. For each cluster, it returns the share of a core that a member and a proxy have used.
func (r *result) idleCPU(ctx context.Context, clusters []*idleCluster) (members, proxies []float64, err error) {
	share := func(list []*process) (sum float64) {
		for _, p := range list {
			sum += p.cpu() / float64(len(list)) / r.time.Seconds()
		}
		return sum
	}
	for _, c := range clusters {
		members, proxies = append(members, -share(c.members)), append(proxies, -share(c.proxies))
	}
	err = pause(ctx, r.time)
	for i, c := range clusters {
		members[i] += share(c.members)
		proxies[i] += share(c.proxies)
	}
	return members, proxies, err
}
