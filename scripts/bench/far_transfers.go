//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

const (
	transfersLoad      = "far-transfers"
	transfersRoundTrip = 40 * time.Millisecond
	idleWatches        = 100

	listTime     = "list of 20 MB, ms"
	snapshotTime = "snapshot, ms"
	valueTime    = "value of 1 MB, ms"
	catchUpTime  = "watch that catches up on 20 MB, ms"
)

// keyGroup is a number of keys with a common prefix and values of one size.
type keyGroup struct {
	prefix      string
	count, size int
}

var (
	burstKeys = keyGroup{"burst/", 40, 10_000} // what each idle watch has once received
	largeKeys = keyGroup{"large/", 20, 1_000_000}
	valueKey  = keyGroup{"value/", 1, 1_000_000}

	anySize = grpc.MaxCallRecvMsgSize(math.MaxInt32)
)

// transfers are what each round measures.
var transfers = []struct {
	metric string
	run    func(context.Context, *grpc.ClientConn) error
}{{listTime, largeKeys.list}, {valueTime, valueKey.list}, {catchUpTime, largeKeys.catchUp}, {snapshotTime, readSnapshot}}

// farTransfers measures long responses from a far member, beside idle watches.
func farTransfers(ctx context.Context, l *lab, r *result) error {
	r.round = r.rounds - 1 // the figures are the medians of all rounds
	return r.measureInNamespaces(ctx, l, r.time, transfersLoad)
}

// measureFarTransfers runs in a network namespace, which is the machine of the proxy and the clients.
func measureFarTransfers(ctx context.Context, l *lab, r *result) error {
	variants, err := l.startOnMachines(ctx, transfersRoundTrip)
	if err != nil {
		return err
	}
	direct := variants[0]
	direct.name = "direct"
	if err := direct.fill(ctx, burstKeys, largeKeys, valueKey); err != nil {
		return err
	}

	for _, name := range []string{before, ours} {
		if name == before && l.programs[before] == "" {
			continue
		}
		v, err := l.startProxy(ctx, direct, name, "")
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		variants = append(variants, v)
	}
	conns := map[*variant]*grpc.ClientConn{}
	for _, v := range variants {
		if conns[v], err = v.openBesideIdleWatches(ctx); err != nil {
			return fmt.Errorf("%s: %w", v.name, err)
		}
	}

	rounds := &result{workload: r.workload}
	err = rounds.turns(ctx, variants, func(ctx context.Context, round *result, v *variant) error {
		for _, t := range transfers {
			began := time.Now()
			if err := t.run(ctx, conns[v]); err != nil {
				return fmt.Errorf("%s: %w", t.metric, err)
			}
			round.add(v.name, t.metric, time.Since(began).Seconds()*1000)
		}
		return nil
	})
	for _, v := range variants {
		for _, t := range transfers {
			r.add(v.name, t.metric, rounds.median(v.name, t.metric))
		}
	}
	return err
}

// fill writes the groups' keys.
func (v *variant) fill(ctx context.Context, groups ...keyGroup) error {
	conn, err := v.dial(ctx)
	if err != nil {
		return err
	}
	for _, g := range groups {
		for i := range g.count {
			writer := grpcClient{kv: pb.NewKVClient(conn), data: data{key: fmt.Sprint(g.prefix, i), size: g.size}}
			if err := writer.put(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// openBesideIdleWatches starts idleWatches programs with a watch, and returns the connection of another one. The first
// programs list before they watch, so that all of a proxy's connections to the member have needed large windows.
func (v *variant) openBesideIdleWatches(ctx context.Context) (*grpc.ClientConn, error) {
	const atOnce = 4
	errs := make([]error, atOnce)
	var programs sync.WaitGroup
	for i := range errs {
		programs.Go(func() {
			for n := 0; n < idleWatches/atOnce && errs[i] == nil; n++ {
				errs[i] = v.openIdleWatch(ctx, n == 0)
			}
		})
	}
	programs.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return v.dial(ctx)
}

// openIdleWatch starts a program whose watch receives one burst, and stays open until ctx is cancelled.
func (v *variant) openIdleWatch(ctx context.Context, listsFirst bool) error {
	conn, err := v.dial(ctx)
	if err == nil && listsFirst {
		err = largeKeys.list(ctx, conn)
	}
	if err != nil {
		return err
	}
	return burstKeys.catchUp(ctx, conn)
}

func (g keyGroup) bounds() (key, end []byte) { return []byte(g.prefix), []byte(g.prefix + "\xff") }

func (g keyGroup) list(ctx context.Context, conn *grpc.ClientConn) error {
	key, end := g.bounds()
	res, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: key, RangeEnd: end}, anySize)
	if err == nil && len(res.Kvs) != g.count {
		return fmt.Errorf("got %d keys instead of %d", len(res.Kvs), g.count)
	}
	return err
}

// catchUp watches the keys from the first revision, and returns once it has their events. The watch stays open.
func (g keyGroup) catchUp(ctx context.Context, conn *grpc.ClientConn) error {
	stream, err := pb.NewWatchClient(conn).Watch(ctx, anySize)
	if err != nil {
		return err
	}
	key, end := g.bounds()
	create := &pb.WatchCreateRequest{Key: key, RangeEnd: end, StartRevision: 1}
	_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}) // Recv returns the error
	for events := 0; events < g.count; {
		res, err := stream.Recv()
		if err != nil {
			return err
		}
		events += len(res.Events)
	}
	return nil
}

func readSnapshot(ctx context.Context, conn *grpc.ClientConn) error {
	stream, err := pb.NewMaintenanceClient(conn).Snapshot(ctx, &pb.SnapshotRequest{})
	for err == nil {
		_, err = stream.Recv()
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
