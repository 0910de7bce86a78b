package discover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"etcdops/discover/dial"
	"etcdops/discover/member"
)

// connect returns a client for the member at a URL, and the member's response to GET /version. This
// request needs no permissions, and its errors, unlike gRPC's, tell why a connection failed. ctx is
// only used for this request. An unexpected response isn't an error: with
// --listen-client-http-urls, etcd only serves gRPC at this URL.
func connect(ctx context.Context, d dialer, clientURL string, config clientv3.Config) (c *clientv3.Client, answer reply, err error) {
	to, err := member.ParseURL(clientURL)
	if err != nil {
		return nil, answer, err
	}
	answer, err = d.get(ctx, to, "/version")
	switch {
	case errors.As(err, new(*timeoutError)) && answer.connected:
		return nil, answer, fmt.Errorf("it accepts connections, but gave %w", err)
	case err != nil && (!answer.connected || TLSCause(err) != ""): // a TLS alert may arrive after the handshake
		return nil, answer, err
	case err == nil && speaksTLS(answer):
		err = errors.New("it speaks TLS: is its URL https?")
	}
	answer.noHTTP = answer.status == 0
	var decoded struct {
		Version string `json:"etcdserver"`
	}
	if err == nil && json.Unmarshal(answer.body, &decoded) != nil {
		err = fmt.Errorf("response to /version has status %d and is not from etcd", answer.status)
	}
	config.TLS = d.tls
	c, err = newClient(clientURL, config, err)
	answer.version = oneLine(decoded.Version)
	return c, answer, err
}

// newClient returns a gRPC client. It logs in if the config has a user. httpErr is what was wrong
// with the response to GET /version, or nil. If gRPC gets no response either, requests return
// httpErr.
func newClient(clientURL string, config clientv3.Config, httpErr error) (*clientv3.Client, error) {
	config.Endpoints = []string{clientURL}
	if strings.HasPrefix(clientURL, "unix:") {
		config.TLS = nil // otherwise clientv3 uses TLS on the socket
	}
	config.Logger = zap.NewNop()
	config.MaxUnaryRetries = 1 // the operator needs to see the first failure
	config.DialOptions = []grpc.DialOption{grpc.WithNoProxy(), grpc.WithContextDialer(dial.GRPC(dialContext)), grpc.WithChainUnaryInterceptor(
		func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
			err := explainCall(ctx, invoke(ctx, method, request, reply, conn, options...))
			if httpErr != nil && (errors.As(err, new(*timeoutError)) || status.Code(err) == codes.Unavailable) {
				return fmt.Errorf("gRPC failed: %s", cause(httpErr))
			}
			return err
		})}
	return clientv3.New(config)
}

func explainCall(ctx context.Context, err error) error {
	if code := status.Code(err); code == codes.DeadlineExceeded || code == codes.Canceled {
		// The member knows our deadline, and may reset the stream just before our own timer
		// expires.
		return explainTimeout(ctx, context.DeadlineExceeded, "response")
	}
	return err
}

// headerWithoutUser gets a response header without logging in: it tries to watch an empty range,
// and etcd's refusal includes a header.
func headerWithoutUser(ctx context.Context, c *clientv3.Client) (*pb.ResponseHeader, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var answer *pb.WatchResponse
	watch, err := pb.NewWatchClient(c.ActiveConnection()).Watch(ctx)
	if err == nil {
		// If this fails, Recv returns the cause.
		_ = watch.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{Key: []byte("b"), RangeEnd: []byte("a")},
		}})
		answer, err = watch.Recv()
	}
	return answer.GetHeader(), explainCall(ctx, err)
}
