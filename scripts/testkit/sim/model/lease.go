package model

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/discover/clock"
)

// LeaseKeepAlive handles one renewal at a time, so one that is stuck blocks its stream.
func (s *services) LeaseKeepAlive(stream pb.Lease_LeaseKeepAliveServer) error {
	for isFirst := true; ; isFirst = false {
		request, err := stream.Recv()
		if err == nil && !isFirst {
			err = s.p.runInterceptor(stream.Context(), Call{Method: "Lease.LeaseKeepAlive"})
		}
		if err == nil {
			err = s.p.checkToken(stream.Context())
		}
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		response := &pb.LeaseKeepAliveResponse{ID: request.ID}
		s.p.update(func() { response.Header = s.p.header() })
		if response.TTL, err = s.p.renew(stream.Context(), request.ID); err != nil {
			return err
		}
		if err := stream.Send(response); err != nil {
			return err
		}
	}
}

// renew returns the lease's TTL, or 0 if it is gone. A follower asks the leader's peer URL, and keeps waiting for that
// answer after an election (server/etcdserver/v3_server.go, LeaseRenew).
func (p *process) renew(ctx context.Context, id int64) (ttl int64, err error) {
	ctx, cancel := p.limit(ctx)
	defer cancel()
	for {
		switch leader := p.leader.Load(); leader {
		case p.ID:
			return p.renewHere(id), nil
		case 0:
			if clock.Sleep(ctx, p.cluster.ElectionTimeout) != nil {
				return 0, rpctypes.ErrGRPCNoLeader
			}
		default:
			if ttl, err = p.forwardRenewal(ctx, p.cluster.Members[leader-1], id); err == nil || clock.Sleep(ctx, 50*time.Millisecond) != nil {
				return ttl, context.Cause(ctx)
			}
		}
	}
}

func (p *process) forwardRenewal(ctx context.Context, leader *Member, id int64) (ttl int64, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprint(leader.PeerURL(), "/leases/", id), nil)
	check(err)
	response, err := p.peerClient.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	_, err = fmt.Fscan(response.Body, &ttl)
	return ttl, err
}

func (p *process) serveRenewal(w http.ResponseWriter, r *http.Request) {
	if id, err := strconv.ParseInt(r.PathValue("id"), 10, 64); err == nil && p.leads() {
		fmt.Fprint(w, p.renewHere(id))
	}
}

// renewHere first waits for the grant, whose index is the lease's ID. A lease that has expired can't be renewed, so it
// then waits for the revocation, or for the end of its leadership (server/lease/lessor.go, Renew).
func (p *process) renewHere(id int64) (ttl int64) {
	_ = p.await(p.ctx, func() bool {
		isExpiring := p.leads() && p.store.leases[id] > 0 && time.Now().After(p.leaseEnds[id])
		return p.store.applied >= uint64(id) && !isExpiring
	})
	p.update(func() { ttl = p.extendLease(id, 0) })
	return ttl
}

// extendLease returns the lease's TTL, or 0 if it is gone. The caller must hold mu.
func (p *process) extendLease(id int64, extra time.Duration) (ttl int64) {
	if ttl = p.store.leases[id]; ttl > 0 {
		p.leaseEnds[id] = time.Now().Add(time.Duration(ttl)*time.Second + extra)
	}
	return ttl
}

// expireLeases revokes the leases that have ended, unless a read shows that the member no longer leads.
func (p *process) expireLeases() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, end := range p.leaseEnds {
		if p.leads() && time.Now().After(end) {
			delete(p.leaseEnds, id)
			go func() {
				if p.catchUp(p.ctx) == nil && p.leads() {
					_, _ = propose[pb.EmptyResponse](p.ctx, p, &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: id}})
				}
			}()
		}
	}
}
