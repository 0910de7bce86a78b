package cluster

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"etcdops/discover/remote"
	"etcdops/scripts/testkit/wait"
)

// TestWaitServingHasALimit tests an etcd that never listens on its socket.
func TestWaitServingHasALimit(t *testing.T) {
	l := newFakeLearner(t)
	synctest.Test(t, func(t *testing.T) {
		reporter := &recorder{}
		err := (&Cluster{Reporter: reporter}).WaitServing(t.Context(), l, 12*time.Second)
		if err == nil || !strings.Contains(err.Error(), "didn't serve requests within 12s: ") || !strings.Contains(err.Error(), "no such file") {
			t.Errorf("got %v", err)
		}
		var waited []string
		for _, line := range reporter.reports {
			before, _, _ := strings.Cut(line, " so far: ")
			waited = append(waited, before)
		}
		if want := []string{"waiting for etcd to serve, 5s", "waiting for etcd to serve, 10s"}; !slices.Equal(waited, want) {
			t.Errorf("reported %q", reporter.reports)
		}
	})
}

// fixedRange answers each linearizable read with an error, or with none.
type fixedRange struct {
	pb.UnimplementedKVServer
	err error
}

func (f fixedRange) Range(_ context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	if r.Serializable {
		return nil, errors.New("this read proves nothing")
	}
	return &pb.RangeResponse{}, f.err
}

func TestRead(t *testing.T) {
	for answer, serves := range map[error]bool{
		nil: true, rpctypes.ErrGRPCUserEmpty: true, rpctypes.ErrGRPCPermissionDenied: true,
		rpctypes.ErrGRPCNoLeader: false, rpctypes.ErrGRPCNotSupportedForLearner: false,
	} {
		l, server := newFakeLearner(t), grpc.NewServer()
		listener, err := net.Listen("unix", strings.TrimPrefix(l.GRPCURL, "unix://"))
		if err != nil {
			t.Fatal(err)
		}
		pb.RegisterKVServer(server, fixedRange{err: answer})
		go server.Serve(listener)
		t.Cleanup(server.Stop)
		wait.Until(t, "the member has answered", func() bool {
			err = l.Read(t.Context())
			return !errors.Is(err, remote.ErrNoResponse)
		})
		if (err == nil) != serves {
			t.Errorf("%v: got %v", answer, err)
		}
	}
}
