package director

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/proxy/policy"
)

// ClusterIDField is a header field of all checks. A proxy that receives it on [ClusterIDCall]
// returns the ID of its own cluster in the same field, as 16 hex digits, and doesn't forward the
// call. Otherwise, two proxies that are each other's endpoint would wait for each other.
const (
	ClusterIDField = "etcdops-cluster-id"
	ClusterIDCall  = etcdserverpb.Watch_Watch_FullMethodName
)

var (
	// ErrLoop means that a call came back to this proxy. No member has processed it.
	ErrLoop = errors.New("requests come back to this proxy")

	// ErrDefragmenting means that the member has announced a defragmentation, during which it serves nobody.
	ErrDefragmenting = errors.New("the member is being defragmented")

	errSilent = errors.New("no answer")
	errGone   = errors.New("the member is no longer serving requests")
)

// link is a gRPC connection to a member, for checks.
type link struct {
	e      *Endpoint
	conn   *linkConn
	cc     *grpc.ClientConn
	ctx    context.Context // done when the member loses its leader, shuts down, or can't be reached
	cancel context.CancelFunc

	doubted atomic.Bool // closeIfLost is running
	lost    atomic.Bool // closeIfLost has closed the link: the member itself is fine

	memberID   atomic.Uint64        // of the member that answers; 0 if a proxy does
	watched    atomic.Bool          // awaitEnd is running, and will close the connection
	guarded    atomic.Bool          // guard is running, or can't work at this member
	stopping   atomic.Pointer[stop] // nil until the member has begun to stop, or the link has ended
	needsLogin atomic.Bool          // the member has refused Status
	notServing atomic.Bool          // the member has announced a defragmentation, and not its end
}

// newLink returns a new link on which a member of the cluster has just answered.
func (e *Endpoint) newLink(ctx context.Context) (*link, error) {
	l, err := e.connect(ctx)
	if err != nil {
		return nil, err
	}
	if err := l.checkCluster(ctx); err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

func (e *Endpoint) connect(ctx context.Context) (*link, error) {
	c, err := e.dial(ctx, "h2")
	if err != nil {
		return nil, err
	}
	e.isLocal.Store(isLocal(c))
	l := &link{e: e, conn: &linkConn{Conn: c}}
	l.ctx, l.cancel = context.WithCancel(e.ctx)
	var used atomic.Bool
	dial := func(context.Context, string) (net.Conn, error) {
		if used.Swap(true) {
			return nil, net.ErrClosed
		}
		return l.conn, nil
	}
	options := append(remote.GRPCLimits(), grpc.WithContextDialer(dial),
		grpc.WithTransportCredentials(e.checkCredentials()), grpc.WithDisableRetry(), grpc.WithDisableServiceConfig())
	l.cc, err = grpc.NewClient("passthrough:///"+e.HostHeader(), options...)
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	return l, nil
}

func (l *link) close() {
	l.cancel()
	if !l.watched.Load() {
		l.disconnect()
	}
}

func (l *link) disconnect() {
	_ = l.cc.Close()
	_ = l.conn.Close()
}

// mark adds the header fields that identify a check.
func (l *link) mark(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "via", l.e.d.Instance.Via("2"), ClusterIDField, "?")
}

// checkCluster returns nil if a member of the endpoint's cluster answers.
func (l *link) checkCluster(ctx context.Context) error {
	ctx = l.mark(ctx)
	certUser := l.e.TLS && l.e.d.hidesUser(l.e.d.TLS.Load()) // even if the link is older than the certificate
	if certUser {
		ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, policy.NoUser)
	}
	began := time.Now()
	answer, trailer, err := remote.WatchNothing(ctx, l.cc)
	var id member.ClusterID
	if err == nil {
		id = member.ClusterID(answer.GetHeader().GetClusterId())
		l.memberID.Store(answer.GetHeader().GetMemberId())
	} else if field := trailer.Get(ClusterIDField); len(field) > 0 {
		id, _ = member.ParseClusterID(field[0])
	} else {
		return l.explain(ctx, err, trailer)
	}
	l.e.measured(began)
	if certUser {
		refuses := answer == nil || isForbidden(answer) && l.hasNoAuth(ctx)
		if ctx.Err() == nil { // if ctx is done, hasNoAuth may have failed
			l.e.refusesNoUser.Store(refuses)
		}
	}
	if err = remote.CheckCluster(l.e.ClusterID, id); err == nil {
		l.e.revision.Store(answer.GetHeader().GetRevision())
	}
	return err
}

// isForbidden reports whether a member refused a watch because of the request's user. Only in this
// case is the reason in the response a gRPC error (server/etcdserver/api/v3rpc/watch.go, recvLoop).
func isForbidden(answer *etcdserverpb.WatchResponse) bool {
	return strings.HasPrefix(answer.GetCancelReason(), "rpc error:")
}

// hasNoAuth reports whether auth is off on a member that refused policy.NoUser. With grpcgateway-accept,
// members ignore all certificates, but log a warning (server/auth/store.go, AuthInfoFromTLS).
func (l *link) hasNoAuth(ctx context.Context) bool {
	sent, _ := metadata.FromOutgoingContext(ctx)
	sent = sent.Copy()
	sent.Delete(rpctypes.TokenFieldNameGRPC)
	sent.Set("grpcgateway-accept", "*/*")
	answer, _, err := remote.WatchNothing(metadata.NewOutgoingContext(ctx, sent), l.cc)
	return err == nil && !isForbidden(answer)
}

// stillAnswers reports whether the member still answers, within a second.
func (l *link) stillAnswers() bool {
	ctx, cancel := context.WithTimeout(l.ctx, graceTime+l.e.trips(2))
	defer cancel()
	if l.checkCluster(ctx) != nil {
		return false
	}
	l.recordOpen()
	return true
}

// watchLeader opens a stream; l.ctx ends with it. A member without a leader refuses the stream, or closes it
// when it loses its leader (etcd 3.4 to 3.7, server/etcdserver/api/v3rpc/interceptor.go).
func (l *link) watchLeader(ctx context.Context) error {
	defer context.AfterFunc(ctx, l.close)()
	began := time.Now()
	stream, err := healthpb.NewHealthClient(l.cc).Watch(needLeader(l.mark(l.e.ctx)), &healthpb.HealthCheckRequest{})
	if err != nil {
		return l.explain(ctx, err, nil)
	}
	answer, err := stream.Recv()
	if err != nil {
		return l.explain(ctx, err, stream.Trailer())
	}
	if answer.GetStatus() != healthpb.HealthCheckResponse_SERVING {
		return ErrDefragmenting
	}
	l.e.measured(began)
	l.e.d.tasks.Go(func() {
		defer l.cancel()
		for answer, err := stream.Recv(); err == nil; answer, err = stream.Recv() {
			l.onStatus(answer.GetStatus())
		}
		l.e.d.doubtLeader(l)
		l.recordOpen()
	})
	l.watched.Store(true)
	l.e.d.tasks.Go(l.awaitEnd)
	return nil
}

// onStatus handles the member's notice that a defragmentation begins or has ended. Members send it with the feature
// StopGRPCServiceOnDefrag (server/etcdserver/api/v3rpc/health.go).
func (l *link) onStatus(status healthpb.HealthCheckResponse_ServingStatus) {
	l.notServing.Store(status != healthpb.HealthCheckResponse_SERVING)
	if !l.isDefragmenting() {
		l.e.check()
		return
	}
	l.e.d.mu.Lock()
	l.e.checked = time.Now()
	l.e.d.mu.Unlock()
	l.e.setHealth(reachable, ErrDefragmenting)
}

// isDefragmenting reports whether the link is open, and its member is being defragmented. l may be nil.
func (l *link) isDefragmenting() bool { return l != nil && l.ctx.Err() == nil && l.notServing.Load() }

// needLeader makes a member without a leader refuse a call.
func needLeader(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
}

// read does a linearizable read. A member that refuses the read, for example because auth is enabled, still
// has a quorum, which it confirms first (server/etcdserver/v3_server.go, Range).
func (l *link) read(ctx context.Context) error {
	_, err := l.timedRead(ctx)
	return err
}

// timedRead is like read. It also returns how long the read took, not counting an election.
func (l *link) timedRead(ctx context.Context) (time.Duration, error) {
	var trailer metadata.MD
	var began time.Time
	err := rpctypes.ErrGRPCLeaderChanged // a read that waits for an election fails with this
	for errors.Is(rpctypes.Error(err), rpctypes.ErrLeaderChanged) {
		began = time.Now()
		_, err = etcdserverpb.NewKVClient(l.cc).Range(l.mark(ctx), &etcdserverpb.RangeRequest{Key: []byte("health"), CountOnly: true}, grpc.Trailer(&trailer))
	}
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.FailedPrecondition:
		if err = l.explain(ctx, err, trailer); errors.Is(err, errSilent) && !errors.Is(err, errOthersAnswer) {
			err = fmt.Errorf("%w to a linearizable read", errSilent)
		}
		return 0, err
	case codes.Unimplemented, codes.PermissionDenied, codes.Unauthenticated:
		if !errors.As(rpctypes.Error(err), new(rpctypes.EtcdError)) { // an ingress doesn't pass reads on
			return 0, errors.New(remote.Excerpt(status.Convert(err).Message()))
		}
	}
	return time.Since(began), nil
}

// readOnce does a linearizable read on a new connection.
func (e *Endpoint) readOnce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, e.answerTimeout())
	defer cancel()
	l, err := e.newLink(ctx)
	if err != nil {
		return err
	}
	defer l.close()
	return l.read(ctx)
}

func (l *link) explain(ctx context.Context, err error, trailer metadata.MD) error {
	closed := l.conn.failed.Load()
	switch {
	case l.e.d.Instance.Refused(strings.Join(trailer.Get("proxy-status"), ",")):
		return ErrLoop
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(rpctypes.Error(err), rpctypes.ErrNoLeader):
		return rpctypes.ErrNoLeader
	case status.Code(err) == codes.ResourceExhausted:
		return errors.New(remote.Cause(err))
	case closed == nil:
		return errors.New(status.Convert(err).Message())
	case errors.Is(*closed, io.EOF), errors.Is(*closed, syscall.ECONNRESET):
		if l.e.TLS || l.e.served.Load() {
			return remote.ErrClosed
		}
		return remote.ErrClosedWithoutTLS
	}
	return remote.Explain(l.e.d.Explain, *closed)
}

// linkConn remembers why a read failed. With TLS 1.3, a member rejects our certificate only after
// the handshake (RFC 8446 section 4.4.2.4), and gRPC may have stopped reading by then.
type linkConn struct {
	net.Conn
	reading ioMutex      // gRPC may read while it closes the connection
	reads   atomic.Int64 // successful ones
	failed  atomic.Pointer[error]
}

func (c *linkConn) Read(p []byte) (int, error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	n, err := c.Conn.Read(p)
	switch {
	case err == nil:
		c.reads.Add(1)
	case !errors.Is(err, os.ErrDeadlineExceeded):
		c.failed.CompareAndSwap(nil, &err)
	}
	return n, err
}

func (c *linkConn) Close() error {
	if c.reads.Load() == 0 && c.SetReadDeadline(time.Now().Add(alertWait)) == nil {
		_, _ = c.Read(make([]byte, 1))
	}
	return c.Conn.Close()
}

// alertWait is how long a TLS alert may take to arrive after a write has failed.
const alertWait = 100 * time.Millisecond

// ioMutex is a mutex that is held during I/O. Simulated time passes while a goroutine waits for a channel, but not
// while it waits for a sync.Mutex (testing/synctest).
type ioMutex struct {
	setUp sync.Once
	held  chan struct{}
}

func (m *ioMutex) Lock() {
	m.setUp.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

func (m *ioMutex) Unlock() { <-m.held }
