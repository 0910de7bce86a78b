package discover

import (
	"testing"
	"time"

	"etcdops/discover/remote"
	"etcdops/scripts/testkit/fake"
)

const strayID = 0x2222222222222222

var (
	allPeers     = Config{InitialCluster: "http://m1:2380,http://m2:2380,http://m3:2380"}
	allEndpoints = Config{Endpoints: []string{"http://m1:2379", "http://m2:2379", "http://m3:2379"}}
)

// runAlone makes m1 a cluster of one with another ID.
func (s *scenario) runAlone() {
	s.serve(1)
	s.change(func(e *fakeEtcd) { e.clusterID = strayID }, 1)
}

func TestNewProxyAvoidsOnlyAStrayMember(t *testing.T) {
	for name, test := range map[string]struct {
		config Config
		larger []int
		change func(*fakeEtcd) // for m2 and m3
		want   string
	}{
		"peer URLs":           {allPeers, []int{1, 2, 3}, nil, "m1, m2, m3"},
		"endpoints":           {allEndpoints, []int{1, 2, 3}, nil, "m1, m2, m3"},
		"alias":               {Config{InitialCluster: "http://alias1:2380,http://alias2:2380"}, []int{1, 2, 3}, nil, "m1, m2, m3"},
		"peer URLs with auth": {allPeers, []int{1, 2, 3}, enableAuth, "m1, m2, m3"},
		"hidden list":         {allEndpoints, []int{1, 2, 3}, enableAuth, "m1"},
		"not listed":          {allPeers, []int{2, 3}, nil, "m1"},
		"no quorum":           {allPeers, []int{1, 2, 3}, func(e *fakeEtcd) { e.hasQuorum = false }, "m1"},
		"another source":      {Config{InitialCluster: "http://m1:2380", Endpoints: allEndpoints.Endpoints}, []int{1, 2, 3}, nil, "m1"},
		"--cluster-id":        {Config{InitialCluster: allPeers.InitialCluster, ClusterID: strayID}, []int{1, 2, 3}, nil, "m1"},
	} {
		t.Run(name, func(t *testing.T) {
			runScenario(t, test.config, func(s *scenario) {
				s.serve(test.larger...)
				s.runAlone()
				if test.change != nil {
					s.change(test.change, 2, 3)
				}
				s.expect(test.want, "")
			})
		})
	}
}

func TestPinnedProxyKeepsAStrayMember(t *testing.T) {
	runScenario(t, allPeers, func(s *scenario) {
		s.runAlone()
		s.expect("m1", "")
		s.serve(1, 2, 3)
		s.runAlone()
		s.expect("m1", "")
		s.restart()
		list := s.expect("m1", "")
		if s.reads != 0 {
			s.t.Errorf("the refreshes have made %d reads", s.reads)
		}

		foreign := s.trace.foreign(s.t.Context(), s.proxy, list, remote.Credentials{})
		if len(foreign) != 1 || !foreign[0].ListsMember || foreign[0].ClusterID != clusterB {
			s.t.Errorf("a check finds %+v", foreign)
		}
	})
}

// A proxy that starts from its cluster file hasn't looked up the records.
func TestCheckLooksUpSRVRecordsAfterARestart(t *testing.T) {
	const record = "_etcd-server._tcp.example.test. 1 IN SRV 0 0 2380 "
	fake.NewDNS(t, record+"etcd.m1.", record+"etcd.m2.", "etcd.m1. 1 IN A 127.0.0.1", "etcd.m2. 1 IN A 127.0.0.1").Use(t)
	runScenario(t, Config{SRVDomain: "example.test"}, func(s *scenario) {
		s.runAlone()
		s.expect("m1", "")
		s.serve(1, 2, 3)
		s.runAlone()
		s.restart()

		foreign := s.trace.foreign(s.t.Context(), s.proxy, s.expect("m1", ""), remote.Credentials{})
		if len(foreign) != 1 || !foreign[0].ListsMember {
			s.t.Errorf("a check finds %+v", foreign)
		}
	})
}

func TestOnlyAClusterOfOneWaitsForOtherURLs(t *testing.T) {
	for want, machines := range map[time.Duration][]int{time.Second: {1}, 100 * time.Millisecond: {1, 2}} {
		runScenario(t, allEndpoints, func(s *scenario) {
			s.serve(machines...)
			s.show(3, 3) // its client port hangs
			began := time.Now()
			_, err := s.proxy.Refresh(s.t.Context())
			took := time.Since(began) - headStart // the time for finding out which member is at the third endpoint
			if err != nil || took != want {
				s.t.Errorf("with the members %v, the search took %v of simulated time, want %v; error: %v", machines, took, want, err)
			}
		})
	}
}
