// Package promote turns a proxy into a member of its cluster, and back. This happens in the proxy's own
// process:
//
//   - Promoter.Plan returns what will happen. Package preflight checks it.
//   - Promoter.Start takes the steps, see steps.go. etcd runs as our child process.
//   - The Journal in the data directory records each step. After a crash, Promoter.Resume uses it to
//     decide whether the process is a proxy or a member. Continue takes the remaining steps. Abort
//     undoes the completed ones.
//   - Promoter.Demote makes the member a proxy again. This is the undo of a complete promotion.
//
// Package promote/cluster changes the members, and promote/etcd runs the child.
package promote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"etcdops/discover"
	"etcdops/discover/member"
	"etcdops/promote/cluster"
	"etcdops/promote/etcd"
)

// DefaultStallTimeout is how long a learner may go without progress if the operator sets no limit.
const DefaultStallTimeout = 10 * time.Minute

// Proxy is the proxy in this process.
type Proxy interface {
	// CanHandOver returns an error if etcd can't take over a client URL.
	CanHandOver() error
	// Hold makes new connections reach the proxy while etcd listens on the same ports.
	Hold(ctx context.Context) error
	Release(ctx context.Context) error
	// HandOver makes new connections reach etcd. etcdPaths maps each unix:// client URL to the path
	// that etcd listens on. After an error, new connections still reach the proxy.
	HandOver(ctx context.Context, etcdPaths map[string]string) error
	// Drain closes the proxy's connections when their requests are complete, or when ctx is
	// cancelled. It returns the number of failed requests.
	Drain(ctx context.Context) (failed int, err error)
	// Pause holds new requests until resume is called, and waits for the others.
	Pause(ctx context.Context) (resume func())
	Clients() int // number of client connections
	RefreshSoon() // requests a refresh of the proxy's member list
}

// User is an etcd user that has the root role. It is only needed if the cluster has auth enabled, and
// is never written to disk.
type User struct {
	Name     string `json:"name"`
	Password string `json:"password"`
}

// Promoter promotes the proxy in this process, and demotes the member. Set the exported fields and call Use
// before you use it. After that, only the Promoter itself changes Journal.
type Promoter struct {
	DataDir    string   // absolute
	ClientURLs []string // the URLs that the proxy listens on; the member will use them, too
	// SocketMode and SocketOwner are the access to unix sockets: see proxy.Options.
	SocketMode  fs.FileMode
	SocketOwner []int
	// Settings maps the names of etcd's flags, such as "data-dir", to the values that the proxy was
	// started with. Paths are absolute.
	Settings map[string]string
	Environ  []string  // of this process; etcd gets most of it: see etcd.Environment
	Journal  *Journal  // nil if there is no promotion
	Log      io.Writer // receives etcd's log
	// Journaled receives a line "STEP EVENT" after each new entry in the journal.
	Journaled io.Writer

	Proxy    Proxy // set by Use
	Follower *discover.Follower
	// EtcdMetrics is set if etcd serves --listen-metrics-urls: it was started without a proxy.
	EtcdMetrics bool

	running atomic.Pointer[operation] // nil before the first operation

	mu    sync.Mutex // protects Journal and the next six fields
	busy  bool       // a Start, Continue, Abort or Demote is in progress
	began time.Time  // when it began
	last  State      // only the fields that the journal doesn't contain, such as Progress
	err   error      // the error of the last operation
	// switching is set while the process changes between proxy and member. It contains the user for the
	// rest of the operation. leaving is true if the process is about to start a proxy.
	switching *User
	leaving   bool

	// The following fields are only changed by Resume and the current operation.

	ctx     context.Context    // from Resume
	end     context.CancelFunc // cancels ctx
	cluster *cluster.Cluster
	stall   time.Duration
	etcd    *etcd.Process  // nil until it is started
	socket  string         // etcd's private socket; "" if it has none
	drain   *cluster.Drain // for a demotion; nil if etcd has no clients
}

// Use sets the proxy and the follower of this process.
func (p *Promoter) Use(proxy Proxy, follower *discover.Follower) {
	p.running.Load().end()
	p.Proxy, p.Follower = proxy, follower
}

// operation is a Start, Continue, Abort or Demote, followed by guardVoter until the next operation.
type operation struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// operate interrupts the current operation and then runs the next one, in the background. The
// caller must hold p.mu.
func (p *Promoter) operate(work func(context.Context)) {
	ctx, cancel := context.WithCancel(p.ctx)
	next := &operation{cancel, make(chan struct{})}
	last := p.running.Swap(next)
	go func() {
		defer close(next.done)
		defer cancel()
		last.end()
		work(ctx)
	}()
}

// end interrupts the operation, if there is one, and waits until it has stopped.
func (o *operation) end() {
	if o != nil {
		o.cancel()
		<-o.done
	}
}

// State is the state of a promotion.
type State struct {
	Plan     *Plan           `json:"plan,omitempty"` // nil if there is no promotion
	MemberID member.MemberID `json:"member_id,omitempty"`
	Done     []string        `json:"done,omitempty"` // steps
	Left     []string        `json:"left,omitempty"`
	Undoing  bool            `json:"undoing,omitempty"`
	Demoting bool            `json:"demoting,omitempty"` // the member is becoming a proxy again
	Member   bool            `json:"member"`             // etcd has replaced the proxy
	Running  bool            `json:"running"`            // a Start, Continue or Abort is in progress

	// The following fields are about the last Start, Continue or Abort.
	Lines     []string          `json:"lines,omitempty"` // the events so far
	Progress  *cluster.Progress `json:"progress,omitempty"`
	Variables Variables         `json:"variables"`                 // settings of the new member; empty until it has been added
	Failed    int               `json:"failed_requests,omitempty"` // requests aborted by the promotion
	Took      time.Duration     `json:"took_ns,omitempty"`
}

// Member returns the name of the member that has replaced the proxy, or "".
func (p *Promoter) Member() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Journal == nil || !p.Journal.IsMember() || p.leaving {
		return ""
	}
	return p.Journal.Plan.Name
}

// State returns the state of the promotion, and the error of the last operation.
func (p *Promoter) State() (State, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, j := p.last, p.Journal
	s.Running = p.busy
	if j != nil {
		plan := j.Plan
		s.Plan, s.Member, s.Undoing, s.Demoting = &plan, j.IsMember(), j.Undoing(), j.Demoting()
		s.Done, s.Left = j.Steps()
		s.MemberID = j.MemberID
		if j.MemberID != 0 {
			s.Variables = p.Variables(&plan, j.InitialCluster)
		}
	}
	return s, p.err
}

// Errors returned when an operation can't begin.
var (
	ErrRunning     = errors.New("a promotion is running")
	ErrUnderWay    = errors.New("a promotion is in progress")
	ErrNoPromotion = errors.New("no promotion is in progress")
	ErrNoMember    = errors.New("this machine isn't a member")
	errNotOpen     = errors.New("this process is starting or stopping")
)

// Start starts a promotion in the background. State returns its progress and result. If the process
// exits, the promotion is interrupted, and can be continued or undone later.
func (p *Promoter) Start(plan *Plan, user User, stall time.Duration) error {
	return p.begin(ErrUnderWay, user, stall, func(ctx context.Context) error {
		if plan.AddOnly {
			return p.addOnly(ctx, plan)
		}
		journal, err := createJournal(plan)
		if err != nil {
			return err
		}
		p.setJournal(journal)
		fmt.Fprintln(p.Journaled, "plan")
		return p.takeSteps(ctx)
	})
}

// addOnly adds the member, and stores the settings for its start in State.Variables.
func (p *Promoter) addOnly(ctx context.Context, plan *Plan) error {
	id, initialCluster, err := p.cluster.Add(ctx, plan.Name, plan.PeerURLs)
	if err != nil {
		return err
	}
	p.Proxy.RefreshSoon()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last.MemberID, p.last.Variables = id, p.Variables(plan, initialCluster)
	return nil
}

// Continue continues an interrupted promotion, undo or demotion, in the background like Start.
func (p *Promoter) Continue(user User, stall time.Duration) error {
	return p.begin(ErrNoPromotion, user, stall, p.proceed)
}

func (p *Promoter) proceed(ctx context.Context) error {
	switch {
	case p.Journal.Demoting():
		return p.demote(ctx)
	case p.Journal.Undoing():
		return p.undo(ctx)
	}
	return p.takeSteps(ctx)
}

// Abort undoes a promotion if the new member is still a learner, or a demotion if the member hasn't been
// removed yet. If the operation is running, Abort interrupts it first. It works in the background like
// Start.
func (p *Promoter) Abort(user User) error {
	p.Sayf("interrupted by --abort")
	p.running.Load().end()
	if p.Member() != "" { // the process was about to start a proxy
		p.mu.Lock()
		defer p.mu.Unlock()
		p.err = nil
		return nil
	}
	return p.begin(ErrNoPromotion, user, 0, func(ctx context.Context) error {
		if p.Journal.Demoting() && !p.Journal.has(stepUndo, eventRemoved) {
			if err := p.undoDemotion(ctx); err != nil {
				return &HalfwayError{stepUndo, err}
			}
			return nil
		}
		return p.undo(ctx)
	})
}

// begin runs an operation in the background. If the machine isn't in the state that the operation requires, begin
// returns the given error.
func (p *Promoter) begin(wrongState error, user User, stall time.Duration, work func(context.Context) error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	j := p.Journal
	isMember := j != nil && j.IsMember() && j.has(StepFinish, eventDone)
	canBegin := map[error]bool{ErrUnderWay: j == nil, ErrNoPromotion: j != nil && !isMember, ErrNoMember: isMember}
	switch {
	case p.ctx == nil || p.ctx.Err() != nil:
		return errNotOpen
	case p.busy:
		return ErrRunning
	case !canBegin[wrongState]:
		return wrongState
	}
	p.last, p.err, p.busy, p.began = State{}, nil, true, time.Now()
	p.run(user, stall, work)
	return nil
}

// run runs an operation in the background. The caller must hold p.mu.
func (p *Promoter) run(user User, stall time.Duration, work func(context.Context) error) {
	p.operate(func(ctx context.Context) {
		p.cluster, p.stall = p.connect(ctx, user), cmp.Or(stall, DefaultStallTimeout)
		err := work(ctx)
		p.cluster.Close()
		p.mu.Lock()
		p.err, p.last.Took, p.busy = err, time.Since(p.began), p.switching != nil
		p.mu.Unlock()
		p.guardVoter(ctx)
	})
}

func (p *Promoter) connect(ctx context.Context, user User) *cluster.Cluster {
	last := p.Follower.Last()
	for began := time.Now(); len(cluster.ClientURLs(last.Members, 0)) == 0 && time.Since(began) < clusterReady && ctx.Err() == nil; { // the process has just started
		var err error
		if last, err = p.Follower.Refresh(ctx); err != nil || len(cluster.ClientURLs(last.Members, 0)) == 0 {
			_ = sleep(ctx, restartPause)
		}
	}
	id, own := last.ClusterID, member.MemberID(0)
	if p.Journal != nil { // the proxy may follow another cluster now
		id, own = p.Journal.Plan.ClusterID, p.Journal.MemberID
	}
	c := &cluster.Cluster{ID: id, TLS: p.Follower.Inspector("", "").TLS, Username: user.Name, Password: user.Password, Reporter: p}
	c.Endpoints = cluster.ClientURLs(last.Members, own)
	return c
}

// Sayf adds a line to State.Lines.
func (p *Promoter) Sayf(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.busy { // otherwise nobody reads the line
		p.last.Lines = append(p.last.Lines, fmt.Sprintf(format, args...))
	}
}

// Progress sets State.Progress.
func (p *Promoter) Progress(now *cluster.Progress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last.Progress = now
}

func (p *Promoter) setJournal(j *Journal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.Journal = j
}

// record writes an entry to the journal, and requests a refresh of the member list, because the step
// may have changed it.
func (p *Promoter) record(step, event string) error {
	p.mu.Lock()
	err := p.Journal.write(step, event)
	p.mu.Unlock()
	p.Proxy.RefreshSoon()
	if err == nil {
		fmt.Fprintln(p.Journaled, step, event)
	}
	return err
}
