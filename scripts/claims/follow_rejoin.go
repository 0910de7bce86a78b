//go:build linux

package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"etcdops/discover/health"
)

// mayRejoin reports whether the member's own service could join with its present settings.
func (m *member) mayRejoin() bool {
	isOtherVersion := func(other *member) bool { return other.etcd.Minor != m.etcd.Minor }
	return m.proxy == nil && !m.alone && !m.expired && !m.learner && !slices.ContainsFunc(m.cluster.members, isOtherVersion)
}

// rejoin does what "etcdops help lost-data" says.
func (f *follower) rejoin(ctx context.Context, p *page, m *member) error {
	f.note(string(health.Rejoin), []*member{m})
	listed := f.cluster.listed(p.Members)
	own := p.Members[slices.IndexFunc(p.Members, func(r row) bool { return f.cluster.find(r) == m })]
	asked := listed[slices.IndexFunc(listed, func(other *member) bool { return other.up() && !other.learner })]
	id, _ := strconv.ParseUint(own.ID, 16, 64)
	removeErr := asked.insist(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := pb.NewClusterClient(conn).MemberRemove(ctx, &pb.MemberRemoveRequest{ID: id})
		return unlessDone(err, rpctypes.ErrMemberNotFound)
	})
	addErr := asked.insist(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := pb.NewClusterClient(conn).MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: own.PeerURLs})
		return unlessDone(err, rpctypes.ErrPeerURLExist)
	})
	m.lost, m.unstarted = false, true // the next plan says to start it
	return errors.Join(removeErr, addErr, os.RemoveAll(m.dataDir()))
}

// unlessDone drops the error which shows that an earlier attempt has worked.
func unlessDone(err, done error) error {
	if errors.Is(rpctypes.Error(err), done) {
		return nil
	}
	return err
}
