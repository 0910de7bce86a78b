package maintenance

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"etcdops/discover/remote"
)

// KV sends transactions on one connection, as one user.
type KV struct {
	session *session
	token   metadata.MD // of the last login
}

// OpenKV connects and logs in, for a request with the operation Transact. Close the result.
func (d Direct) OpenKV(ctx context.Context, r Request) (*KV, error) {
	s, err := d.open(ctx, r)
	if err != nil {
		return nil, remote.Explain(d.Access.Explain, err)
	}
	kv := &KV{session: s}
	if err := kv.logIn(ctx); err != nil {
		kv.Close()
		return nil, err
	}
	return kv, nil
}

func (kv *KV) logIn(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	asUser, err := kv.session.logIn(ctx)
	if err == nil {
		kv.token, _ = metadata.FromOutgoingContext(asUser)
	}
	return err
}

// Txn sends a transaction. If the member refuses the token, which may expire during a long run, it logs in and sends it once more.
func (kv *KV) Txn(ctx context.Context, txn *pb.TxnRequest) (*pb.TxnResponse, error) {
	response, err := kv.send(ctx, txn)
	if !errors.Is(err, rpctypes.ErrInvalidAuthToken) && !errors.Is(err, rpctypes.ErrAuthOldRevision) {
		return response, err
	}
	if err := kv.logIn(ctx); err != nil {
		return nil, err
	}
	return kv.send(ctx, txn)
}

// send doesn't use clientv3's Txn, which has a size limit of its own.
func (kv *KV) send(ctx context.Context, txn *pb.TxnRequest) (*pb.TxnResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return pb.NewKVClient(kv.session.client.ActiveConnection()).Txn(metadata.NewOutgoingContext(ctx, kv.token), txn)
}

// Close closes the connection.
func (kv *KV) Close() { _ = kv.session.client.Close() }
