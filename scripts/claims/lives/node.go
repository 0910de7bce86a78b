//go:build linux

package lives

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"etcdops/discover/member"
	"etcdops/scripts/claims/lab"
)

// node is a machine for members.
type node struct {
	host
	id      member.MemberID // of the member whose data it has
	initial []string        // that member's --initial-cluster flags
}

// start starts etcd unless it runs, and doesn't wait for it.
func (n *node) start(ctx context.Context, flags ...string) (err error) {
	if n.process.Running() {
		return nil
	}
	line := slices.Concat(n.etcd.Command, n.identity(), flags, []string{
		"--data-dir=" + n.dataDir(), "--logger=zap", "--listen-peer-urls=" + n.url(peerPort),
		"--listen-client-urls=" + n.url(clientPort), "--advertise-client-urls=" + n.url(clientPort),
		// These only save time.
		"--heartbeat-interval=50", "--election-timeout=500", "--pre-vote", "--bcrypt-cost=4", "--strict-reconfig-check=false",
	})
	n.process, err = lab.Start(ctx, n.Machine, n.dir, n.name, line)
	return err
}

// identity returns the flags that etcd and a restore have in common.
func (n *node) identity() []string {
	return append([]string{"--name=" + n.name, "--initial-advertise-peer-urls=" + n.url(peerPort)}, n.initial...)
}

// waitForPeerPort blocks until etcd answers, which it does without a quorum, or has exited.
func (n *node) waitForPeerPort(ctx context.Context) error {
	return until(ctx, waitTimeout, func() error {
		if !n.process.Running() {
			return nil
		}
		_, err := n.get(ctx, peerPort, "/members")
		return err
	})
}

// wipe kills etcd, and deletes its data.
func (n *node) wipe() error {
	n.stop(syscall.SIGKILL)
	n.id = 0
	return os.RemoveAll(n.dataDir())
}

// list returns the member list that a voter has.
func (n *node) list(ctx context.Context) (list member.List, err error) {
	err = n.insist(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		response, err := pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{})
		list.ClusterID = member.ClusterID(response.GetHeader().GetClusterId())
		for _, m := range response.GetMembers() {
			list.Members = append(list.Members, member.Member{
				ID: member.MemberID(m.ID), Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs, IsLearner: m.IsLearner,
			})
		}
		return err
	})
	return list, err
}

func (n *node) isLeader(ctx context.Context) bool {
	var s *pb.StatusResponse
	err := n.call(ctx, requestTimeout, asRoot(func(ctx context.Context, conn *grpc.ClientConn) (err error) {
		s, err = pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
		return err
	}))
	return err == nil && s.Leader == uint64(n.id)
}

// hidesList reports whether a voter gives its list only to users.
func (n *node) hidesList(ctx context.Context) bool {
	err := n.call(ctx, requestTimeout, send(pb.Cluster_MemberList_FullMethodName, &pb.MemberListRequest{}))
	return errors.Is(err, rpctypes.ErrGRPCUserEmpty)
}

// has reports whether a voter's cluster has a key.
func (n *node) has(ctx context.Context, key string) (exists bool, err error) {
	err = n.insist(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		response, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte(key)})
		exists = response.GetCount() > 0
		return err
	})
	return exists, err
}

// compareMembers fails if two lists differ in more than their order.
func compareMembers(got, want []member.Member) error {
	if describe(got) != describe(want) {
		return fmt.Errorf("lists %s\nbut the members are %s", describe(got), describe(want))
	}
	return nil
}

func describe(members []member.Member) string {
	var entries []string
	for _, m := range members {
		entry := fmt.Sprint(m.Name, " ", m.ID, slices.Concat(m.PeerURLs, m.ClientURLs))
		if m.IsLearner {
			entry += " (learner)"
		}
		entries = append(entries, entry)
	}
	slices.Sort(entries)
	return "{" + strings.Join(entries, ", ") + "}"
}
