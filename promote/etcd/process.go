// Package etcd runs etcd as a child process, for promotions, "etcdops member start" and the demo. Find
// finds the program, Binary.Command returns its command, and Start runs it. Process.Err returns why the
// process exited.
package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"etcdops/discover/clock"
	"etcdops/discover/prose"
)

// DefaultGrace is how long etcd may take to stop before it is killed. A leader needs a few hundred
// milliseconds to transfer its leadership, and up to seven seconds if no other member can take
// over.
const DefaultGrace = 10 * time.Second

const (
	pollInterval     = 100 * time.Millisecond
	listenerInterval = 10 * time.Millisecond // how often to look for the listeners that a stopping etcd has closed
)

// Process is an etcd process.
type Process struct {
	// HasAnswered is set by the first response to an HTTP request. A learner only responds once it has the cluster's data.
	HasAnswered atomic.Bool

	cmd      *exec.Cmd
	lastLog  *lastLines
	stopping atomic.Bool
	done     chan struct{}
	err      error // written before done is closed
}

// Start starts etcd, without waiting until it serves requests. It copies etcd's output to log, except
// standard output if cmd.Stdout is set. If cmd.Env contains NOTIFY_SOCKET, Start forwards etcd's messages
// to the service manager.
//
// The child has its own process group, so that Ctrl-C in a terminal only reaches this process. On
// Linux, the child gets SIGTERM when this process exits, even if this process is killed.
func Start(cmd *exec.Cmd, log io.Writer) (*Process, error) {
	return Log{}.Start(cmd, log)
}

// Start is like the function Start, for an etcd with this log. cmd must include l.Overrides.
func (l Log) Start(cmd *exec.Cmd, log io.Writer) (*Process, error) {
	p := &Process{cmd: cmd, lastLog: newLastLines(log), done: make(chan struct{})}
	endRelay, err := relayNotifications(cmd)
	if err != nil {
		return nil, fmt.Errorf("start etcd: %w", err)
	}

	if l.isElsewhere() {
		cmd.Stdout = l.copyTo(p.lastLog)
	} else if cmd.Stdout == nil {
		cmd.Stdout = p.lastLog
	}
	cmd.Stderr = p.lastLog
	cmd.WaitDelay = DefaultGrace // a child process of etcd may keep its output open
	cmd.SysProcAttr = cmp.Or(cmd.SysProcAttr, &syscall.SysProcAttr{Setpgid: true})
	setDeathSignal(cmd.SysProcAttr)

	started := make(chan error)
	go func() {
		// Linux sends the death signal when the thread that started the process ends (PR_SET_PDEATHSIG).
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer close(p.done)
		defer endRelay()
		err := cmd.Start()
		started <- err
		if err != nil {
			return
		}

		_ = cmd.Wait() // the result is in ProcessState
		if !p.stopping.Load() {
			text := fmt.Sprintf("etcd exited (%s)", cmd.ProcessState)
			if cause := p.lastLog.cause(); cause != "" {
				text += ": " + cause
			}
			code, signal := p.Exit()
			p.err = &ExitError{code, signal, text, l}
		}
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start etcd: %w", err)
	}
	return p, nil
}

// RunForeground runs a command with this process's terminal, and returns its error. Like etcd, the
// command gets SIGTERM when this process exits.
func RunForeground(cmd *exec.Cmd) error {
	runtime.LockOSThread() // see Start
	defer runtime.UnlockOSThread()
	cmd.SysProcAttr = new(syscall.SysProcAttr)
	setDeathSignal(cmd.SysProcAttr)
	return cmd.Run()
}

// Pid returns the process ID.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Done returns a channel that is closed when the process has exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// IsRunning reports whether the process is still running.
func (p *Process) IsRunning() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// ExitError reports how etcd exited, unless Stop or Kill stopped it.
type ExitError struct {
	Code   int            // -1 if a signal killed it
	Signal syscall.Signal // 0 if no signal killed it
	Text   string         // includes the likely cause from etcd's log
	Log    Log
}

func (e *ExitError) Error() string { return e.Text }

// Removed reports whether the member was removed from the cluster.
func (e *ExitError) Removed() bool { return strings.Contains(e.Text, RemovedText) }

// MayBeRemoved reports whether etcd has exited as a removed member does, although its log doesn't say so. etcd only
// logs that as a warning, and then exits with 0 (startEtcdOrProxyV2 in server/etcdmain/etcd.go).
func (e *ExitError) MayBeRemoved() bool { return e.Code == 0 && !e.Removed() }

// AsRemoved returns the same error for a member that the cluster no longer lists.
func (e *ExitError) AsRemoved() *ExitError {
	removed := *e
	removed.Text += ": " + RemovedText
	return &removed
}

// BadAddress reports whether etcd couldn't listen on an address that this machine doesn't have.
func (e *ExitError) BadAddress() bool { return strings.Contains(e.Text, syscall.EADDRNOTAVAIL.Error()) }

// PortInUse reports whether another program listens at one of etcd's addresses.
func (e *ExitError) PortInUse() bool { return strings.Contains(e.Text, syscall.EADDRINUSE.Error()) }

// PortInUseHint says what to do if a port is in use. Debian's package starts its etcd when it is installed.
const PortInUseHint prose.Text = "stop the other program, which `ss -ltnp` shows; if it is the etcd package's own service, and you don't use it, run: `systemctl disable --now etcd.service`"

// ClusterNotReady reports whether etcd refused to join because the cluster hasn't decided on its version
// yet, or because a member hasn't applied the change that added the new member. etcd reports the same
// errors if the versions are incompatible (isCompatibleWithVers in server/etcdserver/cluster_util.go), or
// if --initial-cluster is wrong (ValidateClusterAndAssignIDs in
// server/etcdserver/api/membership/cluster.go).
func (e *ExitError) ClusterNotReady() bool {
	return strings.Contains(e.Text, "incompatible with current running cluster") || strings.Contains(e.Text, "member count is unequal")
}

// Err returns an *ExitError, or nil if the process is still running or was stopped by Stop or Kill.
func (p *Process) Err() error {
	if p.IsRunning() {
		return nil
	}
	return p.err
}

// Rejection returns why a TLS handshake at a peer URL has recently failed, or "".
func (p *Process) Rejection() string { return p.lastLog.rejection() }

// Poll repeats f until f reports that it is done, and returns the error of the last call. If the process
// exits or ctx is done first, Poll returns the reason.
func (p *Process) Poll(ctx context.Context, f func(context.Context) (done bool, err error)) error {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		done, err := f(ctx)
		if done {
			return err
		}
		select {
		case <-p.done:
			return cmp.Or(p.err, errors.New("etcd was stopped"))
		case <-ctx.Done():
			return fmt.Errorf("%w; last seen: %w", context.Cause(ctx), err)
		case <-ticker.C:
		}
	}
}

// Signal sends a signal to the process, unless it has exited.
func (p *Process) Signal(sig os.Signal) error {
	if err := p.cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("signal etcd: %w", err)
	}
	return nil
}

// Exit returns the process's exit code, or the signal that killed it. Call it only after Done is
// closed.
func (p *Process) Exit() (code int, sig syscall.Signal) {
	if status, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return -1, status.Signal()
	}
	return p.cmd.ProcessState.ExitCode(), 0
}

// Stop sends SIGTERM. It sends SIGKILL after the grace period, or when ctx is done. It returns when the
// process has exited.
func (p *Process) Stop(ctx context.Context, grace time.Duration) error {
	p.stopping.Store(true)
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-p.done:
		return nil
	case <-time.After(grace):
	case <-ctx.Done():
	}
	return p.Kill()
}

// StopRemoved is Stop for a member that was removed. etcd closes its peer URLs last, when it is done with its clients and
// its files. It then waits a second for the other members to close their connections, which they don't (Close in
// server/embed/etcd.go). So StopRemoved sends SIGKILL at that point.
func (p *Process) StopRemoved(ctx context.Context, grace time.Duration) error {
	ctx, kill := context.WithCancel(ctx)
	defer kill()
	go func() {
		for clock.Sleep(ctx, listenerInterval) == nil {
			if p.onlyWaitsForPeers() {
				kill()
			}
		}
	}()
	return p.Stop(ctx, grace)
}

// Kill sends SIGKILL and returns when the process has exited.
func (p *Process) Kill() error {
	p.stopping.Store(true)
	if err := p.Signal(syscall.SIGKILL); err != nil {
		return err
	}
	<-p.done
	return nil
}

// Environment returns environ without the variables that would change how etcd runs: ETCD_
// variables, which are settings; HTTP proxies, which etcd would use to connect to its peers; and
// NOTIFY_SOCKET, because the service manager only accepts messages from this process.
// ETCD_UNSUPPORTED_ARCH is kept, because on some machines etcd doesn't start without it.
func Environment(environ []string) []string {
	clean := make([]string, 0, len(environ))
	for _, entry := range environ {
		name, _, _ := strings.Cut(entry, "=")
		if (strings.HasPrefix(name, "ETCD_") && name != "ETCD_UNSUPPORTED_ARCH") || name == "NOTIFY_SOCKET" {
			continue
		}
		switch strings.ToUpper(name) {
		case "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "NO_PROXY":
			continue
		}
		clean = append(clean, entry)
	}
	return clean
}
