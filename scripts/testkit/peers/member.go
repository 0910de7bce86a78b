package peers

import (
	"cmp"
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"etcdops/scripts/testkit/loopback"
)

// The states of a Member, from good to bad.
const (
	Serves   int32 = iota
	NoQuorum       // linearizable reads wait
	NoLeader       // linearizable reads wait, and streams that require a leader are closed
	Hangs          // the member doesn't answer
)

// Member is a fake member that answers a proxy's checks.
type Member struct {
	URL       string
	ClusterID atomic.Uint64               // initially 7
	State     atomic.Int32                // initially Serves
	IDChecks  atomic.Int64                // cluster ID checks received
	Reads     atomic.Int64                // linearizable reads received
	Refusal   atomic.Pointer[metadata.MD] // if not nil, cluster ID checks are refused with this trailer

	ID, Leader, Term atomic.Uint64
	NeedsLogin       atomic.Bool  // Status is refused
	Statuses         atomic.Int64 // Status calls received
	Puts             atomic.Int64 // gRPC puts received; they wait unless the state is Serves
	Errors           chan error   // the results of the next puts, and of reads of the key "fails"

	Delay         atomic.Int64  // before the answer to each gRPC call, as a time.Duration
	Revision      atomic.Int64  // of its own copy; a linearizable read or a put sets it to Committed
	Committed     *atomic.Int64 // the cluster's revision, which members may share
	LosesRenewals atomic.Bool   // keep-alives wait
	LosesPuts     atomic.Bool   // puts wait
	Defragmenting atomic.Bool   // its health is NOT_SERVING

	StopListening func() // open connections stay
	Close         func() // stops the member
	Shutdown      func() // closes the listener, sends GOAWAY, and blocks until all requests have ended
}

// NewMember starts a member that answers HTTP requests with handler until the end of the test.
func NewMember(t *testing.T, handler http.HandlerFunc) *Member {
	t.Helper()
	m := &Member{Errors: make(chan error, 100), Committed: new(atomic.Int64)}
	m.ClusterID.Store(7)
	calls := grpc.NewServer()
	etcdserverpb.RegisterWatchServer(calls, watchServer{m: m})
	etcdserverpb.RegisterKVServer(calls, kvServer{m: m})
	etcdserverpb.RegisterMaintenanceServer(calls, maintenanceServer{m: m})
	etcdserverpb.RegisterLeaseServer(calls, leaseServer{m: m})
	healthpb.RegisterHealthServer(calls, healthServer{m: m})
	l, err := loopback.Listen(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	s := &httptest.Server{Listener: l, Config: new(http.Server)}
	s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
			time.Sleep(time.Duration(m.Delay.Load()))
			calls.ServeHTTP(w, r)
			return
		}
		handler(w, r)
	})
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	m.URL = s.URL
	m.Close = sync.OnceFunc(func() {
		_ = s.Listener.Close()
		s.CloseClientConnections()
		s.Close()
	})
	m.StopListening = func() { _ = s.Listener.Close() }
	m.Shutdown = func() { _ = s.Config.Shutdown(t.Context()) }
	t.Cleanup(m.Close)
	return m
}

// waitFor blocks until the member's state is the given one or a better one.
func (m *Member) waitFor(ctx context.Context, worst int32) error {
	for m.State.Load() > worst {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Millisecond):
		}
	}
	return nil
}

type watchServer struct {
	etcdserverpb.UnimplementedWatchServer
	m *Member
}

func (s watchServer) Watch(w etcdserverpb.Watch_WatchServer) error {
	request, err := w.Recv()
	if err != nil {
		return err
	}
	if len(request.GetCreateRequest().GetRangeEnd()) == 0 { // a client's watch
		_ = w.Send(&etcdserverpb.WatchResponse{Created: true})
		<-w.Context().Done()
		return nil
	}
	s.m.IDChecks.Add(1)
	if err := s.m.waitFor(w.Context(), NoLeader); err != nil {
		return err
	}
	if refusal := s.m.Refusal.Load(); refusal != nil {
		w.SetTrailer(*refusal)
		return rpctypes.ErrGRPCNoLeader
	}
	header := &etcdserverpb.ResponseHeader{ClusterId: s.m.ClusterID.Load(), MemberId: s.m.ID.Load(), RaftTerm: s.m.Term.Load(), Revision: s.m.Revision.Load()}
	return w.Send(&etcdserverpb.WatchResponse{Header: header, Created: true, Canceled: true})
}

type kvServer struct {
	etcdserverpb.UnimplementedKVServer
	m *Member
}

func (s kvServer) Range(ctx context.Context, r *etcdserverpb.RangeRequest) (*etcdserverpb.RangeResponse, error) {
	if string(r.GetKey()) == "fails" {
		return &etcdserverpb.RangeResponse{}, s.m.nextError()
	}
	if !r.GetSerializable() {
		s.m.Reads.Add(1)
		committed := s.m.Committed.Load()
		if err := s.m.waitFor(ctx, Serves); err != nil {
			return nil, err
		}
		s.m.apply(committed)
	}
	return &etcdserverpb.RangeResponse{Header: s.m.header()}, nil
}

func (m *Member) apply(revision int64) {
	for old := m.Revision.Load(); old < revision && !m.Revision.CompareAndSwap(old, revision); {
		old = m.Revision.Load()
	}
}

func (m *Member) header() *etcdserverpb.ResponseHeader {
	return &etcdserverpb.ResponseHeader{MemberId: m.ID.Load(), Revision: m.Revision.Load()}
}

func (s kvServer) Put(ctx context.Context, _ *etcdserverpb.PutRequest) (*etcdserverpb.PutResponse, error) {
	s.m.Puts.Add(1)
	if s.m.LosesPuts.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if err := cmp.Or(s.m.nextError(), s.m.waitFor(ctx, Serves)); err != nil {
		return nil, err
	}
	s.m.apply(s.m.Committed.Add(1))
	return &etcdserverpb.PutResponse{Header: s.m.header()}, nil
}

type leaseServer struct {
	etcdserverpb.UnimplementedLeaseServer
	m *Member
}

func (s leaseServer) LeaseKeepAlive(stream etcdserverpb.Lease_LeaseKeepAliveServer) error {
	for {
		if _, err := stream.Recv(); err != nil {
			return err
		}
		if s.m.LosesRenewals.Load() || s.m.State.Load() != Serves {
			<-stream.Context().Done()
			return stream.Context().Err()
		}
		if err := stream.Send(&etcdserverpb.LeaseKeepAliveResponse{Header: s.m.header()}); err != nil {
			return err
		}
	}
}

func (m *Member) nextError() error {
	select {
	case err := <-m.Errors:
		return err
	default:
		return nil
	}
}

type maintenanceServer struct {
	etcdserverpb.UnimplementedMaintenanceServer
	m *Member
}

func (s maintenanceServer) Status(context.Context, *etcdserverpb.StatusRequest) (*etcdserverpb.StatusResponse, error) {
	s.m.Statuses.Add(1)
	if s.m.NeedsLogin.Load() {
		return nil, rpctypes.ErrGRPCUserEmpty
	}
	return &etcdserverpb.StatusResponse{Leader: s.m.Leader.Load(), RaftTerm: s.m.Term.Load()}, nil
}

type healthServer struct {
	healthpb.UnimplementedHealthServer
	m *Member
}

func (s healthServer) Check(context.Context, *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	if s.m.State.Load() == NoLeader {
		return nil, rpctypes.ErrGRPCNoLeader
	}
	return &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_SERVING}, nil
}

func (s healthServer) Watch(_ *healthpb.HealthCheckRequest, w healthpb.Health_WatchServer) error {
	if err := s.m.waitFor(w.Context(), NoLeader); err != nil {
		return err
	}
	if s.m.State.Load() == NoLeader {
		return rpctypes.ErrGRPCNoLeader
	}
	for sent := healthpb.HealthCheckResponse_UNKNOWN; s.m.State.Load() != NoLeader; {
		status := healthpb.HealthCheckResponse_SERVING
		if s.m.Defragmenting.Load() {
			status = healthpb.HealthCheckResponse_NOT_SERVING
		}
		if status != sent {
			if err := w.Send(&healthpb.HealthCheckResponse{Status: status}); err != nil {
				return err
			}
			sent = status
		}
		select {
		case <-w.Context().Done():
			return nil
		case <-time.After(time.Millisecond):
		}
	}
	return rpctypes.ErrGRPCNoLeader
}
