package stats

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"etcdops/discover/member"
	"etcdops/proxy/policy"
)

func TestGRPCOutcome(t *testing.T) {
	for _, test := range []struct {
		path string
		err  error
		want Outcome
	}{
		{"/kv/put", nil, Stored},
		{"/lease/grant", nil, Stored},
		{"/kv/deleterange", nil, Normal},
		{"/kv/txn", nil, Normal},
		{"/kv/txn", rpctypes.ErrGRPCNoSpace, Full},
		{"/lock/lock", rpctypes.ErrNoSpace, Full},
		{"/kv/put", rpctypes.ErrGRPCRequestTooManyRequests, Failed},
		{"/kv/put", status.Error(codes.ResourceExhausted, "grpc: received message larger than max"), Normal},
		{"/kv/put", status.Error(codes.InvalidArgument, noSpace), Normal},
		{"/kv/put", rpctypes.ErrGRPCStopped, Stopped},
		{"/kv/put", status.Error(codes.Unknown, "raft proposal dropped"), Failed},
		{"/kv/range", rpctypes.ErrGRPCCorrupt, Failed},
		{"/kv/put", rpctypes.ErrGRPCTimeoutDueToLeaderFail, TimedOut},
		{"/kv/put", rpctypes.ErrGRPCDeadlineExceeded, TimedOut},
		{"/kv/put", status.Error(codes.Unknown, "context deadline exceeded"), TimedOut},
		{"/kv/put", rpctypes.ErrGRPCLeaseNotFound, Normal},
		{"/kv/put", rpctypes.ErrGRPCPermissionDenied, Normal},
		{"/kv/put", rpctypes.ErrGRPCInvalidAuthToken, Normal},
		{"/kv/range", rpctypes.ErrGRPCCompacted, Normal},
		{"/watch", rpctypes.ErrGRPCNoLeader, Failed},
		{"/watch", rpctypes.ErrGRPCStopped, Normal},
		{"/watch", rpctypes.ErrGRPCWatchCanceled, Normal},
		{"/lease/keepalive", status.Error(codes.Unavailable, "transport is closing"), Normal},
		{"/lock/lock", rpctypes.ErrGRPCDeadlineExceeded, Normal},
		{"/election/leader", status.Error(codes.Unknown, "election: no leader"), Normal},
	} {
		s := status.Convert(test.err)
		if got := GRPCOutcome(policy.CallAt("/v3"+test.path), strconv.Itoa(int(s.Code())), s.Message()); got != test.want {
			t.Errorf("%s, %v: got %d, want %d", test.path, test.err, got, test.want)
		}
	}
}

func TestHTTPOutcome(t *testing.T) {
	for _, test := range []struct {
		api    API
		path   string
		status int
		body   string
		want   Outcome
	}{
		{JSON, "/kv/put", 200, "", Stored},
		{JSON, "/kv/txn", 200, `{"responses":[{"response_put":{}}]}`, Stored},
		{JSON, "/kv/txn", 200, `{"responses":[{"response_delete_range":{}}]}`, Normal},
		{JSON, "/kv/put", 429, "4a\r\n" + `{"code":8, "message":"etcdserver: mvcc: database space exceeded"}`, Full},
		{JSON, "/kv/put", 429, `{"code":8,"message":"etcdserver: too many requests"}`, Failed},
		{JSON, "/kv/put", 429, `{"code":8,"message":"grpc: received message larger than max"}`, Normal},
		{JSON, "/kv/put", 503, `{"code":14,"message":"etcdserver: request timed out"}`, TimedOut},
		{JSON, "/kv/put", 503, "", Failed},
		{JSON, "/kv/put", 504, "", TimedOut},
		{JSON, "/kv/put", 401, `{"code":16,"message":"etcdserver: invalid auth token"}`, Normal},
		{JSON, "/watch", 503, `{"error":{"grpc_code":14,"http_code":503,"message":"etcdserver: no leader"}}`, Failed},
		{JSON, "/election/leader", 500, `{"code":2,"message":"election: no leader"}`, Normal},
		{V2, "", 404, `{"errorCode":100,"message":"Key not found","cause":"/request timed out"}`, Normal},
		{V2, "", 412, "", Normal},
		{V2, "", 500, `{"errorCode":300,"message":"Raft Internal Error","cause":"etcdserver: request timed out"}`, TimedOut},
		{V2, "", 500, `{"errorCode":301,"message":"During Leader Election"}`, Failed},
		{Other, "", 503, `{"health":"false"}`, Normal},
	} {
		if got := HTTPOutcome(test.api, policy.CallAt("/v3"+test.path), test.status, []byte(test.body)); got != test.want {
			t.Errorf("%v %s, %d %s: got %d, want %d", test.api, test.path, test.status, test.body, got, test.want)
		}
	}
}

func TestGRPCStored(t *testing.T) {
	deleted := &pb.ResponseOp{Response: &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: &pb.DeleteRangeResponse{Deleted: 1}}}
	stored := &pb.ResponseOp{Response: &pb.ResponseOp_ResponsePut{ResponsePut: &pb.PutResponse{}}}
	data, err := proto.MarshalOptions{}.MarshalAppend(make([]byte, 5), &pb.TxnResponse{
		Header: &pb.ResponseHeader{Revision: 7}, Succeeded: true, Responses: []*pb.ResponseOp{deleted, stored},
	})
	if err != nil {
		t.Fatal(err)
	}
	for n := range len(data) + 1 {
		if got := GRPCStored(txn, data[:n]); got != (n == len(data)) {
			t.Errorf("%d of %d bytes: got %v", n, len(data), got)
		}
	}
}

func TestSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o Outcomes
		add := func(outcome Outcome) time.Time {
			time.Sleep(time.Millisecond)
			o.Add(outcome, time.Now())
			return time.Now()
		}
		stored := add(Stored)
		first, last := add(Full), add(Full)
		add(Normal)
		o.Add(Stored, stored) // it began before the database was full
		if got := o.Space.Evidence(); got != (member.History{Good: stored, FirstBad: first, LastBad: last}) || o.Errors.Load() != 2 || !o.Last.Load().Equal(last) {
			t.Errorf("got %v, %d errors, the last at %v", got, o.Errors.Load(), o.Last.Load())
		}
		if add(Stored); o.Space.Evidence().IsBad() {
			t.Error("the database is still full after a write")
		}
	})
}
