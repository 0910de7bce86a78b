//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

const (
	withoutProxy = "clientv3"      // the variant whose clients use all members directly
	faultClients = 12              // for each variant
	beforeFault  = 2 * time.Second // how long clients work before a fault begins
)

// fault is a way to stop a member from serving.
type fault struct {
	metric string
	atMost float64 // as a multiple of clientv3's time
	begin  func(ctx context.Context, l *lab, m *variant) (end func() error, err error)
}

func allFaults() []fault {
	return []fault{
		{"killed: ms until served", 1, func(ctx context.Context, l *lab, m *variant) (func() error, error) {
			l.kill(m.etcd)
			return func() (err error) {
				m.etcd, err = l.start(ctx, m.etcd.name, m.etcd.command)
				return err
			}, nil
		}},
		{"stopped: ms until served", 0.5, func(_ context.Context, _ *lab, m *variant) (func() error, error) {
			return func() error { return m.etcd.Process.Signal(syscall.SIGCONT) }, m.etcd.Process.Signal(syscall.SIGSTOP)
		}},
		{"partitioned: ms until served", 0.5, func(_ context.Context, l *lab, m *variant) (func() error, error) {
			l.network.Partition(m.port("2380"))
			return func() error {
				l.network.Heal(m.port("2380"))
				return nil
			}, nil
		}},
		{"slow disk: ms until served", 0.5, func(ctx context.Context, l *lab, m *variant) (func() error, error) {
			const command = "strace -f -p %d -e trace=fdatasync -e inject=fdatasync:delay_enter=8000000"
			strace, err := l.start(ctx, "strace", fmt.Sprintf(command, m.etcd.Process.Pid))
			return func() error {
				err := strace.failure()
				l.kill(strace)
				return err
			}, err
		}},
	}
}

func faultLimits() (limits []limit) {
	for _, f := range allFaults() {
		// Clients pause between requests, so a smaller difference isn't significant.
		limits = append(limits, limit{metric: f.metric, atMost: f.atMost, of: withoutProxy, plus: milliseconds(workerPause)})
	}
	return slices.Concat(limits, leaderFaultLimits(), networkFaultLimits())
}

// faults measures the faults of networks and of members. Networks come first, so that a machine
// without namespaces fails early.
func faults(ctx context.Context, l *lab, r *result) error {
	if err := networkFaults(ctx, l, r); err != nil {
		return err
	}
	if err := leaderFaults(ctx, l, r); err != nil {
		return err
	}
	return memberFaults(ctx, l, r)
}

// memberFaults measures how long clients have to wait after a fault in a follower.
func memberFaults(ctx context.Context, l *lab, r *result) error {
	members, err := l.startMembers(ctx, 3, "etcdops etcd", "--unsafe-no-fsync=false")
	if err != nil {
		return err
	}
	routes, proxy, err := l.startRoutes(ctx, members, "HOST:2379")
	if err != nil {
		return err
	}
	for r.round = range r.rounds {
		for _, f := range allFaults() {
			if err := l.awaitAll(ctx, members); err != nil { // including the member that had the fault
				return fmt.Errorf("round %d, before %q: %w", r.round+1, f.metric, err)
			}
			if err := l.until(ctx, proxy.usesAllMembers); err != nil {
				return err
			}
			if err := r.measureFault(ctx, l, f, members, routes); err != nil {
				return fmt.Errorf("%s: %w", f.metric, err)
			}
			members = slices.Concat(members[1:], members[:1])
		}
	}
	return nil
}

// route holds the endpoints that the clients of a variant use.
type route struct {
	name      string
	endpoints []string
}

// startRoutes starts a proxy. It returns the direct route, which leads to the address that each member
// advertises (see expand), and the route through the proxy.
func (l *lab) startRoutes(ctx context.Context, members []*variant, advertised string) (routes []route, proxy *variant, err error) {
	proxy, err = l.startProxyForAll(ctx, members[0], ours, "")
	if err != nil {
		return nil, nil, err
	}
	routes = []route{{withoutProxy, expandAll(members, advertised)}, {ours, []string{proxy.address}}}
	return routes, proxy, nil
}

// startProxyForAll starts a variant of etcdops with additional flags, and blocks until it can use all three members.
func (l *lab) startProxyForAll(ctx context.Context, direct *variant, name, flags string) (*variant, error) {
	proxy, err := l.startProxy(ctx, direct, name, commands[name]+" --listen-metrics-urls http://HOST:2381 "+flags)
	if err != nil {
		return nil, err
	}
	return proxy, l.until(ctx, proxy.usesAllMembers)
}

func (v *variant) usesAllMembers(ctx context.Context) error {
	now, err := metrics(ctx, v.port("2381"))
	if used := now["etcdops_proxy_endpoint_up"]; err == nil && used != 3 {
		return fmt.Errorf("the proxy uses %v of 3 members", used)
	}
	return err
}

// measureFault measures a fault in a follower, and then ends the fault.
func (r *result) measureFault(ctx context.Context, l *lab, f fault, members []*variant, routes []route) error {
	m, err := follower(ctx, members)
	if err != nil {
		return err
	}
	var end func() error
	err = r.measureWorkers(ctx, f.metric, routes, func() (err error) {
		end, err = f.begin(ctx, l, m)
		return err
	})
	if err != nil {
		return err
	}
	return end()
}

// measureWorkers runs clients of both variants at the same time, and begins a fault. For each
// variant, it adds the longest time that a client had to wait, up to r.time.
func (r *result) measureWorkers(ctx context.Context, metric string, routes []route, begin func() error) error {
	working, stop := context.WithCancel(ctx)
	defer stop()
	var faulty atomic.Bool
	served, errs := make([]time.Time, len(routes)*faultClients), make([]error, len(routes)*faultClients)
	var all sync.WaitGroup
	for i := range served {
		endpoints := routes[i/faultClients].endpoints
		all.Go(func() { served[i], errs[i] = work(working, endpoints, fmt.Sprint("worker/", i), &faulty) })
	}
	_ = pause(ctx, beforeFault)
	began := time.Now()
	faulty.Store(true)
	if err := begin(); err != nil {
		return err
	}
	_ = pause(ctx, r.time)
	stop()
	all.Wait()
	for i, route := range routes {
		last := slices.MaxFunc(served[i*faultClients:(i+1)*faultClients], time.Time.Compare)
		r.add(route.name, metric, milliseconds(min(last.Sub(began), r.time)))
	}
	return errors.Join(append(errs, ctx.Err())...)
}

func follower(ctx context.Context, members []*variant) (*variant, error) {
	for _, m := range members {
		now, err := metrics(ctx, m.url())
		if err != nil || now["etcd_server_is_leader"] == 0 {
			return m, err
		}
	}
	return nil, errors.New("no member is a follower")
}

const (
	workerPause   = 50 * time.Millisecond
	workerTimeout = 2 * time.Second
)

// worker is a typical client: it sends keep-alives, limits the time of each request, and opens a new
// watch if the old one ends.
type worker struct {
	*clientv3.Client
	key    string
	events clientv3.WatchChan
}

// work sends requests until ctx is cancelled. It returns the time when requests succeeded again:
// the first success after the last failure that the fault caused. If requests kept failing, it
// returns the time of the last failure.
func work(ctx context.Context, endpoints []string, key string, faulty *atomic.Bool) (served time.Time, err error) {
	open, closeClient := context.WithCancel(context.WithoutCancel(ctx)) // the last request may finish
	defer closeClient()
	c, err := newClientv3(open, endpoints)
	if err != nil {
		return served, err
	}
	w := &worker{Client: c, key: key}
	for settled := false; ctx.Err() == nil; _ = pause(ctx, workerPause) {
		err := w.request(open)
		if err != nil || !settled {
			served = time.Now()
		}
		settled = err == nil && faulty.Load()
	}
	return served, nil
}

func (w *worker) request(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, workerTimeout)
	defer cancel()
	put, err := w.Put(limited, w.key, "x")
	if err != nil {
		return err
	}
	if _, err := w.Get(limited, w.key); err != nil {
		return err
	}
	if w.events == nil {
		w.events = w.Watch(clientv3.WithRequireLeader(ctx), w.key, clientv3.WithRev(put.Header.Revision))
	}
	for {
		select {
		case res := <-w.events: // the zero value if the watch is closed
			if len(res.Events) == 0 {
				w.events = nil
				return errors.Join(errors.New("the watch has ended"), res.Err())
			}
			if res.Events[len(res.Events)-1].Kv.ModRevision >= put.Header.Revision {
				return nil
			}
		case <-limited.Done():
			return limited.Err()
		}
	}
}

// newClientv3 returns a client that checks its connections with PINGs. It is closed when ctx is
// cancelled.
func newClientv3(ctx context.Context, endpoints []string, options ...grpc.DialOption) (*clientv3.Client, error) {
	c, err := clientv3.New(clientv3.Config{
		Endpoints: endpoints, DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: 3 * time.Second,
		DialOptions: append(options, grpc.WithNoProxy()), Logger: zap.NewNop(),
	})
	if err == nil {
		context.AfterFunc(ctx, func() { _ = c.Close() })
	}
	return c, err
}
