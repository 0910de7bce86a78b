//go:build linux

package main

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

const (
	quietDelay  = "quiet watch: ms until the event arrives"
	quietCuts   = "quiet watch: cuts"
	quietMissed = "quiet watch: missed events"
	// balancerTimeout is how long the load balancer keeps a connection without data.
	balancerTimeout = 20 * time.Second
)

// watcher is a client with one watch.
type watcher struct {
	events  clientv3.WatchChan
	streams atomic.Int64  // clientv3 opens a new one after each cut
	delay   time.Duration // from the write until its event; workerTimeout if the event was missed
}

// quietWatch puts a load balancer in front of each member. The watched key is written once, at the end.
func quietWatch(ctx context.Context, l *lab, r *result) error {
	const front = "HOST:3379"
	members, err := l.startMembers(ctx, 3, "etcdops etcd", "--advertise-client-urls http://"+front)
	if err != nil {
		return err
	}
	for i, address := range expandAll(members, front) {
		if err := startBalancer(ctx, address, members[i].address); err != nil {
			return err
		}
	}
	routes, _, err := l.startRoutes(ctx, members, front)
	if err != nil {
		return err
	}
	watchers := make([][]*watcher, len(routes))
	for i, route := range routes {
		for range faultClients {
			w, err := newWatcher(ctx, route.endpoints)
			if err != nil {
				return err
			}
			watchers[i] = append(watchers[i], w)
		}
	}
	writer, err := newClientv3(ctx, []string{l.member})
	if err != nil {
		return err
	}
	// The event takes milliseconds, so wait until the clients of the other faults have stopped.
	const longer = 7 * time.Second
	if err := errors.Join(compact(ctx, writer), pause(ctx, r.time+longer)); err != nil {
		return err
	}
	written := time.Now()
	var all sync.WaitGroup
	for _, w := range slices.Concat(watchers...) {
		all.Go(func() { w.receive(written) })
	}
	_, err = writer.Put(ctx, watchedKey, "x")
	all.Wait()
	for i, route := range routes {
		var delay, cuts, lost float64
		for _, w := range watchers[i] {
			delay = max(delay, milliseconds(w.delay))
			cuts += float64(w.streams.Load() - 1)
			if w.delay == workerTimeout {
				lost++
			}
		}
		r.add(route.name, quietDelay, delay)
		r.add(route.name, quietCuts, cuts)
		r.add(route.name, quietMissed, lost)
	}
	return err
}

// newWatcher blocks until etcd has created the watch.
func newWatcher(ctx context.Context, endpoints []string) (*watcher, error) {
	w := &watcher{delay: workerTimeout}
	count := func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
		w.streams.Add(1)
		return open(ctx, desc, conn, method, options...)
	}
	c, err := newClientv3(ctx, endpoints, grpc.WithChainStreamInterceptor(count))
	if err != nil {
		return nil, err
	}
	w.events = c.Watch(ctx, watchedKey, clientv3.WithCreatedNotify())
	if res := <-w.events; !res.Created {
		return nil, errors.Join(errors.New("the watch wasn't created"), res.Err())
	}
	return w, nil
}

func (w *watcher) receive(written time.Time) {
	select {
	case res := <-w.events:
		if len(res.Events) > 0 {
			w.delay = time.Since(written)
		}
	case <-time.After(workerTimeout):
	}
}

// compact writes another key and compacts the history, as happens in every cluster that is in use.
// After that, a quiet watch can't be resumed if it is cut.
func compact(ctx context.Context, c *clientv3.Client) (err error) {
	var last *clientv3.PutResponse
	for range 2 {
		if last, err = c.Put(ctx, "other", "x"); err != nil {
			return err
		}
	}
	_, err = c.Compact(ctx, last.Header.Revision)
	return err
}

// startBalancer forwards connections from address to target until ctx is cancelled.
func startBalancer(ctx context.Context, address, target string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	go func() {
		for in, err := listener.Accept(); err == nil; in, err = listener.Accept() {
			go forward(ctx, in, target)
		}
	}()
	return nil
}

// forward copies data in both directions until there has been none for balancerTimeout.
func forward(ctx context.Context, in net.Conn, target string) {
	defer in.Close()
	out, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer out.Close()
	ctx, cut := context.WithCancel(ctx)
	timer := idleTimer{time.AfterFunc(balancerTimeout, cut)}
	defer timer.Stop()
	relay := func(to, from net.Conn) {
		_, _ = io.Copy(to, io.TeeReader(from, timer))
		cut()
	}
	go relay(in, out)
	go relay(out, in)
	<-ctx.Done()
}

// idleTimer is a timer that each write restarts.
type idleTimer struct{ *time.Timer }

func (t idleTimer) Write(p []byte) (int, error) {
	t.Reset(balancerTimeout)
	return len(p), nil
}
