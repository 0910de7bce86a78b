// Package proxy is the server behind "etcdops proxy start". To run one, fill in a [Server], call
// Start, then Wait, and finally Close.
//
// The server accepts clients, passes them to the relays in h1 and h2, tells package director about
// the members that its [MemberList] finds, and drains at the end. During a promotion, it hands the
// client URLs over to etcd: see Hold, HandOver and Drain.
package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/http"
	"net/url"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/proxy/admin"
	"etcdops/proxy/control"
	"etcdops/proxy/director"
	"etcdops/proxy/h1"
	"etcdops/proxy/h2"
	"etcdops/proxy/policy"
	"etcdops/proxy/ports"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
)

// retryInterval is the refresh interval while no member is usable, and after a failure or a change.
const retryInterval = time.Second

// firstRefresh is how long a proxy that starts beside etcd waits for the member list.
const firstRefresh = 5 * time.Second

// Options configure a Server.
type Options struct {
	// DataDir contains our lock and control socket in etcdops/, and the cluster file in proxy/.
	DataDir string
	ports.Options
	// ListenMetricsURLs serve /livez, /readyz and /metrics. They have the scheme http or https.
	ListenMetricsURLs []url.URL
	// CORS lists the origins of --cors; nil leaves CORS to the members.
	CORS []string
	// AllowClientCertCN: see director.Director.
	AllowClientCertCN bool
	// PinnedCluster is the cluster that the operator told the proxy to follow; 0 means any.
	PinnedCluster member.ClusterID

	RefreshInterval time.Duration // between two refreshes of the member list
	FailureWait     time.Duration // before a failed endpoint is checked again
	DrainTimeout    time.Duration // for open requests, after Wait's context is done

	MaxConnections int // of clients; 0 means as many as the limit on open files allows
	director.Limits
}

// MemberList finds the cluster's members. discover.Follower implements it.
type MemberList interface {
	// Refresh returns the current members. Its error wraps a *member.WrongClusterError if all
	// peers that answer belong to another cluster.
	Refresh(ctx context.Context) (member.List, error)
	// Accept switches to another cluster if a peer of that cluster answers.
	Accept(ctx context.Context, id member.ClusterID) error
}

// Server is one proxy. Before Start, set the exported fields and call SetTLS.
type Server struct {
	Options
	*ports.Group // set by Start

	// ExplainMember describes a TLS error from a member: see director.Director.
	ExplainMember func(err error) string
	Members       MemberList
	// RunDir is the folder where the proxy registers itself; "" means that it doesn't.
	RunDir string
	// BesideMember is set during a promotion: the proxy shares its ports with an etcd process that
	// is already listening there, and gets all new connections until HandOver.
	BesideMember bool
	// Member returns the name of the member that has replaced the proxy, or "". If it isn't empty at
	// Start, the server doesn't listen, and only answers other etcdops commands. Member may be nil.
	Member func() string
	// ServeMetrics makes the server listen on ListenMetricsURLs even if a member has replaced the proxy.
	ServeMetrics bool
	// Control contains additional handlers for the control socket, by pattern.
	Control map[string]http.HandlerFunc
	Version string
	// NotifySystemd enables sd_notify(3).
	NotifySystemd bool
	Logger        *slog.Logger // must be set

	listenTLS    atomic.Pointer[tls.Config]
	memberTLS    atomic.Pointer[tls.Config]
	peerTLS      atomic.Pointer[tls.Config]
	tlsLoads     sync.Map // the last control.TLSLoad for each use
	director     *director.Director
	h1           *h1.Relay
	counters     stats.Counters
	h2           *h2.Relay
	watcher      *socket.Watcher
	started      time.Time
	isOwnURL     func(string) bool // reports whether one of the listeners gets requests to a URL
	membership   atomic.Pointer[membership]
	conns        connections
	clientBytes  socket.Bytes // on the clients' connections
	drained      atomic.Bool
	failed       int           // requests that Drain aborted
	refreshing   sync.Mutex    // held during a refresh
	memberFailed chan struct{} // requests a refresh

	refreshed, refreshFailed atomic.Int64 // refreshes of the member list, by result

	// Set by the steps of Start.
	kill             context.Context // when it is done, everything stops immediately
	draining         context.Context // done when a drain starts
	startDraining    context.CancelFunc
	running          context.Context // done after the drain
	drainOnce        sync.Once
	tasks            sync.WaitGroup // goroutines that end when running is done
	accepting        sync.WaitGroup
	metricsListeners []net.Listener
	logLimit         limitedLog
	stopFollowing    context.CancelFunc
	closeConns       context.CancelFunc // closes the clients' connections
	undo             []func()
}

// Start returns once clients can connect. Its error may be a *ports.ListenError or *datadir.LockedError.
// Call Wait next, with the same ctx, and Close at the end. When killCtx is done, everything stops
// immediately.
func (s *Server) Start(ctx, killCtx context.Context) error {
	s.kill = killCtx
	s.draining, s.startDraining = context.WithCancel(context.WithoutCancel(ctx))
	s.atEnd(s.startDraining)
	s.setDefaults()
	for _, step := range []func(context.Context) error{
		s.listen, s.lockDataDir, s.startRelays, s.openControl, s.startFollowing, s.acceptClients,
	} {
		if err := step(ctx); err != nil {
			s.Close()
			return err
		}
	}
	return nil
}

// Wait serves until ctx is done. Then it drains, unless Drain has already done so.
func (s *Server) Wait(ctx context.Context) {
	s.notify("READY=1\nSTATUS=looking for the cluster")
	select {
	case <-s.kill.Done():
		return
	case <-ctx.Done():
	}
	s.drainOnce.Do(func() {
		if len(s.Listeners) == 0 { // etcd serves the clients
			return
		}
		s.notify("STOPPING=1\nSTATUS=draining")
		s.drain(context.WithoutCancel(ctx), !s.HandedOver().IsZero())
		s.Logger.Info("stopped")
	})
	s.stopFollowing()
	s.closeConns()
	s.conns.wait(s.kill)
}

// Close undoes the steps of Start in reverse order.
func (s *Server) Close() {
	for _, undo := range slices.Backward(s.undo) {
		undo()
	}
}

// atEnd registers a function that undoes a step.
func (s *Server) atEnd(undo func()) { s.undo = append(s.undo, undo) }

func (s *Server) setDefaults() {
	s.started = time.Now()
	if s.Member == nil {
		s.Member = func() string { return "" }
	}
	s.logLimit = limitLog(s.Logger.Handler())
	s.Logger = slog.New(s.logLimit)
	files := filesForClients()
	if s.MaxConnections == 0 {
		s.MaxConnections = files
	} else if s.MaxConnections > files {
		s.Logger.Warn("the limit on open files is too low for all client connections", "max_connections", s.MaxConnections, "enough_for", files)
	}
	s.MaxStreams = min(s.MaxStreams, math.MaxInt32)
	s.counters.Refusals.Logger = s.Logger
	s.conns.max, s.conns.files, s.conns.refusals = s.MaxConnections, files, &s.counters.Refusals
}

func (s *Server) lockDataDir(context.Context) error {
	lock, err := datadir.Lock(s.DataDir)
	if err == nil {
		s.atEnd(func() { _ = lock.Close() })
	}
	return err
}

// startRelays creates the relays and the director, and starts everything that has to run until the drain has ended.
func (s *Server) startRelays(ctx context.Context) (err error) {
	if s.watcher, err = socket.NewWatcher(); err != nil {
		return fmt.Errorf("watch connections: %w", err)
	}
	instance := policy.NewInstance()
	s.membership.Store(&membership{err: errors.New("the member list has not been requested yet")})
	s.memberFailed = make(chan struct{}, 1)
	s.director = &director.Director{
		TLS: &s.memberTLS, AllowClientCertCN: s.AllowClientCertCN, Explain: s.ExplainMember, DialTimeout: s.DialTimeout, FailureWait: s.FailureWait,
		Instance: instance, Failed: s.memberFailed, Logger: s.Logger,
	}
	options := director.RelayOptions{
		Director: s.director, Owner: relayOwner{s}, Instance: instance, Limits: s.Limits, Counters: &s.counters, Logger: s.Logger,
	}
	s.h1 = &h1.Relay{RelayOptions: options, CORS: s.CORS}
	s.h2 = &h2.Relay{RelayOptions: options, Pings: h2.DefaultPings}
	s.conns.private, s.conns.pooled = &s.h2.Stats.Private, &s.h1.Stats.ToMembers
	s.director.Relays = []director.Relay{s.h1, s.h2}
	var stop context.CancelFunc
	s.running, stop = context.WithCancel(context.WithoutCancel(ctx))
	s.atEnd(func() { stop(); s.tasks.Wait() })
	s.tasks.Go(func() { s.logLimit.run(s.running) })
	s.tasks.Go(func() { s.watcher.Run(s.running) })
	for _, run := range []func(context.Context, chan<- struct{}){s.director.Run, s.h2.Run} {
		ready := make(chan struct{})
		s.tasks.Go(func() { run(s.running, ready) })
		<-ready
	}
	return nil
}

// openControl starts answering other commands, probes and Prometheus.
func (s *Server) openControl(context.Context) error {
	stop, err := admin.Serve(s.running, s.DataDir, s.controlHandlers(), s.Logger)
	if err != nil {
		return err
	}
	s.atEnd(stop)
	if s.RunDir != "" {
		status := s.Status()
		unregister, err := control.Register(s.RunDir, &status)
		if err != nil {
			s.Logger.Warn("not registered: other commands need --data-dir", "error", err)
		} else {
			s.atEnd(unregister)
		}
	}
	if len(s.metricsListeners) > 0 {
		server := admin.NewServer(s.running, admin.NewHandler(s, s.Logger), s.Logger)
		server.IdleTimeout = s.IdleTimeout
		s.atEnd(func() { _ = server.Close() })
		for i, l := range s.metricsListeners {
			s.Logger.Info("serving /livez, /readyz and /metrics", "url", s.ListenMetricsURLs[i].String(), "address", l.Addr().String())
			s.tasks.Go(func() { _ = server.Serve(l) }) // ends with Close
		}
	}
	return nil
}

// startFollowing starts refreshing the member list.
func (s *Server) startFollowing(ctx context.Context) error {
	ctx, s.stopFollowing = context.WithCancel(ctx)
	var following sync.WaitGroup
	following.Go(func() { s.follow(ctx) })
	s.atEnd(func() { s.stopFollowing(); following.Wait() })
	return nil
}

func (s *Server) acceptClients(context.Context) error {
	var ctx context.Context
	ctx, s.closeConns = context.WithCancel(s.running)
	s.atEnd(s.closeConns)
	for _, l := range s.Listeners {
		s.Logger.Info("listening", "url", l.URL, "address", l.Addr().String())
		s.accepting.Go(func() { s.accept(ctx, l) })
	}
	if s.BesideMember {
		// etcd may be serving clients, so find the other members before taking its place.
		first, cancel := context.WithTimeout(ctx, firstRefresh)
		s.refresh(first)
		cancel()
		// A killed proxy may have left a BPF program that sends all connections to an unready etcd.
		if err := s.Hold(ctx); err != nil {
			s.Logger.Warn("new connections may not reach this proxy yet", "error", err) // the guard tries again
		}
	}
	if runtime.GOOS != "linux" {
		s.Logger.Info("not on Linux: the proxy notices late, or not at all, that a client has disconnected", "os", runtime.GOOS)
	}
	return nil
}

// RefreshSoon requests a refresh of the member list.
func (s *Server) RefreshSoon() {
	select {
	case s.memberFailed <- struct{}{}:
	default:
	}
}

func (s *Server) notify(state string) {
	if s.NotifySystemd {
		_, _ = daemon.SdNotify(false, state)
	}
}
