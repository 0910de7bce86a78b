// Package promote turns a proxy into a member of its cluster, and back. It runs in the agent, and etcd
// is the agent's child process. Call [Promoter.Open], and then [Promoter.Resume].
//
// A journal in the data directory records each step, and determines the [Phase]. The table in phase.go
// says what runs in each phase and what happens next. The steps are in promotion.go, undo.go and
// demotion.go. Package preflight checks a plan first, promote/cluster changes the members, and
// promote/etcd runs the child. restart.go has the steps of a member's stop, and settings.go says which
// value of a member's setting counts: the journal's or the service's.
package promote

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"etcdops/discover"
	"etcdops/discover/access"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/discover/source"
	"etcdops/promote/cluster"
	"etcdops/promote/etcd"
)

// Agent is the process that a Promoter runs in.
type Agent interface {
	// StartProxy starts a proxy that takes the client URLs from etcd, unless a proxy is running.
	StartProxy() error
	// StopProxy stops the proxy, if there is one, when its requests are complete or ctx is done. It
	// returns the number of failed requests.
	StopProxy(ctx context.Context) (failed int)
	Proxy() Proxy // nil if none is running
	RefreshSoon() // requests a refresh of the member list
}

// Proxy is the running proxy: see ports.Group and proxy.Server.
type Proxy interface {
	CanHandOver() error
	Hold(ctx context.Context) error
	Release(ctx context.Context) error
	HandOver(ctx context.Context, except ...string) error
	Pause(ctx context.Context) (resume func())
	Connections() int
}

// Promoter promotes the proxy in this process, and demotes the member.
type Promoter struct {
	DataDir      string         // an absolute path
	ClientURLs   []string       // the URLs that the proxy listens on; the member will use them, too
	SocketAccess datadir.Access // the mode and owner of the unix sockets among ClientURLs
	Access       access.Policy  // how the proxy checks its clients
	// Settings maps the names of etcd's flags, such as "data-dir", to the values that the proxy was
	// started with. Paths are absolute.
	Settings map[string]string
	Etcd     string // the etcd program that the service has chosen, as in Request; only "member start" sets it

	// DataVersion returns the version of etcd that the data needs, or "". If DataVersion is set and Etcd isn't,
	// the etcd in PATH replaces a stored program that is too old.
	DataVersion func() string

	Environ           []string           // the environment of this process; etcd gets most of it: see etcd.Environment
	CAFile            string             // the absolute path of the CAs that the proxy trusts for the members, or ""
	TLS               remote.TLSSettings // the proxy's settings for its connections to the members
	AllowClientCertCN bool               // the proxy's --allow-client-cert-cn
	Logger            *slog.Logger
	Log               io.Writer // receives etcd's log
	// Journaled receives a line "STEP EVENT" after each new entry in the journal.
	Journaled io.Writer
	Agent     Agent
	Follower  *discover.Follower // see SetFollower

	running atomic.Pointer[operation] // nil before Resume
	child   atomic.Pointer[child]     // the last etcd that was started, or nil

	mu            sync.Mutex       // protects the next fields; only the current operation changes journal and etcd
	ctx           context.Context  // the context that Resume was given
	journal       *journal         // nil in PhaseProxy
	staged        *Staged          // the member that --stage env has added; nil outside PhaseProxy
	etcd          *etcd.Process    // nil until etcd is started
	hosts         Hosts            // see refreshHosts
	badNames      []*NameError     // the names that hosts lacks
	survey        *discover.Survey // see surveyOthers; nil if none was needed
	peerAddresses []string         // see refreshHosts
	isStopped     bool             // true from Stop until Resume or Close
	last          State            // only the fields about the last operation

	// Only Resume and the current operation use the following fields.
	end          context.CancelFunc // cancels ctx
	cluster      *cluster.Cluster
	stall        time.Duration
	willDiscard  bool           // see Options
	socket       string         // etcd's private socket; "" if it has none
	log          etcd.Log       // the log settings of the last etcd that was started
	etcdMetrics  bool           // see EtcdServesMetrics
	agentMetrics bool           // true while etcd is restarted and the agent has the metrics ports
	startErr     error          // the error of etcd's last restart: see startAgain
	drain        *cluster.Drain // the drain of a demotion; nil if etcd has no clients
}

// Open reads the journal, if there is one. After an error, the phase is PhaseProxy.
func (p *Promoter) Open() (err error) {
	switch p.journal, err = openJournal(p.DataDir); {
	case errors.Is(err, fs.ErrNotExist):
		p.staged, err = readStaged(p.DataDir)
		return err
	case err != nil:
		return err
	case p.journal.staged != nil:
		p.journal.close()
		p.journal, p.staged = nil, p.journal.staged
	default:
		p.readChanges()
	}
	return nil
}

// ReadState returns the state of a data directory without its agent, and what else runs its etcd, if anything.
func ReadState(dataDir string) (State, *OutsideError, error) {
	p := &Promoter{DataDir: dataDir}
	err := p.Open()
	defer p.CloseJournal()
	return p.State(), p.Outside(), err
}

// Member returns the member as its plan describes it. s must have a plan.
func (s State) Member() member.Member {
	return member.Member{ID: s.MemberID, Name: s.Plan.Name, PeerURLs: s.Plan.PeerURLs, ClientURLs: s.Plan.AdvertiseClientURLs}
}

// ReadMember takes the read-only steps of a member's start. State then has the plan that etcd would get.
func (p *Promoter) ReadMember(ctx context.Context) error {
	p.refreshHosts(ctx)
	p.surveyOthers(ctx)
	return cmp.Or(p.refreshBinary(ctx), p.findData())
}

// Phase returns the current phase.
func (p *Promoter) Phase() Phase {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.journal.phase()
}

// NeedsProxy reports whether a process that starts in the current phase must start a proxy.
func (p *Promoter) NeedsProxy() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.journal.rules().runs&proxyPart != 0
}

// Sources returns the configured sources, with what the journal knows about the cluster.
func (p *Promoter) Sources(configured discover.Config) discover.Config {
	if j := p.journal; j != nil {
		if configured.ClusterID == 0 {
			configured.ClusterID, configured.PinnedBy = j.Plan.ClusterID, "the data of "+j.Plan.Name
		}
		configured.ClusterFile = filepath.Join(j.Plan.DataDir, j.Plan.renamed(datadir.ProxyDir), datadir.ClusterFile)
	}
	return configured
}

// SetFollower lends the agent's Follower to p. Call it before Resume.
func (p *Promoter) SetFollower(f *discover.Follower) {
	p.Follower = f
	if phase := p.Phase(); phase.IsMember() || phase.IsDemotion() { // the cluster file may have been deleted
		p.followAsMember()
	}
}

// followAsMember lets the Follower ask the peers as the member does, because the proxy may have no peer certificate.
func (p *Promoter) followAsMember() {
	plan := &p.journal.Plan
	var conf *tls.Config
	if slices.ContainsFunc(etcd.SplitFlags(plan.EtcdFlags), func(f etcd.Flag) bool { return strings.HasPrefix(f.Name, "peer-") }) {
		conf, _ = etcd.PeerTLS(p.MemberSettings(plan)) // etcd reports the error
	}
	peers, _ := source.ParseInitialCluster(p.journal.InitialCluster) // the promotion has written it
	p.Follower.SetOwnMember(plan.PeerURLs, peers, conf)
}

// Resume starts etcd if the phase requires it, and does what the table says for a restart. If
// NeedsProxy says so, the proxy must be running. The Promoter calls end, which must cancel ctx, if the
// process has to exit because etcd has exited.
func (p *Promoter) Resume(ctx context.Context, end context.CancelFunc) (err error) {
	p.locked(func() { p.end, p.isStopped, p.startErr = end, false, nil })
	if p.journal != nil {
		p.refreshHosts(ctx)
		p.surveyOthers(ctx)
		if err := p.refreshBinary(ctx); err != nil {
			return err
		}
		p.storeChanges()
		p.logOverrides()
		p.logForbidden()
	}

	rules := p.journal.rules()
	if outside := p.Outside(); outside != nil {
		p.Logger.Warn("the promotion waits: see etcdops proxy promote", "reason", outside)
	}
	switch {
	case rules.runs == proxyPart: // this phase runs no etcd
	case p.Phase().IsMember():
		if err := p.startMember(ctx); err != nil {
			return err
		}
	default:
		err = halfway(StepStart, p.start(ctx))
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.ctx, p.last = ctx, State{Err: err, OfDemotion: p.journal.phase().IsDemotion()}
	switch { // with auth enabled, a step that needs a user fails, and the operator must continue
	case rules.onRestart == waits:
		p.operate(p.guardEtcd)
	case rules.runs == etcdPart:
		p.run(Options{}, (*Promoter).continueWithoutProxy)
	default:
		p.run(Options{}, workOf[rules.onRestart])
	}
	return nil
}

// Close calls Stop unless it was already called, and closes the journal.
func (p *Promoter) Close(ctx context.Context) (err error) {
	if !p.isStopped {
		err = p.Stop(ctx)
	}
	p.locked(func() { p.isStopped = false })
	p.CloseJournal()
	return err
}

// CloseJournal undoes Open. After Resume, call Close instead.
func (p *Promoter) CloseJournal() {
	if p.journal != nil {
		p.journal.close()
	}
}

// IsUnchanged reports whether a member that was stopped still has the same settings and IDs. If so, Resume
// may be called again.
func (p *Promoter) IsUnchanged() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	j := p.journal
	plan, id := j.Plan, j.MemberID
	p.readChanges()
	p.followAsMember() // its TLS files may have changed
	return id == j.MemberID && reflect.DeepEqual(plan, j.Plan)
}

// Stop interrupts the current operation, and stops the proxy and then etcd. Cancel the context of Resume
// first. When ctx is done, etcd gets SIGKILL. If etcd was a member and exited on its own, the error is an
// *etcd.ExitError.
func (p *Promoter) Stop(ctx context.Context) error {
	defer p.locked(func() { p.etcd, p.isStopped = nil, true })
	defer context.AfterFunc(ctx, p.killEtcd)() // the operation may be waiting for etcd to stop
	p.running.Load().end()
	p.Agent.StopProxy(context.WithoutCancel(ctx))
	if p.etcd == nil {
		return p.startErr
	}

	p.endDrain()
	p.storePeerURLs()
	if err := p.stopMember(ctx); err != nil {
		return err
	}
	_ = p.deleteSockets() // if this fails, the next start tries again
	if phases[p.Phase()].onExit != endsProcess {
		return nil
	}
	return p.withBadName(p.exitError(ctx))
}

// locked calls a function that changes the fields that mu protects.
func (p *Promoter) locked(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}
