package promote

import (
	"context"
	"slices"
	"time"

	"etcdops/discover/member"
	"etcdops/promote/cluster"
)

// prepareTimeout is how long the stop of a member may be delayed to find the next leader.
const prepareTimeout = 2 * time.Second

// stopMember stops etcd because the process ends. A leader would hand over when its last client has left, which other
// machines' proxies can't foresee. So it is made to hand over just after it has begun to stop, while they hold their
// writes. With auth, that needs a password, and etcd is simply stopped.
func (p *Promoter) stopMember(ctx context.Context) error {
	drain, next := p.prepareChange(ctx)
	if drain == nil {
		return p.etcd.Stop(ctx, stopGrace)
	}
	stopped := make(chan error, 1)
	go func() { stopped <- p.etcd.Stop(ctx, stopGrace) }()
	if err := p.changeLeader(ctx, drain, next); err != nil {
		p.Logger.Warn("etcd chooses the next leader itself", "error", err)
	} else {
		p.Logger.Info("another member is the leader", "member_id", next)
	}
	drain.End()
	return <-stopped
}

// prepareChange returns nil unless this machine's member leads, and another one can.
func (p *Promoter) prepareChange(ctx context.Context) (drain *cluster.Drain, next member.MemberID) {
	if p.Phase() != PhaseMember || !p.etcd.IsRunning() {
		return nil, 0
	}
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	id := p.journal.MemberID
	own := slices.DeleteFunc(slices.Clone(p.Follower.Last().Members), func(m member.Member) bool { return m.ID != id })
	if len(own) == 0 { // etcd is still starting
		return nil, 0
	}
	p.cluster = p.connect(ctx, User{})
	defer p.cluster.Close()
	if row := p.judge(ctx, own).Members.ByID(id); row == nil || !row.Leader {
		return nil, 0
	}
	next, err := p.successor(ctx, id)
	if err == nil && next != 0 {
		drain, err = p.cluster.OpenDrain(ctx, p.etcdURLs())
	}
	if err != nil {
		p.Logger.Debug("no next leader chosen", "error", err)
	}
	return drain, next
}

func (p *Promoter) changeLeader(ctx context.Context, drain *cluster.Drain, next member.MemberID) error {
	ctx, cancel := p.whileEtcdRuns(ctx)
	defer cancel(nil)
	if err := drain.Wait(ctx, p.etcd); err != nil {
		return err
	}
	if err := sleep(ctx, moveGrace); err != nil {
		return err
	}
	ctx, stop := context.WithTimeout(ctx, moveTimeout)
	defer stop()
	return drain.MoveLeader(ctx, next)
}
