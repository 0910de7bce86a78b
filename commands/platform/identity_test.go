package platform

import (
	"strings"
	"testing"

	"etcdops/discover/member"
)

func TestWhichClusterAFileStandsFor(t *testing.T) {
	const local, short = "http://127.0.0.1:2379", "NAME=b LISTEN_CLIENT_URLS=http://0.0.0.0:2379 ADVERTISE_CLIENT_URLS=http://b:2379"
	const full = short + " INITIAL_CLUSTER=a=http://a:2380,b=http://b:2380"
	const edited = "NAME=b ADVERTISE_CLIENT_URLS=http://0.0.0.0:2379 INITIAL_ADVERTISE_PEER_URLS=http://b:2380"
	one := func(name, peer, client string) []member.Member {
		return []member.Member{{Name: name, PeerURLs: []string{"http://" + peer + ":2380"}, ClientURLs: []string{"http://" + client + ":2379"}}}
	}
	for name, test := range map[string]struct {
		file, askedAt string
		members       []member.Member
		want          string
	}{
		"its peer URL":                 {full, local, one("renamed", "B", "x"), "member"},
		"its name and client URL":      {short, local, one("b", "x", "b"), "member"},
		"its member has left":          {full, local, one("a", "a", "a"), "cluster"},
		"a shared client URL":          {short, local, one("a", "a", "b"), "cluster"},
		"only its name":                {full, local, one("b", "x", "x"), ""},
		"another etcd at its address":  {full, "http://b:2379", one("x", "x", "x"), ""},
		"a package's etcd":             {short, local, one("b", "localhost", "127.0.0.1"), ""},
		"a login at its address":       {full, "http://b:2379", nil, "cluster"},
		"a login at localhost":         {full, local, nil, ""},
		"its URLs are in its unit":     {"NAME=b", local, one("b", "b", "b"), "cluster"},
		"its name, somewhere else":     {"NAME=b", "http://x:2379", one("b", "x", "x"), ""},
		"its address is a variable":    {"NAME=b ADVERTISE_CLIENT_URLS=http://$(IP):2379", local, one("b", "b", "b"), "cluster"},
		"a client's load balancer":     {"ENDPOINTS=lb:2379", "http://lb:2379", one("x", "x", "x"), "cluster"},
		"a client, somewhere else":     {"ENDPOINTS=lb:2379", "http://x:2379", one("x", "x", "x"), ""},
		"defaults":                     {"DATA_DIR=/none", local, one("host", "localhost", "localhost"), "member"},
		"it names no cluster":          {"DATA_DIR=/none", local, one("x", "x", "x"), "cluster"},
		"no cluster, and a login":      {"DATA_DIR=/none", local, nil, "cluster"},
		"no cluster, somewhere else":   {"DATA_DIR=/none", "http://x:2379", one("x", "x", "x"), ""},
		"edited after its first start": {edited, local, one("b", "localhost", "0.0.0.0"), "member"},
		"edited, and a package's etcd": {edited, local, one("b", "localhost", "localhost"), ""},
		"a wildcard":                   {"ADVERTISE_CLIENT_URLS=http://0.0.0.0:2379", local, one("host", "localhost", "0.0.0.0"), "member"},
	} {
		root := newRoot(t)
		write(t, root, "/etc/default/etcd", "ETCD_"+strings.ReplaceAll(test.file, " ", "\nETCD_"))
		e, got := Find(root)[0], ""
		if len(test.members) > 0 && e.Is(test.members[0]) {
			got = "member"
		} else if e.WhyNot(test.askedAt, test.members) == nil {
			got = "cluster"
		}
		if got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
