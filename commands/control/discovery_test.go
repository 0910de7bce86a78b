package control

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"etcdops/discover"
	"etcdops/scripts/testkit/fake"
)

// The peer URLs, the client URLs and the search without the cluster file all wait for a dead machine at the same time.
func TestDiscoverWaitsForADeadMachineOnce(t *testing.T) {
	const dialTimeout = time.Second
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // for the connections to end
		fake.Leader(7).Serve(t, "m1:2379")
		began := time.Now()
		var dialed sync.Map // address → when the last connection to it was begun
		dead := func(address string) func(context.Context) (net.Conn, error) {
			return func(ctx context.Context) (net.Conn, error) {
				dialed.Store(address, time.Since(began))
				<-ctx.Done()
				return nil, &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}
			}
		}
		fake.DialPipes(t, map[string]func(context.Context) (net.Conn, error){
			"m1:2380": servePeerPort(t).DialContext, "m2:2380": dead("m2:2380"), "m2:2379": dead("m2:2379"),
		})
		sources := discover.Config{InitialCluster: "m1=http://m1:2380,m2=http://m2:2380", DataDir: t.TempDir(), DialTimeout: dialTimeout}
		sources.Members.DialTimeout = dialTimeout
		if _, err := discover.NewFollower(sources).Refresh(t.Context()); err != nil { // writes the cluster file
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		dialed.Clear()

		began = time.Now()
		d, err := Discover(t.Context(), sources, nil)
		if err != nil || d.Failure != nil {
			t.Fatal(err, d.Failure)
		}
		if d.Resolution.UsedSource() != discover.SourceClusterFile || d.Precedence.Source != discover.SourceInitialCluster {
			t.Errorf("the sources are %s and, without the file, %s", d.Resolution.UsedSource(), d.Precedence.Source)
		}
		for _, address := range []string{"m2:2380", "m2:2379"} {
			if after, ok := dialed.Load(address); !ok || after.(time.Duration) >= dialTimeout {
				t.Errorf("%s was asked after %v, want at once", address, after)
			}
		}
		if took := time.Since(began); took >= 2*dialTimeout {
			t.Errorf("the search took %v of simulated time, want one timeout of %v", took, dialTimeout)
		}
	})
}

// servePeerPort serves the list of the cluster 7, which has the members m1 and m2.
func servePeerPort(t *testing.T) *bufconn.Listener {
	const entry = `{"id":N,"name":"mN","peerURLs":["http://mN:2380"],"clientURLs":["http://mN:2379"]}`
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Etcd-Cluster-Id", "7")
		_, _ = io.WriteString(w, "["+strings.ReplaceAll(entry, "N", "1")+","+strings.ReplaceAll(entry, "N", "2")+"]")
	})}
	listener := bufconn.Listen(64 << 10)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	return listener
}
