package discover

import (
	"context"
	"crypto/tls"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/discover/health/collect"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/scripts/testkit/fake"
)

// farConn delivers what is written after a delay.
type farConn struct {
	net.Conn
	delay time.Duration
	last  chan struct{} // closed when the last write has been delivered
}

func (c *farConn) Write(p []byte) (int, error) {
	data, before, done := string(p), c.last, make(chan struct{})
	c.last = done
	time.AfterFunc(c.delay, func() {
		defer close(done)
		if before != nil {
			<-before
		}
		_, _ = c.Conn.Write([]byte(data))
	})
	return len(p), nil
}

func TestFarMemberWithTLSAndAuth(t *testing.T) {
	const roundTrip = 600 * time.Millisecond
	issuer := httptest.NewTLSServer(nil)
	defer issuer.Close()
	for _, connecting := range []time.Duration{roundTrip, 0} { // 0: through a local tunnel
		synctest.Test(t, func(t *testing.T) {
			defer time.Sleep(time.Minute) // for the last writes
			f := fake.Leader(clusterA)
			f.Denied, f.TLS = rpctypes.ErrGRPCUserEmpty, &tls.Config{Certificates: issuer.TLS.Certificates}
			f.Serve(t, "m1:2379")
			inspector := &collect.Inspector{}
			inspector.TLS, inspector.DialTimeout = fake.Trusting(issuer), time.Second
			fake.DialPipes(t, map[string]func(context.Context) (net.Conn, error){"example.com:2379": func(ctx context.Context) (net.Conn, error) {
				time.Sleep(connecting)
				conn, err := remote.Dial(ctx, "tcp", "m1:2379", 0)
				return &farConn{Conn: conn, delay: roundTrip}, err
			}})
			found, err := Resolve(t.Context(), Config{Endpoints: []string{"https://example.com:2379"}, Members: inspector.Access})
			if err != nil {
				t.Fatal(err)
			}
			inspector.Login.Name, inspector.Login.Password = "root", "secret"
			if row := inspector.Inspect(t.Context(), found.Members)[0]; row.Status != member.Healthy || !row.Leader || row.Reason != "" {
				t.Errorf("got %+v", row)
			}
		})
	}
}

// While the endpoints serve, neither a refresh nor a restart waits for the advertised URLs.
func TestRefreshAtFallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake.DialSilence(t)
		f := fake.Leader(clusterA)
		f.Advertised = []string{fake.SilentURL}
		f.Serve(t, "m1:2379")
		config := Config{Endpoints: []string{"http://m1:2379"}, DataDir: t.TempDir(), UsesFallback: func() bool { return true }}
		first, restarted, start := NewFollower(config), NewFollower(config), time.Now()
		for _, follower := range []*Follower{first, first, restarted, restarted} {
			list, err := follower.Refresh(t.Context())
			if err != nil || time.Since(start) > 0 || len(list.Fallbacks) != 1 || list.Fallbacks[0].ID != 1 {
				t.Fatalf("got %+v, %v after %v", list, err, time.Since(start))
			}
		}
	})
}

// Refreshes use only gRPC, so it must check the name in the certificate, too.
func TestServerNameWithGRPC(t *testing.T) {
	issuer := httptest.NewTLSServer(nil)
	defer issuer.Close()
	synctest.Test(t, func(t *testing.T) {
		f := fake.Leader(clusterA)
		f.TLS = &tls.Config{Certificates: issuer.TLS.Certificates}
		f.Serve(t, "m1:2379")
		inspector := &collect.Inspector{}
		inspector.TLS = fake.Trusting(issuer)
		if _, _, _, err := listMembers(t.Context(), &inspector.Access, "https://m1:2379", "example.com", true); err != nil {
			t.Error(err)
		}
		if _, _, _, err := listMembers(t.Context(), &inspector.Access, "https://m1:2379", "other.test", true); err == nil || !strings.Contains(err.Error(), "not other.test") {
			t.Errorf("got %v", err)
		}
	})
}
