//go:build linux

package lab

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

// stopTimeout is how long a process gets after SIGTERM. A leader that can't hand over needs 7 s.
const stopTimeout = 20 * time.Second

// Process is a program that runs in the background.
type Process struct {
	os   *os.Process
	done chan struct{} // closed when it has ended

	log      string // the path
	logStart int64  // the size of the log before the start
}

// Command returns a command that runs in dir. It gets none of our variables, because those of etcd
// and etcdctl would change its settings.
func Command(ctx context.Context, dir string, line []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Dir = dir
	cmd.Env = []string{"HOME=" + dir, "XDG_RUNTIME_DIR=" + dir}
	// In its own session, a process gets its share of CPU time on a busy machine: sched(7), autogroup.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd
}

// Start starts a program on a machine, and appends its output to NAME.log in dir.
func Start(ctx context.Context, m *Machine, dir, name string, line []string) (*Process, error) {
	log, err := os.OpenFile(filepath.Join(dir, name+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	p := &Process{done: make(chan struct{}), log: log.Name()}
	if p.logStart, err = log.Seek(0, io.SeekEnd); err != nil {
		return nil, err
	}
	cmd := Command(ctx, dir, line)
	cmd.Stdout, cmd.Stderr = log, log
	if err := m.Do(cmd.Start); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	p.os = cmd.Process
	go func() {
		cmd.Wait()
		close(p.done)
	}()
	return p, nil
}

// Running reports whether the process exists. p may be nil.
func (p *Process) Running() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Output returns what the process has printed so far.
func (p *Process) Output() string {
	text, err := os.ReadFile(p.log)
	if err != nil {
		return ""
	}
	return string(text[p.logStart:])
}

// Signal sends a signal.
func (p *Process) Signal(signal syscall.Signal) error { return p.os.Signal(signal) }

// Stop sends a signal and blocks until the process has ended. p may be nil.
func (p *Process) Stop(signal syscall.Signal) {
	if p == nil {
		return
	}
	p.os.Signal(signal)
	select {
	case <-p.done:
	case <-time.After(stopTimeout):
		p.os.Kill()
		<-p.done
	}
}
