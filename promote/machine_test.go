package promote_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"etcdops/discover"
	"etcdops/discover/member"
	"etcdops/promote"
	"etcdops/promote/cluster"
	"etcdops/promote/etcd"
	"etcdops/scripts/testkit/wait"
)

// leftoverFile marks the directory of an earlier, failed join.
const leftoverFile = "member/leftover"

// machine runs a Promoter as the agent does, with a fake agent, cluster and etcd.
type machine struct {
	t       *testing.T
	events  *events
	cluster *fakeCluster
	plan    *promote.Plan

	// The following fields belong to one run of the process: see boot.
	*promote.Promoter
	agent *fakeAgent
	ctx   context.Context
	end   context.CancelFunc

	// Tests only use the following fields while no operation is running.
	phases  []promote.Phase   // on disk, after each entry that changes it
	crashAt string            // the entry after which the process crashes
	disk    map[string][]byte // the files at the time of the crash
	hooks   map[string]func() // called after the entry, before the operation continues
}

// newMachine returns a running proxy. It marks the test as parallel.
func newMachine(t *testing.T) *machine {
	t.Parallel()
	return anotherMachine(t)
}

func anotherMachine(t *testing.T) *machine {
	self, err := os.Executable()
	must(t, err)
	m, peerURLs := &machine{t: t, events: &events{}, hooks: map[string]func(){}}, []string{reserveURL(t)}
	m.cluster = newFakeCluster(t, m.events)
	m.plan = &promote.Plan{
		Request: promote.Request{Name: "m3", PeerURLs: peerURLs, ListenPeerURLs: peerURLs, AdvertiseClientURLs: []string{reserveURL(t)}},
		DataDir: t.TempDir(), ClusterID: clusterID, Stamp: "old",
		Binary: etcd.Binary{Path: self, Args: []string{asEtcd}, Version: "3.7.3"},
	}
	t.Cleanup(func() {
		if t.Failed() && m.Promoter != nil {
			t.Logf("last events: %s\nlast lines: %q", m.events.take(), m.State().Lines)
		}
		m.shutDown()
	})
	must(t, m.boot())
	return m
}

// boot starts the process, and returns the error of Resume.
func (m *machine) boot() error {
	ctx, end := context.WithCancel(m.t.Context())
	p := &promote.Promoter{
		DataDir: m.plan.DataDir, ClientURLs: m.plan.AdvertiseClientURLs, Log: m.t.Output(), Journaled: m, Logger: slog.New(slog.DiscardHandler),
		Environ: []string{"GORACE=atexit_sleep_ms=0", "GOCOVERDIR=" + m.t.TempDir()},
	}
	agent := &fakeAgent{events: m.events, refresh: func() { p.Follower.Refresh(ctx) }}
	p.Agent = agent
	m.Promoter, m.agent, m.ctx, m.end = p, agent, ctx, end
	must(m.t, p.Open())
	p.SetFollower(discover.NewFollower(p.Sources(discover.Config{InitialCluster: "m1=" + m.cluster.urls[m1], DataDir: p.DataDir})))
	agent.runs.Store(!p.Phase().IsMember())
	agent.refresh()
	return p.Resume(ctx, end)
}

// shutDown stops the process, and returns the error of Close.
func (m *machine) shutDown() error {
	if m.Promoter == nil {
		return nil
	}
	m.end()
	err := m.Close(context.Background())
	m.Promoter = nil
	m.awaitEtcd(false)
	m.events.take()
	return err
}

// Write receives the journal's entries.
func (m *machine) Write(line []byte) (int, error) {
	entry := strings.TrimSpace(string(line))
	m.events.add(entry)
	state, _, err := promote.ReadState(m.plan.DataDir)
	phase := state.Phase
	if err == nil {
		m.phases = slices.Compact(append(m.phases, phase))
	}
	if hook := m.hooks[entry]; hook != nil {
		hook()
	}
	if entry == m.crashAt {
		m.disk = map[string][]byte{}
		err = errors.Join(err, filepath.WalkDir(m.plan.DataDir, func(path string, file fs.DirEntry, err error) error {
			if err == nil && file.Type().IsRegular() {
				m.disk[path], err = os.ReadFile(path)
			}
			return err
		}))
		m.end()
	}
	if err != nil {
		m.t.Errorf("after %q: %v", entry, err)
	}
	return len(line), nil
}

// changeClusterAfter changes the cluster between an entry in the journal and the operation's next request.
func (m *machine) changeClusterAfter(entry string, change func(*fakeCluster)) {
	m.hooks[entry] = func() { m.cluster.locked(func() { change(m.cluster) }) }
}

// crash runs an operation until it has written an entry, and stops the process. A cancelled operation
// may still change files, so crash restores them as they were right after the entry.
func (m *machine) crash(o operation, entry string) {
	m.t.Helper()
	m.crashAt, m.disk = entry, nil
	if err := m.run(o); m.disk == nil {
		m.t.Fatalf("no entry %q in %q: %v", entry, m.events.take(), err)
	}
	must(m.t, m.shutDown())
	must(m.t, os.RemoveAll(m.plan.DataDir))
	for path, content := range m.disk {
		must(m.t, writeFile(path, content))
	}
	m.crashAt = ""
}

// operation is a command of the operator.
type operation func(*machine) error

func start(m *machine) error  { return m.Start(m.plan, promote.Options{}) }
func demote(m *machine) error { return m.Demote(promote.Options{}) }
func resume(m *machine) error { return m.Continue(promote.Options{}) }
func abort(m *machine) error  { return m.Abort(promote.Options{}) }

func update(m *machine) error { return m.Update(promote.Request{}, etcd.Binary{}) }

func withoutEtcd(m *machine) error {
	return m.WithoutEtcd(func(context.Context) error { return nil })
}

// run begins an operation and returns its result.
func (m *machine) run(o operation) error {
	m.t.Helper()
	if err := o(m); err != nil {
		return err
	}
	return m.result()
}

func (m *machine) result() error {
	m.t.Helper()
	wait.Until(m.t, "the operation has ended", func() bool { return !m.State().Running })
	return m.State().Err
}

// becomeMember runs a promotion that the test isn't about.
func (m *machine) becomeMember() {
	m.t.Helper()
	must(m.t, m.run(start))
	m.events.take()
}

// replace makes the plan replace m2.
func (m *machine) replace(status string) {
	m.plan.Old = &promote.Old{ID: m2, Name: "m2", Status: status}
}

func (m *machine) replaceHealthy() { m.replace(member.Healthy) }

func (m *machine) awaitEtcd(runs bool) {
	m.t.Helper()
	wait.Until(m.t, map[bool]string{true: "etcd runs", false: "etcd is down"}[runs], func() (ok bool) {
		m.cluster.locked(func() { ok = (m.cluster.exit != nil) == runs })
		return ok
	})
}

// etcdPID returns the ID of the process that the last operation has started.
func (m *machine) etcdPID() (pid int) {
	for _, line := range m.State().Lines {
		fmt.Sscanf(line, "started etcd 3.7.3, process %d", &pid)
	}
	return pid
}

// endEtcd makes etcd exit. It returns a function that reports whether etcd has started again.
func (m *machine) endEtcd(cause string) (hasRestarted func() bool) {
	m.t.Helper()
	m.awaitEtcd(true)
	c, before := m.cluster, 0
	c.locked(func() { before = c.starts; c.exit <- cause })
	return func() (ok bool) {
		c.locked(func() { ok = c.starts > before })
		return ok
	}
}

// state is what an operator can see of a machine and its cluster.
type state struct {
	phase   promote.Phase
	runs    string // "proxy", "etcd" or both
	dirs    string // in the data directory, except our own
	members string
}

// The states in which operations usually end.
var (
	isProxy   = state{"proxy", "proxy", "proxy", "m1 m2"}
	isMember  = state{"member", "etcd", "member", "m1 m2 m3"}
	isDemoted = state{"proxy", "proxy", "member.0000000000000003 proxy", "m1 m2"}
	replaced  = state{"member", "etcd", "member", "m1 m3"}
)

// outcome is the result of an operation.
type outcome struct {
	err    string // see describe
	events string
	state  state
}

// expect checks an operation's error, the events since the last check, and the state.
func (m *machine) expect(err error, want outcome) {
	m.t.Helper()
	if events := m.events.take(); describe(err) != want.err || events != want.events || m.Phase() != want.state.phase {
		m.t.Fatalf("\n got phase %s, error %q (%v), events\n\t%s\nwant phase %s, error %q, events\n\t%s",
			m.Phase(), describe(err), err, events, want.state.phase, want.err, want.events)
	}
	var runs, dirs, members []string
	if m.agent.runs.Load() {
		runs = append(runs, "proxy")
	}
	if m.awaitEtcd(strings.Contains(want.state.runs, "etcd")); strings.Contains(want.state.runs, "etcd") {
		runs = append(runs, "etcd")
	}
	files, err := os.ReadDir(m.DataDir)
	must(m.t, err)
	for _, file := range files {
		if file.Name() != "etcdops" {
			dirs = append(dirs, file.Name())
		}
	}
	for _, one := range m.cluster.list() {
		members = append(members, name(one.ID)+map[bool]string{true: "(learner)"}[one.IsLearner])
	}
	read, _, err := promote.ReadState(m.DataDir)
	onDisk := read.Phase
	must(m.t, err)
	if got := (state{onDisk, strings.Join(runs, " "), strings.Join(dirs, " "), strings.Join(members, " ")}); got != want.state {
		m.t.Fatalf("\n got %q\nwant %q", got, want.state)
	}
	if m.ctx.Err() != nil {
		m.t.Fatal("the Promoter has ended the process")
	}
}

// describe returns what a command needs to know about an error.
func describe(err error) string {
	var phase *promote.PhaseError
	var halfway *promote.HalfwayError
	var undone *promote.UndoneError
	switch {
	case err == nil:
		return ""
	case errors.As(err, &phase):
		return "wrong phase"
	case errors.As(err, &halfway) && errors.As(err, new(*cluster.VoterError)):
		return "is a voter"
	case errors.As(err, &halfway):
		return "halfway in " + halfway.Step
	case errors.As(err, &undone) && undone.Refused:
		return "refused"
	case undone != nil:
		return "undone"
	}
	return err.Error()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
