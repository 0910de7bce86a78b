package director

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpchealth "google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"etcdops/proxy/director/state"
	"etcdops/proxy/socket"
	"etcdops/scripts/testkit/wait"
)

// authMember refuses watches like a member with --client-cert-auth.
type authMember struct {
	etcdserverpb.UnimplementedWatchServer
	etcdserverpb.UnimplementedMaintenanceServer
	isOld, hasAuth bool          // older than etcd 3.5.10; auth is on
	withoutField   string        // if not "", a gateway removes remote.GatewayField, and the certificate's user gets this reason
	asked          chan struct{} // if not nil, the second call sends a value to it, and gets no response
	status         func() error  // if not nil, it is called for each Status, which fails with its error
}

// accepted is the reason with which a member cancels the probe's watch if the user may watch.
const accepted = "mvcc: watcher range is empty"

func (m authMember) register(calls *grpc.Server) {
	etcdserverpb.RegisterWatchServer(calls, m)
	etcdserverpb.RegisterMaintenanceServer(calls, m)
	etcdserverpb.RegisterKVServer(calls, needsUser{})
	healthpb.RegisterHealthServer(calls, grpchealth.NewServer())
}

func (m authMember) Status(context.Context, *etcdserverpb.StatusRequest) (_ *etcdserverpb.StatusResponse, err error) {
	if m.status != nil {
		err = m.status()
	}
	return &etcdserverpb.StatusResponse{Version: map[bool]string{true: "3.5.9", false: "3.5.10"}[m.isOld]}, err
}

func (m authMember) Watch(w etcdserverpb.Watch_WatchServer) error {
	if _, err := w.Recv(); err != nil {
		return err
	}
	answer := &etcdserverpb.WatchResponse{Header: &etcdserverpb.ResponseHeader{ClusterId: 7}, Canceled: true, CancelReason: accepted}
	sent, _ := metadata.FromIncomingContext(w.Context())
	if m.asked != nil && len(sent.Get("grpcgateway-accept")) > 0 {
		m.asked <- struct{}{}
		<-w.Context().Done()
	}
	switch hasToken := len(sent.Get(rpctypes.TokenFieldNameGRPC)) > 0; {
	case hasToken && (m.isOld || m.hasAuth):
		answer.CancelReason = rpctypes.ErrGRPCInvalidAuthToken.Error()
	case m.withoutField != "":
		answer.CancelReason = m.withoutField
	case m.hasAuth && len(sent.Get("grpcgateway-accept")) > 0:
		answer.CancelReason = rpctypes.ErrGRPCUserEmpty.Error()
	}
	return w.Send(answer)
}

// The proxy adds the token policy.NoUser to requests, except in three cases: the member is known to reject
// that token even with auth off, the proxy has no client certificate, or AllowClientCertCN is set.
func TestNeedsNoUser(t *testing.T) {
	for _, test := range []struct {
		member            authMember
		showsCert, allows bool
		want              bool
	}{
		{authMember{}, true, false, true},
		{authMember{hasAuth: true}, true, false, true},
		{authMember{isOld: true}, true, false, false},
		{authMember{isOld: true, hasAuth: true}, true, false, true},
		{authMember{hasAuth: true, withoutField: accepted}, true, false, true},
		{authMember{hasAuth: true, withoutField: accepted, status: func() error { return rpctypes.ErrGRPCPermissionDenied }}, true, false, true},
		{authMember{isOld: true, status: func() error { return status.Error(codes.Unimplemented, "") }}, true, false, true},
		{authMember{hasAuth: true}, false, false, false},
		{authMember{hasAuth: true}, true, true, false},
	} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			calls := grpc.NewServer()
			test.member.register(calls)
			s := httptest.NewUnstartedServer(calls)
			s.EnableHTTP2 = true
			s.StartTLS()
			t.Cleanup(s.Close)                            // after the director has closed its link
			conf := &tls.Config{InsecureSkipVerify: true} //nolint:gosec // a test server
			if test.showsCert {
				conf.Certificates = s.TLS.Certificates
			}
			d := newDirector(t, func(d *Director) {
				d.TLS, d.AllowClientCertCN = new(atomic.Pointer[tls.Config]), test.allows
				d.TLS.Store(conf)
			})
			d.Update(members(s.URL))
			e := d.Endpoints()[0]
			c, err := e.Dial(t.Context(), "h2")
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if got := e.NeedsNoUser(socket.Of(c), true); got != test.want {
				t.Errorf("got %v", got)
			}
			if got := e.NeedsNoUser(socket.Of(c), false); got != (test.showsCert && !test.allows) {
				t.Errorf("v2: got %v", got)
			}
		})
	}
}

// startAuthMember serves m over TLS, for a director that has a client certificate and runs no checks.
func startAuthMember(t *testing.T, m authMember) (*Director, *Endpoint) {
	t.Helper()
	calls := grpc.NewServer()
	m.register(calls)
	s := httptest.NewUnstartedServer(calls)
	s.EnableHTTP2 = true
	s.StartTLS()
	t.Cleanup(s.Close)
	d := unchecked(0)
	d.TLS = new(atomic.Pointer[tls.Config])
	d.TLS.Store(&tls.Config{InsecureSkipVerify: true, Certificates: s.TLS.Certificates}) //nolint:gosec // a test server
	d.Update(members(s.URL))
	return d, d.Endpoints()[0]
}

// The header field replaces the token only while the member shows that it takes effect.
func TestNoCertUserAt(t *testing.T) {
	for _, test := range []struct {
		member authMember
		want   bool
	}{
		{authMember{hasAuth: true}, true},
		{authMember{isOld: true, hasAuth: true}, true},
		{authMember{}, false},
		{authMember{isOld: true}, false},
		{authMember{hasAuth: true, withoutField: rpctypes.ErrGRPCPermissionDenied.Error()}, false},
		{authMember{hasAuth: true, withoutField: accepted}, false},
	} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			d, e := startAuthMember(t, test.member)
			d.Report(state.Pong{Endpoint: e.id, NoCertUserAt: "earlier"}) // what was true before this connection

			c, err := e.Dial(t.Context(), "h2")
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if got := e.Status().NoCertUserAt; got != map[bool]string{true: c.RemoteAddr().String()}[test.want] {
				t.Errorf("got %q", got)
			}
		})
	}
}

type needsUser struct {
	etcdserverpb.UnimplementedKVServer
}

func (needsUser) Range(context.Context, *etcdserverpb.RangeRequest) (*etcdserverpb.RangeResponse, error) {
	return nil, rpctypes.ErrGRPCPermissionDenied
}

// The first certificate may arrive with a reload, while the link for checks stays open.
func TestFirstCertificateAfterReload(t *testing.T) {
	calls := grpc.NewServer()
	authMember{isOld: true}.register(calls)
	s := httptest.NewUnstartedServer(calls)
	s.EnableHTTP2 = true
	s.StartTLS()
	t.Cleanup(s.Close) // after the director has closed its link
	d := newDirector(t, func(d *Director) {
		d.TLS = new(atomic.Pointer[tls.Config])
		d.TLS.Store(&tls.Config{InsecureSkipVerify: true}) //nolint:gosec // a test server
	})
	d.Update(members(s.URL))
	e := d.Endpoints()[0]
	wait.Until(t, "the link is open", func() bool { return e.Status().Link != 0 })
	d.TLS.Store(&tls.Config{InsecureSkipVerify: true, Certificates: s.TLS.Certificates}) //nolint:gosec // a test server
	c, err := e.Dial(t.Context(), "h2")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if e.NeedsNoUser(socket.Of(c), true) {
		t.Error("requests without a token would be refused")
	}
}

// The pings on one connection ask for the version once, and only if the token depends on it. A gateway that briefly has no
// member doesn't count as an answer.
func TestVersionIsAskedOnce(t *testing.T) {
	for _, test := range []struct {
		name   string
		member authMember
		first  error // the result of the first Status
		want   int64
	}{
		{"new member without auth", authMember{}, nil, 0},
		{"new member with auth", authMember{hasAuth: true}, nil, 0},
		{"old member with auth", authMember{isOld: true, hasAuth: true}, nil, 0},
		{"old member without auth", authMember{isOld: true}, nil, 1},
		{"gateway", authMember{hasAuth: true, withoutField: accepted}, nil, 1},
		{"refusal", authMember{hasAuth: true, withoutField: accepted}, rpctypes.ErrGRPCPermissionDenied, 1},
		{"unavailable", authMember{isOld: true}, status.Error(codes.Unavailable, ""), 2},
	} {
		t.Run(test.name, func(t *testing.T) {
			var asked atomic.Int64
			test.member.status = func() error { return map[int64]error{1: test.first}[asked.Add(1)] }
			_, e := startAuthMember(t, test.member)
			ping := state.Probe{ID: 1, Question: state.Ping, Link: 1, Timeout: time.Minute}
			opened := make(openedLinks, 1)
			e.target.Events = opened
			go e.target.Run(t.Context(), state.Probe{ID: ping.Link, Question: state.Check, Timeout: time.Minute})
			wait.Receive(t, "the link is open", opened)

			for range 5 {
				if err := e.target.Verify(t.Context(), e.target.Address, ping); err != nil {
					t.Fatal(err)
				}
			}
			if asked.Load() != test.want {
				t.Errorf("the member was asked %d times, want %d", asked.Load(), test.want)
			}
		})
	}
}

// openedLinks receives a value for each link that a probe opens.
type openedLinks chan struct{}

func (c openedLinks) Report(e state.Event) {
	if r, ok := e.(state.Result); ok && r.OpenedLink {
		c <- struct{}{}
	}
}

// A cancelled check doesn't affect the requests of other clients.
func TestCancelledCheckChangesNothing(t *testing.T) {
	asked := make(chan struct{})
	d, e := startAuthMember(t, authMember{isOld: true, asked: asked})
	d.Report(state.Pong{Endpoint: e.id, RefusesNoUser: true})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = e.Dial(ctx, "http/1.1")
	}()
	wait.Receive(t, "the member gets the second call", asked)
	cancel()
	wait.Receive(t, "the dial ends", ended)
	if !e.Status().RefusesNoUser {
		t.Error("requests without a token would be refused")
	}
}
