package discover

import (
	"testing"

	"etcdops/discover/member"
	"etcdops/scripts/testkit/fake"
)

// testdata/script/proxy-start-last-resort.txtar has these cases with real members.
func TestEndpointsVariableNeedsTheSameCluster(t *testing.T) {
	const ours, theirs = "http://m1:2380", "http://other:2380"
	for name, test := range map[string]struct {
		named, listed string // without listed, the list needs a login
		pin           member.ClusterID
		file          clusterFile
		elsewhere     bool // it answers at another host than the named one
		counts        bool
	}{
		"it lists a named peer":      {named: ours, listed: ours, counts: true},
		"in capitals":                {named: ours, listed: "http://M1:2380", counts: true},
		"it lists other peers":       {named: ours, listed: theirs},
		"the default peer":           {named: "http://localhost:2380", listed: "http://localhost:2380"},
		"the default peer of etcd 2": {named: "http://localhost:7001", listed: "http://localhost:7001"},
		"the default as an address":  {named: "http://127.0.0.1:2380", listed: "http://127.0.0.1:2380"},
		"a login is needed":          {named: ours},
		"its ID is pinned":           {named: ours, pin: clusterA, counts: true},
		"its own ID, elsewhere":      {named: ours, pin: clusterB, elsewhere: true, counts: true},
		"another ID is pinned":       {named: ours, listed: theirs, pin: clusterB},
		"saved for these flags":      {named: ours, file: clusterFile{ClusterID: clusterA, Flags: "initial-cluster=" + ours}, counts: true},
		"the default ID, elsewhere":  {named: ours, listed: "http://localhost:2380", pin: member.StockClusterID, elsewhere: true},
		"saved for other flags":      {named: ours, listed: theirs, file: clusterFile{ClusterID: clusterA, Flags: "initial-cluster=" + theirs}},
	} {
		s := newSearch(Config{InitialCluster: test.named, LastEndpoints: []string{"http://any:2379"}}, test.pin, "")
		s.file, s.trying = test.file, SourceEndpoints
		s.sources = []Source{{State: SourceNotUsed, URLs: []string{theirs}}, {State: SourceFailed, URLs: []string{test.named}}}
		answer := PeerAnswer{URL: "http://m1:2379", ClusterID: clusterA, list: []member.Member{voter(1, ours)}} // see addMembers
		if test.elsewhere {
			answer.URL, answer.ClusterID = "http://any:2379", test.pin
		}
		if test.listed != "" {
			answer.Members, answer.list = 1, []member.Member{voter(1, test.listed)}
		}
		if why := s.whyIgnored(&answer); (why == "") != test.counts {
			t.Errorf("%s: got %q", name, why)
		}
	}
}

// A member that restarts finds its cluster without the sources, but still reports one.
func TestSourceOfOwnMember(t *testing.T) {
	own, other := newPeer(t, clusterA), newPeer(t, clusterB)
	for want, registered := range map[string]string{SourceDiscovery: own.URL, SourceInitialCluster: other.URL} {
		f := NewFollower(Config{DiscoveryURL: fake.NewRegistry(t, "1", "m="+registered).TokenURL()})
		f.SetOwnMember([]string{own.URL}, nil, nil)
		if list, err := ask(t, f.Refresh); list.ClusterID != clusterA || f.Source() != want {
			t.Errorf("got cluster %s through %q, %v, want %s", list.ClusterID, f.Source(), err, want)
		}
	}
}
