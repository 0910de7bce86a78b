//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// loseKeys deletes the keys under lostPrefix, calls putBack, and checks that all are back with their values.
func (m *filledMember) loseKeys(ctx context.Context, putBack func() (cost, error)) (cost, error) {
	deletion := &pb.DeleteRangeRequest{Key: []byte(lostPrefix), RangeEnd: []byte(lostEnd)}
	if _, err := pb.NewKVClient(m.conn).DeleteRange(ctx, deletion); err != nil {
		return cost{}, err
	}
	c, err := putBack()
	if err != nil {
		return c, err
	}

	found, err := m.readLostKeys(ctx)
	isSame := func(a, b *mvccpb.KeyValue) bool { return bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value) }
	if err == nil && !slices.EqualFunc(found, m.lost, isSame) {
		err = errors.New("the keys came back with other names or values")
	}
	return c, err
}

// readLostKeys returns the keys under lostPrefix, or an error if some are missing.
func (m *filledMember) readLostKeys(ctx context.Context) ([]*mvccpb.KeyValue, error) {
	response, err := pb.NewKVClient(m.conn).Range(ctx, &pb.RangeRequest{Key: []byte(lostPrefix), RangeEnd: []byte(lostEnd)})
	if err != nil {
		return nil, err
	}
	if len(response.Kvs) != lostKeys {
		return nil, fmt.Errorf("%s has %d keys instead of %d", lostPrefix, len(response.Kvs), lostKeys)
	}
	return response.Kvs, nil
}

// mirror puts the keys back with etcd's own tools. make-mirror never exits, so the time ends when the last key has arrived.
// Stopping the second etcd and deleting its data don't count.
func (m *filledMember) mirror(ctx context.Context) (c cost, err error) {
	err = m.lab.inLab(ctx, func(ctx context.Context, l *lab) error {
		ctx, fail := context.WithCancelCause(ctx)
		defer fail(nil)
		watch, err := m.watchLastKey(ctx)
		if err != nil {
			return err
		}

		began := time.Now()
		second, err := l.startFromBackup(ctx, m.backup)
		if err != nil {
			return err
		}
		p, err := l.start(ctx, "make-mirror", fmt.Sprintf("built-in-etcdctl make-mirror --prefix %s --endpoints %s %s", lostPrefix, second.url(), m.member.url()))
		if err != nil {
			return err
		}
		go func() {
			<-p.done
			fail(p.failure())
		}()
		if _, err := watch.Recv(); err != nil {
			return errors.Join(err, context.Cause(ctx))
		}
		c.time = time.Since(began)
		return nil
	})
	return c, err
}

// watchLastKey returns a watch whose next response is the put of the last lost key. make-mirror writes the keys in sorted
// order, and a watch of all of them would add to the member's work.
func (m *filledMember) watchLastKey(ctx context.Context) (pb.Watch_WatchClient, error) {
	watch, err := pb.NewWatchClient(m.conn).Watch(ctx)
	if err != nil {
		return nil, err
	}
	create := &pb.WatchCreateRequest{Key: m.lost[lostKeys-1].Key}
	if err := watch.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}); err != nil {
		return nil, err
	}
	_, err = watch.Recv() // confirms the watch
	return watch, err
}

// startFromBackup restores a backup as a cluster of one member, and blocks until that serves.
func (l *lab) startFromBackup(ctx context.Context, file string) (*variant, error) {
	const (
		name    = "second"
		cluster = " --initial-cluster NAME=http://HOST:2380"
		restore = " --name NAME --data-dir NAME.etcd --initial-advertise-peer-urls http://HOST:2380" + cluster
	)
	host := l.host()
	if _, err := l.costOf(ctx, sampleInterval, "built-in-etcdutl snapshot restore "+file+expand(restore, name, host)); err != nil {
		return nil, err
	}
	p, err := l.start(ctx, name, expand("etcdops etcd "+memberFlags+" --listen-peer-urls http://HOST:2380"+cluster, name, host))
	if err != nil {
		return nil, err
	}
	second := &variant{address: host + ":2379", etcd: p}
	return second, l.awaitAll(ctx, []*variant{second})
}
