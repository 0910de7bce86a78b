package sim

import (
	"context"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// Watch receives all changes of a key, from the first revision on. After any error, it resumes at the next revision.
// clientv3's own watcher would stop the clock, because it waits for a global channel.
type Watch struct {
	client *Client
	key    string
	next   int64 // the revision from which it resumes

	mu     sync.Mutex
	values []string
	errors []error
}

// Watch begins a watch, which lasts until the client is closed.
func (c *Client) Watch(key string) *Watch {
	watch := &Watch{client: c, key: key, next: 1}
	c.w.watches = append(c.w.watches, watch)
	c.w.tasks.Go(func() {
		for err := watch.receive(); c.ctx.Err() == nil; err = watch.receive() {
			c.w.timeline.add(c.Name, "watch of %s ends: %v", key, err)
			watch.mu.Lock()
			watch.errors = append(watch.errors, err)
			watch.mu.Unlock()
			time.Sleep(100 * time.Millisecond)
		}
	})
	return watch
}

// receive reads one stream until it fails.
func (watch *Watch) receive() error {
	ctx, cancel := context.WithCancel(watch.client.ctx)
	defer cancel()
	stream, err := pb.NewWatchClient(watch.client.conn).Watch(ctx, grpc.WaitForReady(true))
	if err != nil {
		return err
	}
	create := &pb.WatchCreateRequest{Key: []byte(watch.key), StartRevision: watch.next}
	_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}) // Recv returns the error
	for {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		watch.mu.Lock()
		for _, event := range response.Events {
			watch.values, watch.next = append(watch.values, string(event.Kv.Value)), event.Kv.ModRevision+1
		}
		watch.mu.Unlock()
	}
}

// Values returns the values that have arrived.
func (watch *Watch) Values() []string {
	watch.mu.Lock()
	defer watch.mu.Unlock()
	return slices.Clone(watch.values)
}

// Errors returns why each of its streams has ended.
func (watch *Watch) Errors() []error {
	watch.mu.Lock()
	defer watch.mu.Unlock()
	return slices.Clone(watch.errors)
}
