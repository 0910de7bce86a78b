package remote

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"etcdops/discover/member"
)

var m1 = member.Member{ClusterID: 0xc1, ID: 0xa1, Name: "m1"}

// fakeMember is the client port of m1. Auth is enabled, and the password of every user is "secret".
type fakeMember struct {
	pb.UnimplementedAuthServer
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedWatchServer
	*httptest.Server

	connections atomic.Int32
}

// newFakeMember returns a member that hasn't been started.
func newFakeMember(t *testing.T) *fakeMember {
	t.Helper()
	f, calls := &fakeMember{}, grpc.NewServer()
	pb.RegisterAuthServer(calls, f)
	pb.RegisterMaintenanceServer(calls, f)
	pb.RegisterWatchServer(calls, f)
	f.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/version":
			_, _ = io.WriteString(w, `{"etcdserver":"3.7.1"}`)
		case "/host":
			_, _ = io.WriteString(w, r.Host)
		default:
			calls.ServeHTTP(w, r)
		}
	}))
	f.EnableHTTP2, f.Config.ErrorLog, f.Config.Protocols = true, log.New(io.Discard, "", 0), new(http.Protocols)
	f.Config.Protocols.SetHTTP1(true)
	f.Config.Protocols.SetHTTP2(true)
	f.Config.Protocols.SetUnencryptedHTTP2(true)
	f.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			f.connections.Add(1)
		}
	}
	t.Cleanup(f.Close)
	return f
}

func header() *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: uint64(m1.ClusterID), MemberId: uint64(m1.ID)}
}

func (*fakeMember) Authenticate(_ context.Context, r *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	if r.Password != "secret" {
		return nil, rpctypes.ErrGRPCAuthFailed
	}
	return &pb.AuthenticateResponse{Header: header(), Token: r.Name}, nil
}

func authorize(ctx context.Context) error {
	switch strings.Join(metadata.ValueFromIncomingContext(ctx, rpctypes.TokenFieldNameGRPC), ",") {
	case "":
		return rpctypes.ErrGRPCUserEmpty
	case "root":
		return nil
	}
	return rpctypes.ErrGRPCPermissionDenied
}

func (*fakeMember) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	return &pb.StatusResponse{Header: header()}, authorize(ctx)
}

// Defragment implements pb.MaintenanceServer. As in etcd, the response has no cluster ID.
func (*fakeMember) Defragment(ctx context.Context, _ *pb.DefragmentRequest) (*pb.DefragmentResponse, error) {
	return &pb.DefragmentResponse{}, authorize(ctx)
}

func (*fakeMember) Watch(watch pb.Watch_WatchServer) error {
	return watch.Send(&pb.WatchResponse{Header: header(), Created: true, Canceled: true})
}

func text(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func TestOpen(t *testing.T) {
	const wrongCluster = "a member of cluster 00000000000000c1 answered instead of cluster 00000000000000c2"
	for name, test := range map[string]struct {
		user, password string
		expected       member.Member
		open, call     string // the beginnings of the errors
	}{
		"root":                      {"root", "secret", m1, "", ""},
		"any member":                {"root", "secret", member.Member{}, "", ""},
		"no user":                   {"", "", m1, "", "the cluster requires authentication"},
		"no permission":             {"guest", "secret", m1, "", "permission denied"},
		"wrong password":            {"root", "guess", m1, "authentication failed", ""},
		"another member":            {"", "", member.Member{ClusterID: 0xc1, ID: 0xa2, Name: "m2"}, "member 00000000000000a1 answers at this URL, not m2", ""},
		"another cluster":           {"", "", member.Member{ClusterID: 0xc2, ID: 0xa1}, wrongCluster, ""},
		"another cluster, and user": {"root", "secret", member.Member{ClusterID: 0xc2, ID: 0xa1}, wrongCluster, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFakeMember(t)
			f.Start()
			c, id, err := Dialer{Login: Credentials{Name: test.user, Password: test.password}}.Open(t.Context(), test.expected, f.URL)
			if (err == nil) != (test.open == "") || !strings.HasPrefix(text(err), test.open) {
				t.Fatalf("Open: %v", err)
			}
			if err != nil {
				return
			}
			defer c.Close()
			if _, err = c.Defragment(t.Context(), f.URL); text(err) != test.call || IsDenied(err) != (err != nil) {
				t.Errorf("Defragment: %v", err)
			}
			if id != m1.ID || f.connections.Load() != 1 {
				t.Errorf("member %s answered, on %d connections", id, f.connections.Load())
			}
		})
	}
}

func TestEveryResponseIsChecked(t *testing.T) {
	f := newFakeMember(t)
	f.Start()
	c, err := Dialer{ClusterID: 0xc2}.Connect(t.Context(), f.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, err = c.Status(metadata.AppendToOutgoingContext(t.Context(), rpctypes.TokenFieldNameGRPC, "root"), f.URL)
	if wrong, ok := errors.AsType[*member.WrongClusterError](err); !ok || wrong.Seen != m1.ClusterID {
		t.Errorf("got %v", err)
	}
}

func TestProbeAndLogIn(t *testing.T) {
	f := newFakeMember(t)
	f.Start()
	ctx, cancel := context.WithCancel(t.Context())
	c, answer, err := Dialer{}.Probe(ctx, f.URL)
	cancel() // the client outlives it
	if err != nil || answer.Version != "3.7.1" {
		t.Fatalf("got %+v, %v", answer, err)
	}
	defer c.Close()
	if _, err := LogIn(t.Context(), c, Credentials{}); !errors.Is(err, ErrNeedsUser) {
		t.Errorf("without a user: %v", err)
	}
	if _, err := LogIn(t.Context(), c, Credentials{Name: "root", Password: "guess"}); !errors.Is(err, rpctypes.ErrAuthFailed) {
		t.Errorf("with a wrong password: %v", err)
	}
	asRoot, err := LogIn(t.Context(), c, Credentials{Name: "root", Password: "secret"})
	if err == nil {
		_, err = c.Status(asRoot, f.URL)
	}
	if err != nil {
		t.Error(err)
	}
}

// HTTP and gRPC accept and refuse the same certificates.
func TestTLS(t *testing.T) {
	f := newFakeMember(t)
	f.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
	f.StartTLS()
	trusting := &tls.Config{RootCAs: x509.NewCertPool()}
	trusting.RootCAs.AddCert(f.Certificate())
	for name, test := range map[string]struct {
		config *tls.Config
		want   string // a part of the error
	}{
		"host":                {trusting, ""},
		"name":                {ForName(trusting, "example.com"), ""},
		"wrong name":          {ForName(trusting, "other.test"), "not other.test"},
		"the first name wins": {ForName(ForName(trusting, "example.com"), "other.test"), ""},
		"unknown authority":   {&tls.Config{RootCAs: x509.NewCertPool()}, "certificate signed by unknown authority"},
	} {
		t.Run(name, func(t *testing.T) {
			d := Dialer{TLS: test.config}
			answer, httpErr := d.Get(t.Context(), f.URL, "/version")
			if !f.Certificate().Equal(answer.Certificate) {
				t.Error("the response lacks the certificate")
			}
			c, _, grpcErr := d.Open(t.Context(), m1, f.URL)
			if grpcErr == nil {
				defer c.Close()
			}
			for _, err := range []error{Explain(nil, httpErr), grpcErr} {
				if (err == nil) != (test.want == "") || !strings.Contains(text(err), test.want) {
					t.Errorf("got %v", err)
				}
			}
		})
	}
	if _, err := (Dialer{}).Get(t.Context(), strings.Replace(f.URL, "https", "http", 1), "/version"); !strings.HasSuffix(text(err), "is its URL https?") {
		t.Errorf("without TLS: %v", err)
	}
}

// A unix URL has no TLS, even if other URLs need it.
func TestUnixSocket(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	d := Dialer{TLS: ForName(nil, "example.com"), Host: "allowed.test"}
	if _, _, err := d.Open(t.Context(), m1, "unix://"+path); text(err) != "no such file or directory" {
		t.Errorf("without a member: %v", err)
	}
	listener, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	f := newFakeMember(t)
	f.Listener.Close()
	f.Listener = listener
	f.Start()
	if answer, err := d.Get(t.Context(), "unix://"+path, "/host"); err != nil || string(answer.Body) != d.Host {
		t.Errorf("got %q, %v", answer.Body, err)
	}
	c, _, err := d.Open(t.Context(), m1, "unix://"+path)
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
}
