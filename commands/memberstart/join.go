package memberstart

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/source"
	"etcdops/promote/etcd"
)

func (m *starter) join(ctx context.Context, wasProxy bool) error {
	m.logger.Info("reading the discovery service", "discovery", m.discovery())
	sources := m.conf.Discovery(m.tls, m.logger)
	registry, err := sources.Service().Read(ctx)
	switch {
	case errors.As(err, new(*source.RegistryError)):
		return console.Fail(console.ExitNoCluster, fmt.Errorf("%s: %w", m.discovery(), err), "check the token, or create a new one; to see each step, run: `etcdops proxy discover`")
	case err != nil:
		m.logger.Warn("can't read the discovery service; etcd will try on its own", "error", err)
	case registry.Taken(m.peerURLs()):
		return m.fallBack(ctx, registry)
	case !wasProxy:
		if err := m.checkLost(ctx, registry); err != nil {
			return err
		}
	}
	if wasProxy {
		return m.refuseProxyDir()
	}

	dataDir := m.conf.DataDir
	isLeftover := datadir.Exists(filepath.Join(dataDir, etcd.MemberDir))
	wasSignaled, exitErr := m.runEtcd()
	if isMember, err := etcd.HasLog(dataDir, m.conf.WALDir); exitErr == nil || wasSignaled || isMember || err != nil {
		return exitErr
	}

	if registry, err = sources.Service().Read(ctx); err != nil || !registry.Taken(m.peerURLs()) {
		return exitErr
	}

	if !isLeftover {
		aside, err := etcd.SetAsideFailedStart(dataDir)
		if err != nil {
			return console.Fail(console.ExitHalfway, err, "move that directory away by hand, then start again")
		}
		m.logger.Info("renamed the data of the failed start", "folder", cmp.Or(aside, "none"))
	}
	return m.fallBack(ctx, registry)
}

func (m *starter) discovery() string {
	sources := &m.conf.Sources
	if u, err := source.ParseDiscoveryURL(sources.DiscoveryURL); err == nil {
		return "discovery " + u.Redacted()
	}
	return fmt.Sprintf("discovery token %s at %s", sources.DiscoveryToken, strings.Join(sources.DiscoveryEndpoints, ","))
}

func (m *starter) peerURLs() []string {
	return config.SplitList(cmp.Or(m.values["initial-advertise-peer-urls"].Text, defaultPeerURL))
}

// defaultPeerURL is the default of etcd's --initial-advertise-peer-urls.
const defaultPeerURL = "http://localhost:2380"

// checkLost refuses to start a member that served the cluster before and has lost its log. The member
// would have forgotten its votes, and etcd would panic ("tocommit is out of range").
func (m *starter) checkLost(ctx context.Context, registry *source.Registry) error {
	if !registry.Bootstrapped() {
		return nil
	}
	if err := m.tls.Load(ctx, config.Peers, m.conf, m.logger); err != nil {
		return nil // etcd reads the same files and reports the error
	}

	sources := m.conf.Discovery(m.tls, m.logger)
	sources.PeerTLS, sources.DataDir, sources.BootstrapWait = m.tls.Peers, "", -1
	resolution, err := discover.Resolve(ctx, sources)
	if err != nil {
		return nil // the cluster isn't running yet
	}

	for _, known := range resolution.Members {
		// The list contains a member's client URLs only after the member has served (publishV3,
		// server/etcdserver/server.go).
		if len(known.ClientURLs) > 0 && member.SamePeerURLs(known.PeerURLs, m.peerURLs()) {
			id := known.ID
			return console.Fail(console.ExitRefused,
				fmt.Errorf("member %s (%s) has served this cluster before, but its log is not in %s", known.Name, id, m.conf.DataDir),
				prose.F("bring back its latest data, never an older copy; or remove the member with: `etcdops etcdctl --endpoints URL member remove %s`; then start a proxy here, and make it a member with: `etcdops proxy promote`", id))
		}
	}
	return nil
}

// fallBack handles a full cluster. It starts a proxy or returns an error, depending on --discovery-fallback.
func (m *starter) fallBack(ctx context.Context, registry *source.Registry) error {
	var names []string
	for _, member := range registry.Members[:registry.Size] {
		names = append(names, member.Name)
	}
	if m.Fallback == FallbackExit {
		return console.Fail(console.ExitClusterFull, fmt.Errorf("the cluster of %s is full: %s (%s), and %s is not one of them",
			m.discovery(), registry.Progress(), strings.Join(names, ", "), strings.Join(m.peerURLs(), ", ")),
			"use another token, or start a proxy with --discovery-fallback=proxy")
	}
	m.logger.Warn("the cluster is full: starting a proxy instead",
		"discovery", m.discovery(), "registered", registry.Progress(), "members", names, "own_peer_urls", m.peerURLs())
	return m.becomeProxy(ctx)
}

// runEtcd runs etcd in the foreground until it exits. It forwards signals, except those that this
// process ignores, as with nohup. The error is nil if etcd exited with code 0. If a signal killed etcd,
// the same signal kills this process. wasSignaled reports whether etcd exited because of a forwarded signal.
func (m *starter) runEtcd() (wasSignaled bool, err error) {
	cmd, err := m.joiningEtcd()
	if err != nil {
		return false, console.Fail(console.ExitFailed, err, datadir.Hint(err, os.TempDir()))
	}
	for _, file := range cmd.ExtraFiles {
		defer file.Close()
	}

	signals := make(chan os.Signal, 8)
	for _, sig := range []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2} {
		if !signal.Ignored(sig) {
			signal.Notify(signals, sig)
		}
	}

	process, err := etcd.Start(cmd, m.env.Stderr)
	if err != nil {
		return false, console.Fail(console.ExitFailed, err, prose.F("check that etcd can be run: %s --version", m.binary.Path))
	}
	for process.IsRunning() {
		select {
		case <-process.Done():
		case sig := <-signals:
			wasSignaled = wasSignaled || (sig != syscall.SIGUSR1 && sig != syscall.SIGUSR2)
			_ = process.Signal(sig) // an error means that etcd has already exited
		}
	}
	signal.Stop(signals)
	wasSignaled = wasSignaled || len(signals) > 0

	code, sig := process.Exit()
	logHint := etcd.LogOf(map[string]string{"log-outputs": m.values["log-outputs"].Text, "log-level": m.values["log-level"].Text}).Hint("above")
	switch {
	case sig != 0:
		signal.Reset(sig)
		_ = syscall.Kill(os.Getpid(), sig) // so that the parent process sees the same signal
		time.Sleep(time.Second)            // this process usually ends here
		return wasSignaled, console.Fail(128+int(sig), fmt.Errorf("etcd was killed by a signal: %v", sig), logHint)
	case code != 0:
		return wasSignaled, console.Fail(code, process.Err(), logHint)
	}
	return wasSignaled, nil
}

// joiningEtcd returns the command that runs etcd. If etcd finds the cluster full, it must exit and not
// become a proxy, even if its own --discovery-fallback is "proxy".
func (m *starter) joiningEtcd() (*exec.Cmd, error) {
	flag, value := FallbackFlag, FallbackExit
	var files []*os.File
	if file := m.values[config.FileFlag].Text; file != "" {
		text, err := config.SetFileKey(file, FallbackFlag, FallbackExit)
		var changed *os.File
		if err == nil {
			changed, err = datadir.Unnamed(text) // an unnamed file disappears even if we are killed
		}
		if err != nil {
			return nil, fmt.Errorf("prepare etcd's config file: %w", err)
		}
		files = []*os.File{changed}
		flag, value = config.FileFlag, "/dev/fd/3" // the first of ExtraFiles
	}

	cmd := m.binary.Command(append(slices.Clip(m.Args), "--"+flag+"="+value)...) // if a flag is repeated, etcd uses the last value
	// etcd doesn't start if a flag and its variable are both set.
	cmd.Env = slices.DeleteFunc(slices.Clone(m.env.Environ), func(entry string) bool { return strings.HasPrefix(entry, etcd.Variable(flag)+"=") })
	cmd.Stdout, cmd.ExtraFiles = m.env.Stdout, files
	return cmd, nil
}
