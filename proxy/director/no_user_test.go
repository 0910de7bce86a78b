package director

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	grpchealth "google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"etcdops/proxy/director/state"
	"etcdops/proxy/socket"
	"etcdops/scripts/testkit/wait"
)

// authMember refuses watches like a member with --client-cert-auth.
type authMember struct {
	etcdserverpb.UnimplementedWatchServer
	isOld, hasAuth bool          // older than etcd 3.5.10; auth is on
	withoutField   string        // if not "", a gateway removes remote.GatewayField, and the certificate's user gets this reason
	asked          chan struct{} // if not nil, the second call sends a value to it, and gets no response
}

func (m authMember) Watch(w etcdserverpb.Watch_WatchServer) error {
	if _, err := w.Recv(); err != nil {
		return err
	}
	answer := &etcdserverpb.WatchResponse{Header: &etcdserverpb.ResponseHeader{ClusterId: 7}, Canceled: true, CancelReason: "mvcc: watcher range is empty"}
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

// The proxy adds the token policy.NoUser to requests, except in three cases: the member rejects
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
		{authMember{hasAuth: true}, false, false, false},
		{authMember{hasAuth: true}, true, true, false},
	} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			calls := grpc.NewServer()
			etcdserverpb.RegisterWatchServer(calls, test.member)
			s := httptest.NewUnstartedServer(calls)
			s.EnableHTTP2 = true
			s.StartTLS()
			defer s.Close()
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
	etcdserverpb.RegisterWatchServer(calls, m)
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
		{authMember{hasAuth: true, withoutField: "mvcc: watcher range is empty"}, false},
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
	etcdserverpb.RegisterWatchServer(calls, authMember{isOld: true})
	etcdserverpb.RegisterKVServer(calls, needsUser{})
	healthpb.RegisterHealthServer(calls, grpchealth.NewServer())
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
