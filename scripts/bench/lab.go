//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"etcdops/discover/quote"
	"etcdops/scripts/testkit/loopback"
	"etcdops/scripts/testkit/peers"
)

const (
	// startTimeout is much longer than any program needs to start, even on a busy machine.
	startTimeout = 2 * time.Minute
	// tryTimeout limits each attempt while we wait for a condition.
	tryTimeout = 5 * time.Second
)

// bench holds the data that all loads share.
type bench struct {
	dir      string            // for all files of the processes
	loopback int               // the hosts are in 127.loopback.0.0/16
	hosts    int               // number of loopback addresses in use
	programs map[string]string // paths by name
}

// withBench creates a bench for the callback, and deletes its files afterwards. against may be empty.
func withBench(ctx context.Context, against string, run func(b *bench) error) error {
	network, err := loopback.Claim(2379, 2380, 2381, 3379, 4001, 12380)
	if errors.Is(err, loopback.ErrTaken) {
		return fmt.Errorf("%w\nhint: download what the benchmark needs, and give it a network of its own:\n"+
			"  go mod download && scripts/tools etcds && scripts/tools haproxy\n"+
			"  scripts/isolate go run ./scripts/bench %s", err, quote.Shell(os.Args[1:]...))
	} else if err != nil {
		return err
	}
	defer network.Close()
	dir, err := os.MkdirTemp("", "etcdops-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	b := &bench{dir: dir, loopback: network.N, programs: map[string]string{}}
	if against != "" {
		if b.programs[before], err = b.older(ctx, against); err != nil {
			return fmt.Errorf("-against %s: %w", against, err)
		}
	}
	return run(b)
}

// older returns the path of the etcdops that -against names. If that is a commit, it builds it.
func (b *bench) older(ctx context.Context, against string) (string, error) {
	if info, err := os.Stat(against); err == nil && !info.IsDir() {
		return filepath.Abs(against)
	}
	commit, err := output(ctx, "git", "rev-parse", "--quiet", "--verify", against+"^{commit}")
	if err != nil {
		return "", errors.New("it is neither a file nor a commit of this repository")
	}
	source, path := filepath.Join(b.dir, "source"), filepath.Join(b.dir, before)
	if _, err := output(ctx, "git", "archive", "--prefix=source/", "-o", source+".tar", commit); err != nil {
		return "", err
	}
	if _, err := output(ctx, "tar", "-xf", source+".tar", "-C", b.dir); err != nil {
		return "", err
	}
	return path, build(ctx, source, path)
}

// build builds etcdops. With -trimpath, versions in different directories share the packages in Go's cache.
func build(ctx context.Context, source, path string) error {
	_, err := output(ctx, "env", "CGO_ENABLED=0", "go", "build", "-C", source, "-trimpath", "-o", path, ".")
	return err
}

func (b *bench) host() string {
	b.hosts++
	return fmt.Sprintf("127.%d.%d.%d", b.loopback, 1+b.hosts/250, 1+b.hosts%250)
}

// program builds or downloads a program and returns its path. If the program isn't available for
// this machine, it returns "".
func (b *bench) program(ctx context.Context, name string) (path string, err error) {
	if path = b.programs[name]; path != "" {
		return path, nil
	}
	switch name {
	case "etcdops":
		path = filepath.Join(b.dir, name)
		err = build(ctx, ".", path)
	case "etcd-3.5":
		path, err = output(ctx, "scripts/tools", "etcds")
		path += "/3.5/etcd"
	case "haproxy":
		path, err = output(ctx, "scripts/tools", name)
	default:
		path, err = exec.LookPath(name)
	}
	b.programs[name] = path
	return path, err
}

// output returns the first line that a program prints.
func output(ctx context.Context, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = os.Stderr
	text, err := cmd.Output()
	line, _, _ := strings.Cut(string(text), "\n")
	return line, err
}

// lab holds the processes of a load and the directory where they run.
type lab struct {
	*bench
	dir       string
	processes []*process
	cluster   string // --initial-cluster
	member    string // client address of the first member, host:port
	network   *peers.Network
	// directPeers makes startMembers bypass the forwarders of network, which add latency.
	directPeers bool
	// machineFlags are added to those of the members that startOnMachines starts.
	machineFlags string
	// json makes the clients of all variants use the JSON gateway.
	json bool
	// haproxyTuning is added to haproxyConfig.
	haproxyTuning string
}

type process struct {
	*exec.Cmd
	name, command, log string
	done               chan struct{}
}

// inLab creates a lab for the callback. When the callback returns, inLab stops the lab's processes.
func (b *bench) inLab(ctx context.Context, run func(ctx context.Context, l *lab) error) error {
	dir, err := os.MkdirTemp(b.dir, "")
	if err != nil {
		return err
	}
	l := &lab{bench: b, dir: dir}
	ctx, stop := context.WithCancel(ctx)
	defer func() {
		stop()
		for _, p := range l.processes {
			<-p.done
		}
		_ = os.RemoveAll(dir)
	}()
	return run(ctx, l)
}

// start runs a command in the background until ctx is cancelled. The command may begin with VAR=VALUE,
// and end with >/dev/null. The word "" is an empty argument.
func (l *lab) start(ctx context.Context, name, command string) (*process, error) {
	// ETCD_ variables would change the settings of the programs.
	environ := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "ETCD") })
	arguments, discard := strings.CutSuffix(command, ">/dev/null")
	words := strings.Fields(arguments)
	for i, word := range words {
		if word == `""` {
			words[i] = ""
		}
	}
	i := slices.IndexFunc(words, func(word string) bool { return !strings.Contains(word, "=") })
	var err error
	if words[i], err = l.program(ctx, words[i]); err != nil {
		return nil, err
	}
	p := &process{name: name, command: command, log: filepath.Join(l.dir, name+".log"), done: make(chan struct{})}
	log, err := os.OpenFile(p.log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	p.Cmd = exec.CommandContext(ctx, "env", words...) // env replaces itself with the program
	p.Dir, p.Env, p.Stdout, p.Stderr = l.dir, append(environ, "XDG_RUNTIME_DIR="+l.dir), log, log
	if discard {
		p.Stdout = nil
	}
	// Pdeathsig kills the process when this program exits, even if it was killed. Setpgid keeps
	// Ctrl-C from reaching the process directly.
	p.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	if err := p.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	go func() {
		_ = p.Wait()
		close(p.done)
	}()
	l.processes = append(l.processes, p)
	return p, nil
}

// kill ends a process on purpose, so that it doesn't count as failed.
func (l *lab) kill(p *process) {
	_ = p.Process.Kill()
	<-p.done
	l.processes = slices.DeleteFunc(l.processes, func(other *process) bool { return other == p })
}

func (p *process) failure() error {
	select {
	case <-p.done:
	default:
		return nil
	}
	if p.ProcessState.Success() {
		return nil
	}
	return fmt.Errorf("%s failed: %v\n%s", p.name, p.ProcessState, p.endOfLog())
}

// endOfLog returns what the process has printed last. The file is deleted with the lab.
func (p *process) endOfLog() []byte {
	log, _ := os.ReadFile(p.log)
	return log[max(0, len(log)-2000):]
}

// until repeats f until f returns nil. After startTimeout, or if one of the lab's processes fails, it
// returns an error.
func (l *lab) until(ctx context.Context, f func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		try, cancel := context.WithTimeout(ctx, tryTimeout)
		err := f(try)
		cancel()
		if err == nil {
			return nil
		}
		var failed error
		for _, p := range l.processes {
			failed = errors.Join(failed, p.failure())
		}
		if failed != nil || ctx.Err() != nil {
			return errors.Join(err, failed)
		}
		_ = pause(ctx, 20*time.Millisecond)
	}
}

// pause waits for d. If ctx is cancelled earlier, it returns the cause.
func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
