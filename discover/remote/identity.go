package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"etcdops/discover/member"
)

var (
	// ErrNeedsUser means that the cluster has auth enabled, and no user was given.
	ErrNeedsUser = errors.New("the cluster requires authentication")
	// ErrOtherMember is wrapped by CheckMember if another member of the same cluster answers.
	ErrOtherMember = errors.New("answers at this URL")
)

// ClusterIDField is a header field for WatchNothing. Members ignore it, but our proxy then answers the call itself,
// with its cluster's ID in a trailer of this name.
const ClusterIDField = "etcdops-cluster-id"

// GatewayField is a header field that makes members ignore the user in a certificate, and log a warning
// (server/auth/store.go, AuthInfoFromTLS). Unlike a token, it may be removed by a gateway in front of a member.
const GatewayField = "grpcgateway-accept"

// Header returns a response header, which names the member and its cluster, even without a user.
func Header(ctx context.Context, c *clientv3.Client) (*pb.ResponseHeader, error) {
	answer, _, err := WatchNothing(ctx, c.ActiveConnection())
	return answer.GetHeader(), ExplainCall(ctx, err)
}

// Identify is like Header, but one of our proxies answers it itself, without a header.
func Identify(ctx context.Context, c *clientv3.Client) (_ *pb.ResponseHeader, isProxy bool, _ error) {
	answer, trailer, err := WatchNothing(metadata.AppendToOutgoingContext(ctx, ClusterIDField, "?"), c.ActiveConnection())
	return answer.GetHeader(), len(trailer.Get(ClusterIDField)) > 0, ExplainCall(ctx, err)
}

// WatchNothing requests a watch of no keys, and returns the response and the trailer. Every voter
// refuses it, even without a quorum or permissions, with a response that has a header (etcd 3.4 to
// 3.7, server/etcdserver/api/v3rpc/watch.go).
func WatchNothing(ctx context.Context, conn *grpc.ClientConn) (*pb.WatchResponse, metadata.MD, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watch, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return nil, nil, err
	}
	empty := &pb.WatchCreateRequest{Key: []byte("b"), RangeEnd: []byte("a")}
	_ = watch.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: empty}}) // if this fails, Recv returns the cause
	answer, err := watch.Recv()
	return answer, watch.Trailer(), err
}

// IsForbidden reports whether a member refused a watch because of the request's user. Only in this
// case is the reason in the response a gRPC error (server/etcdserver/api/v3rpc/watch.go, recvLoop).
func IsForbidden(answer *pb.WatchResponse) bool {
	return strings.HasPrefix(answer.GetCancelReason(), "rpc error:")
}

// CheckMember returns an error unless the header is from this member. It also compares the
// cluster IDs, because members of different clusters can have the same ID.
func CheckMember(header *pb.ResponseHeader, m member.Member) error {
	err := CheckCluster(m.ClusterID, member.ClusterID(header.GetClusterId()))
	if wrong, ok := errors.AsType[*member.WrongClusterError](err); ok {
		wrong.Revision = header.GetRevision()
	}
	switch seen := member.MemberID(header.GetMemberId()); {
	case err != nil, m.ID == 0, seen == m.ID:
		return err
	case m.IsLearner:
		return errors.New("it is joining the cluster: until it can vote, the proxy answers at this URL")
	default:
		return fmt.Errorf("member %s %w, not %s: unless %[3]s has just joined, check --advertise-client-urls of both", seen, ErrOtherMember, m.Name)
	}
}

// Marks remembers how far the members have come. discover.Follower implements it.
type Marks interface {
	// CheckMark records the mark in a header that has just arrived on a connection. It returns a
	// *member.WrongClusterError if the member is a fork, and another error if it can't find that out.
	CheckMark(ctx context.Context, conn *grpc.ClientConn, header *pb.ResponseHeader) error
	// IsFork reports whether a member was a fork when it last answered.
	IsFork(id member.MemberID) bool
}

// MarkOf returns the mark in a header, which may be nil.
func MarkOf(header *pb.ResponseHeader) member.Mark {
	return member.Mark{Member: member.MemberID(header.GetMemberId()), Term: header.GetRaftTerm(), Revision: header.GetRevision()}
}

// CheckCluster returns an error unless a response has the pinned cluster ID or, if that is 0, any ID.
func CheckCluster(pinned, seen member.ClusterID) error {
	switch {
	case seen == 0:
		return errors.New("the response has no cluster ID")
	case pinned != 0 && seen != pinned:
		return &member.WrongClusterError{Pinned: pinned, Seen: seen}
	}
	return nil
}

// LogIn logs in on a client without a user, and returns a context for calls as that user. Unlike
// Dialer.Login, it lets the caller first make the calls that need no quorum, which a login does.
func LogIn(ctx context.Context, c *clientv3.Client, login Credentials) (context.Context, error) {
	if login.Name == "" || login.Password == "" {
		return nil, ErrNeedsUser
	}
	answer, err := c.Authenticate(ctx, login.Name, login.Password)
	if err != nil {
		return nil, fmt.Errorf("log in as %s: %w", login.ShownName(), err)
	}
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, answer.Token), nil
}

// IsDenied reports whether a call was refused because it had no user, or the user lacks a permission.
func IsDenied(err error) bool {
	return errors.Is(err, ErrNeedsUser) || errors.Is(err, rpctypes.ErrPermissionDenied)
}

// IsAboutLogin is like IsDenied, but also for an invalid token, and for the errors of a plain gRPC connection.
func IsAboutLogin(err error) bool {
	return IsDenied(err) || slices.Contains([]codes.Code{codes.InvalidArgument, codes.Unauthenticated, codes.PermissionDenied}, status.Code(err))
}

// IsLearner reports whether a call was refused because the member is a learner. The code of this error depends
// on etcd's version, so only its text is compared.
func IsLearner(err error) bool {
	return err != nil && Cause(err) == Cause(rpctypes.ErrGRPCNotSupportedForLearner)
}
