package promote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"etcdops/discover/health"
	"etcdops/discover/member"
)

// moveTimeout is the time limit for a change of the leader. Clients wait in the meantime.
const moveTimeout = 5 * time.Second

// removeOld removes the member that the new one replaces. A lost member is removed first, because etcd adds no
// member while another one is down; if it has recovered, nothing is removed. A healthy one is removed last.
func (p *Promoter) removeOld(ctx context.Context) error {
	old := p.journal.Plan.Old
	if old.IsLost() {
		members, err := p.cluster.Members(ctx)
		if err != nil {
			return err
		}
		if now := p.judge(ctx, members).Members.ByID(old.ID); now != nil && now.Status == member.Healthy {
			return fmt.Errorf("%s is healthy again", old.Name)
		}
	} else if err := p.moveLeader(ctx); err != nil {
		return err
	}
	if err := p.cluster.Remove(ctx, old.ID, false); err != nil {
		return err
	}
	p.Sayf("removed %s (%s)", old.Name, old.ID)
	return nil
}

// moveLeader makes another voter the leader if the leader is the member that the new one replaces.
func (p *Promoter) moveLeader(ctx context.Context) error {
	next, err := p.successor(ctx, p.journal.Plan.Old.ID)
	if err != nil || next == 0 {
		return err
	}
	return p.cluster.MoveLeader(ctx, p.journal.Plan.Old.ID, next)
}

// successor returns a healthy voter that can become the leader when a member leaves the cluster. It returns 0 if
// that member isn't in the cluster.
func (p *Promoter) successor(ctx context.Context, id member.MemberID) (member.MemberID, error) {
	members, err := p.cluster.Members(ctx)
	if err != nil || !slices.ContainsFunc(members, func(m member.Member) bool { return m.ID == id }) {
		return 0, err
	}
	for _, m := range p.judge(ctx, members).Reliable() {
		if m.ID != id {
			return m.ID, nil
		}
	}
	if own := p.journal.MemberID; own != id { // the proxy still has its client URLs
		return own, nil
	}
	return 0, errors.New("no other voter is healthy")
}

// judge returns the verdict from one answer of each member. It is quick, because clients may be waiting.
func (p *Promoter) judge(ctx context.Context, members []member.Member) *health.Verdict {
	rows := p.Follower.Inspector(p.cluster.Login).Inspect(ctx, members)
	return health.Judge(health.Evidence{At: time.Now(), Depth: health.DepthStatus, Members: rows})
}

// pause holds the requests of the proxy's clients while f changes the leader.
func (p *Promoter) pause(ctx context.Context, f func(context.Context) error) error {
	defer p.Agent.Proxy().Pause(ctx)()
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	return f(ctx)
}
