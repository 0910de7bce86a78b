//go:build linux

package lives

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/scripts/testkit/life"
)

// act takes a step. The cluster may need some more time to reach the planned state: see settle.
func (p *player) act(ctx context.Context, before life.Cluster, step life.Step) error {
	switch step.Action {
	case life.Found:
		return p.found(ctx, step)
	case life.Join:
		return p.join(ctx, step)
	case life.Promote:
		return promote(ctx, p.nodes[step.On[0]], p.nodesAt(before.Serving()))
	case life.Remove:
		n := p.nodes[step.On[0]]
		defer n.stop(syscall.SIGKILL)
		remove := &pb.MemberRemoveRequest{ID: uint64(n.id)}
		return p.voterOf(step.Cluster).insist(ctx, send(pb.Cluster_MemberRemove_FullMethodName, remove), rpctypes.ErrMemberNotFound)
	case life.Kill:
		for _, n := range p.nodesAt(step.On) {
			n.stop(syscall.SIGKILL)
		}
		return nil
	case life.Start, life.Boot, life.Return:
		return startAll(ctx, p.nodesAt(step.On))
	case life.Recover:
		return p.recover(ctx, p.nodes[step.On[0]])
	case life.SetAuth:
		if step.HasAuth {
			return p.voterOf(before).insist(ctx, send(pb.Auth_AuthEnable_FullMethodName, &pb.AuthEnableRequest{}))
		}
		return p.voterOf(before).insist(ctx, send(pb.Auth_AuthDisable_FullMethodName, &pb.AuthDisableRequest{}))
	case life.Restore:
		return p.restore(ctx, before, step)
	case life.Work:
		return p.voterOf(step.Cluster).insist(ctx, fill)
	case life.StartWiped:
		return p.startWiped(ctx, p.nodes[step.On[0]])
	case life.UseWiped:
		return p.nodes[step.On[0]].restartAndWrite(ctx, put("wiped"))
	case life.FillWiped: // that is enough to pass the revision of a young cluster
		return p.nodes[step.On[0]].restartAndWrite(ctx, fill, fill, fill, fill)
	case life.AuthWiped:
		return p.nodes[step.On[0]].addRootAndEnableAuth(ctx)
	case life.Remount:
		return p.nodes[step.On[0]].remount()
	case life.ProxyOn:
		return p.proxies[step.On[0]].start(ctx)
	case life.ProxyOff:
		p.proxies[step.On[0]].stop(syscall.SIGTERM)
		return nil
	}
	return errors.New("unknown action")
}

// found starts the first cluster, and creates the user that auth requires. It saves the snapshots for restores with
// the first token.
func (p *player) found(ctx context.Context, step life.Step) error {
	if err := startAll(ctx, p.configureFounders(step)); err != nil {
		return err
	}
	voter := p.voterOf(step.Cluster)
	if err := voter.addRootAndEnableAuth(ctx); err != nil {
		return err
	}
	return voter.insistOnEach(ctx,
		saveSnapshot(p.firstSnapshot(true)),
		send(pb.Auth_AuthDisable_FullMethodName, &pb.AuthDisableRequest{}),
		saveSnapshot(p.firstSnapshot(false)),
	)
}

// firstSnapshot returns the path of a snapshot from before the first write.
func (p *player) firstSnapshot(hasAuth bool) string {
	return filepath.Join(p.dir, fmt.Sprintf("first-auth-%t.db", hasAuth))
}

func (n *node) addRootAndEnableAuth(ctx context.Context) error {
	for _, r := range []request{
		send(pb.Auth_RoleAdd_FullMethodName, &pb.AuthRoleAddRequest{Name: root}),
		send(pb.Auth_UserAdd_FullMethodName, &pb.AuthUserAddRequest{Name: root, Password: password}),
		send(pb.Auth_UserGrantRole_FullMethodName, &pb.AuthUserGrantRoleRequest{User: root, Role: root}),
		send(pb.Auth_AuthEnable_FullMethodName, &pb.AuthEnableRequest{}),
	} {
		if err := n.insist(ctx, r, rpctypes.ErrRoleAlreadyExist, rpctypes.ErrUserAlreadyExist); err != nil {
			return err
		}
	}
	return nil
}

func (p *player) join(ctx context.Context, step life.Step) error {
	n, voter := p.nodes[step.On[0]], p.voterOf(step.Cluster)
	if err := errors.Join(n.wipe(), voter.insist(ctx, fill)); err != nil {
		return err
	}
	add := &pb.MemberAddRequest{PeerURLs: []string{n.url(peerPort)}, IsLearner: true}
	err := voter.insist(ctx, send(pb.Cluster_MemberAdd_FullMethodName, add), rpctypes.ErrMemberExist, rpctypes.ErrPeerURLExist)
	if err != nil {
		return err
	}
	// A learner exits if it asks a voter that hasn't applied the new list yet.
	if err := writeAtEach(ctx, p.nodesAt(step.Serving())); err != nil {
		return err
	}
	n.initial = []string{initialCluster(p.nodesAt(life.MachinesOf(step.Members))), "--initial-cluster-state=existing"}
	return n.start(ctx)
}

// promote asks the leader, because a follower of etcd 3.4 forwards the request without the login.
func promote(ctx context.Context, learner *node, voters []*node) error {
	r := asRoot(send(pb.Cluster_MemberPromote_FullMethodName, &pb.MemberPromoteRequest{ID: uint64(learner.id)}))
	return until(ctx, waitTimeout, func() error {
		leader := slices.IndexFunc(voters, func(n *node) bool { return n.isLeader(ctx) })
		if leader < 0 {
			return errors.New("there is no leader")
		}
		err := voters[leader].call(ctx, requestTimeout, r)
		if errors.Is(err, rpctypes.ErrGRPCMemberNotLearner) { // an attempt that timed out has succeeded
			return nil
		}
		return err
	})
}

// recover uses etcd's way at even steps, and ours at odd ones.
func (p *player) recover(ctx context.Context, n *node) error {
	if len(p.result.steps)%2 == 0 {
		p.log.Printf("%s: etcd --force-new-cluster", n.name)
		return n.start(ctx, "--force-new-cluster")
	}
	etcd := p.etcd.Command[0]
	if etcd == p.etcdops {
		etcd = "embedded"
	}
	if _, err := n.run(ctx, "member", "recover", "--yes", "--etcd="+etcd); err != nil {
		return err
	}
	return n.start(ctx)
}

// restore follows docs/restore.md. With the first token, it takes an old snapshot instead, and doesn't raise its revision.
func (p *player) restore(ctx context.Context, before life.Cluster, step life.Step) error {
	restore := []string{"etcdutl", "snapshot", "restore", p.firstSnapshot(step.HasAuth)}
	if step.Token != 0 {
		snapshot := filepath.Join(p.dir, "backup.db")
		if err := p.voterOf(before).insist(ctx, saveSnapshot(snapshot)); err != nil {
			return err
		}
		restore = []string{"etcdutl", "snapshot", "restore", snapshot, "--bump-revision=10000000000000", "--mark-compacted"}
	}
	for _, x := range p.proxies {
		x.hasAccepted = false
	}

	for _, n := range p.nodes {
		if err := n.wipe(); err != nil {
			return err
		}
	}
	founders := p.configureFounders(step)
	for _, n := range founders {
		if _, err := n.run(ctx, slices.Concat(restore, n.identity())...); err != nil {
			return err
		}
	}
	return startAll(ctx, founders)
}

// configureFounders gives the nodes of a new cluster their flags, and returns these nodes.
func (p *player) configureFounders(step life.Step) []*node {
	founders := p.nodesAt(step.On)
	for _, n := range founders {
		n.initial = []string{initialCluster(founders), fmt.Sprint("--initial-cluster-token=token-", step.Token)}
	}
	return founders
}

// voterOf returns a running voter of a cluster that has a quorum.
func (p *player) voterOf(c life.Cluster) *node { return p.nodes[c.Serving()[0]] }

func startAll(ctx context.Context, nodes []*node) error {
	for _, n := range nodes {
		if err := n.start(ctx); err != nil {
			return err
		}
	}
	for _, n := range nodes {
		if err := n.waitForPeerPort(ctx); err != nil {
			return err
		}
	}
	return nil
}

// writeAtEach blocks until each voter has taken a write. It has then applied all earlier changes, and its log says that
// they are committed, so it still knows them after a power cut.
func writeAtEach(ctx context.Context, voters []*node) error {
	for _, n := range voters {
		if err := n.insist(ctx, put("direct")); err != nil {
			return err
		}
	}
	return nil
}
