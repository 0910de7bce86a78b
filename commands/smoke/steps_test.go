package smoke

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"etcdops/discover/member"
	"etcdops/scripts/testkit/fake"
)

// recorder keeps the requests that change keys.
type recorder struct {
	pb.KVClient
	put     *pb.PutRequest
	deleted *pb.DeleteRangeRequest
}

func (r *recorder) Put(_ context.Context, request *pb.PutRequest, _ ...grpc.CallOption) (*pb.PutResponse, error) {
	r.put = request
	return new(pb.PutResponse), nil
}

func (r *recorder) DeleteRange(_ context.Context, request *pb.DeleteRangeRequest, _ ...grpc.CallOption) (*pb.DeleteRangeResponse, error) {
	r.deleted = request
	return &pb.DeleteRangeResponse{Deleted: 1}, nil
}

// The key disappears with its lease if the command is killed, and no other key is deleted.
func TestOnlyItsOwnKeyChanges(t *testing.T) {
	kv := new(recorder)
	s := &session{key: "key", lease: 5, client: &clientv3.Client{KV: clientv3.NewKVFromKVClient(kv, nil)}}

	if err := s.write(t.Context()); err != nil || string(kv.put.Key) != s.key || kv.put.Lease != int64(s.lease) {
		t.Errorf("wrote %v: %v", kv.put, err)
	}
	if err := s.delete(t.Context()); err != nil || string(kv.deleted.Key) != s.key || len(kv.deleted.RangeEnd) > 0 {
		t.Errorf("deleted %v: %v", kv.deleted, err)
	}
}

// Nothing is written to another cluster than the proxy's. Each test has its own key.
func TestAnotherClusterEndsTheTest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake.Leader(7).Serve(t, "m1:2379")

		r := Test{Expected: member.Member{ClusterID: 8}}.Run(t.Context(), "http://m1:2379", "http://m1:2379")
		first := r.Endpoints[0]
		if !errors.Is(first.cause, errOtherEtcd) {
			t.Errorf("got %v", first.cause)
		}
		for _, step := range first.Steps[1:] {
			if step.Outcome != Skipped {
				t.Errorf("the step %s was taken", step.Name)
			}
		}

		if first.Key == r.Endpoints[1].Key {
			t.Errorf("both have the key %q", first.Key)
		}
	})
}
