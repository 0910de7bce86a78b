package discover

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"etcdops/discover/member"
)

// These tests restart a proxy with the cluster files of 2.1.0. The members m1 to m3 are at 10.55.0.1 to 10.55.0.3.

const (
	releasedCluster member.ClusterID = 0xbac74996dc59da32
	releasedM1      member.MemberID  = 0x5092b1575a04d7a4
)

// restartWith restarts the proxy with a cluster file from testdata. The key with the name lost, if any, is made unknown,
// which shows that a result depends on that key.
func (s *scenario) restartWith(name, lost string) {
	text := readFile(s.t, "../testdata/data-dirs/"+name)
	writeFile(s.t, s.config.DataDir, strings.ReplaceAll(text, `"`+lost+`":`, `"unknown":`))
	s.restart()
}

// serveReleased makes these machines a cluster that lists the members up to the last of them.
func (s *scenario) serveReleased(id member.ClusterID, term uint64, revision int64, machines ...int) {
	var list []member.Member
	for n := range machines[len(machines)-1] {
		host := fmt.Sprint("http://10.55.0.", n+1)
		list = append(list, member.Member{
			ID: releasedM1 + member.MemberID(n), Name: fmt.Sprint("m", n+1), PeerURLs: []string{host + ":2380"}, ClientURLs: []string{host + ":2379"},
		})
	}
	for _, machine := range machines {
		s.change(func(e *fakeEtcd) {
			*e = fakeEtcd{id: list[machine-1].ID, clusterID: id, list: list, isOn: true, isReady: true, hasQuorum: true, term: term, revision: revision}
		}, machine)
	}
}

// All three members had reached term 3 and revision 16. Then the proxy refused m1, which ran alone without its data.
func TestReleasedMarks(t *testing.T) {
	config := Config{InitialCluster: "http://10.55.0.1:2380,http://10.55.0.2:2380,http://10.55.0.3:2380"}
	for _, test := range []struct {
		revision  int64 // of m1
		lost      string
		isRefused bool
	}{
		{revision: 100, isRefused: true},
		{revision: 100, lost: "fork"},
		{revision: 15, lost: "fork", isRefused: true},
		{revision: 15, lost: "marks"},
	} {
		runScenario(t, config, func(s *scenario) {
			s.serveReleased(releasedCluster, 3, test.revision, 1)
			s.restartWith("9d8cf6a8-fork", test.lost)
			_, err := s.proxy.Refresh(s.t.Context())
			wrong, isRefused := errors.AsType[*member.WrongClusterError](err)
			if isRefused != test.isRefused || (isRefused && wrong.Fork != "m1") || (!isRefused && err != nil) {
				s.t.Errorf("%+v: got %v", test, err)
			}
		})
	}
}

// The only member was started with an older copy of its data. The warning lasts for a day from then.
func TestReleasedRollback(t *testing.T) {
	want := member.Rollback{At: time.Date(2027, 1, 10, 13, 47, 57, 0, time.UTC), From: 22, To: 2}
	runScenario(t, Config{InitialCluster: "http://10.55.0.1:2380"}, func(s *scenario) {
		time.Sleep(time.Until(want.At) + 23*time.Hour)
		s.restartWith("9d8cf6a8-went-back", "")
		if got := s.proxy.Rollback(); got == nil || *got != want {
			s.t.Errorf("after 23 hours: %+v", got)
		}
		time.Sleep(time.Hour)
		if got := s.proxy.Rollback(); got != nil {
			s.t.Errorf("after a day: %+v", got)
		}
	})
}

// A discovery service named three members, of which only m1 answered, alone and at revision 5. Its clients have since
// written more than the real cluster has. Only the file says where that cluster is, and that it was ahead.
func TestReleasedStrayMember(t *testing.T) {
	for lost, want := range map[string]member.ClusterID{"": clusterB, "found_at": 0, "registered": 0} {
		runScenario(t, Config{DiscoveryURL: "http://10.55.0.6:2379/v2/keys/registry/t"}, func(s *scenario) {
			s.serveReleased(releasedCluster, 2, 100, 1)
			s.serveReleased(clusterB, 2, 20, 2, 3)
			s.restartWith("9d8cf6a8-alone", lost)
			if got := s.expect("m1", "").StrayOf; got != want {
				s.t.Errorf("without the key %q, m1 is a stray member of %q, want %q", lost, got, want)
			}
		})
	}
}
