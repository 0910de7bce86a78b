package discover

import (
	"context"
	"net"
	"slices"
	"testing"

	"etcdops/discover/choice"
	"etcdops/discover/member"
)

func init() {
	lookupIP = func(_ *net.Resolver, _ context.Context, _, host string) ([]net.IP, error) {
		here, there := net.IPv4(127, 0, 1, 1), net.IPv4(192, 0, 2, 1)
		ips, isKnown := map[string][]net.IP{"here": {here}, "there": {there}, "either": {here, there}}[host]
		if !isKnown {
			return nil, &net.DNSError{Name: host, IsNotFound: true}
		}
		return ips, nil
	}
}

func TestURLsOfAStockEtcd(t *testing.T) {
	const local, localPeer = "http://localhost:2379", "http://localhost:2380"
	const there, therePeer = "http://there:2379", "http://there:2380"
	type urls = []string
	for name, test := range map[string]struct {
		peerURL        string // "" = the default
		advertised     urls
		answeredAt     string
		isClient       bool
		clients, peers urls // where it is asked from then on; neither if it is refused
	}{
		"here":                        {advertised: urls{local}, answeredAt: "http://127.0.0.1:2380", clients: urls{local}, peers: urls{localPeer}},
		"here, by name":               {advertised: urls{local}, answeredAt: "http://here:2380", clients: urls{local}, peers: urls{"http://here:2380"}},
		"here, at other ports":        {advertised: urls{"http://localhost:12379"}, answeredAt: "http://localhost:12380", clients: urls{"http://localhost:12379"}, peers: urls{"http://localhost:12380"}},
		"there":                       {advertised: urls{local}, answeredAt: therePeer},
		"there, on all addresses":     {advertised: urls{"http://0.0.0.0:2379"}, answeredAt: therePeer},
		"a name of both machines":     {advertised: urls{local}, answeredAt: "http://either:2380"},
		"a name that doesn't resolve": {advertised: urls{local}, answeredAt: "http://unknown:2380"},
		"there, with its address":     {advertised: urls{local, there}, answeredAt: therePeer, clients: urls{there}, peers: urls{therePeer}},
		"there, by client URL":        {advertised: urls{local}, answeredAt: there, isClient: true, clients: urls{there}},
		"a tunnel":                    {advertised: urls{local, there}, answeredAt: "http://localhost:12379", isClient: true, clients: urls{there}},
		"k0s, which isn't stock":      {peerURL: therePeer, advertised: urls{local}, answeredAt: therePeer, clients: urls{local}, peers: urls{therePeer}},
	} {
		members := []member.Member{{ID: 1, Name: "default", PeerURLs: urls{localPeer}, ClientURLs: test.advertised}}
		if test.peerURL != "" {
			members[0].PeerURLs = urls{test.peerURL}
		}
		var clients, peers urls
		at := choice.Target{URL: test.answeredAt, Access: choice.Access{IsClient: test.isClient}}
		if (asker{}).locateStock(t.Context(), at, members) == nil {
			clients, _ = member.AskableURLs(members, true)
			peers, _ = member.AskableURLs(members, false)
		}
		if !slices.Equal(clients, test.clients) || !slices.Equal(peers, test.peers) {
			t.Errorf("%s: got %v and %v", name, clients, peers)
		}
	}
}
