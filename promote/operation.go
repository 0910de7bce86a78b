package promote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"etcdops/discover/clock"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/promote/cluster"
)

// DefaultStallTimeout is how long a learner may go without progress if the operator sets no limit.
const DefaultStallTimeout = 10 * time.Minute

// Options are for one operation: a Start, Demote, Continue or Abort. Each of these runs in the background,
// and State returns its progress and result.
type Options struct {
	User         remote.Credentials `json:"user"` // an etcd user with the root role
	StallTimeout time.Duration      `json:"stall_timeout_ns"`
	// WillDiscard means that the operator wants the data of a demoted member deleted, so its log needn't be copied.
	WillDiscard bool `json:"will_discard,omitempty"`

	isAbort bool
}

// work is what an operation does.
type work func(*Promoter, context.Context) error

var workOf = map[action]work{
	promotes: (*Promoter).promote, undoes: (*Promoter).undo, demotes: (*Promoter).demote, keepsMember: (*Promoter).keepMember,
}

// Start starts a promotion.
func (p *Promoter) Start(plan *Plan, o Options) error {
	promote := func(p *Promoter, ctx context.Context) error { return p.promoteNew(ctx, plan) }
	return p.begin(o, func(now Phase) work { return map[Phase]work{PhaseProxy: promote}[now] })
}

// Demote starts a demotion.
func (p *Promoter) Demote(o Options) error {
	return p.begin(o, func(now Phase) work { return map[Phase]work{PhaseMember: (*Promoter).demote}[now] })
}

// Continue continues an interrupted promotion, undo or demotion.
func (p *Promoter) Continue(o Options) error {
	return p.begin(o, func(now Phase) work { return workOf[phases[now].onContinue] })
}

// continueWithoutProxy keeps trying until clients have an endpoint, or the operator is needed. After a power cut,
// the other members may start much later than this machine.
func (p *Promoter) continueWithoutProxy(ctx context.Context) error {
	for {
		err := workOf[phases[p.Phase()].onContinue](p, ctx)
		if !p.mustRetry(ctx, err) || clock.Sleep(ctx, restartPause) != nil {
			return err
		}
		p.locked(func() { p.last.Lines = nil })
		p.cluster.Close()
		p.cluster = p.connect(ctx, remote.Credentials{})
	}
}

// mustRetry reports whether work that has ended with err leaves the clients without an endpoint, and may succeed without
// the operator. That only happens with etcd 3.4, for which the proxy stops.
func (p *Promoter) mustRetry(ctx context.Context, err error) bool {
	if p.Phase().IsMember() || p.Agent.Proxy() != nil || ctx.Err() != nil {
		return false
	}
	p.Logger.Warn("clients still have no endpoint", "error", err)
	return !cluster.IsAuth(err) && !errors.As(err, new(*ReplacedError))
}

// Abort undoes a promotion or demotion, if that is still possible. It interrupts the current operation.
func (p *Promoter) Abort(o Options) error {
	if phases[p.Phase()].onAbort != refuses {
		p.Sayf("interrupted by --abort")
		p.running.Load().end()
	}
	o.isAbort = true
	return p.begin(o, func(now Phase) work {
		if now == PhaseProxy && p.staged != nil {
			return (*Promoter).unstage
		}
		return workOf[phases[now].onAbort]
	})
}

// begin begins an operation. choose returns its work in a phase, or nil if that phase refuses it.
func (p *Promoter) begin(o Options, choose func(Phase) work) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	phase := p.journal.phase()
	w := choose(phase)
	switch outside := p.journal.outside(); {
	case p.ctx == nil || p.ctx.Err() != nil:
		return ErrNotOpen
	case p.last.Running:
		return ErrRunning
	case w == nil:
		return &PhaseError{phase}
	case outside != nil:
		return outside
	}
	p.run(o, w)
	return nil
}

// run runs an operation in the background. The caller must hold p.mu.
//
// While mustRetry says so, run makes further attempts. State shows the error between attempts, so that a command that
// waits for the result still ends.
func (p *Promoter) run(o Options, w work) {
	phase, began := p.journal.phase(), time.Now()
	o.User = cmp.Or(o.User, p.last.retryUser)
	p.last = State{Running: true, OfDemotion: phase == PhaseMember || phase.IsDemotion()}

	p.operate(func(ctx context.Context) {
		for {
			p.cluster, p.stall = p.connect(ctx, o.User), cmp.Or(o.StallTimeout, DefaultStallTimeout)
			p.willDiscard = o.WillDiscard
			err := w(p, ctx)
			p.cluster.Close()
			if undone, ok := errors.AsType[*UndoneError](err); ok {
				undone.Log = p.log
			}

			willRetry := p.mustRetry(ctx, err) && !o.isAbort // the phase may not show the abort yet
			p.locked(func() {
				p.last.Running, p.last.WillRetry = false, willRetry
				p.last.Err, p.last.Took = err, time.Since(began)
				if willRetry {
					p.last.retryUser = o.User
				}
			})

			if !willRetry || clock.Sleep(ctx, restartPause) != nil || !p.beginRetry() {
				break
			}
			w = workOf[phases[p.Phase()].onContinue]
		}

		p.guardEtcd(ctx)
	})
}

// beginRetry marks the current operation as running again. It returns false if a command has just begun another one.
func (p *Promoter) beginRetry() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last.Running {
		return false
	}
	p.last = State{Running: true}
	return true
}

// operation is the goroutine that does the work, and then calls guardEtcd until the next operation.
type operation struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// operate interrupts the current operation and then runs the next one, in the background. The
// caller must hold p.mu.
func (p *Promoter) operate(f func(context.Context)) {
	ctx, cancel := context.WithCancel(p.ctx)
	next := &operation{cancel, make(chan struct{})}
	last := p.running.Swap(next)
	go func() {
		defer close(next.done)
		defer cancel()
		last.end()
		f(ctx)
	}()
}

// end interrupts the operation, if there is one, and waits until it has stopped.
func (o *operation) end() {
	if o != nil {
		o.cancel()
		<-o.done
	}
}

func (p *Promoter) connect(ctx context.Context, user remote.Credentials) *cluster.Cluster {
	last := p.Follower.Last()
	for began := time.Now(); len(cluster.ClientURLs(last.Members, 0)) == 0 && time.Since(began) < clusterReady && ctx.Err() == nil; { // the process has just started
		var err error
		if last, err = p.Follower.Refresh(ctx); err != nil || len(cluster.ClientURLs(last.Members, 0)) == 0 {
			_ = clock.Sleep(ctx, restartPause)
		}
	}
	last, _ = p.Follower.LastFor(ctx, user) // the first request reports the same error

	id, own := last.ClusterID, member.MemberID(0)
	if p.journal != nil { // the proxy may follow another cluster now
		id, own = p.journal.Plan.ClusterID, p.journal.MemberID
	}
	c := &cluster.Cluster{ID: id, TLS: p.Follower.Dialer().TLS, Login: user, OnlyTLS: p.Follower.Last().OnlyTLS, Reporter: p}
	c.Endpoints = cluster.ClientURLs(last.Members, own)
	return c
}

// record writes an entry to the journal, which may begin the next phase. It requests a refresh of the
// member list, because the step may have changed it.
func (p *Promoter) record(step, event string) (err error) {
	p.locked(func() { err = p.journal.write(step, event) })
	p.Agent.RefreshSoon()
	if err == nil {
		fmt.Fprintln(p.Journaled, step, event)
		p.endIfEtcdExited()
	}
	return err
}

// State is the phase, and the progress of a promotion or demotion.
type State struct {
	Phase    Phase           `json:"phase"`
	Plan     *Plan           `json:"plan,omitempty"` // nil in PhaseProxy
	MemberID member.MemberID `json:"member_id,omitempty"`
	Done     []string        `json:"done,omitempty"` // steps of the promotion
	Left     []string        `json:"left,omitempty"`
	Staged   *Staged         `json:"staged,omitempty"` // only in PhaseProxy

	InitialCluster string `json:"-"` // the members when this one joined

	// The following fields are about the last operation.
	Running    bool              `json:"running"`
	Err        error             `json:"-"`
	WillRetry  bool              `json:"-"` // the operation will be retried after Err, without the operator
	OfDemotion bool              `json:"-"`
	Lines      []string          `json:"lines,omitempty"`    // the events so far
	AddedAt    int               `json:"added_at,omitempty"` // the number of Lines right after the member was added
	Progress   *cluster.Progress `json:"progress,omitempty"`
	Variables  Variables         `json:"variables"`                 // settings of the new member; empty until it has been added
	Failed     int               `json:"failed_requests,omitempty"` // requests that were aborted when the proxy stopped
	Downtime   time.Duration     `json:"downtime_ns,omitempty"`     // how long neither the proxy nor etcd served the clients
	Took       time.Duration     `json:"took_ns,omitempty"`

	// retryUser is the user for the retries. It is kept so that a --continue without a user doesn't end them.
	retryUser remote.Credentials
}

// State returns the current state.
func (p *Promoter) State() State {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, j := p.last, p.journal
	s.Phase, s.Staged = j.phase(), p.staged
	if j != nil {
		s.Plan, s.MemberID, s.InitialCluster = new(j.Plan), j.MemberID, j.InitialCluster
		s.Done, s.Left = j.steps()
		if j.MemberID != 0 {
			s.Variables = p.Variables(s.Plan, j.InitialCluster)
		}
	}
	return s
}

// Sayf adds a line to State.Lines.
func (p *Promoter) Sayf(format string, args ...any) {
	p.locked(func() {
		if p.last.Running { // otherwise nobody reads the line
			p.last.Lines = append(p.last.Lines, fmt.Sprintf(format, args...))
		}
	})
}

// Progress sets State.Progress.
func (p *Promoter) Progress(now *cluster.Progress) { p.locked(func() { p.last.Progress = now }) }
