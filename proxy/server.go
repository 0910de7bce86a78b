// Package proxy forwards the requests of etcd's clients to the members. A [MemberList] follows the
// cluster, with or without a proxy. To run a proxy, fill in a [Server] and call Start.
//
// The server accepts connections at its ports, and passes them to the relays in h1 and h2. Package
// director chooses the members for them.
package proxy

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"etcdops/discover/access"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/proxy/director"
	"etcdops/proxy/director/probe"
	"etcdops/proxy/director/state"
	"etcdops/proxy/h1"
	"etcdops/proxy/h2"
	"etcdops/proxy/policy"
	"etcdops/proxy/ports"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
	"etcdops/proxy/traffic"
)

// Options configure a Server.
type Options struct {
	ports.Options
	// Access says at which URLs clients are refused while the members ask for our certificate: see access.Answers.
	Access access.Policy
	// CORS and HostNames: see h1.Relay.
	CORS, HostNames []string
	// AllowClientCertCN: see probe.Options.
	AllowClientCertCN bool
	Prefer            state.Preference
	SkipLeaderCheck   bool // see director.Director

	FailureWait  time.Duration // the time until a failed endpoint is checked again
	DrainTimeout time.Duration // the time limit for open requests when the server stops

	MaxConnections int // the limit on client connections; 0 means as many as the limit on open files allows
	director.Limits
}

// Server is one proxy. It runs once, from Start until Stop. Before Start, set the exported fields and
// call SetTLS.
type Server struct {
	Options
	Ports   *ports.Group // Stop closes them
	Members *MemberList
	Marks   remote.Marks // see probe.Options
	// Leaving is the member that a demotion is about to stop, or 0. It gets no requests, because etcd drops
	// those that arrive as it closes their connection.
	Leaving member.MemberID
	Gateway Gateway // may be nil
	// ExplainMember describes a TLS error from a member: see probe.Options.
	ExplainMember func(err error) error
	Logger        *slog.Logger
	// Network is nil except in a simulation. If it is set, Ports must be on that network, too.
	Network probe.Network
	// Memory counts what the relays buffer for clients. It may be read at any time.
	Memory policy.Memory

	listenTLS   atomic.Pointer[tls.Config]
	removed     atomic.Pointer[member.Removed] // set before the director gets a list
	memberTLS   atomic.Pointer[tls.Config]
	director    *director.Director
	h1          *h1.Relay
	h2          *h2.Relay
	watcher     *socket.Watcher
	isOwnURL    func(string) bool // reports whether one of the listeners gets requests to a URL
	forbidden   []string          // the listeners' URLs that Access forbids
	firstList   sync.Once
	conns       connections
	counters    stats.Counters
	tap         traffic.Tap
	clientBytes socket.Bytes // the traffic on the clients' connections

	kill          context.Context // when it is done, a drain ends immediately
	draining      context.Context // done when the drain starts
	startDraining context.CancelFunc
	accepting     sync.WaitGroup
	closeConns    context.CancelFunc // closes the clients' connections
	stopTasks     context.CancelFunc
	tasks         sync.WaitGroup // goroutines that run until the drain has ended
}

// Start returns once clients can connect. When kill is done, Stop no longer waits for requests.
func (s *Server) Start(kill context.Context) (err error) {
	if s.Network == nil {
		if s.watcher, err = socket.NewWatcher(); err != nil {
			return fmt.Errorf("watch connections: %w", err)
		}
	}

	ctx := context.WithoutCancel(kill)
	s.kill = kill
	s.draining, s.startDraining = context.WithCancel(ctx)
	ctx, s.stopTasks = context.WithCancel(ctx)

	s.isOwnURL = policy.IsOwnURL(ctx, s.ListenClientURLs)
	s.forbidden = s.Access.Forbidden(s.Ports.URLs()...)
	s.setLimits()
	s.startRelays(ctx)
	s.tasks.Go(func() { s.followAccess(ctx) })
	s.Members.serve(s)

	conns, closeConns := context.WithCancel(ctx)
	s.closeConns = closeConns
	for _, l := range s.Ports.Listeners {
		s.Logger.Info("listening", "url", l.URL, "address", l.Addr().String())
		s.accepting.Go(func() { s.accept(conns, l) })
	}
	if runtime.GOOS != "linux" {
		s.Logger.Info("not on Linux: the proxy notices late, or not at all, that a client has disconnected", "os", runtime.GOOS)
	}
	return nil
}

// Stop drains the connections and closes the ports. It returns how many requests failed because they
// were still open after DrainTimeout, or when ctx was done.
func (s *Server) Stop(ctx context.Context) (failed int) {
	failed = s.drain(ctx)
	s.closeConns()
	s.conns.wait(s.kill)
	s.Members.serve(nil)
	s.tap.Close()
	s.stopTasks()
	s.tasks.Wait()
	return failed
}

// Connections returns the number of client connections.
func (s *Server) Connections() int { return s.conns.count() }

func (s *Server) setLimits() {
	files := filesForConns()
	if s.MaxConnections == 0 {
		s.MaxConnections = files
	} else if s.MaxConnections > files {
		s.Logger.Warn("the limit on open files is too low for all client connections", "max_connections", s.MaxConnections, "enough_for", files)
	}
	s.MaxStreams = min(s.MaxStreams, math.MaxInt32)
	s.counters.Refusals.Logger = s.Logger
	s.conns.max, s.conns.files, s.conns.refusals = s.MaxConnections, files, &s.counters.Refusals
}

// startRelays creates the relays and the director, and starts everything that has to run until the drain has ended.
func (s *Server) startRelays(ctx context.Context) {
	instance := policy.NewInstance()
	s.director = &director.Director{
		Options: probe.Options{
			IsRemoved: func(id member.MemberID) bool { return s.removed.Load().Has(id) },
			TLS:       &s.memberTLS, AllowClientCertCN: s.AllowClientCertCN, Explain: s.ExplainMember, DialTimeout: s.DialTimeout,
			Network: s.Network, Instance: instance, Marks: s.Marks,
		},
		Config: state.Config{FailureWait: s.FailureWait, Prefer: s.Prefer}, SkipLeaderCheck: s.SkipLeaderCheck,
		Changed: s.Members.soon, Logger: s.Logger,
	}

	options := director.RelayOptions{
		Director: s.director, Owner: relayOwner{s}, Instance: instance, Limits: s.Limits,
		Counters: &s.counters, Memory: &s.Memory, Tap: &s.tap, Logger: s.Logger,
	}
	s.h1 = &h1.Relay{RelayOptions: options, CORS: s.CORS, HostNames: s.HostNames}
	s.h2 = &h2.Relay{RelayOptions: options, Bridges: relayOwner{s}, Pings: h2.DefaultPings}
	s.conns.private, s.conns.pooled = &s.h2.Stats.Private, &s.h1.Stats.ToMembers
	s.director.Relays = []director.Relay{s.h1, s.h2}

	if s.watcher != nil {
		s.tasks.Go(func() { s.watcher.Run(ctx) })
	}
	for _, run := range []func(context.Context, chan<- struct{}){s.director.Run, s.h2.Run} {
		ready := make(chan struct{})
		s.tasks.Go(func() { run(ctx, ready) })
		<-ready
	}
}
