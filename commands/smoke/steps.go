package smoke

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// StepName names a step.
type StepName string

// The steps.
const (
	Connect StepName = "connect"
	Login   StepName = "login"
	Lease   StepName = "lease"
	Watch   StepName = "watch"
	Write   StepName = "write"
	Event   StepName = "event" // the watch reports the write
	Read    StepName = "read"
	Delete  StepName = "delete"
)

var (
	errAcceptsWrites = errors.New("the endpoint accepts writes")
	errNotRenewed    = errors.New("the lease was granted, but not renewed")
	errOtherEtcd     = errors.New("another cluster answers at this URL")
	errOtherCause    = errors.New("it failed, but not because the endpoint is read-only")
)

// isRefusal reports whether err is the answer of a read-only proxy to a write.
func isRefusal(err error) bool { return status.Code(err) == codes.Unimplemented }

// request is a step that hasn't run yet.
type request struct {
	name StepName
	want Outcome
	run  func(context.Context) error
}

// session holds what the steps at one endpoint pass on to later ones.
type session struct {
	Test
	url, key, value string

	client    *clientv3.Client
	clusterID member.ClusterID
	token     string
	lease     clientv3.LeaseID
	events    pb.Watch_WatchClient
}

func (s *session) plan() []request {
	plan := []request{{Connect, OK, s.connect}}
	if s.Access.Login.Name != "" {
		plan = append(plan, request{Login, OK, s.logIn})
	}
	if s.ReadOnly {
		return append(plan, []request{
			{Watch, OK, s.watch},
			{Read, OK, s.read},
			{Write, Refused, s.writeNothing},
			{Lease, Refused, s.grant},
			{Delete, Refused, s.delete},
		}...)
	}
	return append(plan, []request{
		{Lease, OK, s.grantAndRenew},
		{Watch, OK, s.watch},
		{Write, OK, s.write},
		{Event, OK, s.awaitEvent},
		{Read, OK, s.read},
		{Delete, OK, s.delete},
	}...)
}

// connect gets an answer from a member, which needs neither a quorum nor a login.
func (s *session) connect(ctx context.Context) (err error) {
	dialer := remote.Dialer{TLS: s.Access.TLS}
	if strings.HasPrefix(s.url, "unixs:") {
		dialer.TLS = remote.ForName(dialer.TLS, "localhost")
	}
	if s.client, err = dialer.Connect(context.WithoutCancel(ctx), s.url); err != nil {
		return err
	}
	header, err := remote.Header(ctx, s.client)
	if status.Code(err) == codes.Unavailable { // unlike gRPC's errors, those of HTTP tell why a connection fails
		_, cause := dialer.Get(ctx, s.url, "/version")
		return cmp.Or(remote.Explain(s.Access.Explain, cause), err)
	}
	s.clusterID = member.ClusterID(header.GetClusterId())
	if err == nil && s.Expected.ClusterID != 0 && remote.CheckMember(header, s.Expected) != nil {
		return fmt.Errorf("%w: member %s of cluster %s", errOtherEtcd, member.MemberID(header.GetMemberId()), s.clusterID)
	}
	return err
}

func (s *session) logIn(ctx context.Context) error {
	answer, err := s.client.Authenticate(ctx, s.Access.Login.Name, s.Access.Login.Password)
	switch {
	case errors.Is(err, rpctypes.ErrAuthNotEnabled): // etcd's own client continues, too
		return nil
	case err != nil:
		return err
	}
	s.token = answer.Token
	return nil
}

func (s *session) withToken(ctx context.Context) context.Context {
	if s.token == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, s.token)
}

func (s *session) grant(ctx context.Context) error {
	answer, err := s.client.Grant(ctx, int64(timeout/time.Second))
	if err == nil {
		s.lease = answer.ID
	}
	return err
}

// grantAndRenew also tests a renewal, which a follower sends to the leader on another connection than writes.
func (s *session) grantAndRenew(ctx context.Context) error {
	if err := s.grant(ctx); err != nil {
		return err
	}
	// An old leader may answer before it has applied the grant. If the lease is really gone, the write fails.
	if _, err := s.client.KeepAliveOnce(ctx, s.lease); err != nil && !errors.Is(err, rpctypes.ErrLeaseNotFound) {
		return fmt.Errorf("%w: %w", errNotRenewed, remote.ExplainCall(ctx, err))
	}
	return nil
}

// watch opens the stream itself, because clientv3 would hide a broken one by opening another.
func (s *session) watch(ctx context.Context) (err error) {
	if s.events, err = pb.NewWatchClient(s.client.ActiveConnection()).Watch(ctx); err != nil {
		return remote.ExplainCall(ctx, err)
	}
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte(s.key)}}
	_ = s.events.Send(&pb.WatchRequest{RequestUnion: create}) // if this fails, Recv returns the cause
	_, err = s.receive(ctx)
	return err
}

// receive returns the watch's next response.
func (s *session) receive(ctx context.Context) (*pb.WatchResponse, error) {
	answer, err := s.events.Recv()
	if err != nil || !answer.Canceled {
		return answer, remote.ExplainCall(ctx, err)
	}
	for _, denied := range []error{rpctypes.ErrPermissionDenied, rpctypes.ErrUserEmpty, rpctypes.ErrInvalidAuthToken} {
		if strings.HasSuffix(answer.CancelReason, denied.Error()) { // etcd sends only the text
			return nil, remote.Explain(nil, rpctypes.ErrPermissionDenied)
		}
	}
	return nil, fmt.Errorf("the watch was cancelled: %s", remote.Excerpt(answer.CancelReason))
}

func (s *session) write(ctx context.Context) error {
	_, err := s.client.Put(ctx, s.key, s.value, clientv3.WithLease(s.lease))
	return err
}

// writeNothing sends a write with a lease that doesn't exist. If the endpoint accepts it, etcd commits it, but
// stores no key.
func (s *session) writeNothing(ctx context.Context) error {
	_, err := s.client.Put(ctx, s.key, s.value, clientv3.WithLease(1+rand.N[clientv3.LeaseID](math.MaxInt64)))
	if errors.Is(err, rpctypes.ErrLeaseNotFound) {
		return nil
	}
	return err
}

func (s *session) awaitEvent(ctx context.Context) error {
	answer, err := s.receive(ctx)
	if err == nil && (len(answer.Events) == 0 || string(answer.Events[0].Kv.GetValue()) != s.value) {
		return errors.New("the watch didn't report the value that was written")
	}
	return err
}

// read is linearizable, so it needs a quorum.
func (s *session) read(ctx context.Context) error {
	answer, err := s.client.Get(ctx, s.key)
	if err == nil && !s.ReadOnly && (len(answer.Kvs) != 1 || string(answer.Kvs[0].Value) != s.value) {
		return errors.New("the key doesn't have the value that was written")
	}
	return err
}

func (s *session) delete(ctx context.Context) error {
	answer, err := s.client.Delete(ctx, s.key)
	if err == nil && !s.ReadOnly && answer.Deleted != 1 {
		return errors.New("the key was already gone")
	}
	return err
}

// close revokes the lease, also after a failure or Ctrl-C. If that doesn't work, the lease expires.
func (s *session) close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), remote.StepTimeout)
	defer cancel()
	if s.lease != clientv3.NoLease {
		_, _ = s.client.Revoke(s.withToken(ctx), s.lease)
	}
	if s.client != nil {
		_ = s.client.Close()
	}
}
