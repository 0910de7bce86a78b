package probe

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/proxy/director/state"
	"etcdops/proxy/director/timers"
)

// conn is one gRPC connection for probes. It never reconnects.
type conn struct {
	t         *Target
	socket    *observedConn
	client    *grpc.ClientConn
	firstPong state.Pong
	verifying sharedPing
	// lostLeader means that the member has ended the link because it has no leader. That is also the cause for the
	// calls that fail when the link is closed.
	lostLeader atomic.Bool
	needsLogin atomic.Bool // the member has refused Status

	version atomic.Pointer[string] // see askVersion

	listsMembers atomic.Bool   // see quietRead
	logsReads    atomic.Bool   // see quietRead
	userExists   atomic.Bool   // see quietRead
	term         atomic.Uint64 // the latest Raft term that the member has reported
}

// open returns a new connection on which a member of the cluster has just answered a ping, and that member's ID.
func (t *Target) open(ctx context.Context, address string) (*conn, member.MemberID, error) {
	nc, err := t.dial(ctx, address, "h2")
	if err != nil {
		return nil, 0, err
	}
	c := &conn{t: t, socket: &observedConn{Conn: nc, reading: make(chan struct{}, 1)}}

	var isUsed atomic.Bool
	dial := func(context.Context, string) (net.Conn, error) {
		if isUsed.Swap(true) {
			return nil, net.ErrClosed
		}
		return c.socket, nil
	}
	security := insecure.NewCredentials()
	if t.TLS {
		security = alreadyTLS{security}
	}
	options := append(remote.GRPCLimits(), grpc.WithContextDialer(dial),
		grpc.WithTransportCredentials(security), grpc.WithDisableRetry(), grpc.WithDisableServiceConfig())
	if c.client, err = grpc.NewClient("passthrough:///"+t.Authority, options...); err != nil {
		_ = nc.Close()
		return nil, 0, err
	}

	var id member.MemberID
	if c.firstPong, id, err = c.ping(ctx); err != nil {
		c.close()
		return nil, 0, err
	}
	return c, id, nil
}

func (c *conn) close() {
	_ = c.client.Close()
	_ = c.socket.Close()
}

// explain returns the cause of a failed call, in words for an operator.
func (c *conn) explain(ctx context.Context, err error, trailer metadata.MD) error {
	closed := c.socket.failed.Load()
	switch {
	case c.t.Options.Instance.Refused(strings.Join(trailer.Get("proxy-status"), ",")):
		return state.ErrLoop
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(rpctypes.Error(err), rpctypes.ErrNoLeader), c.lostLeader.Load():
		return rpctypes.ErrNoLeader
	case status.Code(err) == codes.ResourceExhausted:
		return errors.New(remote.Cause(err))
	case closed == nil:
		return errors.New(status.Convert(err).Message())
	case errors.Is(*closed, io.EOF), errors.Is(*closed, syscall.ECONNRESET):
		if c.t.TLS || c.t.hasServed.Load() {
			return remote.ErrClosed
		}
		return remote.ErrClosedWithoutTLS
	}
	return remote.Explain(c.t.Options.Explain, *closed)
}

// observedConn remembers when it last received data, and why a read has failed. With TLS 1.3, a member rejects our
// certificate only after the handshake (RFC 8446 section 4.4.2.4), and gRPC may have stopped reading by then.
type observedConn struct {
	net.Conn
	// reading is a lock, because gRPC may read while it closes the connection. Simulated time wouldn't pass while a
	// goroutine waits for a sync.Mutex (testing/synctest).
	reading chan struct{}
	heard   atomic.Pointer[time.Time]
	failed  atomic.Pointer[error]
}

func (c *observedConn) Read(p []byte) (int, error) {
	c.reading <- struct{}{}
	defer func() { <-c.reading }()
	n, err := c.Conn.Read(p)
	switch {
	case err == nil:
		c.heard.Store(new(time.Now()))
	case !errors.Is(err, os.ErrDeadlineExceeded):
		c.failed.CompareAndSwap(nil, &err)
	}
	return n, err
}

func (c *observedConn) Close() error {
	if c.heardAt().IsZero() && c.SetReadDeadline(time.Now().Add(timers.CloseReason)) == nil {
		_, _ = c.Read(make([]byte, 1))
	}
	return c.Conn.Close()
}

func (c *observedConn) heardAt() time.Time { return *cmp.Or(c.heard.Load(), &time.Time{}) }

// isLocal reports whether a connection stays on this machine. To one of its own addresses, a machine connects from
// that same address.
func isLocal(c net.Conn) bool {
	from, _ := c.LocalAddr().(*net.TCPAddr)
	to, _ := c.RemoteAddr().(*net.TCPAddr)
	return from == nil || to == nil || to.IP.IsLoopback() || to.IP.Equal(from.IP)
}

// alreadyTLS tells gRPC that the connection from its dialer has TLS, so that probes have the :scheme of clients' calls.
type alreadyTLS struct {
	credentials.TransportCredentials
}

// Info implements credentials.TransportCredentials.
func (alreadyTLS) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

// Clone implements credentials.TransportCredentials.
func (c alreadyTLS) Clone() credentials.TransportCredentials { return c }
