//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	steadyWrites = 150              // per second; a third as many linearizable reads come on top
	steadyLimit  = 15 * time.Second // for one request
	afterFault   = 8 * time.Second  // how long requests are sent after a fault of the leader has begun
)

// leaderFault is a way to lose the leader.
type leaderFault struct {
	name   string
	atMost float64 // failed requests, as a multiple of clientv3's
	begin  func(ctx context.Context, leader, other *variant) error
}

func (f leaderFault) failed() string  { return "leader " + f.name + ": failed requests" }
func (f leaderFault) maxWait() string { return "leader " + f.name + ": longest wait, ms" }

func allLeaderFaults() []leaderFault {
	signal := func(s syscall.Signal) func(context.Context, *variant, *variant) error {
		return func(_ context.Context, leader, _ *variant) error { return leader.etcd.Process.Signal(s) }
	}
	return []leaderFault{
		{"restarts", 0, signal(syscall.SIGTERM)},
		{"crashes", 0.05, signal(syscall.SIGKILL)},
		{"stands still", 0.25, signal(syscall.SIGSTOP)},
		{"is removed", 0.1, removeMember},
	}
}

func leaderFaultLimits() (limits []limit) {
	for _, f := range allLeaderFaults() {
		l := limit{metric: f.failed(), atMost: f.atMost}
		if f.atMost > 0 {
			l.of = withoutProxy
		}
		limits = append(limits, l)
	}
	return append(limits, limit{metric: appliedTwice, atMost: 0})
}

const appliedTwice = "leader's faults: writes applied twice"

// leaderFaults counts the requests that fail when the leader is lost. Each fault gets a new cluster.
func leaderFaults(ctx context.Context, l *lab, r *result) error {
	for r.round = range r.rounds {
		twice := 0
		for _, f := range allLeaderFaults() {
			err := l.inLab(ctx, func(ctx context.Context, l *lab) error {
				n, err := r.measureLeaderFault(ctx, l, f)
				twice += n
				return err
			})
			if err != nil {
				return fmt.Errorf("leader %s: %w", f.name, err)
			}
		}
		r.add(ours, appliedTwice, float64(twice))
	}
	return nil
}

// measureLeaderFault runs a client on each route during a fault. It returns how many of the proxy's writes were applied twice.
func (r *result) measureLeaderFault(ctx context.Context, l *lab, f leaderFault) (twice int, err error) {
	members, err := l.startMembers(ctx, 3, "etcdops etcd", "")
	if err != nil {
		return 0, err
	}
	routes, _, err := l.startRoutes(ctx, members, "HOST:2379")
	if err != nil {
		return 0, err
	}
	i, err := leaderIndex(ctx, members)
	if err != nil {
		return 0, err
	}
	sending, stop := context.WithCancel(ctx)
	defer stop()
	clients := make([]steadyClient, len(routes))
	var all sync.WaitGroup
	for n, route := range routes {
		if clients[n].Client, err = newClientv3(ctx, route.endpoints); err != nil {
			return 0, err
		}
		all.Go(func() { clients[n].send(sending, route.name) })
	}
	_ = pause(ctx, 3*beforeFault) // etcd removes no member until all have been connected for 5 s
	err = f.begin(ctx, members[i], members[(i+1)%len(members)])
	_ = pause(ctx, afterFault)
	stop()
	all.Wait()
	for n, route := range routes {
		r.add(route.name, f.failed(), float64(clients[n].failed))
		r.add(route.name, f.maxWait(), milliseconds(clients[n].maxWait))
	}
	if err != nil {
		return 0, err
	}
	return clients[len(clients)-1].countTwice(ctx, ours)
}

// leaderIndex returns the position of the leader among the members.
func leaderIndex(ctx context.Context, members []*variant) (int, error) {
	i := slices.IndexFunc(members, func(m *variant) bool {
		now, _ := metrics(ctx, m.url())
		return now["etcd_server_is_leader"] == 1
	})
	if i < 0 {
		return 0, errors.New("no member is the leader")
	}
	return i, nil
}

func removeMember(ctx context.Context, leader, other *variant) error {
	c, err := newClientv3(ctx, []string{other.address})
	if err != nil {
		return err
	}
	status, err := c.Status(ctx, leader.address)
	if err == nil {
		_, err = c.MemberRemove(ctx, status.Header.MemberId)
	}
	return err
}

// steadyClient sends requests at a fixed rate, whether or not the earlier ones have been answered.
type steadyClient struct {
	*clientv3.Client
	mu      sync.Mutex
	failed  int
	maxWait time.Duration
}

// send writes a new key each time until ctx is cancelled, and then waits for the open requests.
func (c *steadyClient) send(ctx context.Context, prefix string) {
	var open sync.WaitGroup
	defer open.Wait()
	ticks := time.Tick(time.Second / steadyWrites)
	for n := 0; ctx.Err() == nil; n++ {
		<-ticks
		key := fmt.Sprint(prefix, "/", n)
		open.Go(func() { c.do(context.WithoutCancel(ctx), clientv3.OpPut(key, "")) })
		if n%3 == 0 {
			open.Go(func() { c.do(context.WithoutCancel(ctx), clientv3.OpGet(key)) })
		}
	}
}

func (c *steadyClient) do(ctx context.Context, op clientv3.Op) {
	ctx, cancel := context.WithTimeout(ctx, steadyLimit)
	defer cancel()
	began := time.Now()
	_, err := c.Do(ctx, op)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.maxWait = max(c.maxWait, time.Since(began))
	if err != nil {
		c.failed++
	}
}

func (c *steadyClient) countTwice(ctx context.Context, prefix string) (twice int, err error) {
	ctx, cancel := context.WithTimeout(ctx, steadyLimit)
	defer cancel()
	all, err := c.Get(ctx, prefix+"/", clientv3.WithPrefix())
	if err != nil {
		return 0, err
	}
	for _, kv := range all.Kvs {
		if kv.Version > 1 {
			twice++
		}
	}
	return twice, nil
}
