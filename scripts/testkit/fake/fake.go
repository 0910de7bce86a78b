// Package fake has members and addresses for tests. Start with [Member.Serve].
package fake

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/test/bufconn"

	"etcdops/discover/remote"
	"etcdops/scripts/testkit/confine"
)

// Member is a member's client port, with HTTP and gRPC. The scripts proxy-members-*.txtar test
// real members.
type Member struct {
	pb.UnimplementedAuthServer
	pb.UnimplementedClusterServer
	pb.UnimplementedKVServer
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedWatchServer

	Answer     *pb.StatusResponse
	Leader     func() uint64               // if not nil, it replaces the leader in Answer
	Denied     error                       // if not nil, the answer to all requests
	Read       func(context.Context) error // returns the answer to reads; nil = success
	TLS        *tls.Config                 // nil = http
	List       []*pb.Member                // nil = only m1, at the Advertised URLs
	Advertised []string
	Metrics    http.HandlerFunc
	Requests   atomic.Int64
}

// Authenticate implements pb.AuthServer.
func (f *Member) Authenticate(context.Context, *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	return &pb.AuthenticateResponse{Token: "token"}, nil
}

// Status implements pb.MaintenanceServer.
func (f *Member) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	if f.Leader != nil {
		return &pb.StatusResponse{Header: f.Answer.Header, Leader: f.Leader()}, nil
	}
	if len(metadata.ValueFromIncomingContext(ctx, rpctypes.TokenFieldNameGRPC)) > 0 {
		return f.Answer, nil
	}
	return f.Answer, f.Denied
}

// MemberList implements pb.ClusterServer.
func (f *Member) MemberList(context.Context, *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	list := f.List
	if list == nil {
		list = []*pb.Member{{ID: 1, Name: "m1", ClientURLs: f.Advertised}}
	}
	return &pb.MemberListResponse{Header: f.Answer.Header, Members: list}, f.Denied
}

// Range implements pb.KVServer.
func (f *Member) Range(ctx context.Context, _ *pb.RangeRequest) (*pb.RangeResponse, error) {
	if f.Read != nil {
		return nil, f.Read(ctx)
	}
	return &pb.RangeResponse{Header: f.Answer.Header}, f.Denied
}

// Watch implements pb.WatchServer. As in etcd, the response header is sent even without a user.
func (f *Member) Watch(watch pb.Watch_WatchServer) error {
	return watch.Send(&pb.WatchResponse{Header: f.Answer.Header, Created: true, Canceled: true})
}

// Leader returns the member 1, which leads a cluster.
func Leader(clusterID uint64) *Member {
	return &Member{Answer: &pb.StatusResponse{Header: &pb.ResponseHeader{ClusterId: clusterID, MemberId: 1}, Leader: 1}}
}

// Serve makes the member answer at an address until the test ends. It needs no network, so it works in a
// synctest bubble.
func (f *Member) Serve(t *testing.T, address string) {
	t.Helper()
	calls := grpc.NewServer()
	pb.RegisterAuthServer(calls, f)
	pb.RegisterClusterServer(calls, f)
	pb.RegisterKVServer(calls, f)
	pb.RegisterMaintenanceServer(calls, f)
	pb.RegisterWatchServer(calls, f)
	server := &http.Server{Protocols: new(http.Protocols), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f.Requests.Add(1); r.URL.Path == "/version" {
			_ = json.NewEncoder(w).Encode(map[string]string{"etcdserver": "3.7.1"})
			return
		}
		if r.URL.Path == "/metrics" {
			f.Metrics(w, r)
			return
		}
		calls.ServeHTTP(w, r)
	})}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	listener := bufconn.Listen(64 << 10)
	server.Protocols.SetHTTP2(true)
	if server.TLSConfig = f.TLS; f.TLS != nil {
		go func() { _ = server.ServeTLS(listener, "", "") }()
	} else {
		go func() { _ = server.Serve(listener) }()
	}
	t.Cleanup(func() { _ = server.Close() })
	DialPipes(t, map[string]func(context.Context) (net.Conn, error){
		address: listener.DialContext,
	})
}

// RefusingURL returns a URL that refuses connections. Its port stays bound, so no other process can
// use it.
func RefusingURL(t *testing.T) string {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { syscall.Close(fd) })
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	bound, err := syscall.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("http://127.0.0.1:%d", bound.(*syscall.SockaddrInet4).Port)
}

// SilentURL is the URL for which DialSilence accepts connections.
const SilentURL = "http://127.0.0.1:1"

// DialPipes replaces the network with pipes for some addresses, until the test ends.
func DialPipes(t *testing.T, pipes map[string]func(context.Context) (net.Conn, error)) {
	t.Helper()
	network := remote.Dial
	remote.Dial = func(ctx context.Context, kind, address string, timeout time.Duration) (net.Conn, error) {
		if dial := pipes[address]; dial != nil {
			if timeout > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, timeout)
				defer cancel()
			}
			return dial(ctx)
		}
		return network(ctx, kind, address, timeout)
	}
	t.Cleanup(func() { remote.Dial = network })
}

// DialSilence makes connections to SilentURL succeed, but no request gets a response.
func DialSilence(t *testing.T) {
	t.Helper()
	DialPipes(t, map[string]func(context.Context) (net.Conn, error){strings.TrimPrefix(SilentURL, "http://"): func(context.Context) (net.Conn, error) {
		conn, _ := net.Pipe()
		return conn, nil
	}})
}

// OnlyLoopback calls confine.Connections, and makes names such as m1 refuse connections. Call it in TestMain.
func OnlyLoopback() {
	confine.Connections()
	network := remote.Dial
	remote.Dial = func(ctx context.Context, kind, address string, timeout time.Duration) (net.Conn, error) {
		host, _, _ := net.SplitHostPort(address)
		if memberName.MatchString(host) {
			return nil, syscall.ECONNREFUSED
		}
		return network(ctx, kind, address, timeout)
	}
}

var memberName = regexp.MustCompile(`^m\d+$`)
