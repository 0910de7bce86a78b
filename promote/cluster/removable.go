package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// healthInterval is how long etcd wants members to have been connected (server/etcdserver/server.go).
const healthInterval = 5 * time.Second

// AwaitRemovable waits until the cluster would accept the removal of a voter. etcd refuses changes while a member
// is down, and until all have been connected for healthInterval. To find out, AwaitRemovable tries to add a member
// with the peer URLs of all existing ones, which never succeeds.
//
// That is stricter than a removal, which etcd accepts for a member that it counts as disconnected (mayRemoveMember,
// server/etcdserver/server.go). It may count a working member like that until its next restart (etcd#14523).
func (c *Cluster) AwaitRemovable(ctx context.Context, id member.MemberID) error {
	began, isRemovable := time.Now(), false
	var members []member.Member
	isDone := func(now []member.Member) (bool, error) {
		members = now
		return isRemovable, nil
	}
	return c.change(ctx, isDone, func(ctx context.Context, client *clientv3.Client) error {
		var peerURLs []string
		for _, m := range members {
			peerURLs = append(peerURLs, m.PeerURLs...)
		}
		_, err := client.MemberAddAsLearner(ctx, peerURLs)
		isRemovable = errors.Is(err, rpctypes.ErrPeerURLExist)
		if errors.Is(err, rpctypes.ErrUnhealthy) && time.Since(began) > healthInterval {
			metrics, _ := c.dialer().Metrics(ctx, 0, c.voter()) // without them, the refusal stands
			isRemovable = missesOnly(metrics, members, id)
		}
		if isRemovable {
			return nil
		}
		return err
	})
}

// missesOnly reports whether the voter with these metrics is connected to all other voters, except for this one.
func missesOnly(metrics remote.Metrics, members []member.Member, id member.MemberID) bool {
	from := metrics.Member()
	return from != 0 && from != id && !slices.ContainsFunc(members, func(m member.Member) bool {
		isUp, _ := metrics.Link(from, m.ID)
		return m.ID != from && !m.IsLearner && isUp == (m.ID == id)
	})
}
