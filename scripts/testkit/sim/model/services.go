package model

import (
	"cmp"
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

const (
	tokenFormat = "simple.%d" // with the index of the login's entry
	tokenTTL    = 5 * time.Minute
)

// services has the handlers of a member's calls. Those for streams are in watch.go and lease.go.
type services struct {
	pb.UnimplementedKVServer
	pb.UnimplementedWatchServer
	pb.UnimplementedLeaseServer
	pb.UnimplementedAuthServer
	pb.UnimplementedMaintenanceServer
	p *process
}

func (s *services) Put(ctx context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	return write[pb.PutResponse](ctx, s.p, &pb.InternalRaftRequest{Put: r})
}

func (s *services) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	return read(ctx, s.p, r.Serializable, func() *pb.RangeResponse { return s.p.get(r) })
}

func (s *services) Txn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	if onlyReads, isSerializable := classify(r); onlyReads {
		return read(ctx, s.p, isSerializable, func() *pb.TxnResponse { return s.p.txn(r) })
	}
	return write[pb.TxnResponse](ctx, s.p, &pb.InternalRaftRequest{Txn: r})
}

func (s *services) LeaseGrant(ctx context.Context, r *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	return write[pb.LeaseGrantResponse](ctx, s.p, &pb.InternalRaftRequest{LeaseGrant: r})
}

func (s *services) Authenticate(ctx context.Context, _ *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	return propose[pb.AuthenticateResponse](ctx, s.p, &pb.InternalRaftRequest{Authenticate: &pb.InternalAuthenticateRequest{}})
}

func (s *services) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	return read(ctx, s.p, true, func() *pb.StatusResponse {
		return &pb.StatusResponse{Header: s.p.header(), Leader: s.p.leader.Load(), RaftTerm: s.p.term.Load()}
	})
}

// Snapshot sends one empty part. Its end is the call "Maintenance.Snapshot.End" to an interceptor.
func (s *services) Snapshot(_ *pb.SnapshotRequest, stream pb.Maintenance_SnapshotServer) error {
	if err := stream.Send(&pb.SnapshotResponse{}); err != nil {
		return err
	}
	return s.p.runInterceptor(stream.Context(), Call{Method: "Maintenance.Snapshot.End"})
}

func write[Response any](ctx context.Context, p *process, request *pb.InternalRaftRequest) (*Response, error) {
	if err := p.checkToken(ctx); err != nil {
		return nil, err
	}
	return propose[Response](ctx, p, request)
}

// read confirms the quorum before it checks the token, which the proxy's probes rely on.
func read[Response any](ctx context.Context, p *process, isSerializable bool, respond func() *Response) (*Response, error) {
	if !isSerializable {
		if err := p.catchUp(ctx); err != nil {
			return nil, err
		}
	}
	if err := p.checkToken(ctx); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return respond(), nil
}

// checkToken renews a valid token, but only at this member. A restart forgets all tokens (server/auth/simple_token.go).
func (p *process) checkToken(ctx context.Context) error {
	if !p.cluster.Auth {
		return nil
	}
	token := cmp.Or(field(ctx, rpctypes.TokenFieldNameGRPC), field(ctx, rpctypes.TokenFieldNameSwagger))
	if token == "" {
		return rpctypes.ErrGRPCUserEmpty
	}
	var index uint64
	_, _ = fmt.Sscanf(token, tokenFormat, &index)
	if err := p.await(ctx, func() bool { return p.store.applied >= index }); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.tokenUses[token]) > tokenTTL {
		return rpctypes.ErrGRPCInvalidAuthToken
	}
	p.tokenUses[token] = time.Now()
	return nil
}
