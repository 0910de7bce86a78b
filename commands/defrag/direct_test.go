package defrag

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
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/test/bufconn"

	"etcdops/commands/maintenance"
	"etcdops/discover/remote"
	"etcdops/scripts/testkit/fake"
)

const (
	address       = "m1:2379"
	connectionAge = time.Second // after which the endpoint sends GOAWAY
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
	isSlow      bool // the connection gets too old during a call of Status

	mu       sync.Mutex
	statuses int
	changes  []string
}

func header(isOther bool) *pb.ResponseHeader {
	if isOther {
		return &pb.ResponseHeader{ClusterId: uint64(fakeID), MemberId: 2}
	}
	return &pb.ResponseHeader{ClusterId: uint64(fakeID), MemberId: 1}
}

func (e *endpoint) Watch(watch pb.Watch_WatchServer) error {
	if e.isProxy {
		watch.SetTrailer(metadata.Pairs(remote.ClusterIDField, "7"))
		return nil
	}
	return watch.Send(&pb.WatchResponse{Header: header(e.isOther), Canceled: true})
}

func (e *endpoint) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	if e.isSlow {
		time.Sleep(2 * connectionAge)
	}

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
	server := grpc.NewServer(grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionAge: connectionAge}))
	listener := bufconn.Listen(64 << 10)
	pb.RegisterAuthServer(server, e)
	pb.RegisterMaintenanceServer(server, e)
	pb.RegisterWatchServer(server, e)
	go server.Serve(listener)
	t.Cleanup(server.Stop)

	fake.DialPipes(t, map[string]func(context.Context) (net.Conn, error){address: listener.DialContext})
}

// A call changes only the member that it is meant for, and only what it names.
func TestDirectCall(t *testing.T) {
	for name, test := range map[string]struct {
		operation maintenance.Operation
		at        *endpoint
		changes   string
		err       error
	}{
		"a follower":                       {maintenance.Defragment, &endpoint{}, "defragment", nil},
		"it has become the leader":         {maintenance.Defragment, &endpoint{leads: true}, "", maintenance.ErrLeads},
		"a proxy":                          {maintenance.Defragment, &endpoint{isProxy: true}, "", maintenance.ErrBalanced},
		"another member gets the call":     {maintenance.Defragment, &endpoint{otherStatus: 1}, "", maintenance.ErrBalanced},
		"another member gets connections":  {maintenance.Disarm, &endpoint{isOther: true}, "", maintenance.ErrBalanced},
		"the alarm CORRUPT stays":          {maintenance.Disarm, &endpoint{}, "disarm NOSPACE", nil},
		"a check passes":                   {maintenance.Check, &endpoint{}, "", nil},
		"another member gets a later call": {maintenance.Check, &endpoint{otherStatus: 2}, "", maintenance.ErrBalanced},
		"the user isn't root":              {maintenance.Check, &endpoint{deniesRoot: true}, "", maintenance.ErrNotRoot},
	} {
		synctest.Test(t, func(t *testing.T) {
			test.at.serve(t)

			_, err := maintenance.Direct{}.Call(t.Context(), requestFor(test.operation))
			if changes := strings.Join(test.at.changes, ", "); changes != test.changes || !errors.Is(err, test.err) {
				t.Errorf("%s: got %q and %v, want %q and %v", name, changes, err, test.changes, test.err)
			}
		})
	}
}

// Behind a load balancer, a new connection may lead to another member than the one that was identified.
func TestDirectCallNeverReconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &endpoint{isSlow: true}
		e.serve(t)

		_, err := maintenance.Direct{}.Call(t.Context(), requestFor(maintenance.Defragment))
		if err == nil || e.statuses != 1 || len(e.changes) > 0 {
			t.Errorf("got %q after %d calls of Status: %v", e.changes, e.statuses, err)
		}
	})
}

func requestFor(operation maintenance.Operation) maintenance.Request {
	return maintenance.Request{Operation: operation, ClusterID: fakeID, Member: 1, URL: "http://" + address}
}
