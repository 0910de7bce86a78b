package sim

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"etcdops/scripts/testkit/memnet"
	"etcdops/scripts/testkit/sim/model"
)

// API is how a client reaches the cluster.
type API string

// The ways to the cluster.
const (
	GRPC   API = "grpc"   // clientv3 with the proxy's URL
	JSON   API = "json"   // HTTP/1.1 with the proxy's URL; it never retries a call
	Direct API = "direct" // clientv3 with the URLs of all members
)

// These are the keep-alives of a typical user of clientv3.
const keepAliveTime, keepAliveTimeout = 10 * time.Second, 3 * time.Second

// Client is a program with connections of its own. call.go has its single calls, and workload.go its loops.
type Client struct {
	Name string
	API  API
	// Timeout is the deadline of later calls, initially 20 s. A JSON client doesn't tell the proxy about it.
	Timeout time.Duration
	// HTTP is for other requests than those of this type's methods. The laws don't see them.
	HTTP *http.Client

	w       *World
	process *memnet.Process
	etcd    *clientv3.Client
	conn    grpc.ClientConnInterface

	ctx, working   context.Context // done when it is closed, and when its workloads have to end
	cancel, finish context.CancelFunc

	mu         sync.Mutex
	lastMember *model.Member
	lastWrite  *Call // the successful one with the highest revision
	isLooping  bool  // it writes continuously, so pauses between its writes are stalls
	isForeign  bool  // it stands for other machines, and is in no figures
	lostLeases []lostLease
}

// Client starts a client on the proxy's machine.
func (w *World) Client(api API) *Client {
	w.Helper()
	c := &Client{Name: fmt.Sprint(api, len(w.clients)+1), API: api, Timeout: 20 * time.Second, w: w, process: w.machine.Start()}
	c.ctx, c.cancel = context.WithCancel(w.Context())
	c.working, c.finish = context.WithCancel(c.ctx)
	c.HTTP = &http.Client{Transport: &http.Transport{DialContext: c.process.DialContext, MaxIdleConnsPerHost: 16}}
	switch api {
	case JSON:
		c.connectJSON()
	case GRPC, Direct:
		c.connectGRPC()
	default:
		w.Fatalf("unknown API %q", api)
	}
	w.clients = append(w.clients, c)
	return c
}

func (c *Client) connectJSON() {
	c.conn = &jsonConn{client: c.HTTP, url: c.w.Proxy.URL, logsIn: c.w.config.Auth}
	c.etcd = clientv3.NewCtxClient(c.ctx)
	c.etcd.KV = clientv3.NewKVFromKVClient(pb.NewKVClient(c.conn), c.etcd)
	c.etcd.Lease = clientv3.NewLeaseFromLeaseClient(pb.NewLeaseClient(c.conn), c.etcd, time.Second)
}

func (c *Client) connectGRPC() {
	c.w.Helper()
	c.process.UserTimeout = keepAliveTimeout // gRPC sets that on real sockets
	config := clientv3.Config{
		Endpoints: []string{c.w.Proxy.URL}, DialKeepAliveTime: keepAliveTime, DialKeepAliveTimeout: keepAliveTimeout,
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(c.process.DialAddress)}, Context: c.ctx, Logger: zap.NewNop(),
	}
	if c.API == Direct {
		config.Endpoints = nil
		for _, m := range c.w.Cluster.Voters() {
			config.Endpoints = append(config.Endpoints, m.ClientURL())
		}
	}
	if c.w.config.Auth {
		config.Username, config.Password, config.DialTimeout = "root", "secret", c.Timeout
	}
	var err error
	if c.etcd, err = clientv3.New(config); err != nil {
		c.process.Kill()
		c.w.Fatalf("%s can't log in: %v", c.Name, err)
	}
	c.conn = c.etcd.ActiveConnection()
}

// Close ends the program, with its calls and connections.
func (c *Client) Close() {
	if c.ctx.Err() == nil {
		c.cancel()
		_ = c.etcd.Close()
		c.process.Kill()
	}
}

func (w *World) closeClients() {
	for _, c := range w.clients {
		c.Close()
	}
	w.tasks.Wait()
}
