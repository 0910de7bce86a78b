package discover

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/scripts/testkit/life"
)

var seeds = flag.Int("seeds", 50, "TestLives and TestSituations play `N` seeds")

var rootUser = remote.Credentials{Name: "root", Password: "secret"}

// maxRefreshes is how many refreshes a proxy may need after a step: one for each voter, and those that end with ErrDisagree.
const maxRefreshes = life.Machines + 2

// TestLives plays random lives of a cluster whose members replay their whole log at each start, as etcd 3.5 does before
// its first snapshot. To repeat one: go test ./discover -run 'TestLives/^17$' -seeds 17.
func TestLives(t *testing.T) {
	playSeeds(t, func(t *testing.T, seed int) {
		plan := life.New(seed, 1, 20)
		l := &fakeLife{t: t, fakeSite: newFakeSite(t), random: rand.New(rand.NewPCG(uint64(seed), 1))}
		l.configure(plan.Proxies[0])
		for _, step := range plan.Steps {
			t.Log(step)
			l.trace.note(step)
			l.play(step)
			l.await(step, step.Duties[0])
			l.checkReports(step.Duties[0])
		}
	})
}

// playSeeds runs a subtest for each seed, in a testing/synctest bubble.
func playSeeds(t *testing.T, play func(t *testing.T, seed int)) {
	// Syncing the cluster file and collecting garbage would take most of the time.
	defer debug.SetGCPercent(debug.SetGCPercent(800))
	if dir, err := os.MkdirTemp("/dev/shm", "etcdops-test-"); err == nil { //nolint:usetesting // t.TempDir may be on a disk
		defer os.RemoveAll(dir)
		t.Setenv("GOTMPDIR", dir)
	}
	limitSources(t, 9*time.Second) // if a source's limit and its first peer's ended together, the error would vary
	count := *seeds
	if testing.Short() {
		count = min(count, 10)
	}
	for seed := 1; seed <= count; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { play(t, seed) })
		})
	}
}

// fakeLife plays a life.Life with one proxy.
type fakeLife struct {
	*fakeSite
	t       *testing.T
	random  *rand.Rand
	history [][]member.Member                    // all lists in the living cluster's log
	logs    [life.Machines + 1][][]member.Member // those that each machine has
	config  Config
	proxy   *Follower // nil while it is off

	term     uint64 // the living cluster's
	revision int64
	lost     fakeEtcd    // the founder as it was before it started without its data
	kept     clusterFile // the proxy's file at that time

	conns       [life.Machines + 1]*grpc.ClientConn // for the proxy's pings
	hasAccepted bool                                // accept-cluster was run after the last restore
}

func (l *fakeLife) configure(p life.Proxy) {
	host := []string{"m", "m", "alias"}[l.random.IntN(3)]
	var peerURLs []string
	if p.ByClient && l.oneIn(3) { // another source must do no harm
		peerURLs = []string{peerURLOf(1)}
	}
	for _, machine := range p.Named {
		if p.ByClient {
			l.config.Endpoints = append(l.config.Endpoints, fmt.Sprintf("http://%s%d:2379", host, machine))
		} else {
			peerURLs = append(peerURLs, fmt.Sprintf("http://%s%d:2380", host, machine))
		}
	}
	l.config.InitialCluster, l.config.DataDir = strings.Join(peerURLs, ","), l.trace.dataDir
	l.config.Logger = l.trace.logger()
	l.t.Log(l.config.canonicalFlags())
}

func clusterIDOf(c life.Cluster) member.ClusterID { return member.ClusterID(1000 + c.Token) }

func entriesOf(c life.Cluster) (list []member.Member) {
	for _, m := range c.Members {
		list = append(list, entryOf(m))
	}
	return list
}

func turnOff(e *fakeEtcd) { e.isOn, e.isReady, e.hasQuorum = false, false, false }

func (l *fakeLife) play(step life.Step) {
	list := entriesOf(step.Cluster)
	switch step.Action {
	case life.ProxyOn:
		l.proxy = NewFollower(l.config)
	case life.ProxyOff:
		l.proxy = nil
	case life.Found, life.Restore:
		for machine := range l.logs {
			l.change(turnOff, machine)
		}
		l.history = [][]member.Member{unstarted(list, 0), list}
		l.restoreSnapshot(step)
	case life.Join:
		l.history = append(l.history, unstarted(list, len(list)-1))
		l.logs[step.On[0]] = slices.Clone(l.history)
		l.change(func(e *fakeEtcd) { *e = fakeEtcd{id: list[len(list)-1].ID, clusterID: clusterIDOf(step.Cluster)} }, step.On...)
		l.replay(step.On...)
		l.history = append(l.history, list)
	case life.Promote:
		l.history = append(l.history, list)
	case life.Remove:
		l.history = append(l.history, list)
		if l.etcd(step.On[0]).isOn && l.oneIn(2) { // it has applied its own removal
			l.logs[step.On[0]] = slices.Clone(l.history)
		}
		l.change(turnOff, step.On...)
	case life.Kill:
		l.change(turnOff, step.On...)
	case life.Recover:
		l.history = append(l.history, list)
		l.logs[step.On[0]] = slices.Clone(l.history)
		l.replay(step.On...)
		survivor := l.etcd(step.On[0]) // it may lack the last writes
		l.term, l.revision = survivor.term+1, survivor.revision
	case life.Start:
		l.replay(step.On...)
		l.term++
	case life.Boot: // the worst case is a retired machine that nobody tells to exit
		l.replay(step.On...)
	case life.Return:
		l.replay(step.On...)
		l.serveApart(step.On...)
	case life.Work:
		l.revision += manyWrites
	case life.StartWiped:
		l.startWiped(step.On[0])
	case life.UseWiped:
		l.useWiped(step.On[0], fewWrites)
	case life.FillWiped:
		l.useWiped(step.On[0], l.lost.revision+manyWrites)
	case life.AuthWiped:
		l.change(enableAuth, step.On...)
	case life.Remount:
		l.change(func(e *fakeEtcd) { *e = l.lost }, step.On...)
	case life.SetAuth:
	}
	l.replicate(step.Cluster)
}

// unstarted returns a list as it was before the members from an index on had published their client URLs.
func unstarted(list []member.Member, from int) []member.Member {
	list = slices.Clone(list)
	for n := from; n < len(list); n++ {
		list[n].ClientURLs = nil
	}
	return list
}

// replay starts machines, which show some lists of their logs, and then the last. Meanwhile, the proxy may refresh and restart.
func (l *fakeLife) replay(machines ...int) {
	for _, machine := range machines {
		log := l.logs[machine]
		for n, list := range log {
			l.change(func(e *fakeEtcd) { e.isOn, e.list = true, list }, machine)
			if l.proxy != nil && (l.oneIn(len(log)) || n == 1 && l.oneIn(2)) {
				l.t.Logf("  m%d replays %s", machine, names(list))
				l.refresh()
				if l.oneIn(4) {
					l.t.Log("  the proxy restarts")
					l.proxy = NewFollower(l.config)
				}
			}
		}
	}
}

// replicate lets clients write, and the running members catch up, if they have a quorum. A member may lack the last writes.
func (l *fakeLife) replicate(c life.Cluster) {
	if c.Serving() != nil {
		l.revision += fewWrites
	}
	for _, m := range c.Members {
		if m.Machine == c.Wiped {
			continue
		}
		if !m.IsRunning || c.Serving() == nil {
			l.change(func(e *fakeEtcd) { e.hasQuorum = false }, m.Machine)
			continue
		}
		l.logs[m.Machine] = slices.Clone(l.history)
		l.change(func(e *fakeEtcd) {
			*e = fakeEtcd{id: member.MemberID(m.ID), clusterID: clusterIDOf(c), list: entriesOf(c), isOn: true, isReady: true, hasQuorum: true, hasAuth: c.HasAuth}
			e.term, e.revision = l.term, l.revision-l.random.Int64N(fewWrites)
		}, m.Machine)
	}
}

func (l *fakeLife) oneIn(n int) bool { return l.random.IntN(n) == 0 }

func (l *fakeLife) refresh() error {
	list, err := l.trace.refresh(l.t.Context(), l.proxy)
	l.t.Logf("    has [%s], bans [%s], error: %.100v", names(list.Members), names(list.Removed), err)
	return err
}

// await refreshes until the proxy does its duty.
func (l *fakeLife) await(step life.Step, duty life.Duty) {
	if l.proxy == nil {
		return
	}
	if duty.RefusesWiped {
		l.checkRefusal(step.Wiped)
		return
	}
	if l.oneIn(2) { // a ping may come before the first refresh
		l.ping()
	}

	var err error
	for range maxRefreshes {
		err = l.refresh()
		if l.sendsTo(duty.Avoids) {
			l.t.Fatal("the proxy uses the old half")
		}
		if !duty.Serves {
			return
		}
		if l.needsAccept(step, duty) {
			l.hasAccepted = true
			err = l.trace.accept(l.t.Context(), l.proxy, clusterIDOf(step.Cluster))
			l.t.Log("  accept-cluster:", err)
		}
		if err = errors.Join(err, l.check(step, duty)); err == nil {
			return
		}
	}
	l.t.Fatal(err)
}

// needsAccept reports whether the proxy excludes the living cluster in a way that its duty allows.
func (l *fakeLife) needsAccept(step life.Step, duty life.Duty) bool {
	if !duty.MayNeedAccept {
		return false
	}
	saved := l.file()
	isExcluded := saved.ClusterID != clusterIDOf(step.Cluster) || len(saved.Removed.In(entriesOf(step.Cluster))) > 0
	return isExcluded || (duty.MayLookWiped && slices.ContainsFunc(saved.Marks, isFork))
}

// file returns the proxy's cluster file, or the zero value.
func (l *fakeLife) file() clusterFile {
	saved, _ := readClusterFile(clusterFilePath(l.config.DataDir))
	return saved
}

// check returns why the proxy doesn't do the duty to serve, or nil.
func (l *fakeLife) check(step life.Step, duty life.Duty) error {
	truth := entriesOf(step.Cluster)
	list, err := l.proxy.LastFor(l.t.Context(), remote.Credentials{})
	if duty.MayBeHidden && errors.Is(err, remote.ErrNeedsUser) {
		list, err = l.trace.lastFor(l.t.Context(), l.proxy, rootUser)
	}
	used, refused := l.ping()
	switch {
	case !overlap(used, step.Serving()):
		return errors.New("the proxy uses no living member")
	case overlap(refused, step.Serving()):
		return fmt.Errorf("the proxy refuses the living members %v", refused)
	case len(list.Removed.In(truth)) > 0:
		return errors.New("the proxy bans a living member")
	case err != nil:
		return err
	case !member.SameLists(list.Members, truth):
		return fmt.Errorf("the members are %s, not %s", names(truth), names(list.Members))
	case slices.ContainsFunc(duty.Bans, func(machine int) bool { return !list.Removed.Has(l.etcd(machine).id) }):
		return fmt.Errorf("the proxy doesn't ban all of %v", duty.Bans)
	}
	return l.checkMarks(step, duty)
}

// sendsTo reports whether the director would use one of the machines, if no other one served.
func (l *fakeLife) sendsTo(machines []int) bool {
	used, _ := l.ping()
	return overlap(used, machines)
}

func overlap(some, others []int) bool {
	return slices.ContainsFunc(some, func(machine int) bool { return slices.Contains(others, machine) })
}
