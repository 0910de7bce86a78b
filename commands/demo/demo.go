// Package demo runs a cluster and a proxy in a temporary directory, for "etcdops demo". Call [Run].
package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/version"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/promote/etcd"
)

// DefaultMembers is the smallest cluster that survives the loss of a member.
const DefaultMembers = 3

const (
	maxMembers   = 9
	startTimeout = time.Minute     // how long the cluster may take to become healthy
	dirPrefix    = "etcdops-demo-" // the start of the names of all demo directories
	lockFile     = "lock"
)

// Options are the flags of the demo.
type Options struct {
	Size       int
	Etcd       string // a path, or etcd.Embedded
	Keep       string
	ListenURLs string
	KillEvery  time.Duration // 0: never
	Command    []string      // nil: run until a signal
}

type demo struct {
	Options
	env     *console.Console
	dir     *datadir.Dir
	lock    *os.File // see deleteDeadDemos
	members []*demoMember
	conf    *config.Config
	proxy   *etcd.Process // this binary, as a second process

	self        string      // the path of this program
	binary      etcd.Binary // the etcd that the members run
	spareClient string      // a client URL for a promotion of the proxy
	sparePeer   string      // the peer URL for a promotion of the proxy
	hasKilled   bool        // killLeaders has killed at least one leader
}

type demoMember struct {
	name, client, peer string
	etcd               *etcd.Process
}

// Run starts the demo, and removes it when ctx is done or the command has exited.
func Run(ctx context.Context, env *console.Console, opts Options) (err error) {
	d := &demo{Options: opts, env: env}
	if d.self, err = os.Executable(); err != nil {
		return fmt.Errorf("find our own binary: %w", err)
	}
	for _, step := range []func(context.Context) error{d.check, d.findEtcd, d.plan, d.makeDir} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	defer func() { err = errors.Join(err, d.close(context.WithoutCancel(ctx))) }()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go endWithGoRun(ctx, cancel)
	if err := d.start(ctx); err != nil {
		return err
	}

	if d.KillEvery > 0 {
		var killing sync.WaitGroup
		killing.Go(func() { d.killLeaders(ctx) })
		defer d.noteNoKill()
		defer killing.Wait()
		defer cancel()
	}

	if len(d.Command) > 0 {
		return d.runCommand(ctx)
	}
	d.explain()
	select {
	case <-ctx.Done():
		return nil
	case <-d.proxy.Done():
		return d.proxyFailure()
	}
}

func (d *demo) check(context.Context) error {
	switch {
	case d.Size < 1 || d.Size > maxMembers:
		return console.UsageError(prose.F("use --members=3, or another number from 1 to %d", maxMembers), "--members: %d isn't between 1 and %d", d.Size, maxMembers)
	case d.KillEvery < 0:
		return console.UsageError("for example: --kill-leader-every=10s", "--kill-leader-every must be greater than zero")
	case d.KillEvery > 0 && d.Size < DefaultMembers:
		return console.UsageError("use --members=3 or more", "--kill-leader-every: a cluster of %d loses its quorum without the leader", d.Size)
	case len(d.Command) == 0:
		return nil
	}
	if _, err := exec.LookPath(d.Command[0]); err != nil {
		return console.UsageError("put the program and its arguments after --", "can't run %s: %v", d.Command[0], etcd.Cause(err))
	}
	return nil
}

func (d *demo) findEtcd(ctx context.Context) (err error) {
	const hint = "use the path of an etcd 3.4 or later, or leave out --etcd for the built-in one"
	switch d.Etcd {
	case etcd.Embedded:
		d.binary = etcd.Binary{Path: d.self, Args: []string{"etcd"}, Version: version.Version}
		return nil
	case "":
		return console.UsageError(hint, "--etcd is empty")
	}

	if d.binary, err = etcd.Find(ctx, d.Etcd); err != nil {
		return console.UsageError(etcd.FindHint(err, hint), "--etcd: %w", err)
	}
	if member.IsVersionIn(d.binary.Version, "0.0", "3.4") {
		return console.UsageError(hint, "--etcd: %s is etcd %s", d.Etcd, d.binary.Version)
	}
	return nil
}

func (d *demo) plan(ctx context.Context) error {
	ports, err := reservePorts(ctx, 2*d.Size+2)
	if err != nil {
		return err
	}

	var cluster []string
	for i := range d.Size {
		m := &demoMember{name: fmt.Sprintf("m%d", i+1), client: "http://" + ports[2*i], peer: "http://" + ports[2*i+1]}
		d.members = append(d.members, m)
		cluster = append(cluster, m.name+"="+m.peer)
	}
	d.spareClient = "http://" + ports[2*d.Size]
	d.ListenURLs = cmp.Or(d.ListenURLs, d.spareClient)
	d.sparePeer = "http://" + ports[2*d.Size+1]

	values := config.Values{
		"initial-cluster":    {Text: strings.Join(cluster, ",")},
		"listen-client-urls": {Text: d.ListenURLs, Where: "--listen-client-urls"},
	}
	if d.conf, err = values.Parse(); err != nil {
		return err
	}

	for _, u := range d.conf.ListenClientURLs {
		if u.Scheme != "http" && u.Scheme != "unix" {
			return console.UsageError("use http:// or unix://; for a proxy with TLS, see: `etcdops proxy start --help-all`", "--listen-client-urls: the demo has no certificate for %s", u.String())
		}
	}
	return nil
}

func (d *demo) makeDir(context.Context) error {
	if d.Keep == "" {
		deleteDeadDemos()
		dir, err := datadir.Temp(dirPrefix)
		if err == nil {
			d.dir, err = datadir.Open(dir)
		}
		if err == nil {
			d.lock, err = d.dir.Lock(lockFile + ".new")
		}
		if err == nil { // another demo must never see the file unlocked
			err = d.dir.Rename(lockFile+".new", lockFile)
		}
		return err
	}

	entries, err := os.ReadDir(d.Keep)
	if len(entries) > 0 {
		return console.UsageError("choose an empty directory, or one that doesn't exist yet", "--keep: %s is not empty", d.Keep)
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		d.dir, err = datadir.Make(d.Keep, 0o700)
	}
	if err != nil {
		return console.UsageError("choose a directory that you can write to", "--keep: %s: %v", d.Keep, etcd.Cause(err))
	}
	return nil
}

// deleteDeadDemos deletes the directories of demos that were killed: no process holds their locks.
func deleteDeadDemos() {
	locks, _ := filepath.Glob(filepath.Join(os.TempDir(), dirPrefix+"*", lockFile))
	for _, path := range locks {
		dir, err := datadir.Open(filepath.Dir(path))
		if err != nil {
			continue
		}
		lock, err := dir.Lock(lockFile)
		if err == nil {
			_ = datadir.DeleteDir(dir.Path(""))
		}
		_ = lock.Close()
		_ = dir.Close()
	}
}

func fromGoRun() bool {
	exe, _ := os.Executable()
	return strings.Contains(exe, "/go-build")
}

// endWithGoRun stops the demo if "go run" is killed, because "go run" doesn't forward the signal.
func endWithGoRun(ctx context.Context, end func()) {
	for parent := os.Getppid(); fromGoRun() && ctx.Err() == nil; time.Sleep(time.Second) {
		if os.Getppid() != parent {
			end()
		}
	}
}

func (d *demo) say(format string, args ...any) {
	fmt.Fprintln(d.env.Stderr, console.Textf(format, args...))
}
