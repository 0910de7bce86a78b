package preflight

import (
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"etcdops/discover"
	"etcdops/discover/health"
	"etcdops/promote"
)

func TestSwappedPorts(t *testing.T) {
	for _, test := range []struct{ theirPeer, theirClient, peer, client, want string }{
		{"2380", "2379", "2380", "2379", ""},
		{"2380", "2379", "12380", "12379", ""},
		{"2379", "2380", "2379", "2380", ""},
		{"2380", "2379", "2379", "2380", "swapped"},
		{"7001", "4001", "4001", "7001", "swapped"},
		{"7001", "4001", "2379", "2380", "swapped"},
		{"2380", "2379", "2379", "4001", "check --peer-urls"},
		{"2380", "2379", "7001", "2380", "check --advertise-client-urls"},
	} {
		at := func(port string) []string { return []string{"http://10.0.0.1:" + port} }
		c := &check{members: health.Rows{{PeerURLs: at(test.theirPeer), ClientURLs: at(test.theirClient)}}}
		c.Plan = &promote.Plan{Request: promote.Request{PeerURLs: at(test.peer), AdvertiseClientURLs: at(test.client)}}
		if got := c.swappedPorts().String(); !strings.Contains(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

func TestPeerHint(t *testing.T) {
	m := &health.Row{ID: 0xa1, Name: "m1", AnsweredAt: "http://10.0.0.1:2379"}
	c := &check{promoter: &promote.Promoter{Follower: discover.NewFollower(discover.Config{})}, verdict: health.Judge(health.Evidence{})}
	for _, test := range []struct {
		url        string
		err        error
		want       string
		isFirewall bool
	}{
		{"http://10.0.0.1:2380", os.ErrDeadlineExceeded, "port 2380", true},
		{"http://10.0.0.1:2380", syscall.ECONNREFUSED, "ss -ltn sport = :2380", true},
		{"http://10.0.0.9:2380", syscall.EHOSTUNREACH, "member update 00000000000000a1 --peer-urls http://10.0.0.1:2380", true},
		{"http://m1.invalid:2380", &net.DNSError{IsNotFound: true}, "/etc/hosts", false},
	} {
		if got := c.peerHint(t.Context(), m, test.url, test.err).String(); !strings.Contains(got, test.want) || strings.Contains(got, "firewall") != test.isFirewall {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

// A tunnel may forward the advertised URL to a loopback address.
func TestLoopbackListener(t *testing.T) {
	for _, isAddOnly := range []bool{false, true} {
		c := &check{members: health.Rows{{PeerURLs: []string{"http://10.0.0.1:2380"}}}}
		c.Plan = &promote.Plan{Request: promote.Request{PeerURLs: []string{"http://0.0.0.0:0"}, ListenPeerURLs: []string{"http://127.0.1.1:2380"}, AddOnly: isAddOnly}}
		if c.loopback(t.Context()); len(c.Notes)+len(c.Refusals) != 1 || len(c.Notes) == 1 != isAddOnly {
			t.Errorf("got %+v and %q", c.Refusals, c.Notes)
		}
	}
}
