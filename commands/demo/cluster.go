package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/dustin/go-humanize/english"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup"
	"etcdops/discover/datadir"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/promote/etcd"
)

func (d *demo) start(ctx context.Context) (err error) {
	began := time.Now()
	d.say("Starting %s and a proxy, with etcd %s …", english.Plural(d.Size, "member", ""), d.binary.Version)
	for _, m := range d.members {
		if err := d.startMember(m); err != nil {
			return err
		}
	}
	d.conf.DataDir = d.dir.Path("proxy.etcd")
	if d.Keep == "" && len(control.Socket(d.conf.DataDir)) > datadir.MaxSocketPath {
		d.conf.DataDir = d.dir.Path("p") // a Mac's TMPDIR has 56 bytes, which leaves one for this name
	}
	d.proxy, err = d.run("proxy", etcd.Binary{Path: d.self}, "proxy", "start", "--data-dir", d.conf.DataDir, "--listen-client-urls", d.ListenURLs,
		"--initial-cluster", d.conf.Sources.InitialCluster, "--proxy-refresh-interval", "5s") // to notice changes to the members soon
	if err != nil {
		return err
	}
	if err := d.waitHealthy(ctx); err != nil {
		return err
	}
	d.say("%s %s and a proxy are running (%v)", d.env.Err.Good.Sprint("✓"), english.Plural(d.Size, "member", ""), time.Since(began).Round(100*time.Millisecond))
	return nil
}

func (d *demo) startMember(m *demoMember) (err error) {
	m.etcd, err = d.run(m.name, d.binary, "--name", m.name, "--data-dir", d.dir.Path(m.name),
		"--listen-client-urls", m.client, "--advertise-client-urls", m.client,
		"--listen-peer-urls", m.peer, "--initial-advertise-peer-urls", m.peer,
		"--initial-cluster", d.conf.Sources.InitialCluster, "--initial-cluster-token", d.dir.Path(""),
		"--log-level", "warn")
	return err
}

func (d *demo) run(name string, program etcd.Binary, args ...string) (*etcd.Process, error) {
	log, err := d.dir.OpenFile(name+".log", os.O_CREATE|os.O_WRONLY|os.O_APPEND)
	if err != nil {
		return nil, err
	}
	cmd := program.Command(args...)
	// On an architecture that etcd doesn't support, it only starts with this variable.
	cmd.Env = append(etcd.Environment(d.env.Environ), "ETCD_UNSUPPORTED_ARCH="+runtime.GOARCH)
	return etcd.Start(cmd, log)
}

func (d *demo) waitHealthy(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	err := d.proxy.Poll(ctx, func(ctx context.Context) (bool, error) {
		for _, m := range d.members {
			if !m.etcd.IsRunning() {
				return true, fmt.Errorf("member %s: %w", m.name, m.etcd.Err())
			}
		}
		_, err := d.leaderIfHealthy(ctx)
		return err == nil, err
	})
	switch {
	case err != nil && !d.proxy.IsRunning():
		return d.proxyFailure()
	case err != nil:
		return console.Fail(console.ExitFailed, err, "run the demo again with --keep DIR and see the members' logs in DIR")
	}
	return nil
}

// leaderIfHealthy returns the leader. It returns an error if the proxy doesn't use all members.
func (d *demo) leaderIfHealthy(ctx context.Context) (leader *demoMember, err error) {
	report, err := control.Named(d.conf.DataDir).Client().Members(ctx, control.MembersRequest{Depth: health.DepthStatus})
	if err != nil {
		return nil, err
	}
	used := 0
	for _, seen := range report.Members {
		if seen.Status == member.Healthy && seen.Used {
			used++
		}
		if i := slices.IndexFunc(d.members, func(m *demoMember) bool { return m.name == seen.Name }); seen.Leader && i >= 0 {
			leader = d.members[i]
		}
	}
	if leader == nil || used < d.Size {
		return nil, fmt.Errorf("the proxy uses %d of %d members", used, d.Size)
	}
	return leader, nil
}

// proxyFailure shows the last two lines of the proxy's log, which usually are its error and its hint.
func (d *demo) proxyFailure() error {
	log, err := d.dir.ReadFile("proxy.log")
	lines := strings.Split(strings.TrimSpace(string(log)), "\n")
	for _, line := range lines[max(0, len(lines)-2):] {
		d.env.Sayf("proxy.log: %s", line)
	}
	return console.Fail(console.ExitFailed, errors.Join(errors.New("the demo's proxy has exited"), err),
		"for its whole log, run the demo again with --keep DIR")
}

// killLeaders kills the leader every KillEvery and starts it again. It skips a turn if a member isn't
// healthy yet, because the cluster would lose its quorum.
func (d *demo) killLeaders(ctx context.Context) {
	var comparing sync.WaitGroup
	defer comparing.Wait()
	for ticker := time.Tick(d.KillEvery); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker:
		}
		m, err := d.leaderIfHealthy(ctx)
		if err != nil {
			continue
		}
		if err := d.crash(ctx, m, &comparing); err != nil && ctx.Err() == nil {
			d.say("can't restart %s: %v", m.name, err)
			return
		}
	}
}

// noteNoKill keeps a short test from looking as if it had survived a crash.
func (d *demo) noteNoKill() {
	if !d.hasKilled {
		d.env.Notef("no leader was killed: the demo ended before its first kill; run it for longer, or shorten --kill-leader-every")
	}
}

// poll repeats try until it succeeds, the proxy exits, or startTimeout has passed.
func (d *demo) poll(ctx context.Context, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return d.proxy.Poll(ctx, func(ctx context.Context) (bool, error) {
		err := try(ctx)
		return err == nil, err
	})
}

func (d *demo) runCommand(ctx context.Context) error {
	endpoint := d.conf.ListenClientURLs[0].String()
	cmd := exec.CommandContext(ctx, d.Command[0], d.Command[1:]...)
	cmd.Env = slices.DeleteFunc(slices.Clone(d.env.Environ), func(entry string) bool { return strings.HasPrefix(entry, srvVariable+"=") })
	cmd.Env = append(cmd.Env, "ETCDCTL_ENDPOINTS="+endpoint, "ETCD_ENDPOINTS="+endpoint)
	cmd.Env = append(cmd.Env, lookup.DemoEntry(cmd.Env, d.conf.DataDir))
	cmd.Stdin, cmd.Stdout, cmd.Stderr = d.env.Stdin, d.env.Stdout, d.env.Stderr
	cmd.Cancel = func() error {
		if d.env.StdinTTY && strings.Contains(context.Cause(ctx).Error(), syscall.SIGINT.String()) {
			return nil // the terminal has already sent SIGINT to the command
		}
		return cmd.Process.Signal(syscall.SIGTERM)
	}
	cmd.WaitDelay = etcd.DefaultGrace
	err := etcd.RunForeground(cmd)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
			return console.Exit(128 + int(status.Signal()))
		}
		return console.Exit(exit.ExitCode())
	}
	return err
}

func (d *demo) close(ctx context.Context) error {
	if d.proxy != nil {
		agent := control.Named(d.conf.DataDir)
		agent.Ask(ctx)
		_ = d.proxy.Stop(ctx, etcd.DefaultGrace)
		for _, raw := range agent.ListenClientURLs {
			if socket, isSocket := strings.CutPrefix(raw, "unix://"); isSocket { // a promoted member leaves it behind
				_ = datadir.Delete(socket)
			}
		}
	}
	for _, m := range d.members {
		if m.etcd != nil {
			_ = m.etcd.Kill() // faster than a clean shutdown
		}
	}
	if d.Keep != "" {
		d.say("All data and logs are in %s.", d.Keep)
		return nil
	}
	return datadir.DeleteDir(d.dir.Path(""))
}
