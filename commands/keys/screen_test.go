package keys

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"etcdops/commands/console"
	"etcdops/commands/lookup/ask"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/promote/recovery/storage"
	"etcdops/scripts/testkit/screentest"
)

const mb = 1_000_000

// tlsFlags are as long as those of kubeadm.
var tlsFlags = strings.Fields("--endpoints https://10.0.0.1:2379 --cacert /etc/kubernetes/pki/etcd/ca.crt " +
	"--cert /etc/kubernetes/pki/etcd/server.crt --key /etc/kubernetes/pki/etcd/server.key")

var progressBar = regexp.MustCompile(`\r.*\r\x1b\[K`)

// screens collects what commands print on a terminal of 80x24.
type screens struct {
	strings.Builder
	t *testing.T
}

// add fails the test unless the output leaves room for the command above it, and the prompt below it.
func (s *screens) add(title string, show func(c *console.Console) error) {
	var screen strings.Builder
	c := &console.Console{Stdout: &screen, Stderr: &screen, StdoutWidth: 80, StderrWidth: 80, IsMerged: true}
	c.SetColor(console.ColorNever)
	if err := show(c); err != nil {
		c.Report("etcdops", err, "")
	}
	text := progressBar.ReplaceAllString(screen.String(), "")
	if strings.Count(text, "\n") > 22 || regexp.MustCompile(`.{81}`).MatchString(text) {
		s.t.Errorf("%s doesn't fit:\n%s", title, text)
	}
	fmt.Fprintf(s, "==== %s\n%s\n", title, text)
}

// usageWith returns the usage of keys that are given as "FORMAT COUNT CURRENT HISTORY", with the bytes of each key.
func usageWith(prefix string, free int64, lines ...string) *Usage {
	t := newTally(Name(prefix))
	for _, line := range lines {
		var format string
		var count, current, history int64
		_, _ = fmt.Sscan(line, &format, &count, &current, &history)
		for n := range count {
			key := []byte(strings.ReplaceAll(format, "#", fmt.Sprint(n)))
			if current > 0 {
				t.add(&storage.Record{Key: key, Size: current})
			} else {
				t.add(&storage.Record{Key: key, Size: 50, IsDeletion: true})
			}
			for left := history; left > 0; left -= 100_000 {
				t.add(&storage.Record{Key: key, Size: min(left, 100_000)})
			}
		}
	}
	k := &storage.Keyspace{FreePages: free, KeyPages: t.packed.Size()}
	k.Revision, k.Size = 81234, k.FreePages+k.KeyPages+16_384
	return t.usage(k)
}

func TestDuScreens(t *testing.T) {
	kubernetes := []string{
		"/registry/reports/r# 1500 0 100000", "/registry/pods/default/p# 3000 30000 0", "/registry/pods/kube-system/p# 1000 30000 0",
		"/registry/configmaps/shop/c# 2 100000 50000000", "/registry/events/n#/e 6000 6000 0", "/registry/r#/x 14 500 0", "compact_rev_key 1 40 0",
	}
	var many []string
	for n := range 30 {
		many = append(many, fmt.Sprintf("/tenants/t%d/jobs/# 10 %d 0", n, 100_000+n*10_000))
	}
	s := &screens{t: t}
	for _, test := range []struct {
		title  string
		usage  *Usage
		prefix string
		change func(d *du)
	}{
		{title: "history", usage: usageWith("", 20*mb, kubernetes...)},
		{title: "a prefix, with TLS", usage: usageWith("/registry/pods/", 20*mb, kubernetes...), prefix: "/registry/pods/", change: func(d *du) {
			d.Flags = tlsFlags
		}},
		{title: "an unknown prefix", usage: usageWith("/x", 20*mb, kubernetes...), prefix: "/x"},
		{title: "free space in a file of one member", usage: usageWith("", 1500*mb, kubernetes...), change: func(d *du) {
			d.Snapshot, d.snapshot.Members = "backup.db", d.snapshot.Members[:1]
			d.usage.Member, d.usage.ClusterID = "", 0
		}},
		{title: "many prefixes", usage: usageWith("", 0, many...), change: func(d *du) { d.Flags = tlsFlags }},
		{title: "many prefixes, free space and TLS", usage: usageWith("", 900*mb, many...), change: func(d *du) { d.Flags = tlsFlags }},
		{title: "history between the keys", usage: usageWith("", 0, "/k/# 20000 300 600")},
		{title: "NOSPACE, and more keys than free space", usage: usageWith("", 9*mb, "/k/# 1000 11000 0"), change: func(d *du) {
			d.snapshot.Alarms = []string{"NOSPACE"}
		}},
		{title: "NOSPACE, and another member has a larger file", usage: usageWith("", 0, "/k/# 1000 6000 0"), change: func(d *du) {
			d.snapshot.Alarms = []string{"NOSPACE"}
			d.members = health.Rows{{Name: "m3", DBSize: 20 * mb}}
		}},
		{title: "a voter is down", usage: usageWith("", 20*mb, kubernetes...), change: func(d *du) { d.members = health.Rows{{Role: health.RoleVoter}} }},
		{title: "no slashes", usage: usageWith("", 0, "session-# 5000 300 0")},
		{title: "odd names", usage: usageWith("", 0, "\x1b[2J\\\x00/# 2 9000 0", "/"+strings.Repeat("deep/", 200_000)+"# 1 1000000 0", "/"+strings.Repeat("名前", 40)+"/# 2 90000 0")},
		{title: "no keys", usage: usageWith("", 0)},
	} {
		s.add(test.title, func(c *console.Console) error {
			d := &du{Console: c, Options: Options{Prefix: Name(test.prefix)}, usage: test.usage, snapshot: storage.Snapshot{Members: make([]member.Member, 3)}}
			d.usage.Member, d.usage.ClusterID = "m2", 0x6f0216a79109344e
			if test.change != nil {
				test.change(d)
			}
			return d.print()
		})
	}
	screentest.Compare(t, "../../testdata/screens/du.txt", s.String())
}

func TestPrintedPartsAddUp(t *testing.T) {
	figure := regexp.MustCompile(`([\d.]+) [kMG]B`)
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		u := &Usage{Size: 16_384 + random.Int64N(1<<(10+random.IntN(24)))}
		u.Current = random.Int64N(u.Size)
		u.History = random.Int64N(u.Size - u.Current)

		text := string((&du{usage: u}).verdict())
		var parts []float64
		for _, found := range figure.FindAllStringSubmatch(text, 4) {
			part, _ := strconv.ParseFloat(found[1], 64)
			parts = append(parts, part)
		}
		if difference := parts[0] - parts[1] - parts[2] - parts[3]; difference > 1e-9 || difference < -1e-9 {
			t.Fatalf("seed %d: %s", seed, text)
		}
	}
}

func TestUndeleteScreens(t *testing.T) {
	h := newHistory(t)
	h.put("/old/%d", 3, 100)
	h.deletePrefix("/old/")
	h.compact(h.revision)
	h.put("/service/demo/%d", 29, 400)
	h.put("/service/jobs/%d", 30, 50)
	h.put("/registry/configmaps/shop/c%d", 2, 900)
	h.apply(map[string]change{"/service/demo/lock": {hasLease: true}, "/service/demo/leader": {hasLease: true}, "-\xff": {}})
	h.deletePrefix("/service/demo/")
	h.deletePrefix("/registry/")
	h.deletePrefix("-")
	for n := 10; n < 25; n++ {
		h.deletePrefix(fmt.Sprint("/service/jobs/", n))
	}
	h.put("/service/demo/%d", 1, 10)
	k := h.open(0)

	s := &screens{t: t}
	for _, test := range []struct {
		title, prefix, snapshot string
		revisions               Revisions
		flags                   []string
		isForeign               bool
		lost                    string // the cluster has lost the keys with this prefix since the snapshot
	}{
		{title: "the list", prefix: "/service/"},
		{title: "the list with TLS", prefix: "/service/", flags: tlsFlags},
		{title: "an odd prefix", prefix: "-"},
		{title: "a wildcard", prefix: "/service/*"},
		{title: "compacted", prefix: "/old/"},
		{title: "a compacted revision", prefix: "/old/", revisions: Revisions{3, 3}},
		{title: "a wrong revision", prefix: "/service/", revisions: Revisions{5, 5}},
		{title: "only keys with a lease", prefix: "/service/demo/l", revisions: Revisions{8, 8}},
		{title: "one revision", prefix: "/service/", revisions: Revisions{8, 8}},
		{title: "a range", prefix: "/", revisions: Revisions{1, 99}},
		{title: "a backup from after the mistake", prefix: "/service/", snapshot: "after.db"},
		{title: "the same in a pipe", prefix: "/registry/", snapshot: "-"},
		{title: "a backup from before", prefix: "/service/", snapshot: "backup.db", lost: "/service/jobs/"},
		{title: "another cluster's backup", prefix: "/service/jobs/9", snapshot: "backup.db", lost: "/", isForeign: true},
		{title: "a backup without the prefix", prefix: "/x/", snapshot: "backup.db"},
	} {
		s.add(test.title, func(c *console.Console) error {
			cluster := &fakeCluster{keys: map[string]string{}}
			for key := range h.current() {
				if test.lost == "" || !strings.HasPrefix(key, test.lost) {
					cluster.keys[key] = ""
				}
			}
			options := Options{Prefix: Name(test.prefix), Snapshot: test.snapshot, Flags: test.flags}
			u := &undelete{Console: c, UndeleteOptions: UndeleteOptions{Options: options, Revisions: test.revisions, Yes: true}, keyspace: k, verdict: new(health.Verdict)}
			u.answer = &ask.Members{Through: "the proxy at localhost:2379"}
			u.answer.ClusterID, u.IsForeign, u.connect = 0x6f0216a79109344e, test.isForeign, cluster.connect
			if err := u.plan(t.Context()); err != nil || u.State != StatePlanned {
				return err
			}
			return u.finish(t.Context())
		})
	}
	screentest.Compare(t, "../../testdata/screens/undelete.txt", s.String())
}
