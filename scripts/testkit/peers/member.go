package peers

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"etcdops/proxy/policy"
	"etcdops/scripts/testkit/loopback"
)

// Member is an HTTP server that passes a proxy's probes. For members that store data or fail, see package sim.
type Member struct {
	URL       string
	ClusterID atomic.Uint64 // initially 7
}

// NewMember starts a member on a loopback port. It passes all requests except gRPC to handler, until the end of the test.
func NewMember(t testing.TB, handler http.HandlerFunc) *Member {
	t.Helper()
	l, err := loopback.Listen(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return ServeMember(t, l, handler)
}

// ServeMember is like NewMember, for any listener.
func ServeMember(t testing.TB, l net.Listener, handler http.HandlerFunc) *Member {
	m := &Member{URL: "http://" + l.Addr().String()}
	m.ClusterID.Store(7)
	calls := grpc.NewServer(grpc.UnknownServiceHandler(waitForEvent))
	pb.RegisterWatchServer(calls, memberServices{m: m})
	pb.RegisterKVServer(calls, memberServices{m: m})
	healthpb.RegisterHealthServer(calls, health.NewServer())
	s := &http.Server{Protocols: new(http.Protocols), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
			calls.ServeHTTP(w, r)
		} else {
			handler(w, r)
		}
	})}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetUnencryptedHTTP2(true)
	go s.Serve(l)
	t.Cleanup(func() { _ = s.Close() })
	return m
}

// waitForEvent never answers the calls that may stay open for a long time. The others are unimplemented.
func waitForEvent(_ any, s grpc.ServerStream) error {
	if method, _ := grpc.MethodFromServerStream(s); policy.CallOf(method).Kind() != policy.Unary {
		<-s.Context().Done()
	}
	return status.Error(codes.Unimplemented, "unknown method")
}

type memberServices struct {
	pb.UnimplementedWatchServer
	pb.UnimplementedKVServer
	m *Member
}

// Watch refuses every watch, as etcd refuses that of a probe.
func (s memberServices) Watch(w pb.Watch_WatchServer) error {
	if _, err := w.Recv(); err != nil {
		return err
	}
	return w.Send(&pb.WatchResponse{Header: &pb.ResponseHeader{ClusterId: s.m.ClusterID.Load()}, Created: true, Canceled: true})
}

func (memberServices) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{}, nil
}

func (memberServices) Put(context.Context, *pb.PutRequest) (*pb.PutResponse, error) {
	return &pb.PutResponse{}, nil
}
