package promote

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"etcdops/discover"
	"etcdops/discover/health"
	"etcdops/promote/etcd"
)

func TestVariables(t *testing.T) {
	p := &Promoter{
		DataDir: "/data", ClientURLs: []string{"https://10.0.0.4:2379", "unix:///run/etcd.sock"},
		Settings: map[string]string{
			"cert-file": "/c", "key-file": "/k", "trusted-ca-file": "/ca", "client-cert-auth": "false", "quota-backend-bytes": "8", "wal-dir": "/wal",
			"proxy": "on", "proxy-dial-timeout": "1", "discovery-srv": "x", "initial-cluster": "m1=x", "name": "old", "log-level": "",
		},
	}
	plan := &Plan{DataDir: "/data", WALDir: "/wal", Request: Request{
		Name: "m4", PeerURLs: []string{"http://a:1", "http://a:2"}, ListenPeerURLs: []string{"http://b:1"},
		AdvertiseClientURLs: []string{"https://10.0.0.4:2379"}, EtcdFlags: []string{"--quota-backend-bytes=9", "-key-file", "x"},
	}}
	v := p.Variables(plan, "m1=u,m4=v")
	got := strings.Join(v.Set, "\n")
	want := `ETCD_NAME=m4
ETCD_INITIAL_CLUSTER=m1=u,m4=v
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://a:1,http://a:2
ETCD_INITIAL_CLUSTER_STATE=existing
ETCD_LISTEN_PEER_URLS=http://b:1
ETCD_LISTEN_CLIENT_URLS=https://10.0.0.4:2379,unix:///run/etcd.sock
ETCD_ADVERTISE_CLIENT_URLS=https://10.0.0.4:2379
ETCD_DATA_DIR=/data
ETCD_WAL_DIR=/wal
ETCD_CERT_FILE=/c
ETCD_CLIENT_CERT_AUTH=false
ETCD_CORS=http://a:1
ETCD_KEY_FILE=x
ETCD_QUOTA_BACKEND_BYTES=9`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if unset := v.Unset; !slices.Contains(unset, "ETCD_PROXY_DIAL_TIMEOUT") || !slices.Contains(unset, "ETCD_DISCOVERY") || !slices.IsSorted(unset) {
		t.Errorf("unset %q", unset)
	}
}

func TestPlan(t *testing.T) {
	p := &Promoter{DataDir: t.TempDir(), ClientURLs: []string{"http://127.0.0.1:2379", "http://10.0.0.4:2379"}, Follower: discover.NewFollower(discover.Config{})}
	r, members := Request{PeerURLs: []string{"http://m4:2380"}}, []health.Row{{PeerURLs: []string{"http://10.0.0.1:2380"}}}
	plan := p.Plan(r, etcd.Binary{}, members)
	if plan.Leftover || !slices.Equal(plan.ListenPeerURLs, []string{"http://0.0.0.0:2380"}) || !slices.Equal(plan.AdvertiseClientURLs, p.ClientURLs[1:]) {
		t.Errorf("got %+v", plan)
	}
	if err := os.Mkdir(filepath.Join(p.DataDir, "member"), 0o700); err != nil { // left by a failed join
		t.Fatal(err)
	}
	if plan := p.Plan(r, etcd.Binary{}, members); !plan.Leftover {
		t.Errorf("got %+v", plan)
	}
}

func TestIsReachable(t *testing.T) {
	local := []health.Row{{PeerURLs: []string{"http://127.0.0.1:2380", "http://localhost:2380"}}}
	remote := append(slices.Clone(local), health.Row{PeerURLs: []string{"http://10.0.0.1:2380"}})
	for raw, want := range map[string]struct{ local, remote bool }{
		"http://10.0.0.4:2379":        {true, true},
		"http://host:2379":            {true, true},
		"http://[fe80::1%25eth0]:1":   {true, true},
		"http://127.0.0.1:2379":       {true, false},
		"http://[::ffff:127.0.0.1]:1": {true, false},
		"http://localhost:2379":       {true, false},
		"http://0.0.0.0:2379":         {},
		"http://[::]:2379":            {},
		"http://:2379":                {},
		"unix:///run/etcd.sock":       {},
	} {
		if got := IsReachable(raw, local); got != want.local {
			t.Errorf("%s in a cluster on this machine: %v", raw, got)
		}
		if got := IsReachable(raw, remote); got != want.remote {
			t.Errorf("%s: %v", raw, got)
		}
	}
}

// A name in a client URL opens all addresses in a stored plan, but not in a new one.
func TestListenURLsForNames(t *testing.T) {
	hosts := Hosts{"m4": {"10.0.0.4", "10.0.0.4"}, "debian": {"127.0.1.1", "127.0.0.4"}, "alone": {"127.0.1.1", ""}, "moved": {"192.0.2.1", "192.0.2.1"}}
	for _, test := range []struct{ peer, client, want string }{
		{"m4", "m4:4001", "10.0.0.4:4001"},
		{"10.0.0.4", "moved:4001", "10.0.0.4:4001"},
		{"10.0.0.4", "debian:4001", "127.0.0.4:4001,127.0.1.1:4001"},
		{"127.0.0.4", "alone:4001", "127.0.1.1:4001"},
		{"10.0.0.4", "nat:4001", "10.0.0.4:4001"},
		{"nat", "nat:4001", "10.0.0.4:4001"},
		{"nat", "nat:2379", ""}, // the preflight refuses that
	} {
		p := &Promoter{ClientURLs: []string{"http://localhost:2379"}}
		plan := Plan{Request: Request{PeerURLs: []string{"http://" + test.peer + ":2380"}, AdvertiseClientURLs: []string{"http://" + test.client}, Hosts: hosts}}
		plan.ListenPeerURLs = listenURLs(plan.PeerURLs)
		var peerAddresses []string
		if hasName(plan.PeerURLs[0]) {
			peerAddresses = []string{"10.0.0.4"}
		}
		atStart := func() string {
			plan.MoreClientURLs = moreClientURLs(p.ClientURLs, &plan)
			return strings.ReplaceAll(strings.Join(p.restrict(plan, peerAddresses).MoreClientURLs, ","), "http://", "")
		}

		stored := atStart()
		plan.AvoidsWildcard = true
		if got := atStart(); got != test.want || !strings.HasPrefix(stored, "0.0.0.0:") {
			t.Errorf("%+v: listens at %q, and with a stored plan at %q", test, got, stored)
		}
	}
}

// TestListenURLs tests that the member can be reached at the URLs that it advertises.
func TestListenURLs(t *testing.T) {
	for _, test := range []struct{ proxy, advertised, want string }{
		{"http://127.0.0.1:2379", "http://127.0.0.1:2379", ""},
		{"http://localhost:2379", "http://127.0.0.1:2379", ""},
		{"http://localhost:2379", "http://127.0.0.4:2379", "http://127.0.0.4:2379"},
		{"http://0.0.0.0:2379", "http://m4.example:2379", ""},
		{"http://10.0.0.4:2379", "http://m4.example:2379", ""},
		{"http://127.0.0.1:2379", "https://m4.example:2379", "https://0.0.0.0:2379"},
		{"http://10.0.0.4:2379", "http://m4.example:4001", "http://0.0.0.0:4001"},
		{"http://10.0.0.4:2379", "http://192.0.2.1:2379", ""}, // another machine's address
	} {
		if got := strings.Join(moreClientURLs([]string{test.proxy}, &Plan{Request: Request{AdvertiseClientURLs: []string{test.advertised}}}), ","); got != test.want {
			t.Errorf("%s, advertised as %s: also listens on %q, want %q", test.proxy, test.advertised, got, test.want)
		}
	}
	r := &Plan{Request: Request{ListenPeerURLs: []string{"http://10.0.0.4:2380"}, AdvertiseClientURLs: []string{"https://m4.example:2379"}}}
	if got := moreClientURLs([]string{"http://localhost:2379"}, r); !slices.Equal(got, []string{"https://10.0.0.4:2379"}) {
		t.Errorf("a name beside a proxy on localhost: also listens on %q", got)
	}
	for advertised, want := range map[string]string{
		"http://10.0.0.4:2380":                          "http://10.0.0.4:2380",
		"http://m4:2380,http://10.0.0.4:2380":           "http://0.0.0.0:2380",
		"http://10.0.0.4:2380,http://m4:2380":           "http://0.0.0.0:2380",
		"http://10.0.0.4:2380,http://10.0.0.5:2380":     "http://10.0.0.4:2380,http://10.0.0.5:2380",
		"http://[fd00::4]:2380,http://[FD00:0::4]:2380": "http://[fd00::4]:2380",
		"http://localhost:2380":                         "http://localhost:2380",
	} {
		if got := strings.Join(listenURLs(strings.Split(advertised, ",")), ","); got != want {
			t.Errorf("%s: listens on %s, want %s", advertised, got, want)
		}
	}
}

func TestPlanFindsTheOldMember(t *testing.T) {
	p := &Promoter{DataDir: t.TempDir(), Follower: discover.NewFollower(discover.Config{})}
	members := []health.Row{{ID: 0x5309280bd0c104, Name: "m1"}, {ID: 2, Name: "005309280bd0c104"}}
	for _, word := range []string{"m1", "005309280bd0c104", "5309280bd0c104"} {
		if old := p.Plan(Request{Replace: word}, etcd.Binary{}, members).Old; old == nil || old.Name != "m1" {
			t.Errorf("--replace %s: got %+v", word, old)
		}
	}

	// Neither a missing name nor an unknown ID selects a member.
	members = []health.Row{{ID: 1}, {Name: "m2"}}
	for _, word := range []string{"", "m2", "0"} {
		if old := p.Plan(Request{Replace: word}, etcd.Binary{}, members).Old; old != nil {
			t.Errorf("--replace %q: got %+v", word, old)
		}
	}
}
