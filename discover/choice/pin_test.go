package choice

import (
	"testing"

	"etcdops/discover/member"
)

// testdata/script/proxy-start-last-resort.txtar has these cases with real members.
func TestLastResortNeedsTheSameCluster(t *testing.T) {
	const ours, theirs, stock = "http://m1:2380", "http://other:2380", member.StockClusterID
	for name, test := range map[string]struct {
		named, listed string // without listed, the list needs a login
		pin           member.ClusterID
		file          FileState // its cluster ID is that of the answer
		elsewhere     bool      // it answers at another host than the named one, with the pinned ID
		counts        bool
	}{
		"it lists a named peer":      {named: ours, listed: ours, counts: true},
		"in capitals":                {named: ours, listed: "http://M1:2380", counts: true},
		"it lists other peers":       {named: ours, listed: theirs},
		"the default peer":           {named: "http://localhost:2380", listed: "http://localhost:2380"},
		"the default peer of etcd 2": {named: "http://localhost:7001", listed: "http://localhost:7001"},
		"the default as an address":  {named: "http://127.0.0.1:2380", listed: "http://127.0.0.1:2380"},
		"a login is needed":          {named: ours},
		"its ID is pinned":           {named: ours, pin: stock, counts: true},
		"its own ID, elsewhere":      {named: ours, pin: 2, elsewhere: true, counts: true},
		"another ID is pinned":       {named: ours, listed: theirs, pin: 2},
		"saved for these flags":      {named: ours, file: ForSameFlags, counts: true},
		"the default ID, elsewhere":  {named: ours, listed: "http://localhost:2380", pin: stock, elsewhere: true},
		"saved for other flags":      {named: ours, listed: theirs, file: ForOtherFlags},
	} {
		s := search{pin: Pin{ID: test.pin}, file: File{State: test.file, List: member.List{ClusterID: stock}}}
		s.attempts = []Attempt{{Code: Ignored, Source: Source{URLs: []string{theirs}}}, {Code: NoList, Source: Source{URLs: []string{test.named}}}}
		answer := Answer{Target: Target{URL: "http://m1:2379"}, ClusterID: stock, IsHidden: true, Members: []member.Member{{PeerURLs: []string{ours}}}}
		if test.elsewhere {
			answer.URL, answer.ClusterID = "http://any:2379", test.pin
		}
		if test.listed != "" {
			answer.IsHidden, answer.Members[0].PeerURLs = false, []string{test.listed}
		}
		if doubt := s.doubtAbout(answer, Source{Kind: LastResort}); (doubt == "") != test.counts {
			t.Errorf("%s: got %q", name, doubt)
		}
	}
}

func TestDefaultURLsShowNoStrayMember(t *testing.T) {
	for url, want := range map[string]bool{"http://localhost:2380": false, "http://127.0.0.1:2380": false, "http://10.0.0.1:2380": true} {
		self := member.Member{ID: 1, Name: "a", PeerURLs: []string{url}}
		ours := Answer{Target: Target{URL: url}, ClusterID: 1, Members: []member.Member{self}}
		other := Answer{Target: Target{URL: "http://b:2380"}, ClusterID: 2, Members: append(listOf("b"), self)}
		s := newSearch(Known{}, []Fact{{Answers: []Answer{other}}})
		if _, claimants := s.foreignAnswers(ours, []Target{other.Target}); (len(claimants) > 0) != want {
			t.Errorf("%s: got %v", url, claimants)
		}
	}
}
