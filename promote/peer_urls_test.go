package promote

import (
	"slices"
	"strings"
	"testing"

	"etcdops/discover"
	"etcdops/promote/etcd"
)

func TestPeerListeners(t *testing.T) {
	const mutual = "--peer-cert-file=c --peer-trusted-ca-file=ca"
	for _, test := range []struct{ peer, given, flags, want string }{
		{"http://m4:2380", "", "", "http://127.0.1.1:2380,http://10.0.0.4:2380"},
		{"http://m4:2380", "", mutual, "http://127.0.1.1:2380,http://10.0.0.4:2380"},
		{"https://m4:2380", "", "--peer-auto-tls --peer-trusted-ca-file=ca", "https://127.0.1.1:2380,https://10.0.0.4:2380"},
		{"https://m4:2380", "", mutual, "https://0.0.0.0:2380"},
		{"http://m4:2380", "http://0.0.0.0:2380", "", "http://0.0.0.0:2380"},
		{"http://m4:2380", "http://10.0.1.4:2380", "", "http://10.0.1.4:2380"},
		{"http://10.0.1.4:2380,http://m4:2380", "", "", "http://10.0.1.4:2380,http://127.0.1.1:2380,http://10.0.0.4:2380"},
	} {
		p := &Promoter{Follower: discover.NewFollower(discover.Config{})}
		r := Request{PeerURLs: splitList(test.peer), ListenPeerURLs: splitList(test.given), EtcdFlags: strings.Fields(test.flags)}
		r.PeerAddresses = []string{"127.0.1.1", "10.0.0.4"}
		plan := p.Plan(r, etcd.Binary{}, nil)
		if got := strings.Join(plan.ListenPeerURLs, ","); got != test.want {
			t.Errorf("%+v: got %s", test, got)
		}

		// The machine has another address at the next start.
		next := p.restrict(p.effectivePlan(*plan, nil), []string{"127.0.1.1", "10.0.0.5"})
		if got := strings.Join(next.ListenPeerURLs, ","); got != strings.ReplaceAll(test.want, "10.0.0.4", "10.0.0.5") {
			t.Errorf("%+v: got %s at the next start", test, got)
		}
	}
}

// The journal of 1.3.0 has all addresses, and doesn't say why.
func TestReleasedPeerListeners(t *testing.T) {
	const all = "http://0.0.0.0:2380"
	for service, want := range map[string]string{"": "http://10.55.0.2:2380", all: all} {
		dir, _ := cutJournal(t, promotedOpen, 10)
		p := openDir(t, dir)
		p.Settings, p.peerAddresses = map[string]string{listenPeerURLsFlag: service}, []string{"10.55.0.2"}
		p.readChanges()
		if got := p.State().Plan.ListenPeerURLs; !slices.Equal(got, []string{want}) {
			t.Errorf("with %q in the service: got %q", service, got)
		}
	}
}
