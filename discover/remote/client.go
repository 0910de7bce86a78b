// Package remote talks to one member. Discovery, the proxy's checks and promotion all use it, so
// they connect in the same way and report a failure in the same words.
//
// Start with [Dialer.Open]. It returns a client that has logged in and reached the right member:
//
//	d := remote.Dialer{TLS: conf, Login: login}
//	client, _, err := d.Open(ctx, m, m.ClientURLs[0])
//	…
//	_, err = client.Defragment(ctx, m.ClientURLs[0])
//
// [Dialer.Get] sends an HTTP request, and [Cause] describes any error for an operator. Code that
// has its own connection uses [Handshake], [WatchNothing] and [CheckCluster].
package remote

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"etcdops/discover/member"
)

// ErrNoTLS means that a URL wasn't asked, because of Access.OnlyTLS.
var ErrNoTLS = errors.New(member.WhyNoTLS)

// Dialer connects to members. It ignores HTTP_PROXY: members are reached directly.
type Dialer struct {
	TLS         *tls.Config   // the settings for https and unixs URLs; nil = the system's CAs, and no client certificate
	DialTimeout time.Duration // the time limit for connecting to one address in Get, and for a login; 0 = none

	ClusterID            member.ClusterID // every gRPC response must contain this ID; 0 = any
	Login                Credentials      // if it is set, a new client logs in
	DialKeepAliveTime    time.Duration    // how long a call may be silent before a PING is sent; 0 = no PINGs
	DialKeepAliveTimeout time.Duration    // the time limit for the answer to a PING
	WaitForReady         bool             // if connecting fails, a call keeps trying until its deadline
	ConnectsOnce         bool             // a client doesn't reconnect after its connection has ended or got GOAWAY
	OnlyTLS              bool             // Connect fails with ErrNoTLS for a URL without TLS
	Pool                 *Pool            // Probe takes its connection from here, if it can; may be nil

	Interactive bool   // an HTTP response must arrive within about StepTimeout
	Host        string // the value of the Host header in Get; "" = the host of the URL
	Query       string // the query of the URL in Get, without "?"

	httpErr *atomic.Pointer[error] // what was wrong with the response that Probe got, until gRPC has worked
	lookups *LookupTrace           // of one client's connections
}

// Open is like Connect, but fails unless m answers at the URL. It also returns the ID of the
// member that answers, because m.ID may be 0. The check needs no quorum and no permissions.
func (d Dialer) Open(ctx context.Context, m member.Member, clientURL string) (*clientv3.Client, member.MemberID, error) {
	d.ClusterID = m.ClusterID
	c, err := d.Connect(ctx, clientURL)
	if err != nil {
		return nil, 0, err
	}
	header, err := Header(ctx, c)
	if err == nil {
		err = CheckMember(header, m)
	}
	if err != nil {
		_ = c.Close()
		return nil, 0, err
	}
	return c, member.MemberID(header.GetMemberId()), nil
}

// Probe is like Connect, but also gets /version. This request needs no permissions, and its errors,
// unlike gRPC's, tell why a connection failed. ctx is only used for this request. An unexpected
// response isn't an error: with --listen-client-http-urls, etcd only serves gRPC at this URL.
func (d Dialer) Probe(ctx context.Context, clientURL string) (*clientv3.Client, Response, error) {
	if kept := d.Reuse(clientURL); kept != nil {
		return kept.Client, kept.Probed, nil
	}
	d.httpErr = new(atomic.Pointer[error])
	c, connectErr := d.Connect(context.WithoutCancel(ctx), clientURL)
	if connectErr == nil {
		c.ActiveConnection().Connect() // so that both handshakes take place at the same time
	}

	answer, err := d.getVersion(ctx, clientURL)
	if err != nil && c != nil {
		_ = c.Close()
	}
	return c, answer, cmp.Or(err, connectErr)
}

// getVersion returns an error if gRPC can't work either. It keeps any other error in d.httpErr.
func (d Dialer) getVersion(ctx context.Context, clientURL string) (Response, error) {
	d.TLS = ForName(d.TLS, "")
	d.TLS.ClientSessionCache = nil // a resumed session shows neither the current certificate, nor whether the member wants ours
	answer, err := d.Get(ctx, clientURL, "/version")
	var decoded struct{ EtcdServer, EtcdCluster string }
	switch {
	case errors.Is(err, ErrNoResponse):
		return answer, fmt.Errorf("it accepts connections, but gave %w", err)
	case err != nil && (!answer.IsConnected || TLSCause(err) != ""): // a TLS alert may arrive after the handshake
		return answer, err
	case err == nil && json.Unmarshal(answer.Body, &decoded) != nil:
		err = fmt.Errorf("response to /version has status %d and is not from etcd", answer.Status)
	}

	if err != nil {
		d.httpErr.Store(&err)
	}
	answer.Version, answer.ClusterVersion = Excerpt(decoded.EtcdServer), Excerpt(decoded.EtcdCluster)
	return answer, nil
}

// Connect returns a client that can be used until it is closed or ctx is done. Without a user, it
// connects at the first call. Its calls aren't retried, and their errors read like those of Cause.
func (d Dialer) Connect(ctx context.Context, clientURL string) (*clientv3.Client, error) {
	to, err := member.ParseURL(clientURL)
	if err != nil {
		return nil, err
	}
	if d.OnlyTLS && !member.IsSecure(to) {
		return nil, ErrNoTLS
	}

	d.lookups = new(LookupTrace)
	options := append(GRPCLimits(), grpc.WithNoProxy(), grpc.WithChainUnaryInterceptor(d.intercept), grpc.WithChainStreamInterceptor(d.interceptStream))
	if !member.IsSecure(to) {
		d.TLS = nil // otherwise clientv3 uses TLS on a unix socket
	} else if d.TLS != nil {
		options = append(options, grpc.WithAuthority(d.TLS.ServerName)) // otherwise gRPC replaces it with the host
	}

	network, address := member.Address(to)
	var dialed atomic.Bool
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		if d.ConnectsOnce && dialed.Swap(true) {
			return nil, net.ErrClosed
		}
		conn, err := d.lookups.Dial(ctx, network, address)
		// On a *net.TCPConn, grpc-go would lower TCP_USER_TIMEOUT to the time limit for a PING.
		return struct{ net.Conn }{conn}, Explain(nil, err)
	}

	c, err := clientv3.New(clientv3.Config{
		Context: ctx, Endpoints: []string{clientURL}, TLS: d.TLS, Logger: zap.NewNop(),
		Username: d.Login.Name, Password: d.Login.Password, DialTimeout: d.DialTimeout,
		DialKeepAliveTime: d.DialKeepAliveTime, DialKeepAliveTimeout: d.DialKeepAliveTimeout,
		MaxCallRecvMsgSize: BodyLimit, // otherwise clientv3 raises the connection's limit to 2 GiB for each call
		MaxUnaryRetries:    1,         // the operator needs to see the first failure
		DialOptions:        append(options, grpc.WithContextDialer(dial)),
	})
	if err == nil { // by default, each call of Status or Defragment opens another connection
		c.Maintenance = clientv3.NewMaintenanceFromMaintenanceClient(pb.NewMaintenanceClient(c.ActiveConnection()), c)
	}
	return c, err
}

// intercept checks the cluster ID of a response, or explains why there is none.
func (d Dialer) intercept(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	err := invoke(ctx, method, request, reply, conn, append(options, grpc.WaitForReady(d.WaitForReady))...)
	err = ExplainCall(ctx, d.lookups.Explain(err))
	probed := cmp.Or(d.httpErr, new(atomic.Pointer[error]))
	if err == nil || IsDenied(err) {
		probed.Store(nil)
	}
	switch httpErr := probed.Load(); {
	case httpErr != nil && (errors.Is(err, ErrNoResponse) || status.Code(err) == codes.Unavailable):
		return fmt.Errorf("gRPC failed: %s", Cause(*httpErr))
	case err != nil, d.ClusterID == 0:
		return err
	case method == pb.Maintenance_MoveLeader_FullMethodName, method == pb.Maintenance_Defragment_FullMethodName:
		return nil // these responses have an empty header
	}

	header := reply.(interface{ GetHeader() *pb.ResponseHeader }).GetHeader() // all of etcd's responses have one
	if method == pb.Maintenance_Alarm_FullMethodName && header.GetClusterId() == 0 {
		return nil // etcd 3.4 leaves it empty
	}
	return CheckCluster(d.ClusterID, member.ClusterID(header.GetClusterId()))
}

// interceptStream explains why a stream couldn't be opened in time.
func (d Dialer) interceptStream(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := open(ctx, desc, conn, method, options...)
	return stream, d.lookups.Explain(err)
}

// ExplainCall is Explain for the error of a gRPC call. A client from Connect applies it to all calls but streams.
func ExplainCall(ctx context.Context, err error) error {
	switch code, known := status.Code(err), rpctypes.Error(err); {
	case code == codes.DeadlineExceeded, code == codes.Canceled:
		// The member knows our deadline, and may reset the stream just before our own timer expires.
		return explainTimeout(ctx, context.DeadlineExceeded, ErrNoResponse)
	case errors.Is(known, rpctypes.ErrUserEmpty), errors.Is(known, rpctypes.ErrUserNotFound):
		// A wrong user would cause ErrAuthFailed. Without a user, etcd uses the name in our
		// certificate, and returns ErrUserNotFound if there is no such user.
		return ErrNeedsUser
	default:
		return Explain(nil, known)
	}
}
