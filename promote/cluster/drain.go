package cluster

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"etcdops/discover/member"
)

// Drain prolongs the time in which an etcd process drains after SIGTERM. When its clients have left, etcd can still
// give up the leadership, and it votes until it has been removed from the cluster.
//
// etcd closes its client URLs one after another, in random order. At each one, it sends GOAWAY, and then
// waits up to seven seconds for open requests (Close and stopServers, server/embed/etcd.go). So
// OpenDrain opens two requests at each URL, but sends only their headers. MoveLeader completes the
// first one. The second one keeps etcd running until End.
type Drain struct {
	open       []*openRequests // the first one is at the private socket, which has no other clients
	last       *openRequests   // keeps etcd running; set by Wait
	hasWatches bool            // see DetectWatches
	tls        *tls.Config     // the TLS configuration for this machine's URLs

	ctx        context.Context // done after End
	end        context.CancelFunc
	forwarders sync.WaitGroup // see ForwardSockets
}

type openRequests struct {
	client     *clientv3.Client
	move, wait grpc.ClientStream
	idle       net.Conn // see dialIdle
}

// OpenDrain opens the requests at all URLs where etcd listens for clients. Call End when the member has been removed.
func (c *Cluster) OpenDrain(ctx context.Context, urls []string) (*Drain, error) {
	dialer := c.dialer()
	dialer.TLS = LocalTLS(c.TLS)
	dialer.DialKeepAliveTime = 0 // a local connection can't get lost, and a late answer would end the drain early
	dialer.ConnectsOnce = true   // a new connection would reach the proxy, and hide the GOAWAY

	d := &Drain{tls: dialer.TLS}
	d.ctx, d.end = context.WithCancel(context.WithoutCancel(ctx))
	for i, url := range urls {
		client, err := dialer.Connect(context.WithoutCancel(ctx), url)
		if err == nil {
			one := &openRequests{client: client}
			d.open = append(d.open, one)
			err = one.begin(ctx)
		}
		if err != nil {
			d.End()
			return nil, authProblem(err)
		}
		if i > 0 {
			d.open[i].idle = dialIdle(ctx, url)
			d.closeAtEnd(d.open[i].idle)
		}
	}

	d.DetectWatches(ctx)
	return d, nil
}

// LocalTLS returns the configuration for a URL at which our own etcd listens. Its certificate may not contain that
// address. conf is the configuration for other members, and may be nil.
func LocalTLS(conf *tls.Config) *tls.Config {
	conf = cmp.Or(conf, &tls.Config{}).Clone()
	conf.InsecureSkipVerify = true
	return conf
}

func (r *openRequests) begin(ctx context.Context) (err error) {
	defer context.AfterFunc(ctx, func() { _ = r.client.Close() })() // NewStream waits for the connection
	kind := &grpc.StreamDesc{ClientStreams: true}
	for _, stream := range []*grpc.ClientStream{&r.move, &r.wait} {
		if *stream, err = r.client.ActiveConnection().NewStream(r.client.Ctx(), kind, pb.Maintenance_MoveLeader_FullMethodName); err != nil {
			return err
		}
	}
	// When etcd answers this request, it has also received the headers before it.
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	_, err = r.client.Status(ctx, r.client.Endpoints()[0])
	return err
}

// Wait blocks until etcd, which must have received SIGTERM, has sent GOAWAY to all clients.
func (d *Drain) Wait(ctx context.Context, reset ResetGateway) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	closing := make(chan *openRequests, len(d.open))
	for _, r := range d.open {
		go func() {
			if r.client.ActiveConnection().WaitForStateChange(r.client.Ctx(), connectivity.Ready) { // GOAWAY ends this state
				closing <- r
			}
		}()
		if r.idle != nil {
			go d.endWatchesAt(ctx, r, reset)
		}
	}

	private := d.open[0]
	d.last = private
	for left := len(d.open) - 1; left > 0; {
		select {
		case r := <-closing:
			if r != private {
				left--
			}
			if left == 0 {
				d.last = cmp.Or(d.last, r)
				continue
			}
			_ = r.client.Close() // etcd continues with the next URL
			if r == private {
				d.last = nil
				go d.endGatewayWatches(ctx, r, followerGrace, reset)
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// MoveLeader makes another voter the leader if this member is the leader. Call it after Wait.
func (d *Drain) MoveLeader(ctx context.Context, to member.MemberID) error {
	stream := d.last.move
	defer context.AfterFunc(ctx, func() { _ = d.last.client.Close() })()
	err := errors.Join(stream.SendMsg(&pb.MoveLeaderRequest{TargetID: uint64(to)}), stream.CloseSend())
	if err == nil {
		err = stream.RecvMsg(&pb.MoveLeaderResponse{})
	}
	if errors.Is(rpctypes.Error(err), rpctypes.ErrNotLeader) {
		return nil
	}
	return err
}

// End closes the connections, so that etcd can exit. A nil Drain has none.
func (d *Drain) End() {
	if d == nil {
		return
	}
	for _, r := range d.open {
		_ = r.client.Close()
	}
	d.end()
	d.forwarders.Wait() // the next etcd needs the paths
}
