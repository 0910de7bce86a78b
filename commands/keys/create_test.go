package keys

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"etcdops/discover/remote"
)

// fakeCluster is a transactor with a member's limits. 0 means none.
type fakeCluster struct {
	keys             map[string]string
	maxOps, maxBytes int

	writes     int
	afterWrite func(writes int) error // the write has been applied, whatever this returns
}

func (f *fakeCluster) Txn(ctx context.Context, txn *pb.TxnRequest) (*pb.TxnResponse, error) {
	switch size := proto.Size(txn); {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case f.maxBytes > 0 && size > 2*f.maxBytes:
		return nil, remote.ExplainCall(ctx, status.Error(codes.ResourceExhausted, "grpc: received message larger than max"))
	case f.maxOps > 0 && len(txn.GetSuccess()) > f.maxOps:
		return nil, remote.ExplainCall(ctx, rpctypes.ErrGRPCTooManyOps)
	case f.maxBytes > 0 && size > f.maxBytes:
		return nil, remote.ExplainCall(ctx, rpctypes.ErrGRPCRequestTooLarge)
	}
	for _, c := range txn.GetCompare() {
		if _, exists := f.keys[string(c.GetKey())]; exists {
			return new(pb.TxnResponse), nil
		}
	}

	response := &pb.TxnResponse{Succeeded: true}
	for _, op := range txn.GetSuccess() {
		found := new(pb.RangeResponse)
		if put := op.GetRequestPut(); put != nil {
			f.keys[string(put.GetKey())] = string(put.GetValue())
		} else if _, exists := f.keys[string(op.GetRequestRange().GetKey())]; exists {
			found.Kvs = []*mvccpb.KeyValue{{CreateRevision: 1}}
		}
		response.Responses = append(response.Responses, &pb.ResponseOp{Response: &pb.ResponseOp_ResponseRange{ResponseRange: found}})
	}
	if len(txn.GetCompare()) == 0 {
		return response, nil
	}

	f.writes++
	response.Header = &pb.ResponseHeader{Revision: int64(f.writes)}
	if f.afterWrite != nil {
		if err := f.afterWrite(f.writes); err != nil {
			return nil, err
		}
	}
	return response, nil
}

func (f *fakeCluster) Close() {}

func (f *fakeCluster) connect(context.Context) (transactor, error) { return f, nil }

func (f *fakeCluster) create(ctx context.Context, keys []*Key) error {
	return (&undelete{Result: Result{Keys: keys}}).createMissing(ctx, f, io.Discard)
}

func missingKeys(count, size int) (keys []*Key) {
	for n := range count {
		keys = append(keys, &Key{Key: Name(fmt.Sprint("/k/", n)), Size: int64(size), value: make([]byte, size), Outcome: Missing})
	}
	return keys
}

func outcomes(keys []*Key) map[Outcome]int {
	counts := map[Outcome]int{}
	for _, k := range keys {
		counts[k.Outcome]++
	}
	return counts
}

func TestCreate(t *testing.T) {
	failAt := func(write int, err error) func(int) error {
		return func(writes int) error { return map[int]error{write: err}[writes] }
	}
	noSpace := remote.ExplainCall(t.Context(), rpctypes.ErrGRPCNoSpace)
	for name, test := range map[string]struct {
		keys    []*Key
		cluster fakeCluster
		want    map[Outcome]int
		writes  int
		err     error
	}{
		"small keys":      {keys: missingKeys(400, 10), want: map[Outcome]int{Created: 400}, writes: 4},
		"large values":    {keys: missingKeys(8, 400_000), want: map[Outcome]int{Created: 8}, writes: 4},
		"few operations":  {keys: missingKeys(100, 10), cluster: fakeCluster{maxOps: 30}, want: map[Outcome]int{Created: 100}, writes: 4},
		"one key is back": {keys: missingKeys(100, 10), cluster: fakeCluster{keys: map[string]string{"/k/7": "new"}}, want: map[Outcome]int{Created: 99, Returned: 1}, writes: 1},
		"one key is too large": {
			keys: slices.Concat(missingKeys(1, 5000), missingKeys(4, 10)[1:]), cluster: fakeCluster{maxBytes: 1000},
			want: map[Outcome]int{Created: 3, TooLarge: 1}, writes: 2,
		},
		"no answer": {
			keys: missingKeys(400, 10), cluster: fakeCluster{afterWrite: failAt(2, remote.ErrNoResponse)},
			want: map[Outcome]int{Created: 100, Unknown: 100, Missing: 200}, writes: 2, err: remote.ErrNoResponse,
		},
		"the database becomes full": {
			keys: missingKeys(400, 10), cluster: fakeCluster{afterWrite: failAt(1, noSpace)},
			want: map[Outcome]int{Unknown: 100, Missing: 300}, writes: 1, err: rpctypes.ErrNoSpace,
		},
	} {
		cluster, before := &test.cluster, maps.Clone(test.cluster.keys)
		if cluster.keys == nil {
			cluster.keys = map[string]string{}
		}
		err := cluster.create(t.Context(), test.keys)
		if got := outcomes(test.keys); !errors.Is(err, test.err) || !maps.Equal(got, test.want) || cluster.writes != test.writes {
			t.Errorf("%s: got %v after %d writes, %v; want %v after %d", name, got, cluster.writes, err, test.want, test.writes)
		}
		for key, value := range before {
			if cluster.keys[key] != value {
				t.Errorf("%s: %s was overwritten", name, key)
			}
		}
	}
}

func TestSignalLeavesNoUnknownOutcome(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cluster := &fakeCluster{keys: map[string]string{}, afterWrite: func(int) error { cancel(); return nil }}
	keys := missingKeys(400, 10)
	err := cluster.create(ctx, keys)
	if got := outcomes(keys); !errors.Is(err, context.Canceled) || !maps.Equal(got, map[Outcome]int{Created: 100, Missing: 300}) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestOverwrittenFileEndsTheWrites(t *testing.T) {
	path := filepath.Join(t.TempDir(), "backup.db")
	check(t, os.WriteFile(path, nil, 0o600))
	verified, err := os.Stat(path)
	check(t, err)

	cluster := &fakeCluster{keys: map[string]string{}, afterWrite: func(int) error { return os.Chtimes(path, time.Time{}, time.Unix(1, 0)) }}
	u := &undelete{Result: Result{Keys: missingKeys(400, 10)}, verified: verified}
	u.Snapshot = path
	if err := u.createMissing(t.Context(), cluster, io.Discard); err == nil || len(cluster.keys) != 100 {
		t.Errorf("got %d keys, %v", len(cluster.keys), err)
	}
}

func TestParseRevisions(t *testing.T) {
	for text, want := range map[string]Revisions{
		"7": {7, 7}, "7-9": {7, 9}, "7-7": {7, 7},
		"": {}, "0": {}, "-7": {}, "7-": {}, "9-7": {}, "7-8-9": {}, "7,8": {}, "7..9": {}, "x": {}, "0x7": {}, "99999999999999999999": {},
	} {
		if got, err := ParseRevisions(text); got != want || (err == nil) != want.isSet() {
			t.Errorf("%q: got %+v, %v", text, got, err)
		}
	}
}
