package probe

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"etcdops/discover/clock"
	"etcdops/discover/remote"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
)

// read does a linearizable read, and returns how long it took, not counting an election. A member that refuses it, for
// example because of auth, still has a quorum, which it confirms first (server/etcdserver/v3_server.go, Range).
func (c *conn) read(ctx context.Context) (time.Duration, error) { return c.readWith(ctx, c.countKey) }

// linearizableCall is a call that a member only answers after it has reached a leader.
type linearizableCall func(context.Context, grpc.CallOption) (*etcdserverpb.ResponseHeader, error)

var (
	countRequest = &etcdserverpb.RangeRequest{Key: []byte("health"), CountOnly: true}
	listRequest  = &etcdserverpb.MemberListRequest{Linearizable: true}
)

func (c *conn) countKey(ctx context.Context, option grpc.CallOption) (*etcdserverpb.ResponseHeader, error) {
	answer, err := etcdserverpb.NewKVClient(c.client).Range(ctx, countRequest, option)
	return answer.GetHeader(), err
}

// quietRead is for frequent reads. If the user in our certificate doesn't exist, a member logs a stack trace for each
// Range (server/auth/store.go, isOpPermitted), but none for its member list. If the call has been quiet, it sets sent.
func (c *conn) quietRead(sent *state.LeaderRead) linearizableCall {
	return func(ctx context.Context, option grpc.CallOption) (*etcdserverpb.ResponseHeader, error) {
		if c.listsMembers.Load() {
			answer, err := etcdserverpb.NewClusterClient(c.client).MemberList(ctx, listRequest, option)
			*sent = describeRead(etcdserverpb.Cluster_MemberList_FullMethodName, listRequest, err)
			return answer.GetHeader(), err
		}
		header, err := c.countKey(ctx, option)
		*sent = describeRead(etcdserverpb.KV_Range_FullMethodName, countRequest, err)
		if errors.Is(rpctypes.Error(err), rpctypes.ErrPermissionDenied) && !c.userExists.Load() {
			*sent = state.LeaderRead{}
			c.findQuietRead(ctx)
		}
		return header, err
	}
}

func describeRead(method string, request proto.Message, result error) state.LeaderRead {
	message, _ := proto.Marshal(request) // gRPC has just done the same
	return state.LeaderRead{Method: method, Message: string(message), Code: status.Code(result)}
}

// findQuietRead is called after a Range was denied. The member list is linearizable since etcd 3.5, which also added
// AuthStatus. In 3.4, only the refusal of a call for root shows whether the user exists (IsAdminPermitted). If auth
// has just been disabled, that call fails because of its revision.
func (c *conn) findQuietRead(ctx context.Context) {
	ctx, cancel := withTimeout(ctx, timers.Overdue)
	defer cancel()
	_, err := etcdserverpb.NewAuthClient(c.client).AuthStatus(ctx, &etcdserverpb.AuthStatusRequest{})
	c.listsMembers.Store(err == nil || errors.As(rpctypes.Error(err), new(rpctypes.EtcdError)))
	if status.Code(err) == codes.Unimplemented {
		_, err = etcdserverpb.NewMaintenanceClient(c.client).HashKV(ctx, &etcdserverpb.HashKVRequest{Revision: math.MaxInt64})
		c.userExists.Store(strings.HasSuffix(status.Convert(err).Message(), "permission denied"))
		c.logsReads.Store(!c.userExists.Load() && ctx.Err() == nil)
	}
}

func (c *conn) readWith(ctx context.Context, send linearizableCall) (time.Duration, error) {
	var trailer metadata.MD
	var began time.Time
	var header *etcdserverpb.ResponseHeader
	term := c.term.Load()
	err := rpctypes.ErrGRPCLeaderChanged // a read that waits for an election fails with this
	for errors.Is(rpctypes.Error(err), rpctypes.ErrLeaderChanged) {
		began = time.Now()
		header, err = send(c.mark(ctx), grpc.Trailer(&trailer))
	}
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.FailedPrecondition:
		err = c.explain(ctx, err, trailer)
		if errors.Is(err, state.ErrTimeout) && !errors.Is(err, state.ErrOthersAnswer) {
			err = fmt.Errorf("%w to a linearizable read", state.ErrTimeout)
		}
		return 0, err
	case codes.Unimplemented, codes.PermissionDenied, codes.Unauthenticated:
		if !errors.As(rpctypes.Error(err), new(rpctypes.EtcdError)) { // an ingress doesn't pass reads on
			return 0, errors.New(remote.Excerpt(status.Convert(err).Message()))
		}
	}
	return c.withoutElection(ctx, time.Since(began), term, header), nil
}

// withoutElection returns 0 for a slow read during which the term has changed. Only the reads in a member's current batch
// fail with "leader changed"; one that was queued behind another client's simply takes as long as the election.
func (c *conn) withoutElection(ctx context.Context, took time.Duration, termBefore uint64, header *etcdserverpb.ResponseHeader) time.Duration {
	isSlow := took > timers.SlowProbe.Base
	if header == nil && isSlow { // a refusal has no term
		answer, _, _ := remote.WatchNothing(c.mark(ctx), c.client)
		header = answer.GetHeader()
	}
	term := header.GetRaftTerm()
	if term > termBefore {
		c.term.Store(term)
		if isSlow {
			return 0
		}
	}
	return took
}

// errPaused means that a member has been late with an answer for which it needs no leader.
var errPaused = errors.New("the member has paused")

// awaitLeader succeeds once the member has answered a linearizable read, or has said that it has no leader. A member
// only says that when a call arrives, so it gets cheap ones while the read waits.
func (c *conn) awaitLeader(ctx context.Context, p state.Probe, r *state.Result) error {
	began := time.Now()
	ctx, cancel := context.WithCancelCause(requireLeader(ctx))
	var asking sync.WaitGroup
	asking.Go(func() { cancel(c.pollLeader(ctx, p)) })
	var sent state.LeaderRead
	took, err := c.readWith(ctx, c.quietRead(&sent))
	cancel(nil)
	asking.Wait()
	switch {
	case errors.Is(err, rpctypes.ErrNoLeader):
		r.IsLeaderless = true
	case errors.Is(context.Cause(ctx), errPaused):
		r.Took = time.Since(began)
	case err != nil:
		return err
	default:
		r.Took, r.Read = took, sent
	}
	return nil
}

// pollLeader returns rpctypes.ErrNoLeader, errPaused, or nil when ctx is done. After a pause that is long enough for
// an election, the member may not know yet that its leader is gone.
func (c *conn) pollLeader(ctx context.Context, p state.Probe) error {
	for began := time.Now(); ; {
		if clock.Sleep(ctx, timers.NoLeaderInterval.At(p.RTT)) != nil {
			return nil
		}
		asked := time.Now()
		_, err := healthpb.NewHealthClient(c.client).Check(c.mark(ctx), &healthpb.HealthCheckRequest{})
		switch {
		case errors.Is(rpctypes.Error(err), rpctypes.ErrNoLeader):
			return rpctypes.ErrNoLeader
		case err == nil && p.UntilPause && time.Since(asked) > timers.SlowProbe.At(p.RTT) && time.Since(began) < timers.Overdue:
			return errPaused
		}
	}
}
