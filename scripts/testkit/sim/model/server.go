package model

import (
	"context"
	"net/http"
	"path"
	"slices"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"github.com/soheilhy/cmux"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/etcdserverpb/gw"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"

	"etcdops/discover/clock"
	"etcdops/proxy/director"
)

// Call is a gRPC call that a member has received, also through its JSON gateway.
type Call struct {
	Method  string // such as "KV.Put" or "Health.Watch"
	IsProbe bool   // a proxy has made it for itself
}

// Interceptor runs before each gRPC call, and before each later renewal on a keep-alive stream. It may block until ctx
// is done. An error becomes the call's result.
type Interceptor func(ctx context.Context, call Call) error

// HTTPInterceptor gets all HTTP/1.1 requests, and may pass them on to the gateway.
type HTTPInterceptor func(w http.ResponseWriter, r *http.Request, gateway http.Handler)

// Intercept sets the member's interceptor, or removes it if f is nil.
func (m *Member) Intercept(f Interceptor) { m.process.Load().update(func() { m.intercept = f }) }

// InterceptHTTP is like Intercept.
func (m *Member) InterceptHTTP(f HTTPInterceptor) {
	m.process.Load().update(func() { m.interceptHTTP = f })
}

// AnnounceDefrag makes the member's health NOT_SERVING until end is called. The member still answers calls.
func (m *Member) AnnounceDefrag() (end func()) {
	p := m.process.Load()
	p.health.Shutdown()
	return p.health.Resume
}

// Calls returns all calls that the member has received.
func (m *Member) Calls() []Call {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.calls)
}

// serveClients opens the client port at once, but only accepts connections after a proposal has passed, as etcd does.
func (p *process) serveClients() {
	p.grpc = grpc.NewServer(grpc.UnaryInterceptor(p.serveUnary), grpc.StreamInterceptor(p.serveStream),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second}))
	s := &services{p: p}
	pb.RegisterKVServer(p.grpc, s)
	pb.RegisterWatchServer(p.grpc, s)
	pb.RegisterLeaseServer(p.grpc, s)
	v3lockpb.RegisterLockServer(p.grpc, v3lockpb.UnimplementedLockServer{}) // only for interceptors
	pb.RegisterAuthServer(p.grpc, s)
	pb.RegisterMaintenanceServer(p.grpc, s)
	p.health = health.NewServer()
	healthpb.RegisterHealthServer(p.grpc, p.health)
	p.http = &http.Server{Handler: p.newGateway()}
	port := cmux.New(p.sockets.Listen(clientPort))
	go func() {
		for {
			if _, err := propose[pb.EmptyResponse](p.ctx, p, &pb.InternalRaftRequest{}); err == nil {
				break
			} else if clock.Sleep(p.ctx, dialPause) != nil {
				return
			}
		}
		go p.grpc.Serve(port.Match(cmux.HTTP2()))
		go p.http.Serve(port.Match(cmux.Any()))
		p.isServing.Store(true)
		_ = port.Serve()
	}()
}

// newGateway returns the JSON gateway, which is a gRPC client of its own member.
func (p *process) newGateway() http.HandlerFunc {
	conn, err := grpc.NewClient("passthrough:///"+p.address(clientPort), grpc.WithIdleTimeout(0),
		grpc.WithContextDialer(p.sockets.DialAddress), grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(err)
	conn.Connect()
	context.AfterFunc(p.ctx, func() { time.Sleep(time.Second); _ = conn.Close() }) // after the exit
	gateway := runtime.NewServeMux(runtime.WithMarshalerOption(runtime.MIMEWildcard, &runtime.JSONPb{MarshalOptions: protojson.MarshalOptions{UseProtoNames: true}}))
	check(gw.RegisterKVHandler(p.ctx, gateway, conn))
	check(gw.RegisterWatchHandler(p.ctx, gateway, conn))
	check(gw.RegisterLeaseHandler(p.ctx, gateway, conn))
	check(gw.RegisterAuthHandler(p.ctx, gateway, conn))
	return func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		intercept := p.interceptHTTP
		p.mu.Unlock()
		if intercept != nil {
			intercept(w, r, gateway)
		} else {
			gateway.ServeHTTP(w, r)
		}
	}
}

func (p *process) serveUnary(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if err := p.admit(ctx, info.FullMethod); err != nil {
		return nil, err
	}
	return handle(ctx, request)
}

func (p *process) serveStream(service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	if err := p.admit(stream.Context(), info.FullMethod); err != nil {
		return err
	}
	if !needsLeader(stream.Context()) {
		return handle(service, stream)
	}
	p.mu.Lock()
	lost, result := p.leaderLost, make(chan error, 1)
	p.mu.Unlock()
	go func() { result <- handle(service, stream) }()
	select {
	case err := <-result:
		return err
	case <-lost.Done():
		return rpctypes.ErrGRPCNoLeader
	}
}

// admit records a call, and returns an error if it mustn't reach its handler.
func (p *process) admit(ctx context.Context, method string) error {
	call := Call{Method: path.Ext(path.Dir(method))[1:] + "." + path.Base(method), IsProbe: field(ctx, director.ClusterIDField) != ""}
	if call.IsProbe {
		p.cluster.Logf(p.Name, "is probed with %s", call.Method)
	}
	p.mu.Lock()
	p.calls = append(p.calls, call)
	p.mu.Unlock()
	if needsLeader(ctx) && p.leader.Load() == 0 {
		return rpctypes.ErrGRPCNoLeader
	}
	return p.runInterceptor(ctx, call)
}

func (p *process) runInterceptor(ctx context.Context, call Call) error {
	p.mu.Lock()
	intercept := p.intercept
	p.mu.Unlock()
	if intercept == nil {
		return nil
	}
	return intercept(ctx, call)
}

func needsLeader(ctx context.Context) bool {
	return field(ctx, rpctypes.MetadataRequireLeaderKey) == rpctypes.MetadataHasLeader
}

// field returns a field of a call's header, or "".
func field(ctx context.Context, name string) string {
	if values := metadata.ValueFromIncomingContext(ctx, name); len(values) > 0 {
		return values[0]
	}
	return ""
}
