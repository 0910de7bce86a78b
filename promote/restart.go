package promote

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/discover/clock"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/promote/cluster"
	"etcdops/promote/etcd"
)

const (
	// prepareTimeout is how long each step that prepares the change of the leader may delay the stop.
	prepareTimeout = 2 * time.Second
	// requestGrace is how long open requests may take after a stopping etcd has closed their URL. etcd looks for ended
	// requests after about 0.13, 0.26, 0.51 and 1 s (Shutdown in net/http), so a grace ends shortly before such a time.
	requestGrace = 400 * time.Millisecond
	// leaderGrace replaces requestGrace at a leader. Other machines' proxies hold their writes for only half a second,
	// and would lose them in a later transfer of the leadership.
	leaderGrace = 200 * time.Millisecond
)

// stopMember stops etcd because the process ends. On its own, a leader transfers its leadership when its last client
// has left, a moment that other machines' proxies can't foresee. So stopMember requests the transfer just after etcd has
// begun to stop, while those proxies hold their writes. With auth, the request needs a password, so etcd is simply stopped.
func (p *Promoter) stopMember(ctx context.Context) error {
	transfer := new(sync.Mutex)
	if !p.leadsOthers(ctx) {
		p.disconnectClients(p.etcd, requestGrace, transfer)
		return p.etcd.Stop(ctx, stopGrace)
	}

	drain, next := p.prepareLeaderTransfer(ctx)
	p.disconnectClients(p.etcd, leaderGrace, transfer)
	if drain == nil {
		return p.etcd.Stop(ctx, stopGrace)
	}

	stopped := make(chan error, 1)
	go func() { stopped <- p.etcd.Stop(ctx, stopGrace) }()
	if err := p.changeLeader(ctx, drain, next, transfer); err != nil {
		p.Logger.Warn("etcd chooses the next leader itself", "error", err)
	} else {
		p.Logger.Info("another member is the leader", "member_id", next)
	}
	drain.End()
	return <-stopped
}

// disconnectClients keeps the coming stop from waiting for watches: see etcd.Process.DisconnectClients.
func (p *Promoter) disconnectClients(process *etcd.Process, grace time.Duration, delay *sync.Mutex) {
	if err := process.DisconnectClients(grace, delay); err != nil && process.IsRunning() {
		p.Logger.Warn("etcd may wait for watches, which can't be ended", "error", err)
	}
}

// leadsOthers reports whether this machine's member is the leader of other members. It asks for etcd's metrics, because
// those need no login.
func (p *Promoter) leadsOthers(ctx context.Context) bool {
	others := cluster.ClientURLs(p.Follower.Last().Members, p.journal.MemberID)
	if p.Phase() != PhaseMember || len(others) == 0 { // etcd is still starting, or is the only member
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	page, _ := p.AskMetrics(ctx)
	return bytes.Contains(page, []byte("\netcd_server_is_leader 1\n"))
}

// prepareLeaderTransfer chooses the next leader, and opens the drain that keeps etcd running during the transfer.
// It returns nil if no other member can take over.
func (p *Promoter) prepareLeaderTransfer(ctx context.Context) (*cluster.Drain, member.MemberID) {
	p.cluster = p.connect(ctx, remote.Credentials{})
	defer p.cluster.Close()
	asking, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()

	for _, next := range p.judge(asking, p.Follower.Last().Members).Reliable() {
		if next.ID != p.journal.MemberID {
			opening, cancel := context.WithTimeout(ctx, prepareTimeout)
			drain, err := p.cluster.OpenDrain(opening, p.watchedURLs())
			cancel()
			if err != nil {
				p.Logger.Warn("etcd chooses the next leader itself", "error", err)
			}
			return drain, next.ID
		}
	}
	return nil, 0
}

// watchedURLs returns the private socket, and the URLs at which other machines' proxies see etcd stop. If these URLs
// can't be identified, it returns all of etcd's URLs.
func (p *Promoter) watchedURLs() []string {
	all := p.etcdURLs()
	advertised := slices.DeleteFunc(slices.Clone(all[1:]), func(url string) bool { return !slices.Contains(p.journal.Plan.AdvertiseClientURLs, url) })
	if len(advertised) == 0 {
		return all
	}
	return append(all[:1], advertised...)
}

// changeLeader waits until other machines' proxies have seen etcd stop, and then transfers the leadership. It locks
// transfer for that second step, so that their open writes can complete, however far away the other members are.
func (p *Promoter) changeLeader(ctx context.Context, drain *cluster.Drain, next member.MemberID, transfer *sync.Mutex) error {
	ctx, cancel := p.whileEtcdRuns(ctx)
	defer cancel(nil)
	if err := drain.Wait(ctx, p.resetGateway()); err != nil {
		return err
	}

	transfer.Lock()
	defer transfer.Unlock()
	if err := clock.Sleep(ctx, moveGrace); err != nil {
		return err
	}
	ctx, stop := context.WithTimeout(ctx, moveTimeout)
	defer stop()
	return drain.MoveLeader(ctx, next)
}

// ErrNotServing is wrapped by an error of WithoutEtcd that has occurred after the work was done.
var ErrNotServing = errors.New("etcd doesn't serve yet")

// WithoutEtcd stops a member's etcd, calls work, and starts etcd again, even if work fails. If work succeeds, it also
// blocks until etcd serves. No other operation can begin meanwhile.
func (p *Promoter) WithoutEtcd(work func(context.Context) error) error {
	result := make(chan error, 1)
	p.locked(func() {
		switch phase := p.journal.phase(); {
		case p.last.Running:
			result <- ErrRunning
		case phase != PhaseMember:
			result <- &PhaseError{phase}
		case p.ctx == nil || p.ctx.Err() != nil || p.etcd == nil:
			result <- ErrNotOpen
		default:
			p.last = State{Running: true}
			life := p.ctx // outlasts the operation, as etcd does
			p.operate(func(context.Context) {
				err := p.restartAround(life, work)
				p.locked(func() { p.last.Running = false })
				result <- err
			})
		}
	})
	return <-result
}

func (p *Promoter) restartAround(ctx context.Context, work func(context.Context) error) error {
	process := p.etcd
	p.locked(func() { p.etcd = nil }) // so its exit doesn't end the process
	p.disconnectClients(process, requestGrace, new(sync.Mutex))
	err := process.Stop(ctx, etcd.DefaultGrace)
	if err == nil {
		err = work(ctx)
	}
	p.locked(p.readChanges) // a restore changes the IDs
	p.storeChanges()
	startErr := p.startAgain(ctx)
	if err != nil {
		return err
	}
	if startErr == nil {
		startErr = p.waitUntilServing(ctx)
	}
	if startErr != nil {
		return fmt.Errorf("%w: %w", ErrNotServing, startErr)
	}
	return nil
}

// startAgain ends the process if etcd can't be started, as if etcd had exited.
func (p *Promoter) startAgain(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	p.agentMetrics = !p.etcdMetrics
	p.startErr = p.startMember(ctx)
	p.agentMetrics = false
	if p.startErr != nil {
		p.end()
	}
	return p.startErr
}

// waitUntilServing doesn't wait for an alarm to end, because a recovery keeps alarms.
func (p *Promoter) waitUntilServing(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, DefaultStallTimeout)
	defer cancel()
	return p.etcd.Poll(ctx, func(ctx context.Context) (bool, error) {
		if err := p.learner(p.etcd).Read(ctx); !errors.Is(err, rpctypes.ErrCorrupt) {
			return err == nil, err
		}
		return true, nil
	})
}
