//go:build linux

package main

import (
	"context"
	"fmt"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
)

// The list load reads a page of 500 objects, as the clients of Kubernetes do.
const (
	listKeys      = 500
	listValueSize = 4000
)

// isLarge reports whether the load's requests or responses are large.
func (load rate) isLarge() bool { return load.list || load.valueSize > 0 }

// haproxyTuning returns settings with which HAProxy needs less CPU time for the load than with its defaults.
func (load rate) haproxyTuning() string {
	const window = "global\n\ttune.h2.initial-window-size 1048576\n"
	switch {
	case load.list: // with larger buffers, HAProxy 2.6 truncates some responses
		return window
	case load.isLarge():
		return window + "\ttune.bufsize 65536\n"
	}
	return ""
}

// enlarge prepares gRPC clients and their member for a measurement with large messages.
func (load rate) enlarge(ctx context.Context, clients []client) error {
	var last *grpcClient
	for i := range clients {
		last = clients[i].(*grpcClient)
		if load.list {
			clients[i] = lister{last}
		} else {
			last.size = load.valueSize
		}
	}
	if load.list {
		return lister{last}.fill(ctx)
	}
	// The values of earlier measurements would soon exceed etcd's quota.
	_, err := last.kv.Compact(ctx, &etcdserverpb.CompactionRequest{Revision: last.revision, Physical: true})
	return err
}

// lister is a client that reads the whole list instead of its own key.
type lister struct{ *grpcClient }

// fill writes the list, unless an earlier measurement has done so.
func (c lister) fill(ctx context.Context) error {
	if c.get(ctx) == nil {
		return nil
	}
	for i := range listKeys {
		writer := grpcClient{kv: c.kv, data: data{key: fmt.Sprintf("list/%06d", i), size: listValueSize}}
		if err := writer.put(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (c lister) get(ctx context.Context) error {
	res, err := c.kv.Range(ctx, &etcdserverpb.RangeRequest{Key: []byte("list/"), RangeEnd: []byte("list0")})
	if err == nil && len(res.Kvs) != listKeys {
		return fmt.Errorf("list: got %d keys instead of %d", len(res.Kvs), listKeys)
	}
	return err
}
