package preflight

import (
	"context"
	"errors"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/procfs"

	"etcdops/discover"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/promote"
	"etcdops/promote/etcd"
	"etcdops/scripts/testkit/certs"
	"etcdops/scripts/testkit/needs"
)

type idleProxy struct {
	connections int
	err         error
}

func (p idleProxy) CanHandOver() error                        { return p.err }
func (p idleProxy) Hold(context.Context) error                { return nil }
func (p idleProxy) Release(context.Context) error             { return nil }
func (p idleProxy) HandOver(context.Context, ...string) error { return nil }
func (p idleProxy) Connections() int                          { return p.connections }
func (p idleProxy) Pause(context.Context) func()              { return func() {} }

// TestChecks starts with a promotion without problems, and changes one thing at a time.
func TestChecks(t *testing.T) {
	files, others := t.TempDir(), t.TempDir()
	if err := errors.Join(certs.Make(files, "10.0.0.4"), certs.Make(others, "10.0.0.4")); err != nil {
		t.Fatal(err)
	}
	tls := func(c *check) {
		p := c.promoter
		p.ClientURLs, c.Plan.AdvertiseClientURLs = []string{"https://10.0.0.4:2379"}, []string{"https://10.0.0.4:2379"}
		p.Settings["cert-file"], p.Settings["key-file"] = filepath.Join(files, "server.pem"), filepath.Join(files, "server-key.pem")
	}
	makeFile := func(t *testing.T, path string) {
		t.Helper()
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	server := httptest.NewServer(nil)
	defer server.Close()
	busy := server.URL
	for name, test := range map[string]struct {
		change func(t *testing.T, c *check)
		want   string // a part of the problem; "" = none
	}{
		"nothing":                    {func(*testing.T, *check) {}, ""},
		"name taken":                 {func(_ *testing.T, c *check) { c.Plan.Name = "m1" }, "already has that name"},
		"two members with one name":  {func(_ *testing.T, c *check) { c.members = append(c.members, c.members[0]) }, "two members have the name m1"},
		"peer URL taken":             {func(_ *testing.T, c *check) { c.Plan.PeerURLs = []string{"http://10.0.0.1:2380"} }, "already has that peer URL"},
		"another learner":            {func(_ *testing.T, c *check) { c.members[0].Role = health.RoleLearner }, "is still joining"},
		"an unreachable member":      {func(_ *testing.T, c *check) { c.members[0].Status = member.Unreachable }, "is unreachable: "},
		"never started":              {func(_ *testing.T, c *check) { c.members[0].Status, c.members[0].Name = member.Unstarted, "unstarted" }, "has never started"},
		"another version":            {func(_ *testing.T, c *check) { c.members[0].Version = "3.5.35" }, "runs etcd 3.5.35, but"},
		"peer port in use":           {func(_ *testing.T, c *check) { c.Plan.ListenPeerURLs = []string{busy} }, "can't listen on " + busy + ": address already in use"},
		"address of another machine": {func(_ *testing.T, c *check) { c.Plan.ListenPeerURLs = []string{"http://192.0.2.1:2380"} }, "cannot assign"},
		"loopback":                   {func(_ *testing.T, c *check) { c.Plan.PeerURLs = []string{"http://127.0.0.1:2380"} }, "other machines can't reach it"},
		"no peer certificate":        {func(_ *testing.T, c *check) { c.Plan.ListenPeerURLs = []string{"https://127.0.0.1:0"} }, "needs a peer certificate"},
		"a peer certificate without its key": {func(_ *testing.T, c *check) {
			c.Plan.ListenPeerURLs, c.promoter.Settings["peer-cert-file"] = []string{"https://127.0.0.1:0"}, "x"
		}, "needs the key for x"},
		"a self-signed peer certificate": {func(_ *testing.T, c *check) {
			c.Plan.ListenPeerURLs, c.Plan.EtcdFlags = []string{"https://127.0.0.1:0"}, append(c.Plan.EtcdFlags, "--peer-auto-tls")
		}, ""},
		"no client URL for other machines":                     {func(_ *testing.T, c *check) { c.Plan.AdvertiseClientURLs = nil }, "needs a client URL that other machines can reach"},
		"a client URL with another scheme":                     {func(_ *testing.T, c *check) { c.Plan.AdvertiseClientURLs = []string{"https://10.0.0.4:2379"} }, "it would serve http on port 2379"},
		"a client URL behind a NAT":                            {func(_ *testing.T, c *check) { c.Plan.AdvertiseClientURLs = []string{"http://192.0.2.1:12379"} }, ""},
		"a client URL behind a NAT, with a proxy on localhost": {func(_ *testing.T, c *check) { c.promoter.ClientURLs = []string{"http://localhost:2379"} }, "etcd wouldn't listen for http://10.0.0.4:2379"},
		"another member's client URL": {func(_ *testing.T, c *check) {
			c.Plan.AdvertiseClientURLs, c.members[0].ClientURLs = []string{"http://10.0.0.1:2379"}, []string{"http://10.0.0.1:2379"}
		}, "already has the client URL"},
		"etcd 3.4":        {func(_ *testing.T, c *check) { c.Plan.Binary.Version, c.members[0].Version = "3.4.40", "3.4.1" }, ""},
		"port not shared": {func(_ *testing.T, c *check) { c.proxy = idleProxy{err: errors.New("no option")} }, "no option"},
		"read-only":       {func(_ *testing.T, c *check) { c.promoter.Settings["proxy"] = "readonly" }, "accept writes"},
		"a config file":   {func(_ *testing.T, c *check) { c.Plan.EtcdFlags = append(c.Plan.EtcdFlags, "--config-file", "x") }, "--config-file can't be set"},
		"a member's data": {func(t *testing.T, c *check) { makeFile(t, filepath.Join(c.Plan.DataDir, "member", "wal", "0.wal")) }, "contains the data of a member"},
		"a failed join":   {func(t *testing.T, c *check) { makeFile(t, filepath.Join(c.Plan.DataDir, "member", "snap", "db")) }, ""},
		"another user's directory": {func(t *testing.T, c *check) {
			t.Helper()
			needs.Root(t)
			if err := os.Chown(c.Plan.DataDir, 12345, -1); err != nil {
				t.Fatal(err)
			}
		}, "user 12345"},
		"files in --wal-dir": {func(t *testing.T, c *check) { c.Plan.WALDir = files }, "etcd would delete"},
		"no space":           {func(_ *testing.T, c *check) { c.members[0].DBSize = 1 << 60 }, "of free space, but the member needs"},
		"too many clients":   {func(_ *testing.T, c *check) { c.proxy = idleProxy{connections: 1 << 30} }, "connections that are open now"},
		"a temporary program": {func(_ *testing.T, c *check) {
			c.Plan.Binary.Path, c.Plan.EtcdFlags = "/tmp/etcd", nil
		}, "where the system deletes files"},
		"a log in memory": {func(_ *testing.T, c *check) { c.Plan.WALDir, c.Plan.EtcdFlags = "/dev/shm/etcdops-test/wal", nil }, "the next reboot"},
		"TLS":             {func(_ *testing.T, c *check) { tls(c) }, ""},
		"certificate for another name": {func(_ *testing.T, c *check) {
			tls(c)
			c.Plan.AdvertiseClientURLs = []string{"https://10.0.0.5:2379"}
		}, "isn't valid for that name"},
		"clients need certificates": {func(_ *testing.T, c *check) {
			tls(c)
			c.promoter.Settings["trusted-ca-file"] = filepath.Join(files, "ca.pem")
		}, ""},
		"the gateway has another client certificate": {func(_ *testing.T, c *check) {
			tls(c)
			c.promoter.Settings["trusted-ca-file"] = filepath.Join(files, "ca.pem")
			c.Plan.EtcdFlags = append(c.Plan.EtcdFlags, "--client-cert-file", filepath.Join(others, "client.pem"), "--client-key-file", filepath.Join(others, "client-key.pem"))
		}, "wouldn't accept " + filepath.Join(others, "client.pem")},
		"the clients' CA didn't sign the server certificate": {func(_ *testing.T, c *check) {
			tls(c)
			c.promoter.Settings["trusted-ca-file"] = filepath.Join(others, "ca.pem")
		}, ""},
		"the same with etcd 3.4": {func(_ *testing.T, c *check) {
			tls(c)
			c.promoter.Settings["trusted-ca-file"] = filepath.Join(others, "ca.pem")
			c.Plan.Binary.Version, c.members[0].Version = "3.4.40", "3.4.1"
		}, "wouldn't accept " + filepath.Join(files, "server.pem")},
		"the clients' CA didn't sign the certificate that the other members accept": {func(_ *testing.T, c *check) {
			tls(c)
			c.promoter.Settings["trusted-ca-file"] = filepath.Join(files, "ca.pem")
			c.promoter.TLS = map[string]string{"client-cert-file": filepath.Join(others, "client.pem")}
			c.Plan.OthersRequireCertificates = new(true)
		}, "refuse clients such as this proxy"},
		"clients need one of these names": {func(_ *testing.T, c *check) {
			tls(c)
			c.promoter.Settings["trusted-ca-file"], c.promoter.Settings["client-cert-allowed-hostname"] = filepath.Join(files, "ca.pem"), "10.0.0.4"
		}, "refuse all JSON requests"},
		"revoked certificates in PEM": {func(_ *testing.T, c *check) {
			tls(c)
			c.promoter.Settings["trusted-ca-file"], c.promoter.Settings["client-crl-file"] = filepath.Join(files, "ca.pem"), filepath.Join(files, "ca.pem")
		}, "isn't in DER format"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			c := &check{
				promoter: &promote.Promoter{DataDir: dir, ClientURLs: []string{"http://10.0.0.4:2379"}, Settings: map[string]string{}, Follower: discover.NewFollower(discover.Config{})}, proxy: idleProxy{},
				Preview: Preview{Plan: &promote.Plan{DataDir: dir, Binary: etcd.Binary{Path: "/usr/bin/true", Version: "3.7.3"}, Request: promote.Request{
					Name: "m4", PeerURLs: []string{"http://10.0.0.4:2380"}, AdvertiseClientURLs: []string{"http://10.0.0.4:2379"},
					EtcdFlags: []string{"--unsafe-no-fsync"}, // the test's directory may be in memory
				}}},
				members: []health.Row{{
					ID: 1, Name: "m1", Status: member.Healthy, Role: health.RoleVoter, Version: "3.7.1", DBSize: 1 << 20,
					PeerURLs: []string{"http://10.0.0.1:2380"},
				}},
			}
			test.change(t, c)
			c.members[0].Serves = c.members[0].Status == member.Healthy
			c.verdict = health.Judge(health.Evidence{Members: c.members})
			c.setPlan(c.Plan)
			c.request = c.Plan.Request
			c.missingSettings(t.Context())
			for _, look := range []func(){c.cluster, c.version, c.urls, func() { c.ports(t.Context()) }, c.handOver, func() { c.flags(t.Context()) }, c.dataDir, c.limits, c.serverCertificate, func() { c.peerCertificate() }} {
				look()
			}
			switch {
			case test.want == "" && len(c.Refusals) > 0:
				t.Errorf("got %+v", c.Refusals)
			case test.want != "" && (len(c.Refusals) == 0 || !strings.Contains(c.Refusals[len(c.Refusals)-1].Message, test.want) || c.Refusals[0].Hint == ""):
				t.Errorf("got %+v, want %q", c.Refusals, test.want)
			}
		})
	}
}

// TestProgramInMemory tests a machine that boots from the network and only has its data on a disk.
func TestProgramInMemory(t *testing.T) {
	file, err := os.CreateTemp("/dev/shm", "etcdops-test-")
	needs.Check(t, "a writable /dev/shm", err)
	defer os.Remove(file.Name())
	defer file.Close()
	if problem := temporary(file.Name()); problem != "" {
		t.Errorf("the program was refused: it is %s", problem)
	}
}

func TestMemoryLimit(t *testing.T) {
	root := t.TempDir()
	for file, limit := range map[string]string{
		"a.slice/b.service/memory.max": "max\n", "a.slice/memory.max": "1000\n", "a.slice/b.service/c/memory.max": "2000\n",
		"free.service/memory.max": "max\n", "slow.service/memory.high": "500\n", "memory/old.service/memory.limit_in_bytes": "700\n",
	} {
		path := filepath.Join(root, file)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(limit), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	old := procfs.Cgroup{HierarchyID: 4, Controllers: []string{"memory"}, Path: "/old.service"}
	for path, want := range map[string]uint64{"/a.slice/b.service/c": 700, "/slow.service": 500, "/free.service": 700} {
		if got := memoryLimit(root, []procfs.Cgroup{old, {Path: path}}); got != want {
			t.Errorf("%q: got %d, want %d", path, got, want)
		}
	}
	if got := memoryLimit(root, []procfs.Cgroup{{Path: "/a.slice/b.service/c"}}); got != 1000 {
		t.Errorf("the limit of the parent: got %d, want 1000", got)
	}
}
