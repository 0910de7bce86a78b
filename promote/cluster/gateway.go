package cluster

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"etcdops/discover/clock"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// etcd's JSON gateway is a gRPC client of one of its URLs, chosen at random. After GOAWAY it connects again, and at a TCP
// port it reaches the proxy. But a unix socket is gone by then, so the JSON calls at all URLs that are still open would
// fail.

// secondDeletion is how long etcd gets to finish closing a socket: see awaitProgress.
const secondDeletion = 5 * time.Millisecond

// ForwardSockets makes each of etcd's unix sockets lead to the proxy, from when etcd closes the socket until End.
// Call it before etcd gets SIGTERM. It leaves out sockets with TLS or without HTTP, where GOAWAY can't be delayed.
func (d *Drain) ForwardSockets(ctx context.Context, proxyURL string) {
	for _, r := range d.open {
		url := r.client.Endpoints()[0]
		path, isSocket := strings.CutPrefix(url, "unix://")
		if !isSocket {
			continue
		}

		// etcd deletes the socket, closes the idle connection, and sends GOAWAY when the busy one has ended.
		idle, busy := dialIdle(ctx, url), dialOptions(ctx, url, "Content-Length: 1\r\nExpect: 100-continue\r\n")
		d.closeAtEnd(idle, busy)
		if idle == nil || busy == nil {
			continue
		}

		d.forwarders.Go(func() {
			_, _ = idle.Read(make([]byte, 1))
			r.awaitProgress(d.ctx)
			l, err := datadir.ListenSocket(d.ctx, path, datadir.Access{Mode: 0o600})
			_ = busy.Close()
			if err != nil { // etcd hasn't deleted its socket: it was killed, or still runs
				return
			}
			d.closeAtEnd(l)
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				go d.forward(c, proxyURL)
			}
		})
	}
}

// awaitProgress gives etcd the time to delete the socket once more, as its gRPC server does after its HTTP server.
// The second deletion can't be observed. But an answer from etcd shows that it has had CPU time, however busy the
// machine is.
func (r *openRequests) awaitProgress(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if clock.Sleep(ctx, secondDeletion) == nil {
		_, _ = pb.NewMaintenanceClient(r.client.ActiveConnection()).Status(ctx, &pb.StatusRequest{}) // an error is an answer, too
	}
}

// forward copies data between a connection and the proxy, until either closes.
func (d *Drain) forward(c net.Conn, proxyURL string) {
	defer c.Close()
	to, err := member.ParseURL(proxyURL)
	if err != nil {
		return
	}
	network, address := member.Address(to)
	proxy, err := remote.Dial(d.ctx, network, address, 0)
	if err != nil {
		return
	}
	d.closeAtEnd(proxy)
	if member.IsSecure(to) {
		config := d.tls.Clone()
		config.NextProtos = []string{"h2"}
		proxy = tls.Client(proxy, config)
	}
	go func() {
		defer proxy.Close()
		_, _ = io.Copy(proxy, c)
	}()
	_, _ = io.Copy(c, proxy)
}

// closeAtEnd makes End close each argument that isn't nil.
func (d *Drain) closeAtEnd(list ...io.Closer) {
	for _, c := range list {
		if c != nil {
			context.AfterFunc(d.ctx, func() { _ = c.Close() })
		}
	}
}
