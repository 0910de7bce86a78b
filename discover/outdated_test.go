package discover

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"etcdops/discover/member"
	"etcdops/scripts/testkit/fake"
	"etcdops/scripts/testkit/life"
)

// scenario is a proxy at a fakeSite, for the cases that TestLives doesn't have. A member's ID is its machine.
type scenario struct {
	*fakeSite
	t      *testing.T
	config Config
	proxy  *Follower
}

func runScenario(t *testing.T, config Config, play func(*scenario)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		site := newFakeSite(t)
		config.DataDir, config.Logger = site.trace.dataDir, site.trace.logger()
		play(&scenario{site, t, config, NewFollower(config)})
	})
}

// show lets a machine answer at its peer port with a list, without a quorum.
func (s *scenario) show(machine int, listed ...int) {
	s.change(func(e *fakeEtcd) {
		*e = fakeEtcd{id: member.MemberID(machine), clusterID: clusterB, isOn: true}
		for _, n := range listed {
			e.list = append(e.list, entryOf(life.Member{Machine: n, ID: n}))
		}
	}, machine)
}

// serve makes these machines a cluster with a quorum.
func (s *scenario) serve(machines ...int) {
	for _, machine := range machines {
		s.show(machine, machines...)
	}
	s.change(func(e *fakeEtcd) { e.isReady, e.hasQuorum = true, true }, machines...)
}

func (s *scenario) restart() { s.proxy = NewFollower(s.config) }

// expect refreshes once, and compares the names of the members, and of those that are banned.
func (s *scenario) expect(members, banned string) member.List {
	s.t.Helper()
	list, err := s.trace.refresh(s.t.Context(), s.proxy)
	if err != nil || names(list.Members) != members || names(list.Removed) != banned {
		s.t.Fatalf("has %q and bans %q, want %q and %q; error: %v", names(list.Members), names(list.Removed), members, banned, err)
	}
	return list
}

func enableAuth(e *fakeEtcd) { e.hasAuth = true }

func TestOnlyALostMemberCostsARead(t *testing.T) {
	for _, config := range []Config{{InitialCluster: "http://m1:2380"}, {Endpoints: []string{"http://alias1:2379"}}} {
		runScenario(t, config, func(s *scenario) {
			s.serve(1, 2, 3)
			s.expect("m1, m2, m3", "")
			s.restart()
			s.serve(1, 2, 3, 4)
			s.expect("m1, m2, m3, m4", "")
			s.change(turnOff, 4)
			for range 8 {
				s.expect("m1, m2, m3, m4", "")
			}
			if s.reads != 0 {
				s.t.Errorf("a start, a new member and one that is down have cost %d reads", s.reads)
			}
			s.serve(1, 2, 3)
			s.expect("m1, m2, m3", "")
			before := s.requests
			for range 6 {
				s.expect("m1, m2, m3", "")
			}
			if s.reads != 1 || s.requests-before != 6 {
				s.t.Errorf("a removal has cost %d reads, and the next 6 refreshes %d requests", s.reads, s.requests-before)
			}
		})
	}
}

// The proxy restarts while it is undecided, and a new member answers before the survivor m2.
func TestRecoveryIsDecidedLater(t *testing.T) {
	peers := Config{InitialCluster: "http://alias1:2380,http://alias2:2380"}
	for name, test := range map[string]struct {
		config  Config
		closed  []string
		hasAuth bool
	}{
		"peer URLs":                {config: peers},
		"peer URLs and auth":       {config: peers, hasAuth: true},
		"only aliases of peers":    {config: peers, closed: []string{"m1:2380", "m2:2380"}},
		"only aliases for clients": {config: Config{Endpoints: []string{"http://alias1:2379", "http://alias2:2379"}}, closed: []string{"m1:2379", "m2:2379"}},
	} {
		t.Run(name, func(t *testing.T) {
			runScenario(t, test.config, func(s *scenario) {
				s.closed = test.closed
				s.serve(2, 3, 4)
				s.expect("m2, m3, m4", "")
				s.serve(1, 2, 5)
				s.change(turnOff, 2, 3, 4)
				s.expect("m1, m2, m5", "")
				s.restart()
				s.serve(1, 2, 5)
				s.change(func(e *fakeEtcd) { e.hasAuth = test.hasAuth }, 1, 2, 5)
				if list := s.expect("m1, m2, m5", "m3, m4"); len(list.Earlier) > 0 {
					s.t.Errorf("still undecided: %v", list.Earlier)
				}
			})
		})
	}
}

// m3 serves, and is in both lists. But the list without m4 and m5 is from another member.
func TestSurvivorMustGiveTheListItself(t *testing.T) {
	runScenario(t, Config{InitialCluster: "http://alias4:2380"}, func(s *scenario) {
		s.closed = []string{"m3:2380", "m4:2380", "m5:2380"}
		s.serve(3, 4, 5)
		s.change(enableAuth, 3, 4, 5)
		s.expect("m3, m4, m5", "")
		s.show(4, 1, 2, 3)
		s.expect("m1, m2, m3", "")
		if s.reads > 0 {
			s.t.Errorf("%d reads for a list that nobody can confirm", s.reads)
		}
		s.serve(3, 4, 5)
		s.expect("m3, m4, m5", "")
	})
}

func TestRestartBesideTheOldHalf(t *testing.T) {
	runScenario(t, Config{InitialCluster: peerURLOf(2)}, func(s *scenario) {
		s.serve(1, 2, 3)
		s.expect("m1, m2, m3", "")
		s.change(turnOff, 2, 3)
		s.show(1, 1)
		s.expect("m1", "")
		s.serve(1, 2, 3)
		s.show(1, 1)
		s.restart()
		s.expect("m1", "")
		s.serve(1)
		s.expect("m1", "m2, m3")
	})
}

// Accept doesn't leave a half that has a leader, even for a larger one.
func TestAcceptOnlyLeavesAStoppedHalf(t *testing.T) {
	runScenario(t, Config{InitialCluster: "http://m1:2380,http://m2:2380"}, func(s *scenario) {
		accept := func(members, others string) {
			s.t.Helper()
			err := s.trace.accept(s.t.Context(), s.proxy, clusterB)
			if list := s.proxy.Last(); err != nil || names(list.Members) != members || halfNames(list.Others) != others {
				s.t.Fatalf("got %q beside %q, want %q beside %q: %v", names(list.Members), halfNames(list.Others), members, others, err)
			}
		}
		s.serve(1)
		s.expect("m1", "")

		s.serve(2, 3)
		accept("m1", "m2, m3")

		s.change(turnOff, 1)
		accept("m2, m3", "")
	})
}

// m4 has a copy of the cluster, with the same ID.
func TestOtherFlagsLeaveTheSavedMembers(t *testing.T) {
	runScenario(t, Config{InitialCluster: peerURLOf(1)}, func(s *scenario) {
		s.serve(1, 2, 3)
		s.expect("m1, m2, m3", "")
		s.config.InitialCluster = peerURLOf(4)
		s.restart()
		s.show(4, 4)
		s.expect("m4", "")
		s.change(turnOff, 4)
		if list, err := s.proxy.Refresh(s.t.Context()); err == nil {
			s.t.Errorf("has returned to %s", names(list.Members))
		}
	})
}

// The URLs of a stock etcd may lead to another one with the same IDs, so they aren't asked again.
func TestListOfAStockEtcdIsNotKept(t *testing.T) {
	runScenario(t, Config{InitialCluster: peerURLOf(1)}, func(s *scenario) {
		s.serve(1)
		s.change(func(e *fakeEtcd) { e.list[0].PeerURLs = []string{"http://localhost:2380"} }, 1)
		s.expect("m1", "")
		s.show(1, 1)
		if list := s.expect("m1", ""); len(list.Earlier) > 0 {
			s.t.Errorf("keeps %v", list.Earlier)
		}
	})
}

func TestOwnMemberReplays(t *testing.T) {
	runScenario(t, Config{InitialCluster: peerURLOf(1)}, func(s *scenario) {
		s.proxy.SetOwnMember([]string{peerURLOf(2)}, nil, nil)
		s.show(2, 1)
		s.expect("m1", "")
		s.serve(2, 3, 4)
		s.expect("m2, m3, m4", "")
	})
}

func TestReplayAfterAFileWithoutMembers(t *testing.T) {
	runScenario(t, Config{InitialCluster: peerURLOf(1)}, func(s *scenario) {
		path, content := clusterFilePath(s.config.DataDir), `{"PeerURLs":["http://m2:2380"],"flags":"initial-cluster=http://m1:2380"}`
		if err := errors.Join(os.Mkdir(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
			s.t.Fatal(err)
		}
		s.show(2, 1)
		s.expect("m1", "")
		s.restart()
		s.serve(2)
		s.expect("m2", "")
	})
}

// The advice for a lost quorum needs the true members, although none of them can confirm a list.
func TestRetiredMachineWithoutAQuorum(t *testing.T) {
	runScenario(t, Config{InitialCluster: "http://m1:2380,http://m4:2380"}, func(s *scenario) {
		s.serve(4, 5, 6)
		s.expect("m4, m5, m6", "")
		s.change(turnOff, 4, 5, 6)
		s.show(1, 1, 2, 3)
		s.expect("m1, m2, m3", "")
		s.show(5, 4, 5, 6)
		for range 4 {
			s.expect("m4, m5, m6", "")
		}
	})
}

// All members were replaced while the proxy was off, and a retired machine still gives the cluster file.
func TestRetiredMachineAndSRVRecords(t *testing.T) {
	const record = "_etcd-server._tcp.example.test. 1 IN SRV 0 0 2380 "
	fake.NewDNS(t, record+"etcd.m1.", "etcd.m1. 1 IN A 127.0.0.1").Use(t)
	later := fake.NewDNS(t, record+"etcd.m3.", "etcd.m3. 1 IN A 127.0.0.1")
	runScenario(t, Config{SRVDomain: "example.test"}, func(s *scenario) {
		s.serve(1, 2)
		s.expect("m1, m2", "")
		later.Use(s.t)
		s.change(turnOff, 2)
		s.show(1, 1, 2)
		s.serve(3)
		s.expect("m1, m2", "")
		s.expect("m3", "") // it was the turn of m2
	})
}

func TestRetiredMachineAndEndpoints(t *testing.T) {
	runScenario(t, Config{InitialCluster: peerURLOf(1), Endpoints: []string{clientURLOf(3)}}, func(s *scenario) {
		s.show(1, 1, 2)
		s.serve(3)
		s.expect("m1, m2", "")
		s.expect("m1, m2", "")
		s.expect("m3", "") // it was the turn of m2
	})
}

func TestRestoreAfterAllMembersWereReplaced(t *testing.T) {
	runScenario(t, Config{InitialCluster: "http://m1:2380,http://m4:2380"}, func(s *scenario) {
		s.serve(1, 2, 3)
		s.expect("m1, m2, m3", "")
		s.change(turnOff, 1, 2, 3)
		s.serve(4, 5, 6)
		s.restart()
		s.expect("m4, m5, m6", "")
		s.change(turnOff, 4, 5, 6)
		s.serve(1, 2, 3)
		s.expect("m1, m2, m3", "")
	})
}

// During an upgrade of etcd, only some members hide the list.
func TestHiddenListOutvotesNobody(t *testing.T) {
	runScenario(t, Config{Endpoints: []string{clientURLOf(1)}}, func(s *scenario) {
		s.serve(1, 2, 3)
		s.change(enableAuth, 2, 3)
		s.expect("m1, m2, m3", "")
		s.serve(1, 2, 3, 4)
		s.change(enableAuth, 1, 2, 4)
		for round := range 8 {
			if round == 4 {
				s.restart()
			}
			if s.expect("m1, m2, m3, m4", "").IsHidden {
				s.t.Errorf("refresh %d: unconfirmed", round)
			}
		}
	})
}

func TestPeerURLsEndAHiddenList(t *testing.T) {
	runScenario(t, Config{InitialCluster: peerURLOf(1), Endpoints: []string{clientURLOf(1)}}, func(s *scenario) {
		s.serve(1, 2)
		s.change(enableAuth, 1, 2)
		s.closed = []string{"m1:2380"}
		s.expect("m1:2379", "")
		s.closed = nil
		s.expect("m1, m2", "")
	})
}

// The only named peer is retired, and the others' peer ports are closed for a while.
func TestRetiredPeerEndsNoHiddenList(t *testing.T) {
	runScenario(t, Config{InitialCluster: peerURLOf(1), Endpoints: []string{clientURLOf(4)}}, func(s *scenario) {
		s.serve(4, 5)
		s.expect("m4, m5", "")
		s.change(enableAuth, 4, 5)
		s.closed = []string{"m4:2380", "m5:2380"}
		s.show(1, 1, 2, 3)
		for range 3 {
			s.expect("m4, m5", "")
		}
		s.closed = nil
		if s.expect("m4, m5", "").IsHidden {
			s.t.Error("the list is still unconfirmed")
		}
	})
}

func TestNewMemberAtABannedAddressWithAuth(t *testing.T) {
	runScenario(t, Config{Endpoints: []string{clientURLOf(1), clientURLOf(2)}}, func(s *scenario) {
		s.serve(1, 2, 3)
		s.expect("m1, m2, m3", "")
		s.change(turnOff, 2, 3)
		s.serve(1)
		s.expect("m1", "m2, m3")
		s.change(enableAuth, 1)
		if list := s.expect("m1", "m2, m3"); names(list.Fallbacks) != "m2:2379" {
			s.t.Errorf("the fallbacks are %v", list.Fallbacks)
		}
	})
}

func TestListForAUserIsNotStored(t *testing.T) {
	runScenario(t, Config{Endpoints: []string{clientURLOf(1)}}, func(s *scenario) {
		s.serve(1)
		s.expect("m1", "")
		s.serve(1, 2)
		s.change(enableAuth, 1, 2)
		s.expect("m1", "")
		list, err := s.trace.lastFor(s.t.Context(), s.proxy, rootUser)
		if err != nil || names(list.Members) != "m1, m2" || list.IsHidden || !s.expect("m1", "").IsHidden {
			s.t.Errorf("got %+v, %v", list, err)
		}
	})
}

// The leader m1 was forced to be a cluster of one, and only its client port shows that. The others are electing a leader.
func TestElectingMajorityIsNotBanned(t *testing.T) {
	runScenario(t, Config{InitialCluster: peerURLOf(2)}, func(s *scenario) {
		s.serve(1, 2, 3)
		s.expect("m1, m2, m3", "")
		s.closed = []string{"m1:2380"}
		s.serve(1)
		s.change(func(e *fakeEtcd) { e.hasQuorum = false }, 2, 3)
		for range 6 {
			s.expect("m1, m2, m3", "")
		}
	})
}
