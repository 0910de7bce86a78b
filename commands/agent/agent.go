// Package agent is the process that "etcdops proxy start" runs. Call [Run].
//
// The agent itself lives as long as the process: it has the lock, the control socket, the registration,
// the member list and the metrics. Its two other parts, the proxy and etcd, start and stop as the
// phase requires: see promote/phase.go. Commands reach the agent through package control, and
// handlers.go answers them.
package agent

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/logs"
	"etcdops/discover"
	"etcdops/discover/clock"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/source"
	"etcdops/promote"
	"etcdops/promote/etcd"
	"etcdops/proxy"
	"etcdops/proxy/admin"
	"etcdops/proxy/policy"
	"etcdops/proxy/ports"
)

// Env is the environment of the agent.
type Env struct {
	*console.Console
	RunDir    string    // where the agent registers itself
	Version   string    // the version of etcdops
	Journaled io.Writer // see promote.Promoter
	Kept      KeptPorts // the sockets of the previous proxy: see TakePorts
}

type agent struct {
	Env
	conf    *config.Config
	log     *startLog
	out     logs.Output  // writes to log
	logger  *slog.Logger // writes to out
	started time.Time
	removal removal                               // what is known about the member's removal, for --discard-data
	failure atomic.Pointer[control.MemberFailure] // nil unless the member's etcd has just failed

	ctx, kill   context.Context    // ctx is done when the process should stop, kill when it should stop at once
	end         context.CancelFunc // cancels ctx
	starting    context.Context    // done when the Promoter has resumed, or with ctx
	markResumed context.CancelFunc // cancels starting
	hangups     <-chan os.Signal
	tasks       sync.WaitGroup // goroutines that end with ctx
	undo        []func()       // the cleanup for each step of open, which close runs in reverse

	promoter *promote.Promoter
	follower *discover.Follower // asks the cluster for its members
	members  *proxy.MemberList  // refreshes the follower's list, and passes it to the proxy
	tls      atomic.Pointer[tlsFiles]
	loading  sync.Mutex // held while tls is replaced
	metrics  []func()   // close the listeners of --listen-metrics-urls
	alarms   alarmCache // the members' last answers about alarms
	handlers *handlers
	ports    *ports.Group                 // the client listeners, which listen opens and serve passes to a proxy
	server   atomic.Pointer[proxy.Server] // nil if no proxy is running
	counted  atomic.Pointer[admin.Stats]  // the final counters of the last proxy; nil if none has stopped yet
}

// Run runs the agent until a signal stops it, or until a member's etcd exits. If it can't start, it
// tries again for as long as that may help.
func Run(ctx context.Context, env Env, conf *config.Config) error {
	drainCtx, killCtx, hangups, stop := watchSignals(ctx, env)
	defer stop()

	if out := conf.Log(env.Console); !out.IsForPerson() { // on a terminal, the notes follow the greeting
		logNotes(conf, out.Logger())
	}

	var a *agent // between two attempts, the agent only stays open if it runs a member
	err := Retry(drainCtx, hangups, conf, env.Console, func() error {
		if a == nil || !a.canTryAgain() {
			a.close()
			a = newAgent(killCtx, env, conf, hangups)
		}

		err := a.run(drainCtx)
		if a.hasLearnedOfRemoval(err) { // start over, so that --discard-data deletes the data, and a proxy runs
			a.close()
			a = newAgent(killCtx, env, conf, hangups)
			a.removal = confirmed
			err = a.run(drainCtx)
		}

		if a.hasEnded() { // release the lock and the ports until the next attempt
			a.close()
			a = nil
		}
		return err
	})
	a.close()

	if err == nil && killCtx.Err() != nil && ctx.Err() == nil {
		return console.Fail(console.ExitInterrupted, errors.New("stopped by a second signal, open requests were interrupted"), "to let requests finish, send only one signal")
	}
	return err
}

// hasLearnedOfRemoval reports whether etcd has exited because its member was removed, after --discard-data had to keep
// the data because nobody could confirm that.
func (a *agent) hasLearnedOfRemoval(err error) bool {
	exit, ok := errors.AsType[*etcd.ExitError](err)
	return ok && exit.Removed() && a.removal == unconfirmed
}

// hasEnded reports whether the agent is stopping or has stopped, so that it can't make another attempt.
func (a *agent) hasEnded() bool { return a.ctx.Err() != nil }

func newAgent(kill context.Context, env Env, conf *config.Config, hangups <-chan os.Signal) *agent {
	a := &agent{Env: env, conf: conf, log: &startLog{to: new(bytes.Buffer)}, started: time.Now(), kill: kill, hangups: hangups}
	a.out = conf.Log(env.Console)
	a.out.To = a.log
	if a.out.IsForPerson() {
		logNotes(conf, a.out.Logger())
	}
	limited := &limitedLog{Handler: a.out.Logger().Handler()}
	a.logger, a.undo = slog.New(limited), []func(){func() { limited.flush(kill) }}
	a.promoter = &promote.Promoter{
		Agent: a, Environ: a.Environ, Log: a.out.Etcd(), Logger: a.logger, Journaled: a.Journaled, SocketAccess: conf.SocketAccess,
		AllowClientCertCN: conf.AllowClientCertCN, Etcd: conf.MemberEtcd, DataVersion: conf.DataVersion,
	}
	return a
}

func logNotes(conf *config.Config, logger *slog.Logger) {
	for _, note := range conf.Notes {
		logger.Warn("setting ignored", "setting", note.Where, "reason", note.Reason, "hint", note.Hint)
	}
}

// run makes one attempt to start and, if that succeeds, blocks until the process has to stop. Afterwards, call close,
// or call run again if canTryAgain allows it.
func (a *agent) run(stop context.Context) error {
	isOpen := a.ctx != nil // an earlier attempt has left it open
	if isOpen {
		a.reloadTLS(func(string, error) {}) // the first attempt has logged the errors
	} else if err := a.open(stop); err != nil {
		a.end()
		return err
	}

	ctx, endAttempt := context.WithCancel(a.ctx) // the attempt also ends if a member's etcd exits
	var watching sync.WaitGroup
	watching.Go(func() { a.watchTLS(ctx) })

	startsAsMember := a.promoter.Phase().IsMember()
	err := a.promoter.Resume(ctx, endAttempt)
	a.markResumed()
	if err == nil {
		a.announceAndWait(ctx, startsAsMember)
		defer a.extendStop()()
	}

	// The agent of a member stays open for the next attempt, so that commands can ask why etcd has failed. Any other agent
	// ends with its attempt.
	endAttempt()
	if !a.canStayOpen() {
		a.end()
	}
	stopErr := a.promoter.Stop(a.kill)
	watching.Wait()
	if exit, ok := errors.AsType[*etcd.ExitError](stopErr); ok && stop.Err() != nil && exit.Signal == syscall.SIGTERM {
		stopErr = nil // the service manager also signals etcd, which may exit first
	}

	err = a.explainClone(errors.Join(err, stopErr))
	a.noteResult(err)
	return err
}

// announceAndWait tells people and the service manager that the start has succeeded, and blocks until ctx is done.
func (a *agent) announceAndWait(ctx context.Context, startsAsMember bool) {
	a.greetAsMember()
	if !startsAsMember { // otherwise, etcd says when it is ready
		// Whatever follows "systemctl start" expects a proxy that serves. But a cluster that is down must not hold up a boot.
		a.awaitStatus(greetingWait, isReady)
		_, _ = daemon.SdNotify(false, daemon.SdNotifyReady)
	}
	if clock.Sleep(ctx, settleTime) == nil { // etcd has kept running, so its last failure is over
		a.forgetFailure()
	}
	<-ctx.Done()
	a.notify("STOPPING=1\nSTATUS=draining")
}

// open starts the parts that live as long as the agent, and the proxy if the phase requires it.
func (a *agent) open(stop context.Context) error {
	a.ctx, a.end = context.WithCancel(stop)
	a.starting, a.markResumed = context.WithCancel(a.ctx)
	if err := inOrder(a.openDataDir, a.prepareMembers, a.start); err != nil {
		return err
	}
	a.showLog()
	a.notify("STATUS=looking for the cluster") // before Follow, which reports the result
	a.tasks.Go(func() { a.members.Follow(a.ctx) })
	return nil
}

// close undoes open. a may be nil.
func (a *agent) close() {
	if a == nil {
		return
	}
	a.end()
	a.leaveFailure()
	_ = a.promoter.Close(a.kill) // run has already returned etcd's error
	a.tasks.Wait()
	a.closeMetrics()
	for _, undo := range slices.Backward(a.undo) {
		undo()
	}
}

// prepareMembers prepares the member list. It sends no requests yet.
func (a *agent) prepareMembers() error {
	if ignored := a.conf.IgnoredVariables(a.Environ); len(ignored) > 0 {
		a.logger.Warn("variables ignored", "names", strings.Join(ignored, ","))
	}
	a.members = proxy.NewMemberList(a.conf.RefreshInterval, a.logger)
	sources := a.conf.Discovery(&a.tls.Load().TLS, a.logger)
	if len(sources.LastEndpoints) > 0 { // other programs often reach the cluster through this proxy
		sources.LastEndpoints = slices.DeleteFunc(slices.Clone(sources.LastEndpoints), policy.IsOwnURL(a.ctx, a.conf.ClientURLs()))
	}
	sources.Waiting = func(w *source.WaitingError) { a.members.Waiting(w.Error()) }
	sources.UsesFallback = a.members.UsesFallback
	a.follower = discover.NewFollower(a.promoter.Sources(sources))
	a.members.Source = a.follower
	a.handlers = &handlers{agent: a}
	a.promoter.SetFollower(a.follower)
	return nil
}

// start starts the agent and, if the phase requires it, the proxy. Promoter.Resume starts etcd.
func (a *agent) start() error {
	switch phase := a.promoter.Phase(); {
	case phase.IsMember():
		a.Kept.Close()
		return inOrder(a.openControl, a.recallFailure)
	case !a.promoter.NeedsProxy(): // a promotion has stopped the proxy for an etcd that can't share ports
		a.logger.Warn("clients have no endpoint until the promotion has ended", "hint", prose.Text("see its progress with: `etcdops proxy promote`"))
		return inOrder(a.openControl, func() error { return a.serveMetrics(false) })
	// Listen first: a proxy that can't listen creates no data directory, except to record a member's ports.
	case phase == promote.PhaseProxy:
		return inOrder(a.refuseServingNobody, a.listen, a.openControl, a.serve)
	}
	// A promotion or demotion is in progress, so the proxy runs beside etcd. Lock first, because only the holder of the lock
	// may take the ports from another process.
	return inOrder(a.openControl, a.listen, a.serve)
}

// inOrder runs the steps until one fails.
func inOrder(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// openControl locks the data directory, starts answering commands, and registers the agent so that commands find it.
func (a *agent) openControl() error {
	lock, err := datadir.Lock(a.conf.DataDir)
	if err != nil {
		return err
	}
	a.undo = append(a.undo, func() { _ = lock.Close() })

	stop, err := a.handlers.serve(context.WithoutCancel(a.ctx))
	if err != nil {
		return err
	}
	a.undo = append(a.undo, stop)

	if unregister, err := control.Register(a.RunDir, a.Status(), func() member.ClusterID { return a.follower.Sources().ClusterID }); err != nil {
		a.logger.Warn("not registered: other commands need --data-dir", "error", err, "hint", datadir.Hint(err, a.RunDir))
	} else {
		a.undo = append(a.undo, unregister)
	}
	return nil
}

// sameSignal is the time within which two signals count as one, because GNU's timeout command
// sends a signal to the process and then to its process group.
const sameSignal = 20 * time.Millisecond

// watchSignals returns two contexts. The first SIGINT or SIGTERM cancels drainCtx, and the second one
// cancels killCtx. SIGHUP is passed on to hangups, but cancels drainCtx if the terminal has been closed.
func watchSignals(ctx context.Context, env Env) (drainCtx, killCtx context.Context, hangups chan os.Signal, stop func()) {
	killCtx, kill := context.WithCancel(ctx)
	drainCtx, drain := context.WithCancel(killCtx)
	signals, hangups := make(chan os.Signal, 4), make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	signal.Notify(signals, syscall.SIGHUP, os.Interrupt, syscall.SIGTERM)

	go func() {
		var first time.Time
		for sig := range signals {
			switch {
			case sig == syscall.SIGHUP && (!first.IsZero() || !env.TerminalClosed()):
				// This SIGHUP only reaches hangups: it asks for a reload, or the agent is already stopping.
			case first.IsZero():
				first = time.Now()
				drain()
			case time.Since(first) > sameSignal:
				kill()
			}
		}
	}()
	return drainCtx, killCtx, hangups, func() { signal.Stop(hangups); signal.Stop(signals); close(signals); kill() }
}
