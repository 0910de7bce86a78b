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

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

func newLeader() *fakeMember {
	return &fakeMember{status: &pb.StatusResponse{Header: &pb.ResponseHeader{ClusterId: clusterA, MemberId: 1}, Leader: 1}}
}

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
			f := newLeader()
			f.denied, f.tls = rpctypes.ErrGRPCUserEmpty, &tls.Config{Certificates: issuer.TLS.Certificates}
			inspector := f.inspector(t)
			inspector.TLS, inspector.DialTimeout = trusting(issuer), time.Second
			dialPipes(t, map[string]func(context.Context) (net.Conn, error){"example.com:2379": func(ctx context.Context) (net.Conn, error) {
				time.Sleep(connecting)
				conn, err := remote.Dial(ctx, "tcp", "m1:2379", 0)
				return &farConn{Conn: conn, delay: roundTrip}, err
			}})
			found, err := Resolve(t.Context(), Config{Endpoints: []string{"https://example.com:2379"}, Inspector: *inspector})
			if err != nil {
				t.Fatal(err)
			}
			inspector.Username, inspector.Password = "root", "secret"
			if row := inspector.Inspect(t.Context(), found.Members)[0]; row.Status != member.Healthy || !row.Leader || row.Reason != "" {
				t.Errorf("got %+v", row)
			}
		})
	}
}

func TestInspectSilentURLs(t *testing.T) {
	const good = "http://m1:2379"
	for _, c := range []struct {
		urls             []string
		fallback, status string
		took             time.Duration
	}{
		{[]string{silentURL, good}, silentURL, member.Healthy, 0},
		{[]string{silentURL}, good, member.Healthy, remote.StepTimeout},
		{[]string{silentURL}, silentURL, member.Unreachable, remote.StepTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			dialSilence(t)
			start := time.Now()
			rows := newLeader().inspector(t).InspectWithFallbacks(t.Context(),
				[]member.Member{{ID: 1, Name: "m1", ClientURLs: c.urls}}, []member.Member{{Name: "given", ClientURLs: []string{c.fallback}}})
			if took := time.Since(start); len(rows) != 1 || rows[0].Status != c.status || took != c.took {
				t.Errorf("%v: got %+v after %v", c, rows, took)
			}
			synctest.Wait()
		})
	}
}

// While the endpoints serve, neither a refresh nor a restart waits for the advertised URLs.
func TestRefreshAtFallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dialSilence(t)
		f := newLeader()
		f.advertised = []string{silentURL}
		config := Config{Endpoints: []string{"http://m1:2379"}, Inspector: *f.inspector(t), DataDir: t.TempDir(), UsesFallback: func() bool { return true }}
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
		f := newLeader()
		f.tls = &tls.Config{Certificates: issuer.TLS.Certificates}
		inspector := f.inspector(t)
		inspector.TLS = trusting(issuer)
		if _, _, _, err := inspector.list(t.Context(), "https://m1:2379", "example.com", true); err != nil {
			t.Error(err)
		}
		if _, _, _, err := inspector.list(t.Context(), "https://m1:2379", "other.test", true); err == nil || !strings.Contains(err.Error(), "not other.test") {
			t.Errorf("got %v", err)
		}
	})
}
