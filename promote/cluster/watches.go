package cluster

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"time"

	"google.golang.org/grpc/connectivity"

	"etcdops/discover/clock"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// At a URL without TLS, a stopping etcd waits for HTTP/1.1 requests before it sends GOAWAY. A JSON watch uses up all the
// time, and then gRPC connections are closed with their open requests, including a Drain's. So a Drain ends such watches.

const (
	// These are the times that other JSON calls get before and after their proposals. More would delay the change of the
	// leader until other machines' proxies have stopped holding their writes: etcd looks for ended requests ever more rarely.
	beforeProposal, afterProposal = 30 * time.Millisecond, 70 * time.Millisecond
	// followerGrace replaces afterProposal at a follower, for which nobody waits.
	followerGrace = 2 * time.Second
)

// ResetGateway ends open JSON calls: see etcd.Process.ResetGateway.
type ResetGateway func(address string)

// DetectWatches finds out whether etcd has a watch of any kind. If not, slow JSON calls get all the time that etcd allows.
// OpenDrain calls it; call it again if SIGTERM doesn't follow at once.
func (d *Drain) DetectWatches(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	metrics, _ := remote.Dialer{}.Metrics(ctx, 0, d.open[0].client.Endpoints()[0])
	streams, isKnown := metrics["etcd_debugging_mvcc_watch_stream_total"]
	d.hasWatches = !isKnown || streams > 0
}

// dialIdle returns an idle HTTP/1.1 connection, which etcd closes when it stops taking requests at the URL. It returns nil
// for URLs with TLS, where GOAWAY comes at once, and for those that only serve gRPC.
func dialIdle(ctx context.Context, rawURL string) net.Conn { return dialOptions(ctx, rawURL, "") }

// dialOptions returns a connection on which etcd has responded to OPTIONS * with the given header lines, or nil.
func dialOptions(ctx context.Context, rawURL, fields string) net.Conn {
	to, err := member.ParseURL(rawURL)
	if err != nil || member.IsSecure(to) {
		return nil
	}
	network, address := member.Address(to)
	c, err := remote.Dial(ctx, network, address, 0)
	if err != nil {
		return nil
	}
	closeIt := func() { _ = c.Close() }
	defer context.AfterFunc(ctx, closeIt)()
	_, _ = io.WriteString(c, "OPTIONS * HTTP/1.1\r\nHost: localhost\r\n"+fields+"\r\n") // after an error, there is no answer
	answer, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil || answer.Body.Close() != nil {
		closeIt()
		return nil
	}
	return c
}

// endWatchesAt ends the JSON watches if etcd has begun to stop at r's URL, but sends no GOAWAY.
func (d *Drain) endWatchesAt(ctx context.Context, r *openRequests, reset ResetGateway) {
	_, _ = r.idle.Read(make([]byte, 1))
	if d.settle(ctx, followerGrace) && r.isReady() {
		reset("")
	}
}

// EndWatchesThrough ends the JSON watches as soon as etcd closes one of these URLs, if they pass through it. The proxy
// doesn't listen there, so etcd's gateway can't connect again, and all JSON calls fail for as long as etcd waits.
func (d *Drain) EndWatchesThrough(urls []string, reset ResetGateway) {
	for _, r := range d.open {
		go func() {
			if slices.Contains(urls, r.client.Endpoints()[0]) && r.client.ActiveConnection().WaitForStateChange(d.ctx, connectivity.Ready) {
				d.endGatewayWatches(d.ctx, r, afterProposal, reset)
			}
		}()
	}
}

// endGatewayWatches ends the JSON watches if they pass through r's URL, which has got GOAWAY. etcd would wait for them there.
func (d *Drain) endGatewayWatches(ctx context.Context, r *openRequests, atFollower time.Duration, reset ResetGateway) {
	to, err := member.ParseURL(r.client.Endpoints()[0])
	if err == nil && d.settle(ctx, atFollower) {
		_, address := member.Address(to)
		reset(address)
	}
}

// settle waits for the calls that etcd has already read, however slow its disks are: listing the alarms is a proposal,
// which is applied after theirs. It reports whether that has worked. At a follower, atFollower replaces afterProposal.
func (d *Drain) settle(ctx context.Context, atFollower time.Duration) bool {
	if !d.hasWatches || clock.Sleep(ctx, beforeProposal) != nil {
		return false
	}
	i := slices.IndexFunc(d.open, (*openRequests).isReady)
	if i < 0 {
		return false
	}
	client, grace := d.open[i].client, afterProposal
	if status, err := client.Status(ctx, client.Endpoints()[0]); err == nil && status.Leader != status.Header.GetMemberId() {
		grace = atFollower
	}
	_, err := client.AlarmList(ctx)
	return err == nil && clock.Sleep(ctx, grace) == nil
}

// isReady reports whether the connection has got no GOAWAY.
func (r *openRequests) isReady() bool {
	return r.client.ActiveConnection().GetState() == connectivity.Ready
}
