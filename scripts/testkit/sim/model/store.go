package model

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// This file is the state machine. The caller must hold Member.mu.

// store is a member's database.
type store struct {
	applied  uint64 // the last entry's index
	keys     map[string]*mvccpb.KeyValue
	events   []*mvccpb.Event // the first one has revision 2, and each has the next
	leases   map[int64]int64 // the TTL in seconds, by ID
	watchers map[*watcher]bool
}

func newStore() *store {
	return &store{keys: map[string]*mvccpb.KeyValue{}, leases: map[int64]int64{}, watchers: map[*watcher]bool{}}
}

func (p *process) header() *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: ClusterID, MemberId: p.ID, Revision: int64(len(p.store.events)) + 1, RaftTerm: p.term.Load()}
}

// execute applies a committed request, and returns its response.
func (p *process) execute(r *pb.InternalRaftRequest) any {
	switch {
	case r.Put != nil:
		return p.put(r.Put)
	case r.Txn != nil:
		return p.txn(r.Txn)
	case r.LeaseGrant != nil:
		id := int64(p.store.applied)
		p.store.leases[id] = r.LeaseGrant.TTL
		return &pb.LeaseGrantResponse{Header: p.header(), ID: id, TTL: p.extendLease(id, 0)}
	case r.LeaseRevoke != nil:
		delete(p.store.leases, r.LeaseRevoke.ID)
		delete(p.leaseEnds, r.LeaseRevoke.ID)
	case r.Authenticate != nil:
		token := fmt.Sprintf(tokenFormat, p.store.applied)
		p.tokenUses[token] = time.Now()
		return &pb.AuthenticateResponse{Header: p.header(), Token: token}
	}
	return &pb.EmptyResponse{}
}

func (p *process) put(r *pb.PutRequest) *pb.PutResponse {
	s, kv := p.store, &mvccpb.KeyValue{Key: r.Key, Value: r.Value, ModRevision: p.header().Revision + 1}
	s.events = append(s.events, &mvccpb.Event{Kv: kv, PrevKv: s.keys[string(r.Key)]})
	s.keys[string(r.Key)] = kv
	for w := range s.watchers {
		w.notify(r.Key)
	}
	return &pb.PutResponse{Header: p.header()}
}

func (p *process) get(r *pb.RangeRequest) *pb.RangeResponse {
	response := &pb.RangeResponse{Header: p.header()}
	if kv := p.store.keys[string(r.Key)]; kv != nil {
		response.Kvs, response.Count = []*mvccpb.KeyValue{kv}, 1
	}
	return response
}

// txn takes each comparison for "the value equals", which never holds for a missing key.
func (p *process) txn(r *pb.TxnRequest) *pb.TxnResponse {
	response, ops := &pb.TxnResponse{Succeeded: true}, r.Success
	for _, c := range r.Compare {
		if kv := p.store.keys[string(c.Key)]; kv == nil || !bytes.Equal(kv.Value, c.GetValue()) {
			response.Succeeded, ops = false, r.Failure
		}
	}
	for _, op := range ops {
		result := &pb.ResponseOp{}
		if put := op.GetRequestPut(); put != nil {
			result.Response = &pb.ResponseOp_ResponsePut{ResponsePut: p.put(put)}
		} else {
			result.Response = &pb.ResponseOp_ResponseRange{ResponseRange: p.get(op.GetRequestRange())}
		}
		response.Responses = append(response.Responses, result)
	}
	response.Header = p.header()
	return response
}

// classify reports whether all operations of a transaction are ranges, and whether all are serializable ones.
func classify(r *pb.TxnRequest) (onlyReads, isSerializable bool) {
	onlyReads, isSerializable = true, true
	for _, op := range slices.Concat(r.Success, r.Failure) {
		onlyReads = onlyReads && op.GetRequestRange() != nil
		isSerializable = isSerializable && op.GetRequestRange().GetSerializable()
	}
	return onlyReads, isSerializable
}
