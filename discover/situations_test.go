package discover

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/scripts/testkit/fake"
	"etcdops/scripts/testkit/life"
)

// TestSituations has what the lives lack: all sources and all calls, stray members, halves, this machine's own member,
// changed flags, slow machines and deadlines. Its machines change in ways that no real cluster would, so it can't say which
// list is right. It checks the laws that always hold, and its traces show whether a change has altered any decision.
func TestSituations(t *testing.T) { playSituations(t, false) }

// Here, a source may name a URL twice, --endpoints may stand beside ETCD_ENDPOINTS, and head starts may be short.
func TestSituationsWithOddFlags(t *testing.T) { playSituations(t, true) }

func playSituations(t *testing.T, hasOddFlags bool) {
	dns := fake.NewDNS(t).Use(t)
	playSeeds(t, func(t *testing.T, seed int) {
		s := &situation{scenario: scenario{fakeSite: newFakeSite(t), t: t}, random: rand.New(rand.NewPCG(uint64(seed), 2)), dns: dns}
		s.hasOddFlags = hasOddFlags
		if hasOddFlags { // if two requests to one URL are abandoned together, the report has the time of either
			s.trace.varying = regexp.MustCompile(`,"took_ms":[\d.]+`)
		}
		s.members = s.someMachines(1 + s.random.IntN(4))
		s.changeFlags()
		for range 8 {
			s.changeCluster()
			s.changeProxy()
			for range 1 + s.random.IntN(4) {
				s.callOnce()
			}
		}
	})
}

// situation is a scenario that a seed chooses.
type situation struct {
	scenario
	random  *rand.Rand
	dns     *fake.DNS
	members []int // the machines of the main cluster

	hasOddFlags bool
}

const situationMachines = 5

func (s *situation) oneIn(n int) bool { return s.random.IntN(n) == 0 }

func (s *situation) someMachines(count int) (machines []int) {
	for _, n := range s.random.Perm(situationMachines)[:count] {
		machines = append(machines, n+1)
	}
	return machines
}

func (s *situation) anyMachine() int { return s.someMachines(1)[0] }

func (s *situation) anyMember() int { return s.members[s.random.IntN(len(s.members))] }

func oneOf[T any](s *situation, values ...T) T { return values[s.random.IntN(len(values))] }

// someURLs returns URLs with a format such as "http://%s:2380". Most of them lead to members.
func (s *situation) someURLs(format string) (urls []string) {
	host := oneOf(s, "m", "m", "m", "alias")
	for _, machine := range s.someMachines(situationMachines) {
		if len(urls) == 0 && s.oneIn(2) || slices.Contains(s.members, machine) && !s.oneIn(4) || s.oneIn(4) {
			urls = append(urls, fmt.Sprintf(format, fmt.Sprint(host, machine)))
		}
	}
	if len(urls) == 0 || s.oneIn(20) {
		urls = append(urls, fmt.Sprintf(format, "localhost"))
	}
	if s.hasOddFlags && s.oneIn(10) {
		urls = append(urls, oneOf(s, urls...))
	}
	return urls
}

// expectedMember describes the clusters that list a machine.
type expectedMember int

func (machine expectedMember) WhyNot(_ string, members []member.Member) error {
	if member.HasID(members, member.MemberID(machine)) {
		return nil
	}
	return errors.New("it lacks the expected member")
}

// changeFlags restarts the proxy with other sources.
func (s *situation) changeFlags() {
	c := Config{DataDir: s.trace.dataDir, Logger: s.trace.logger(), PeerTLS: &tls.Config{InsecureSkipVerify: true}}
	if s.oneIn(2) {
		c.InitialCluster = strings.Join(s.someURLs(oneOf(s, "http", "http", "http", "http", "https")+"://%s:2380"), ",")
	}
	switch s.random.IntN(8) {
	case 0, 1, 2:
		c.Endpoints = s.someURLs("http://%s:2379")
	case 3:
		c.LastEndpoints = s.someURLs("http://%s:2379")
		if s.hasOddFlags {
			c.Endpoints = oneOf(s, nil, nil, s.someURLs("http://%s:2379"))
		}
	}
	if s.oneIn(5) {
		c.SRVDomain = "example.test"
	}
	if s.oneIn(6) {
		c.DiscoveryURL, c.BootstrapWait = "http://"+registryAddress+fake.TokenPath, oneOf(s, -1, 0, 3*time.Second)
	}
	if s.oneIn(8) {
		c.ClusterID = oneOf[member.ClusterID](s, clusterB, clusterB, strayID, member.StockClusterID)
	}
	if s.oneIn(8) {
		c.Expected = expectedMember(s.anyMachine())
	}
	if s.oneIn(8) {
		c.UsesFallback = func() bool { return true }
	}
	if s.oneIn(60) {
		c.InitialCluster = "oops"
	}
	if s.hasOddFlags {
		c.DialTimeout = oneOf(s, 0, 0, 0, 50*time.Millisecond)
	}
	c.Strict, c.PreferFile, c.AnyCluster = s.oneIn(6), s.oneIn(10), s.oneIn(10)
	s.trace.note("flags:", c.DiscoveryURL, c.SRVDomain, c.InitialCluster, c.Endpoints, c.LastEndpoints, c.ClusterID, c.Strict, c.PreferFile, c.AnyCluster)
	s.config = c
	s.restart()
	s.changeSources()
}

// changeSources changes what the name server and the discovery service answer.
func (s *situation) changeSources() {
	var records []string
	service, port := "server", 2380
	if s.oneIn(3) {
		service, port = "client", 2379
	}
	for _, machine := range s.someMachines(s.random.IntN(4)) {
		records = append(records, fmt.Sprintf("_etcd-%s._tcp.example.test. 1 IN SRV 0 0 %d m%d.", service, port, machine), fmt.Sprintf("m%d. 1 IN A 127.0.0.1", machine))
	}
	s.dns.Set(func(d *fake.DNS) { d.Zone = fake.Zone(s.t, records) })

	registry := new(fake.Registry) // it has no token
	if !s.oneIn(3) {
		values := fake.Entries(s.someURLs("http://%s:2380")...)
		registry.Size = fmt.Sprint(len(values) + oneOf(s, 0, 0, 0, 1))
		for _, value := range values {
			registry.Change(func() { registry.Register(value) })
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.registry = oneOf(s, registry, registry, registry, nil)
}

// changeProxy may restart the proxy, in one of several ways.
func (s *situation) changeProxy() {
	switch s.random.IntN(16) {
	case 0, 1, 2:
		s.trace.note("the proxy restarts")
		s.restart()
	case 3, 4:
		s.changeFlags()
	case 5:
		s.changeSources()
	case 6, 7:
		if s.oneIn(2) {
			s.restart()
		}
		own := s.anyMember()
		s.trace.note("the proxy's own member is", own)
		s.proxy.SetOwnMember([]string{peerURLOf(own)}, s.someURLs("http://%s:2380"), oneOf(s, nil, s.config.PeerTLS))
	case 8:
		peers := `{"PeerURLs":["` + strings.Join(s.someURLs("http://%s:2380"), `","`) + `"]`
		withoutMembers := fmt.Sprintf(`%s,"cluster_id":"%x","flags":%q}`, peers, clusterB, s.config.canonicalFlags())
		s.replaceFile(oneOf(s, peers+"}", peers+"}", peers+"}", withoutMembers, "{"))
	case 9:
		s.replaceFile("")
	}
}

// replaceFile restarts the proxy with another cluster file, or with none.
func (s *situation) replaceFile(content string) {
	s.trace.note("the proxy restarts with the file", content)
	if err := os.RemoveAll(filepath.Join(s.trace.dataDir, "proxy")); err != nil {
		s.t.Fatal(err)
	}
	if content != "" {
		writeFile(s.t, s.trace.dataDir, content)
	}
	s.restart()
}

// changeCluster sets up all machines and the network again.
func (s *situation) changeCluster() {
	before := s.members
	switch s.random.IntN(8) {
	case 0: // a member joins or leaves
		if machine := s.anyMachine(); !slices.Contains(before, machine) {
			s.members = append(slices.Clone(before), machine)
		} else if len(before) > 1 {
			s.members = withoutMachine(before, machine)
		}
	case 1, 2: // a recovery
		s.members = []int{s.anyMember()}
	case 3, 4:
		s.members = s.someMachines(1 + s.random.IntN(4))
	}

	s.change(turnOff, 1, 2, 3, 4, 5)
	if s.oneIn(2) { // the members of the last list don't know that they have left
		s.serve(before...)
		hasQuorum := s.oneIn(2)
		s.change(func(e *fakeEtcd) { e.hasQuorum = hasQuorum }, before...)
	}
	s.serve(s.members...)
	for range s.random.IntN(3) {
		s.addRival()
	}

	// No two addresses are equally near, so the order of the answers is the same in each run.
	delays := map[string]time.Duration{}
	for _, host := range []string{"m1", "m2", "m3", "m4", "m5", "alias1", "alias2", "alias3", "alias4", "alias5", "localhost"} {
		for _, port := range []string{":2379", ":2380"} {
			delays[host+port] = time.Duration(1 + s.random.IntN(9e6))
		}
	}
	s.mu.Lock()
	s.closed, s.delays = []string{"localhost:7001"}, delays
	s.mu.Unlock()
	for range s.random.IntN(4) {
		s.someFault()()
	}

	for machine := 1; machine <= situationMachines; machine++ {
		if e := s.etcd(machine); e.isOn {
			s.trace.note("machine", machine, e.clusterID, names(e.list), "ready:", e.isReady, "quorum:", e.hasQuorum, "auth:", e.hasAuth)
		}
	}
}

func withoutMachine(machines []int, machine int) []int {
	return slices.DeleteFunc(slices.Clone(machines), func(n int) bool { return n == machine })
}

// addRival lets some machines give another list than the main cluster.
func (s *situation) addRival() {
	machine, some := s.anyMember(), s.someMachines(1+s.random.IntN(3))
	switch s.random.IntN(10) {
	case 0, 1: // a stray member
		s.serve(machine)
		s.change(func(e *fakeEtcd) { e.clusterID = strayID }, machine)
	case 2: // another cluster
		s.serve(some...)
		s.change(func(e *fakeEtcd) { e.clusterID = strayID }, some...)
	case 3: // another half
		s.serve(some...)
	case 4: // a member was forced to be a cluster of one
		s.serve(machine)
	case 5: // an outdated list
		s.show(s.anyMachine(), some...)
	case 6: // a member is still joining
		s.show(machine, s.members...)
		s.change(func(e *fakeEtcd) { e.list = unstarted(e.list, len(e.list)-1) }, machine)
	case 7: // a stock etcd
		stock := member.Member{ID: 1, Name: "default", PeerURLs: []string{"http://localhost:2380"}, ClientURLs: []string{"http://localhost:2379"}}
		s.serve(machine)
		s.change(func(e *fakeEtcd) { e.id, e.clusterID, e.list = 1, member.StockClusterID, []member.Member{stock} }, machine)
	case 8: // a learner, or a new member at an old address
		entry := entryOf(life.Member{Machine: machine, ID: oneOf(s, machine, machine+10), IsLearner: s.oneIn(2)})
		s.editEntries(func(m *member.Member) {
			if m.Name == entry.Name {
				*m = entry
			}
		})
		s.change(func(e *fakeEtcd) { e.id = entry.ID }, machine)
	case 9: // a load balancer
		s.editEntries(func(m *member.Member) { m.ClientURLs = append(slices.Clone(m.ClientURLs), "http://alias1:2379") })
	}
}

// editEntries changes the lists of the main cluster's machines.
func (s *situation) editEntries(edit func(*member.Member)) {
	s.change(func(e *fakeEtcd) {
		e.list = slices.Clone(e.list)
		for n := range e.list {
			edit(&e.list[n])
		}
	}, s.members...)
}

// someFault chooses a fault, and returns the function that causes it.
func (s *situation) someFault() func() {
	machines := oneOf(s, []int{s.anyMachine()}, []int{s.anyMember()}, []int{s.anyMember()}, s.members)
	if edit := oneOf(s, turnOff, enableAuth, enableAuth, loseQuorum, stopServing, nil, nil, nil, nil); edit != nil {
		return func() { s.change(edit, machines...) }
	}

	port, delay := oneOf(s, 2379, 2380, 2380), oneOf(s, 0, 0, 0, 200*time.Millisecond, 500*time.Millisecond, 2*time.Second, time.Hour)
	s.trace.note("port", port, "of", machines, "is closed, or takes", delay)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, machine := range machines {
			address := fmt.Sprintf("m%d:%d", machine, port)
			s.delays[address] += delay
			if delay == 0 {
				s.closed = append(s.closed, address)
			}
		}
	}
}

func loseQuorum(e *fakeEtcd)  { e.hasQuorum = false }
func stopServing(e *fakeEtcd) { e.isReady, e.hasQuorum = false, false }

// callOnce calls a random function. Sometimes its time is short, or a fault occurs meanwhile.
func (s *situation) callOnce() {
	limit := time.Minute
	if s.oneIn(10) {
		limit = oneOf(s, 0, 4*time.Millisecond, 250*time.Millisecond, 1700*time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), limit)
	defer cancel()
	if s.oneIn(10) {
		defer time.AfterFunc(time.Duration(s.random.IntN(2e7)), s.someFault()).Stop()
	}

	before, login := s.proxy.Last(), oneOf(s, rootUser, remote.Credentials{})
	switch s.random.IntN(12) {
	case 0, 1:
		s.resolve(ctx, login)
	case 2:
		id := oneOf[member.ClusterID](s, clusterB, clusterB, strayID)
		err := s.trace.accept(ctx, s.proxy, id)
		s.checkList(before, id, err)
	case 3, 4:
		list, _ := s.trace.lastFor(ctx, s.proxy, login)
		s.trace.foreign(ctx, s.proxy, list, login)
		s.checkUnchanged(before)
	case 5:
		_, err := s.trace.refreshAll(ctx, s.proxy, login)
		s.checkList(before, before.ClusterID, err)
	default:
		_, err := s.trace.refresh(ctx, s.proxy)
		s.checkList(before, before.ClusterID, err)
	}
}

// resolve searches as a command does, and checks that this changes nothing.
func (s *situation) resolve(ctx context.Context, login remote.Credentials) {
	config, file := oneOf(s, s.config, s.config, s.proxy.Sources()), s.trace.file()
	config.AskAll, config.CompareLists, config.Members.Login = s.oneIn(2), !s.oneIn(3), login
	config.DataDir = oneOf(s, config.DataDir, "")
	r, _ := s.trace.resolve(ctx, config)
	checkComplete(s.t, r)
	if s.trace.file() != file {
		s.t.Error("Resolve has changed the cluster file")
	}
}

// checkList checks laws 3 and 7 after a call that may change the list. pin is 0 if any cluster is right.
func (s *situation) checkList(before member.List, pin member.ClusterID, err error) {
	switch list := s.proxy.Last(); {
	case err != nil:
		s.checkUnchanged(before)
	case len(list.Members) == 0:
		s.t.Error("the list is empty")
	case pin != 0 && list.ClusterID != pin:
		s.t.Errorf("the proxy has left cluster %s for %s", pin, list.ClusterID)
	case len(list.Removed.In(list.Members)) > 0:
		s.t.Errorf("the list has the banned members %s", names(list.Removed.In(list.Members)))
	}
}

func (s *situation) checkUnchanged(before member.List) {
	if was, is := describe(before), describe(s.proxy.Last()); was != is {
		s.t.Errorf("the list has changed from %s to %s", was, is)
	}
}
