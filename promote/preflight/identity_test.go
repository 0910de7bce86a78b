package preflight

import (
	"fmt"
	"testing"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/promote"
)

func TestCompleteRequest(t *testing.T) {
	members := health.Rows{
		{ID: 1, Name: "db1", Status: member.Healthy, PeerURLs: []string{"https://10.0.0.1:7001"}},
		{ID: 2, Name: "db2", Status: member.Unreachable, PeerURLs: []string{"https://10.0.0.2:7001"}},
		{ID: 3, Status: member.Unstarted, PeerURLs: []string{"https://10.0.0.3:7001"}},
	}
	given := func(name, host string) map[string]string {
		return map[string]string{
			"name": name, "listen-peer-urls": "https://0.0.0.0:2380",
			"initial-advertise-peer-urls": "https://" + host + ":2380", "advertise-client-urls": "https://" + host + ":2379",
		}
	}
	for name, test := range map[string]struct {
		id    identity
		typed promote.Request
		want  string
	}{
		"nothing":            {identity{nil, "db4.example.org", "10.0.0.4"}, promote.Request{}, "db4 [https://10.0.0.4:7001] [] []"},
		"IPv6":               {identity{nil, "db4", "fd00::4"}, promote.Request{Name: "m4"}, "m4 [https://[fd00::4]:7001] [] []"},
		"beside a member":    {identity{nil, "db1", "10.0.0.1"}, promote.Request{}, "db1-2 [https://10.0.0.1:7002] [] []"},
		"after member add":   {identity{nil, "db3", "10.0.0.3"}, promote.Request{}, "db3 [https://10.0.0.3:7001] [] []"},
		"for a lost member":  {identity{nil, "db2", "10.0.0.2"}, promote.Request{Replace: "db2"}, "db2 [https://10.0.0.2:7001] [] []"},
		"a member's flags":   {identity{given("n4", "n4"), "db4", "10.0.0.4"}, promote.Request{}, "n4 [https://n4:2380] [https://0.0.0.0:2380] [https://n4:2379]"},
		"etcd's sample file": {identity{given("default", "localhost"), "db4", "10.0.0.4"}, promote.Request{}, "db4 [https://10.0.0.4:7001] [] []"},
		"a typed peer URL":   {identity{given("n4", "n4"), "db4", "10.0.0.4"}, promote.Request{PeerURLs: []string{"https://x:1"}}, "n4 [https://x:1] [] []"},
	} {
		r := test.id.complete(test.typed, members)
		if got := fmt.Sprint(r.Name+" ", r.PeerURLs, r.ListenPeerURLs, r.AdvertiseClientURLs); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}
