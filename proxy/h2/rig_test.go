package h2

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"etcdops/discover/member"
	"etcdops/proxy/director"
	"etcdops/proxy/director/probe"
	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
	"etcdops/proxy/traffic"
	"etcdops/scripts/testkit/testnet"
)

// testTimeout is how long the tests wait for a condition.
const testTimeout = time.Minute

func unreachable(t *testing.T) string {
	t.Helper()
	return "http://" + testnet.Reserve(t)
}

// rig is a relay with a listener, in front of the given client URLs.
type rig struct {
	relay    *Relay
	director *director.Director
	addr     string
}

func startRig(t *testing.T, urls ...string) *rig {
	t.Helper()
	return startRigWith(t, nil, urls...)
}

// startRigWith is like startRig, but change can set the relay's fields first.
func startRigWith(t *testing.T, change func(r *Relay), urls ...string) *rig {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	log := slog.New(slog.NewTextHandler(testWriter{t}, &slog.HandlerOptions{Level: slog.LevelDebug}))
	d := &director.Director{Options: probe.Options{DialTimeout: testTimeout}, Logger: log} // without Run, it assumes that all members are healthy
	r := &Relay{Bridges: mirror{}, RelayOptions: director.RelayOptions{
		Tap: &traffic.Tap{}, Memory: &policy.Memory{},
		Director: d, Instance: policy.NewInstance(), Owner: readyOwner{},
		Limits:   director.Limits{DialTimeout: testTimeout, MaxStreams: 10000, MaxHeaderBytes: 256 << 10},
		Counters: &stats.Counters{Refusals: stats.Refusals{Logger: log}}, Logger: log,
	}}
	d.Relays = []director.Relay{r}
	if host := testnet.HostOf(t); host != nil {
		d.Network = host
	}
	if change != nil {
		change(r)
	}
	var wg, running sync.WaitGroup
	ready := make(chan struct{})
	runCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	running.Go(func() { r.Run(runCtx, ready) })
	t.Cleanup(func() { stop(); running.Wait() }) // as in a server: after the connections, which may still start tasks
	<-ready
	l := testnet.Listen(t)
	wg.Go(func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			wg.Go(func() {
				c := socket.New(nc, nil)
				first := make([]byte, len(Preface))
				for n := 0; n < len(first); {
					k, err := c.Read(first[n:])
					if err != nil {
						nc.Close()
						return
					}
					n += k
				}
				r.Serve(ctx, c, first)
			})
		}
	})
	members := []member.Member{}
	for i, u := range urls {
		members = append(members, member.Member{ID: member.MemberID(i + 1), Name: fmt.Sprintf("m%d", i+1), ClientURLs: []string{u}})
	}
	d.Update(members)
	t.Cleanup(func() { cancel(); l.Close(); wg.Wait() })
	return &rig{r, d, l.Addr().String()}
}

// runDirector makes the director check the members that it gets from now on.
func (g *rig) runDirector(t *testing.T) {
	var running sync.WaitGroup
	ready := make(chan struct{})
	running.Go(func() { g.director.Run(t.Context(), ready) })
	t.Cleanup(running.Wait)
	<-ready
}

// readyOwner is a proxy that can serve.
type readyOwner struct{}

func (readyOwner) Unavailable() error { return nil }

func (readyOwner) ClusterID() member.ClusterID { return 0 }

func (readyOwner) FirstRequest(net.Conn, director.ClientConn) {}

// mirror responds to a request that isn't gRPC with that request.
type mirror struct{}

func (mirror) ServeBridge(_ context.Context, b *Bridge, _ net.Conn) {
	_, err := io.Copy(b, io.MultiReader(strings.NewReader("HTTP/1.1 200 OK\r\n\r\n"), b))
	b.End("", err == nil)
}

type testWriter struct{ t *testing.T }

func (w testWriter) Write(p []byte) (int, error) {
	if testing.Verbose() {
		w.t.Output().Write(p)
	}
	return len(p), nil
}

func newClient(t *testing.T, addr string) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{
		Endpoints: []string{"http://" + addr}, DialTimeout: testTimeout, Logger: zap.NewNop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// dialGRPC returns a grpc-go client, which is closed at the end of the test.
func dialGRPC(t *testing.T, addr string) *grpc.ClientConn {
	t.Helper()
	c, err := grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(testnet.Dialer(t)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// total returns the sum of some counters.
func total(counters []atomic.Int64) (n int64) {
	for i := range counters {
		n += counters[i].Load()
	}
	return n
}
