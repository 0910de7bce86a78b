package keys

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"etcdops/commands/console"
	"etcdops/discover/remote"
)

// The size of a transaction is below etcd's default limits, 128 operations and 1.5 MiB. Only one is under way at a time, so
// the members set the pace.
const (
	maxBatchKeys  = 100
	maxBatchBytes = 1 << 20
)

// transactor sends transactions to the cluster.
type transactor interface {
	Txn(ctx context.Context, txn *pb.TxnRequest) (*pb.TxnResponse, error)
	Close()
}

// markExisting gives an outcome to the keys that the cluster has.
func markExisting(ctx context.Context, kv transactor, keys []*Key, outcome Outcome) error {
	return inBatches(ctx, keys, math.MaxInt64, func(batch []*Key) error {
		txn := new(pb.TxnRequest)
		for _, k := range batch {
			read := &pb.RangeRequest{Key: []byte(k.Key), KeysOnly: true}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: read}})
		}
		response, err := kv.Txn(ctx, txn)
		for i, answer := range response.GetResponses() {
			if found := answer.GetResponseRange().GetKvs(); len(found) > 0 {
				batch[i].Outcome = outcome
				batch[i].createdIn = found[0].GetCreateRevision()
			}
		}
		return err
	})
}

// create connects again, and creates the keys of the plan.
func (u *undelete) create(ctx context.Context) error {
	missing := with(u.Keys, Missing)
	if len(missing) == 0 {
		return nil
	}
	kv, err := u.connect(ctx)
	if err != nil {
		return err
	}
	defer kv.Close()

	progress := console.Progress{Console: u.Console}
	defer progress.End()
	err = u.createMissing(ctx, kv, progress.ShowBar("creating the keys", sizeOf(missing)))
	u.Created = len(with(u.Keys, Created))
	return err
}

// createMissing creates the keys that are still missing, and never changes any other. It writes their names and values to progress.
func (u *undelete) createMissing(ctx context.Context, kv transactor, progress io.Writer) error {
	return inBatches(ctx, with(u.Keys, Missing), maxBatchBytes, func(batch []*Key) error {
		if u.isOverwritten() {
			return errors.New("the file has been overwritten since it was verified")
		}
		// A signal lets the transaction end, so that its outcome is known.
		err := u.createBatch(context.WithoutCancel(ctx), kv, batch)
		for _, k := range with(batch, Created) {
			_, _ = progress.Write([]byte(k.Key)) // it only counts
			_, _ = progress.Write(k.value)
		}
		return err
	})
}

// createBatch doesn't give each key a nested transaction of its own, because most releases of etcd check neither the
// permissions nor the quota for those.
func (u *undelete) createBatch(ctx context.Context, kv transactor, batch []*Key) error {
	for batch = with(batch, Missing); len(batch) > 0; batch = with(batch, Missing) {
		response, err := kv.Txn(ctx, createIfMissing(batch))
		switch {
		case isTooLarge(err), remote.IsDenied(err):
			return err
		case err != nil: // even for NOSPACE, the member may have applied the transaction
			mark(batch, Unknown)
			return err
		case response.GetSucceeded():
			mark(batch, Created)
			revision := response.GetHeader().GetRevision()
			u.written = Revisions{cmp.Or(u.written.First, revision), revision}
			return nil
		}

		// At least one key is back, and must not keep the others out.
		if err := markExisting(ctx, kv, batch, Returned); err != nil {
			return err
		}
	}
	return nil
}

func mark(keys []*Key, outcome Outcome) {
	for _, k := range keys {
		k.Outcome = outcome
	}
}

// createIfMissing returns a transaction that creates all keys, or changes nothing if one of them exists.
func createIfMissing(keys []*Key) *pb.TxnRequest {
	txn := new(pb.TxnRequest)
	for _, k := range keys {
		put := &pb.PutRequest{Key: []byte(k.Key), Value: k.value}
		txn.Compare = append(txn.Compare, &pb.Compare{Key: []byte(k.Key), Result: pb.Compare_EQUAL, Target: pb.Compare_VERSION, TargetUnion: &pb.Compare_Version{}})
		txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
	}
	return txn
}

// inBatches calls send for one part of the keys after another. It halves a part that is too large for us, or for the member.
func inBatches(ctx context.Context, keys []*Key, maxBytes int64, send func(batch []*Key) error) error {
	if len(keys) == 0 || ctx.Err() != nil {
		return ctx.Err()
	}
	if len(keys) == 1 || (len(keys) <= maxBatchKeys && sizeOf(keys) <= maxBytes) {
		switch err := send(keys); {
		case !isTooLarge(err):
			return err
		case len(keys) == 1:
			keys[0].Outcome = TooLarge
			return nil
		}
	}

	if err := inBatches(ctx, keys[:len(keys)/2], maxBytes, send); err != nil {
		return err
	}
	return inBatches(ctx, keys[len(keys)/2:], maxBytes, send)
}

// isTooLarge reports whether a member has refused a request because of --max-txn-ops or --max-request-bytes. Far above the
// latter, gRPC refuses it first.
func isTooLarge(err error) bool {
	isFromGRPC := status.Code(err) == codes.ResourceExhausted && !errors.As(err, new(rpctypes.EtcdError))
	return isFromGRPC || errors.Is(err, rpctypes.ErrTooManyOps) || errors.Is(err, rpctypes.ErrRequestTooLarge)
}
