package commands

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/commands/console"
	"etcdops/discover/health"
	"etcdops/scripts/testkit/needs"
	"etcdops/scripts/testkit/wait"
)

// These tests follow the advice, with real members.

// The files that make a member read the config file etcd.yml, with which etcd ignores all flags and variables.
var configFileNamers = map[string]string{
	"root/etc/default/etcd": "ETCD_CONFIG_FILE=$PWD/etcd.yml",
	"root/etc/kubernetes/manifests/etcd.yaml": `{apiVersion: v1, kind: Pod, spec: {hostNetwork: true, volumes: [{name: v, hostPath: {path: $PWD}}],
		containers: [{name: etcd, command: [etcd, --config-file, /v/etcd.yml], volumeMounts: [{name: v, mountPath: /v}]}]}}`,
}

// writeConfig writes etcd.yml for a member.
func (s *shell) writeConfig(name, client, peer string, more ...string) {
	s.write("etcd.yml", append([]string{
		"name: " + name, "data-dir: $PWD/" + name, "log-level: fatal", "unsafe-no-fsync: true",
		"listen-client-urls: http://" + client, "advertise-client-urls: http://" + client,
		"listen-peer-urls: http://" + peer, "initial-advertise-peer-urls: http://" + peer,
	}, more...)...)
}

// addMember adds a member to the cluster at $CLIENT.
func (s *shell) addMember(peer string, isLearner bool) {
	// A new cluster serves before it has stored its version. If a voter takes the quorum away first, no member can join.
	wait.Until(s.t, "the cluster has a version", func() bool {
		return strings.Contains(s.run("etcdops members -o json --endpoints $CLIENT").stdout, `"cluster_version"`)
	})

	c, err := clientv3.NewFromURL(s.expand("$CLIENT"))
	s.must(err)
	defer c.Close()
	add := c.MemberAdd
	if isLearner {
		add = c.MemberAddAsLearner
	}
	_, err = add(s.t.Context(), []string{s.expand("http://" + peer)})
	s.must(err)
}

// awaitKeys repeats a command until it names etcd.yml, and returns the keys that it advises, with their values.
func (s *shell) awaitKeys(line, names string) (keys []string) {
	s.t.Helper()
	pattern := regexp.MustCompile(`(` + names + `): ("[^"]*"|\w+)`)
	wait.Until(s.t, line+" advises keys for etcd.yml", func() bool {
		got := s.run(line)
		keys = pattern.FindAllString(got.stdout+got.stderr, -1)
		return len(keys) > 0 && strings.Contains(got.stdout+got.stderr, s.expand("$PWD/etcd.yml"))
	})
	return keys
}

func TestAdviceForConfigFile(t *testing.T) {
	if runsInBackground(t) {
		return
	}
	for path, content := range configFileNamers {
		t.Run("join with "+filepath.Base(path), func(t *testing.T) {
			s := newShell(t)
			s.startMember()
			s.write(path, strings.ReplaceAll(content, "\t", " "))
			s.writeConfig("m2", "$CLIENT2", "$PEER2", "initial-cluster: m1=http://$PEER,m2=http://$PEER2")
			s.addMember("$PEER2", false)

			keys := s.awaitKeys("etcdops members", "initial-cluster|initial-cluster-state")
			s.writeConfig("m2", "$CLIENT2", "$PEER2", strings.ReplaceAll(strings.Join(keys, "\n"), "NAME2", "m2"), "")
			s.start("etcdops etcd --config-file etcd.yml")
			s.await([]typed{{line: "etcdops members --check"}})
		})
	}

	t.Run("recovery of a static pod", func(t *testing.T) {
		const manifest = "root/etc/kubernetes/manifests/etcd.yaml"
		s := newShell(t)
		s.write(manifest, strings.ReplaceAll(configFileNamers[manifest], "\t", " "))
		s.writeConfig("m1", "$CLIENT", "$PEER", "initial-cluster: m1=http://$PEER")
		stop := s.start("etcdops etcd --config-file etcd.yml")
		s.await([]typed{{line: "etcdops members --check"}})
		s.addMember("$LOST", false)

		keys := s.awaitKeys("etcdops members", "force-new-cluster")
		stop(os.Kill)
		s.writeConfig("m1", "$CLIENT", "$PEER", keys...)
		s.start("etcdops etcd --config-file etcd.yml")
		s.await([]typed{{line: "etcdops members --check"}})
	})
}

// The advice about a database that fills is new at each stage: first the history, then the keys.
func TestAdviceForFillingDatabase(t *testing.T) {
	if runsInBackground(t) {
		return
	}
	s := newShell(t)
	s.write("root/etc/default/etcd", configFileNamers["root/etc/default/etcd"])
	s.writeConfig("m1", "$CLIENT", "$PEER", "initial-cluster: m1=http://$PEER", "quota-backend-bytes: 8000000", "backend-batch-limit: 1")
	stop := s.start("etcdops etcd --config-file etcd.yml")
	s.await([]typed{{line: "etcdops members --check"}})

	c, err := clientv3.NewFromURL(s.expand("$CLIENT"))
	s.must(err)
	defer c.Close()
	size := func() int64 {
		status, err := c.Status(t.Context(), s.expand("$CLIENT"))
		s.must(err)
		return status.DbSize
	}
	for n := 0; size() < 7_000_000; n++ {
		_, err := c.Put(s.t.Context(), fmt.Sprint(n), strings.Repeat("v", 200_000))
		s.must(err)
	}

	keys := s.awaitKeys("etcdops members", "auto-compaction-mode|auto-compaction-retention")
	if got := s.memberInJSON().CompactRevision; got != -1 || len(keys) != 2 {
		t.Errorf("got the compact revision %d, and the keys %q", got, keys)
	}
	s.await([]typed{{line: "etcdops defrag --compact --allow-downtime --yes"}})

	// The member starts with the advised keys, and with a quota that its live keys nearly fill.
	s.writeConfig("m1", "$CLIENT", "$PEER", append(keys, fmt.Sprint("quota-backend-bytes: ", s.memberInJSON().DBSize*100/85))...)
	stop(os.Kill)
	s.start("etcdops etcd --config-file etcd.yml")
	s.await([]typed{{line: "etcdops members --check"}})
	s.check([]typed{
		{line: "etcdops members", stderr: []string{"quota-backend-bytes", "!auto-compaction"}},
		{line: "etcdops defrag", stderr: []string{"database-full", "!--compact"}},
	})
}

// memberInJSON returns the first row of "members".
func (s *shell) memberInJSON() health.Row {
	var document struct{ Members health.Rows }
	s.must(json.Unmarshal([]byte(s.run("etcdops members -o json").stdout), &document))
	return document.Members[0]
}

// A file that root has left in a stopped member's directory is named, whether or not other members answer.
func TestAdviceForFileOfRoot(t *testing.T) {
	needs.Root(t)
	if runsInBackground(t) {
		return
	}
	const user = 12345
	s := newShell(t)
	s.write("root/etc/default/etcd", configFileNamers["root/etc/default/etcd"])
	s.writeConfig("m2", "$CLIENT2", "$PEER2", "initial-cluster: m1=http://$PEER,m2=http://$PEER2")
	s.write("m2/member/snap/db")
	for _, dir := range []string{"m2", "m2/member", "m2/member/snap"} {
		s.must(os.Chown(dir, user, user))
	}
	named := []string{`m2/member/snap/db .*chown -R 12345 $PWD/m2\b`}
	s.check([]typed{{line: "etcdops members", code: console.ExitNoCluster, stderr: named}})

	both := " --initial-cluster m1=http://$PEER,m2=http://$PEER2"
	stop := s.start("etcdops etcd --name m2 --data-dir elsewhere --log-level fatal --unsafe-no-fsync --listen-client-urls http://$CLIENT2 " +
		"--advertise-client-urls http://$CLIENT2 --listen-peer-urls http://$PEER2 --initial-advertise-peer-urls http://$PEER2" + both)
	s.startEtcd("m1", "$CLIENT", "$PEER", "--election-timeout 1000"+both)
	stop(os.Kill)
	wait.Until(t, "the file is named", func() bool { return len(s.unmet(s.run("etcdops members").stdout, named)) == 0 })

	s.must(os.Chown("m2/member/snap/db", user, user))
	s.check([]typed{{line: "etcdops members", stdout: []string{"!chown"}}})
}

// While there is a learner, a promotion is refused. So the way to a third voter is to promote the learner.
func TestMayStopBesideLearner(t *testing.T) {
	if runsInBackground(t) {
		return
	}
	s := newShell(t)
	s.startMember()
	s.addMember("$PEER2", true)
	s.writeConfig("m2", "$CLIENT2", "$PEER2", "initial-cluster: m1=http://$PEER,m2=http://$PEER2", "initial-cluster-state: existing")
	s.start("etcdops etcd --config-file etcd.yml")
	wait.Until(t, "the hint promotes the learner", func() bool {
		got := s.run("etcdops members --endpoints $CLIENT --may-stop m1")
		return len(s.unmet(got.stderr, []string{"^hint: .*etcdctl member promote", "!proxy promote"})) == 0
	})
}

func TestMisspeltKeyOfMember(t *testing.T) {
	s := newShell(t)
	s.startMember()
	s.writeConfig("m1", "$CLIENT", "$PEER", "hearbeat-interval: 20")
	s.check([]typed{
		{line: "etcdops members --config-file etcd.yml", stderr: []string{"heartbeat-interval"}},
		{line: "etcdops discover --check --config-file etcd.yml", code: console.ExitUsage, stderr: []string{"heartbeat-interval"}},
	})
}
