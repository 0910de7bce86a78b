package maintenance

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/test/bufconn"

	"etcdops/discover/remote"
	"etcdops/scripts/testkit/fake"
)

const (
	clusterID = 7
	address   = "m1:2379"
)

// endpoint is what answers at the URL of member 1. With its zero values, it is that member, and a follower.
type endpoint struct {
	pb.UnimplementedAuthServer
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedWatchServer

	isProxy     bool
	isOther     bool // member 2 gets the connections
	otherStatus int  // member 2 gets this call of Status, counted from 1
	leads       bool
	deniesRoot  bool

	mu       sync.Mutex
	statuses int
	conn     net.Conn // the latest
	changes  []string
}

func header(isOther bool) *pb.ResponseHeader {
	if isOther {
		return &pb.ResponseHeader{ClusterId: clusterID, MemberId: 2}
	}
	return &pb.ResponseHeader{ClusterId: clusterID, MemberId: 1}
}

func (e *endpoint) Watch(watch pb.Watch_WatchServer) error {
	if e.isProxy {
		watch.SetTrailer(metadata.Pairs(remote.ClusterIDField, "7"))
		return nil
	}
	return watch.Send(&pb.WatchResponse{Header: header(e.isOther), Canceled: true})
}

func (e *endpoint) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.statuses++

	status := &pb.StatusResponse{Header: header(e.isOther || e.statuses == e.otherStatus), Leader: 3}
	if e.leads {
		status.Leader = 1
	}
	return status, nil
}

func (e *endpoint) RoleList(context.Context, *pb.AuthRoleListRequest) (*pb.AuthRoleListResponse, error) {
	if e.deniesRoot {
		return nil, rpctypes.ErrGRPCPermissionDenied
	}
	return &pb.AuthRoleListResponse{Header: header(false)}, nil
}

func (e *endpoint) Defragment(context.Context, *pb.DefragmentRequest) (*pb.DefragmentResponse, error) {
	e.record("defragment")
	return new(pb.DefragmentResponse), nil
}

// Alarm lists one alarm of each kind, or disarms one.
func (e *endpoint) Alarm(_ context.Context, r *pb.AlarmRequest) (*pb.AlarmResponse, error) {
	if r.Action == pb.AlarmRequest_DEACTIVATE {
		e.record("disarm " + r.Alarm.String())
	}
	alarms := []*pb.AlarmMember{{MemberID: 2, Alarm: pb.AlarmType_CORRUPT}, {MemberID: 3, Alarm: pb.AlarmType_NOSPACE}}
	return &pb.AlarmResponse{Header: header(false), Alarms: alarms}, nil
}

func (e *endpoint) record(change string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.changes = append(e.changes, change)
}

func (e *endpoint) serve(t *testing.T) {
	t.Helper()
	server, listener := grpc.NewServer(), bufconn.Listen(64<<10)
	pb.RegisterAuthServer(server, e)
	pb.RegisterMaintenanceServer(server, e)
	pb.RegisterWatchServer(server, e)
	go server.Serve(listener)
	t.Cleanup(server.Stop)

	fake.DialPipes(t, map[string]func(context.Context) (net.Conn, error){address: func(ctx context.Context) (_ net.Conn, err error) {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.conn, err = listener.DialContext(ctx)
		return e.conn, err
	}})
}

func requestFor(operation Operation) Request {
	return Request{Operation: operation, ClusterID: clusterID, Member: 1, URL: "http://" + address}
}

// A call changes only the member that it is meant for, and only what it names.
func TestCall(t *testing.T) {
	for name, test := range map[string]struct {
		operation Operation
		at        *endpoint
		changes   string
		err       error
	}{
		"a follower":                       {Defragment, &endpoint{}, "defragment", nil},
		"it has become the leader":         {Defragment, &endpoint{leads: true}, "", ErrLeads},
		"a proxy":                          {Defragment, &endpoint{isProxy: true}, "", ErrBalanced},
		"another member gets the call":     {Defragment, &endpoint{otherStatus: 1}, "", ErrBalanced},
		"another member gets connections":  {Disarm, &endpoint{isOther: true}, "", ErrBalanced},
		"the alarm CORRUPT stays":          {Disarm, &endpoint{}, "disarm NOSPACE", nil},
		"a check passes":                   {Check, &endpoint{}, "", nil},
		"another member gets a later call": {Check, &endpoint{otherStatus: balancerTries}, "", ErrBalanced},
		"the user isn't root":              {Check, &endpoint{deniesRoot: true}, "", ErrNotRoot},
	} {
		synctest.Test(t, func(t *testing.T) {
			test.at.serve(t)

			_, err := Direct{}.Call(t.Context(), requestFor(test.operation))
			if changes := strings.Join(test.at.changes, ", "); changes != test.changes || !errors.Is(err, test.err) {
				t.Errorf("%s: got %q and %v, want %q and %v", name, changes, err, test.changes, test.err)
			}
		})
	}
}

// Behind a load balancer, a new connection may lead to another member than the one that was identified.
func TestSessionNeverReconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := new(endpoint)
		e.serve(t)
		s, err := Direct{}.open(t.Context(), requestFor(Defragment))
		if err != nil {
			t.Fatal(err)
		}
		defer s.client.Close()

		_ = e.conn.Close()
		time.Sleep(time.Second)

		if _, err := s.do(t.Context()); err == nil || len(e.changes) > 0 {
			t.Errorf("got %q and %v", e.changes, err)
		}
	})
}
