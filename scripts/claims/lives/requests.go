//go:build linux

package lives

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

// The login of all clusters. root is also the name of its role.
const root, password = "root", "pw"

// request is something that a client asks of a member or a proxy.
type request func(ctx context.Context, conn *grpc.ClientConn) error

// insist retries a request as root until it succeeds. done are the errors which say that an earlier attempt has succeeded.
func (h *host) insist(ctx context.Context, r request, done ...error) error {
	timeout := requestTimeout
	err := until(ctx, waitTimeout, func() error {
		err := h.call(ctx, timeout, asRoot(r))
		if status.Code(err) == codes.DeadlineExceeded {
			timeout *= 2
		}
		if slices.Contains(done, rpctypes.Error(err)) {
			return nil
		}
		return err
	})
	if err != nil {
		return errors.Join(fmt.Errorf("ask %s: %w", h.name, err), h.checkProcess())
	}
	return nil
}

// insistOnEach is like insist, for several requests in a row.
func (h *host) insistOnEach(ctx context.Context, requests ...request) error {
	for _, r := range requests {
		if err := h.insist(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// call sends a request to the host's client port, on a new connection.
func (h *host) call(ctx context.Context, timeout time.Duration, r request) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := grpc.NewClient(fmt.Sprintf("passthrough:///%s:%d", h.Address, clientPort),
		grpc.WithContextDialer(h.Dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()
	return r(ctx, conn)
}

// asRoot logs in if auth is enabled. The plan can't tell that for an old half.
func asRoot(r request) request {
	return func(ctx context.Context, conn *grpc.ClientConn) error {
		login, err := pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: root, Password: password})
		if err == nil {
			ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, login.Token)
		} else if !errors.Is(err, rpctypes.ErrGRPCAuthNotEnabled) {
			return err
		}
		return r(ctx, conn)
	}
}

// send returns a request that calls a method, and drops its response.
func send(method string, message any) request {
	return func(ctx context.Context, conn *grpc.ClientConn) error {
		return conn.Invoke(ctx, method, message, new(emptypb.Empty))
	}
}

func put(key string) request { return send(pb.KV_Put_FullMethodName, &pb.PutRequest{Key: []byte(key)}) }

// fill makes the log so long that a member needs a moment to replay it. Meanwhile, etcd 3.4 and 3.5 give old lists at
// their peer ports. A snapshot would end that, but they only take one after 100,000 writes.
func fill(ctx context.Context, conn *grpc.ClientConn) error {
	const writers, writesEach = 100, 20
	errs := make([]error, writers)
	var all sync.WaitGroup
	for w := range writers {
		all.Go(func() {
			for n := 0; n < writesEach && errs[w] == nil; n++ {
				errs[w] = put(fmt.Sprintf("fill/%d/%d", w, n))(ctx, conn)
			}
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}

func saveSnapshot(path string) request {
	return func(ctx context.Context, conn *grpc.ClientConn) error {
		stream, err := pb.NewMaintenanceClient(conn).Snapshot(ctx, &pb.SnapshotRequest{})
		if err != nil {
			return err
		}
		var content []byte
		for {
			part, err := stream.Recv()
			if errors.Is(err, io.EOF) {
				return os.WriteFile(path, content, 0o600)
			} else if err != nil {
				return err
			}
			content = append(content, part.Blob...)
		}
	}
}
