package commands

import (
	"fmt"
	"strings"
	"testing"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup/ask"
	"etcdops/commands/report"
	"etcdops/discover"
	"etcdops/discover/member"
	"etcdops/scripts/testkit/screentest"
)

func TestScreensOfDiscover(t *testing.T) {
	const usual = "http://10.0.0.%d"
	var screens strings.Builder
	for _, test := range []struct {
		name, host string
		change     func(search)
	}{
		{"beside a running proxy", usual, func(search) {}},
		{"several sources", usual, func(s search) {
			s.set(3, discover.SourceFailed, discover.Origin{SetBy: discover.SetByFile, ConfigFile: "/etc/etcdops/proxy.yaml"}, "example.org").
				Reason = "no SRV records: neither _etcd-server-ssl._tcp.example.org nor _etcd-server._tcp.example.org exists"
			s.set(5, discover.SourceNotUsed, discover.Origin{SetBy: discover.SetByVariable}, "http://10.0.0.1:2379")
		}},
		{"a member is down, and one is a learner", usual, func(s search) {
			s.Precedence.Peers[1].State, s.Precedence.Peers[1].Reason = discover.PeerFailed, "connection refused"
			s.Resolution.Clients[2].Used, s.Resolution.Clients[2].Why = false, "learner: it serves no linearizable reads"
		}},
		{"the token is gone", usual, func(s search) {
			s.set(1, discover.SourceFailed, byFlag, "https://discovery.example.org/3e86b59982e49066c5d813af1c2e2579").Reason = "token not found"
			s.set(4, discover.SourceNotSet, discover.Origin{})
			*s.Precedence = discover.Precedence{Sources: s.Precedence.Sources}
		}},
		{"the settings lead to another cluster", usual, func(s search) { s.Precedence.ClusterID = 0xcdf818194e3a8c32 }},
		{"nothing found", usual, func(s search) {
			s.set(4, discover.SourceFailed, byFlag, "http://m1:2380").URLs = []string{"http://m1:2380"}
			*s.Precedence = discover.Precedence{
				Sources: s.Precedence.Sources, Peers: []discover.PeerAnswer{{URL: "http://m1:2380", State: discover.PeerFailed, Reason: "connection refused"}},
			}
			*s.Resolution = discover.Resolution{Sources: []discover.Source{{Name: discover.SourceClusterFile, State: discover.SourceNotSet}}}
		}},
		{"IPv6", "https://[2001:db8:85a3:1234:5678:8a2e:370:733%d]", func(search) {}},
		{"long names", "https://etcd-%d.etcd-headless.production.svc.cluster.local", func(search) {}},
	} {
		s := newSearch(test.host)
		test.change(s)
		env, stdout, _ := testEnv()
		env.StdoutWidth = 80
		if err := report.NewDiscover(&ask.Discovery{Discovery: s.Discovery, Origin: "These are the settings of " + through + "."}).Print(&env.Console, ""); err != nil {
			t.Fatal(err)
		}
		for row, line := range strings.Split(stdout.String(), "\n") {
			if console.Width(line) > 80 || row >= 23 {
				t.Errorf("%s: row %d is off the screen: %s", test.name, row, line)
			}
		}
		fmt.Fprintf(&screens, "==== %s\n%s\n", test.name, stdout)
	}
	screentest.Compare(t, "../testdata/screens/discover.txt", screens.String())
}

var byFlag = discover.Origin{SetBy: discover.SetByFlag}

// search is an agent's answer to "proxy discover".
type search struct{ control.Discovery }

// newSearch returns that of a proxy with --initial-cluster. host is the format for the start of the members' URLs.
func newSearch(host string) search {
	r := &discover.Resolution{ClusterID: 0x6f0216a79109344e, Members: make([]member.Member, 3), Sources: []discover.Source{
		{Name: discover.SourceClusterFile, State: discover.SourceUsed},
	}}
	p := &discover.Precedence{Source: discover.SourceInitialCluster, ClusterID: r.ClusterID}
	for i := range r.Members {
		r.PeerURLs = append(r.PeerURLs, fmt.Sprintf(host+":2380", i+1))
		r.Clients = append(r.Clients, discover.ClientURL{URL: fmt.Sprintf(host+":2379", i+1), Used: true})
		p.Peers = append(p.Peers, discover.PeerAnswer{URL: r.PeerURLs[i], State: discover.PeerAnswered})
	}
	p.FirstPeer = r.PeerURLs[0]
	for i, name := range append(discover.SourceFlags, discover.SourceDefault) {
		p.Sources = append(p.Sources, discover.RankedSource{Rank: i + 1, Source: discover.Source{Name: name, State: discover.SourceNotSet}})
	}
	s := search{control.Discovery{Resolution: r, Precedence: p}}
	s.set(4, discover.SourceUsed, byFlag, r.PeerURLs...)
	s.set(6, discover.SourceNotUsed, discover.Origin{}, "http://localhost:2380", "http://localhost:7001")
	return s
}

func (s search) set(rank int, state string, origin discover.Origin, values ...string) *discover.RankedSource {
	source := &s.Precedence.Sources[rank-1]
	source.State, source.Origin, source.Values = state, origin, values
	return source
}
