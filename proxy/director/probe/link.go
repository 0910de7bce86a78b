package probe

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/connectivity"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"etcdops/proxy/director/state"
)

// link is a connection with a stream that a member without a leader refuses, and ends when it loses its leader (etcd
// 3.4 to 3.7, server/etcdserver/api/v3rpc/interceptor.go). The stream also has the notices of defragmentations.
type link struct {
	*conn
	id     state.ProbeID
	stream healthpb.Health_WatchClient
}

// openLink opens the stream before asking is done. The stream lasts until ctx is done.
func (c *conn) openLink(ctx, asking context.Context, id state.ProbeID) (*link, error) {
	defer context.AfterFunc(asking, c.close)()
	pong := c.firstPong // that one has included the set-up of HTTP/2, so this call measures the round trip
	pong.Began = time.Now()
	stream, err := healthpb.NewHealthClient(c.client).Watch(requireLeader(c.mark(ctx)), &healthpb.HealthCheckRequest{})
	if err != nil {
		return nil, c.explain(asking, err, nil)
	}
	answer, err := stream.Recv()
	if err != nil {
		return nil, c.explain(asking, err, stream.Trailer())
	}
	if answer.GetStatus() != healthpb.HealthCheckResponse_SERVING {
		return nil, state.ErrDefragmenting
	}
	pong.Took = time.Since(pong.Began)
	c.t.Events.Report(pong)
	c.t.hasServed.Store(true)
	c.t.links.Store(id, c)
	return &link{c, id, stream}, nil
}

// monitor reports what happens on the link. It closes the link when ctx is done.
func (l *link) monitor(ctx context.Context) {
	events := l.t.Events
	reportGoAway := sync.OnceFunc(func() {
		if l.client.GetState() != connectivity.Ready && l.socket.failed.Load() == nil {
			events.Report(state.GoAway{Link: l.id})
		}
	})
	var receiving sync.WaitGroup
	receiving.Go(func() {
		answer, err := l.stream.Recv()
		for ; err == nil; answer, err = l.stream.Recv() {
			events.Report(state.DefragNotice{Link: l.id, IsRunning: answer.GetStatus() != healthpb.HealthCheckResponse_SERVING})
		}
		l.lostLeader.Store(errors.Is(rpctypes.Error(err), rpctypes.ErrNoLeader))
		reportGoAway()
		events.Report(state.LinkEnded{Link: l.id, IsBroken: l.socket.failed.Load() != nil})
	})
	l.client.WaitForStateChange(ctx, connectivity.Ready)
	reportGoAway()
	l.t.servesHTTP.Store(false)
	<-ctx.Done()
	l.t.links.Delete(l.id)
	l.close()
	receiving.Wait()
}
