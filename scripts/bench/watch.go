//go:build linux

package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

const (
	watchedKey = "watched"
	// Number of connections, and number of watches on each.
	watchConns, watchStreams = 100, 100
)

// watch measures the time from the start of a write until its events arrive.
func watch(ctx context.Context, l *lab, r *result) error {
	variants, err := l.startVariants(ctx, r, "etcdops etcd", "", "gateway", "grpc-proxy", "haproxy", ours)
	if err != nil {
		return err
	}
	direct, err := variants[0].dial(ctx)
	if err != nil {
		return err
	}
	return r.turns(ctx, variants, func(ctx context.Context, r *result, v *variant) error {
		watches, err := openWatches(ctx, v)
		if err != nil {
			return err
		}
		if _, err := watches.write(ctx, direct); err != nil { // the warm-up
			return err
		}
		start := v.usage()
		var latencies []time.Duration
		for range max(3, r.time/time.Second) {
			second := time.After(time.Second)
			more, err := watches.write(ctx, direct)
			if err != nil {
				return err
			}
			latencies = append(latencies, more...)
			<-second
		}
		return r.addRequests(v, start, v.usage(), latencies)
	})
}

// watchTogether adds the figures of one round for -quick. A write takes only a moment of each second, so turns would
// find the machine at different speeds. Instead, all proxies relay the events of the same writes.
func watchTogether(ctx context.Context, r *result, member *variant, proxies []*variant) error {
	const writes = 8
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	direct, err := member.dial(ctx)
	if err != nil {
		return err
	}
	open, start := make([]watches, len(proxies)), make([]usage, len(proxies))
	for i, v := range proxies {
		if open[i], err = openWatches(ctx, v); err != nil {
			return err
		}
	}
	latencies := make([][]time.Duration, len(proxies))
	for n := range 1 + writes {
		second := time.After(time.Second)
		if err := putWatched(ctx, direct); err != nil {
			return err
		}
		for i, w := range open {
			more, err := w.collect()
			if err != nil {
				return err
			}
			latencies[i] = append(latencies[i], more...)
		}
		<-second
		if n == 0 { // the warm-up
			for i, v := range proxies {
				start[i], latencies[i] = v.usage(), nil
			}
		}
	}
	end := make([]usage, len(proxies))
	for i, v := range proxies {
		end[i] = v.usage()
	}
	for i, v := range proxies {
		if err := r.addRequests(v, start[i], end[i], latencies[i]); err != nil {
			return err
		}
	}
	return nil
}

type watches chan event

// event reports that a watch was created, has received a write, or has failed.
type event struct {
	latency time.Duration
	err     error
}

// openWatches opens all watches and returns when etcd has created them. They end when ctx is
// cancelled.
func openWatches(ctx context.Context, v *variant) (watches, error) {
	w := make(watches, 2*watchConns*watchStreams) // including room for the final events
	for range watchConns {
		conn, err := v.dial(ctx)
		if err != nil {
			return nil, err
		}
		for range watchStreams {
			go func() { w <- event{err: w.receive(ctx, conn)} }()
		}
	}
	_, err := w.collect()
	return w, err
}

// receive opens a watch and receives its events until the watch fails. It checks that each write
// arrives once and in order.
func (w watches) receive(ctx context.Context, conn *grpc.ClientConn) error {
	stream, err := etcdserverpb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return fmt.Errorf("open watch: %w", err)
	}
	create := &etcdserverpb.WatchCreateRequest{Key: []byte(watchedKey)}
	if err := stream.Send(&etcdserverpb.WatchRequest{RequestUnion: &etcdserverpb.WatchRequest_CreateRequest{CreateRequest: create}}); err != nil {
		return fmt.Errorf("create watch: %w", err)
	}
	for last := int64(0); ; {
		res, err := stream.Recv()
		if err != nil {
			return fmt.Errorf("watch: %w", err)
		}
		if res.Created {
			w <- event{}
		}
		for _, e := range res.Events {
			written, err := strconv.ParseInt(string(e.Kv.Value), 10, 64)
			if err != nil || last != 0 && e.Kv.Version != last+1 {
				return fmt.Errorf("watch: got %v after version %d", e, last)
			}
			last = e.Kv.Version
			w <- event{latency: time.Since(time.Unix(0, written))}
		}
	}
}

// write puts a value and returns when all watches have received it.
func (w watches) write(ctx context.Context, conn *grpc.ClientConn) ([]time.Duration, error) {
	if err := putWatched(ctx, conn); err != nil {
		return nil, err
	}
	return w.collect()
}

// putWatched writes the current time to the watched key.
func putWatched(ctx context.Context, conn *grpc.ClientConn) error {
	value := strconv.FormatInt(time.Now().UnixNano(), 10)
	_, err := etcdserverpb.NewKVClient(conn).Put(ctx, &etcdserverpb.PutRequest{Key: []byte(watchedKey), Value: []byte(value)})
	return err
}

// collect returns the latency of the next event of each watch.
func (w watches) collect() (latencies []time.Duration, err error) {
	timeout := time.After(startTimeout)
	for range watchConns * watchStreams {
		select {
		case e := <-w:
			if e.err != nil {
				return nil, e.err
			}
			latencies = append(latencies, e.latency)
		case <-timeout:
			return nil, fmt.Errorf("only %d watches had an event within %v", len(latencies), startTimeout)
		}
	}
	return latencies, nil
}
