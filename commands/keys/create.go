package keys

import (
	"context"
	"errors"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"etcdops/discover/remote"
)

// The size of a transaction is below etcd's default limits, 128 operations and 1.5 MiB. Only one is under way at a time, so
// the members set the pace.
const (
	maxBatchKeys  = 100
	maxBatchBytes = 512 << 10
)

// transactor sends transactions to the cluster.
type transactor interface {
	Txn(ctx context.Context, txn *pb.TxnRequest) (*pb.TxnResponse, error)
}

// markExisting gives an outcome to the keys that the cluster has.
func markExisting(ctx context.Context, kv transactor, keys []*Key, outcome Outcome) error {
	return inBatches(ctx, keys, func(batch []*Key) error {
		txn := new(pb.TxnRequest)
		for _, k := range batch {
			count := &pb.RangeRequest{Key: k.Key, CountOnly: true}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: count}})
		}
		response, err := kv.Txn(ctx, txn)
		for i, answer := range response.GetResponses() {
			if answer.GetResponseRange().GetCount() > 0 {
				batch[i].Outcome = outcome
			}
		}
		return err
	})
}

// creator creates keys that are missing, and never changes any other.
type creator struct {
	kv        transactor
	progress  io.Writer // gets the names and values
	revisions Revisions // from the first to the last transaction that has created keys
}

func (c *creator) create(ctx context.Context, keys []*Key) error {
	// A signal lets the transaction end, so that its outcome is known.
	return inBatches(ctx, keys, func(batch []*Key) error { return c.createBatch(context.WithoutCancel(ctx), batch) })
}

// createBatch doesn't give each key a nested transaction of its own, because most releases of etcd check neither the
// permissions nor the quota for those.
func (c *creator) createBatch(ctx context.Context, batch []*Key) error {
	for batch = with(batch, Missing); len(batch) > 0; batch = with(batch, Missing) {
		response, err := c.kv.Txn(ctx, createIfMissing(batch))
		switch {
		case isTooLarge(err), remote.IsDenied(err):
			return err
		case err != nil: // even for NOSPACE, the member may have applied the transaction
			c.record(batch, Unknown)
			return err
		case response.GetSucceeded():
			c.record(batch, Created)
			c.revisions.Last = response.GetHeader().GetRevision()
			if !c.revisions.isSet() {
				c.revisions.First = c.revisions.Last
			}
			return nil
		}

		// At least one key is back, and must not keep the others out.
		if err := markExisting(ctx, c.kv, batch, Returned); err != nil {
			return err
		}
	}
	return nil
}

func (c *creator) record(batch []*Key, outcome Outcome) {
	for _, k := range batch {
		k.Outcome = outcome
		_, _ = c.progress.Write(k.value) // it only counts
	}
}

// createIfMissing returns a transaction that creates all keys, or changes nothing if one of them exists.
func createIfMissing(keys []*Key) *pb.TxnRequest {
	txn := new(pb.TxnRequest)
	for _, k := range keys {
		put := &pb.PutRequest{Key: k.Key, Value: k.value}
		txn.Compare = append(txn.Compare, &pb.Compare{Key: k.Key, Result: pb.Compare_EQUAL, Target: pb.Compare_VERSION, TargetUnion: &pb.Compare_Version{}})
		txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
	}
	return txn
}

// inBatches calls send for one part of the keys after another.
func inBatches(ctx context.Context, keys []*Key, send func(batch []*Key) error) error {
	for len(keys) > 0 {
		count := min(len(keys), maxBatchKeys)
		for count > 1 && sizeOf(keys[:count]) > maxBatchBytes {
			count--
		}
		if err := sendOrSplit(ctx, keys[:count], send); err != nil {
			return err
		}
		keys = keys[count:]
	}
	return nil
}

// sendOrSplit calls send, and then for each half if the member's limits are lower than the defaults.
func sendOrSplit(ctx context.Context, batch []*Key, send func(batch []*Key) error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	switch err := send(batch); {
	case !isTooLarge(err):
		return err
	case len(batch) == 1:
		batch[0].Outcome = TooLarge
		return nil
	}
	if err := sendOrSplit(ctx, batch[:len(batch)/2], send); err != nil {
		return err
	}
	return sendOrSplit(ctx, batch[len(batch)/2:], send)
}

// isTooLarge reports whether a member has refused a request because of --max-txn-ops or --max-request-bytes. Far above the
// latter, gRPC refuses it first.
func isTooLarge(err error) bool {
	isFromGRPC := status.Code(err) == codes.ResourceExhausted && !errors.As(err, new(rpctypes.EtcdError))
	return isFromGRPC || errors.Is(err, rpctypes.ErrTooManyOps) || errors.Is(err, rpctypes.ErrRequestTooLarge)
}
