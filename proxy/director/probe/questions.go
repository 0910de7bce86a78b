package probe

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/policy"
)

// ClusterIDField is a header field of all probes. A proxy that receives it on [ClusterIDCall] returns the ID of its
// own cluster in the same field, as 16 hex digits, and doesn't forward the call. Otherwise, two proxies that are each
// other's endpoint would wait for each other.
const (
	ClusterIDField = remote.ClusterIDField
	ClusterIDCall  = etcdserverpb.Watch_Watch_FullMethodName
)

// mark adds the header fields that identify a probe.
func (c *conn) mark(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "via", c.t.Options.Instance.Via("2"), ClusterIDField, "?")
}

// requireLeader makes a member without a leader refuse a call.
func requireLeader(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
}

// ping succeeds if a member of the target's cluster answers, and then reports a Pong. The ID is 0 if a proxy answers.
func (c *conn) ping(ctx context.Context) (state.Pong, member.MemberID, error) {
	t := c.t
	ctx = c.mark(ctx)
	hidesUser := t.HidesUser() // even if the connection is older than the certificate
	if hidesUser {
		ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, policy.NoUser)
	}

	pong := state.Pong{Endpoint: t.ID, Began: time.Now(), IsLocal: isLocal(c.socket)}
	answer, trailer, err := remote.WatchNothing(ctx, c.client)
	pong.Took, pong.Revision = time.Since(pong.Began), answer.GetHeader().GetRevision()
	c.term.Store(max(c.term.Load(), answer.GetHeader().GetRaftTerm()))
	cluster := member.ClusterID(answer.GetHeader().GetClusterId())
	if err != nil {
		field := trailer.Get(ClusterIDField)
		if len(field) == 0 {
			return pong, 0, c.explain(ctx, err, trailer)
		}
		cluster, _ = member.ParseClusterID(field[0])
	}

	if err := remote.CheckCluster(t.ClusterID, cluster); err != nil {
		return pong, 0, err
	}
	id := member.MemberID(answer.GetHeader().GetMemberId())
	if t.Options.IsRemoved != nil && t.Options.IsRemoved(id) { // at a name that it doesn't advertise, or behind a load balancer
		return pong, 0, fmt.Errorf("the removed member %s answers", id)
	}
	if t.Options.Marks != nil { // a fork has a known URL and ID, so it would get requests before any refresh
		if err := t.Options.Marks.CheckMark(ctx, c.client, answer.GetHeader()); errors.As(err, new(*member.WrongClusterError)) {
			return pong, 0, err
		} else if err != nil {
			return pong, 0, c.explain(ctx, err, nil)
		}
	}

	pong.RefusesNoUser, pong.CertName = hidesUser && answer == nil, t.certName()
	if hidesUser && remote.IsForbidden(answer) {
		pong.RefusesNoUser, pong.NoCertUserAt = c.tryGatewayField(ctx)
	}
	if ctx.Err() == nil { // otherwise, tryGatewayField may have failed
		t.Events.Report(pong)
	}
	return pong, id, nil
}

// HidesUser reports whether the member would take a user from our current certificate, which clients must not get.
func (t *Target) HidesUser() bool { return t.TLS && t.Options.hidesUser(t.Options.TLS.Load()) }

// pingLink is like ping, and also reports if the link stays silent for a while.
func (c *conn) pingLink(ctx context.Context, p state.Probe) (member.MemberID, error) {
	asked := time.Now()
	defer time.AfterFunc(timers.SilentLink.At(p.RTT), func() {
		if !c.socket.heardAt().After(asked) {
			c.t.Events.Report(state.LinkSilent{Link: p.Link, Since: asked})
		}
	}).Stop()
	_, id, err := c.ping(ctx)
	return id, err
}

// whoLeads returns the leader and the term that the member knows. Either is 0 if it is unknown: with auth, only the
// term can be asked without a login.
func (c *conn) whoLeads(ctx context.Context) (leader member.MemberID, term uint64) {
	ctx = c.mark(ctx)
	if !c.needsLogin.Load() {
		answer, err := etcdserverpb.NewMaintenanceClient(c.client).Status(ctx, &etcdserverpb.StatusRequest{})
		if err == nil {
			return member.MemberID(answer.GetLeader()), answer.GetRaftTerm()
		}
		c.needsLogin.Store(remote.IsAboutLogin(err))
	}
	answer, _, _ := remote.WatchNothing(ctx, c.client)
	return 0, answer.GetHeader().GetRaftTerm()
}

// renew sends a keep-alive for the ID 0, which no lease has.
func (c *conn) renew(ctx context.Context) error {
	stream, err := etcdserverpb.NewLeaseClient(c.client).LeaseKeepAlive(c.mark(ctx))
	if err == nil {
		_ = stream.Send(&etcdserverpb.LeaseKeepAliveRequest{}) // Recv returns the error
		_, err = stream.Recv()
	}
	if err != nil {
		return c.explain(ctx, err, nil)
	}
	return nil
}
