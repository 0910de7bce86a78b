package commands

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/commands/console"
)

// A way names a cluster with a flag or a variable, in which # stands for that cluster: see startTwoClusters.
type way struct{ name, text string }

func (w way) to(cluster string) string { return strings.ReplaceAll(w.text, "#", cluster) }

var (
	clusterWays = []way{
		{"--endpoints", "--endpoints=http://$CLIENT#"},
		{"--initial-cluster", "--initial-cluster=http://$PEER#"},
		{"--config-file", "--config-file=proxy#.yaml"},
		{"--data-dir", "--data-dir=proxy#"},
		{"ETCD_INITIAL_CLUSTER", "ETCD_INITIAL_CLUSTER=http://$PEER#"},
		{"ETCD_ENDPOINTS", "ETCD_ENDPOINTS=http://$CLIENT#"},
		{"ETCD_CONFIG_FILE", "ETCD_CONFIG_FILE=proxy#.yaml"},
		{"ETCD_DATA_DIR", "ETCD_DATA_DIR=proxy#"},
		{"this machine's proxy", "XDG_RUNTIME_DIR=$PWD/run#"},
		{"ETCDCTL_ENDPOINTS", "ETCDCTL_ENDPOINTS=http://$CLIENT#"},
		{"this machine's file", "ROOT=$PWD/root#"},
	}
	memberWays = []way{
		{"--data-dir", "--data-dir=member#"},
		{"--config-file", "--config-file=root#/etc/etcd.env"},
		{"ETCD_DATA_DIR", "ETCD_DATA_DIR=member#"},
		{"ETCD_CONFIG_FILE", "ETCD_CONFIG_FILE=root#/etc/etcd.env"},
		{"this machine's file", "ROOT=$PWD/root#"},
	}
)

// twoClusters is a shell with the clusters A and B, and with S, whose member doesn't run. Each has a proxy.
type twoClusters struct {
	*shell
	stops []func(os.Signal)
}

func startTwoClusters(t *testing.T) *twoClusters {
	s := &twoClusters{shell: newShell(t)}
	s.installEtcdctl()
	const withoutMetrics = "--listen-client-http-urls http://$HTTP#" // they would take most of the time
	for _, name := range []string{"A", "B", "S"} {
		of := strings.NewReplacer("#", name).Replace
		if name != "S" {
			s.stops = append(s.stops, s.startEtcd(of("member#"), of("$CLIENT#"), of("$PEER#"), of(withoutMetrics)))
		}
		s.write(of("proxy#.yaml"), of("endpoints: http://$CLIENT#"))
		s.write(of("root#/etc/etcd.env"), of("ETCD_NAME=member#\nETCD_DATA_DIR=$PWD/member#"),
			of("ETCD_LISTEN_CLIENT_URLS=http://$CLIENT#\nETCD_INITIAL_ADVERTISE_PEER_URLS=http://$PEER#"))
		s.start(of("XDG_RUNTIME_DIR=$PWD/run# etcdops start --config proxy#.yaml --data-dir proxy# --listen-client-urls http://$PROXY# --log-level error"))
		s.await([]typed{{line: of("XDG_RUNTIME_DIR=$PWD/run# etcdops status")}})
		if name != "S" {
			s.awaitProxy(of("proxy#"))
		}
	}
	return s
}

// raiseAlarms raises NOSPACE in A and B, so that defrag plans at once, without waiting for commits.
func (s *twoClusters) raiseAlarms() {
	for _, endpoint := range []string{"$CLIENTA", "$CLIENTB"} {
		c, err := clientv3.NewFromURL(s.expand(endpoint))
		s.must(err)
		list, err := c.MemberList(s.t.Context())
		s.must(err)
		alarm := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE, MemberID: list.Header.MemberId}
		_, err = pb.NewMaintenanceClient(c.ActiveConnection()).Alarm(s.t.Context(), alarm)
		s.must(errors.Join(err, c.Close()))
	}
}

func (s *twoClusters) stopMembers() {
	for _, stop := range s.stops {
		stop(os.Kill)
	}
}

var silentWay = regexp.MustCompile(`(CLIENT|PEER|[a-z])S\b`)

var offeredFlags = regexp.MustCompile(`for the first, add (.*); for the second, (?:add|use only) ([^"\n]*)`)

// used runs a command with flags and variables, and returns the cluster that it has used, or else its exit code. If it
// refuses to choose between A and B, the two flags in the hint must lead to them.
func (s *twoClusters) used(command string, settings ...string) string {
	line := "etcdops " + command
	for _, setting := range settings {
		if strings.HasPrefix(setting, "-") {
			line += " " + setting
		} else {
			line = setting + " " + line
		}
	}
	got := s.run(line)
	for _, name := range []string{"A", "B", "S"} {
		isEndpoint := strings.HasPrefix(got.stdout, "[etcdctl") && strings.Contains(got.stdout, s.expand("$CLIENT"+name))
		if isEndpoint || got.code == console.ExitDone && strings.Contains(got.stdout, `"member`+name+`"`) {
			return name
		}
	}
	if flags := offeredFlags.FindStringSubmatch(got.stderr); flags != nil && len(settings) == 2 && !silentWay.MatchString(line) {
		if both := s.used(command, append(settings, flags[1])...) + s.used(command, append(settings, flags[2])...); both != "AB" && both != "BA" {
			s.t.Errorf("%s: the flags in the hint lead to %s:\n%s", line, both, got.stderr)
		}
	}
	return fmt.Sprint(got.code)
}

func TestEmptyValueChoosesNothing(t *testing.T) {
	s := startTwoClusters(t)
	s.raiseAlarms()
	s.must(os.WriteFile("empty.yaml", nil, 0o600))
	s.write("comments.yaml", "# nothing")
	const beside, defrag = "XDG_RUNTIME_DIR=$PWD/runA", "defrag --dry-run --allow-downtime -o json"
	for command, flags := range map[string]string{
		defrag:           "--endpoints= --endpoints=, --initial-cluster= --discovery-srv=",
		"etcdctl defrag": "--endpoints= --initial-cluster=",
		"member recover": "--wal-dir=",
	} {
		for flag := range strings.FieldsSeq(flags + " --data-dir= --config-file= --config-file=empty.yaml") {
			s.check([]typed{{line: beside + " ETCDCTL_ENDPOINTS=$CLIENTA etcdops " + command + " " + flag, code: 2, stderr: []string{" is empty"}}})
		}
	}
	for _, command := range []string{defrag, "etcdctl put k v"} {
		for flags, want := range map[string]string{
			"--config-file=comments.yaml":                   "A",
			"--config-file=comments.yaml --endpoints=":      "2",
			"--config-file=proxyB.yaml --endpoints=":        "B",
			"--config-file= --endpoints=$CLIENTB":           "B",
			"--config-file=empty.yaml --endpoints=$CLIENTB": "B",
		} {
			if got := s.used(command, beside, flags); got != want {
				t.Errorf("%s %s: got %s, want %s", command, flags, got, want)
			}
		}
	}

	for command, flags := range map[string]string{
		"members": "--endpoints= --initial-cluster= --config-file= --cluster-id= --discovery-endpoints=", "members --check --wait 1h": "--endpoints=",
		"members --may-stop memberA": "--endpoints=", "members --measure 1s": "--endpoints=", "discover": "--endpoints= --config-file=",
		"discover --check": "--endpoints= --config-file=", "smoke-test": "--endpoints=", defrag: "--cluster-id=",
		"status": "", "status --check": "", "clients": "", "requests": "", "accept-cluster 1": "",
		"promote --yes": "", "demote --yes --discard-data": "",
	} {
		for flag := range strings.FieldsSeq(flags + " --data-dir=") {
			s.check([]typed{{line: beside + " etcdops " + command + " " + flag, code: 2, stderr: []string{" is empty"}}})
		}
	}
	s.check([]typed{
		{line: beside + " etcdops members --data-dir= --endpoints=$CLIENTB", stdout: []string{"memberB"}},
		{line: beside + " ETCD_DATA_DIR= ETCD_ENDPOINTS= ETCD_CONFIG_FILE=empty.yaml etcdops members", stdout: []string{"memberA"}},
	})
}

func TestClusterIDHoldsForEachWay(t *testing.T) {
	s := startTwoClusters(t)
	pin := "--cluster-id=" + regexp.MustCompile(`Cluster (\w+)`).FindStringSubmatch(s.run("etcdops members --endpoints $CLIENTA").stderr)[1]
	for _, w := range clusterWays {
		a, b := w.to("A"), w.to("B")
		got := s.used("members --check -o json", a, pin) + s.used("members --check -o json", b, pin) + s.used("defrag --compact --allow-downtime -y", b, pin)
		if got != "A33" {
			t.Errorf("%s: got %s, want A33", w.name, got)
		}
	}
}

// Stock etcds have the same IDs, so their addresses tell them apart. Both advertise the address of the first one.
func TestTwoStockEtcds(t *testing.T) {
	s := newShell(t)
	s.installEtcdctl()
	const stock = "--initial-advertise-peer-urls http://localhost:2380 --advertise-client-urls http://$HERE"
	s.startEtcd("here", "$HERE", "$HERE_PEER", stock)
	s.startEtcd("there", "$THERE", "$THERE_PEER", stock)
	s.write("there.yaml", "endpoints: $THERE")
	s.start("etcdops start --config there.yaml --data-dir p --listen-client-urls http://$P")
	s.awaitProxy("p")
	const defrag = " etcdops defrag --compact --allow-downtime --dry-run"
	s.check([]typed{
		{line: "etcdops etcdctl put k v", code: 1, stdout: []string{"--endpoints=http://$THERE "}},
		{line: "ETCD_ENDPOINTS=$THERE etcdops etcdctl put k v", code: 1, stdout: []string{"--endpoints=http://$THERE "}},
		{line: "etcdops members --endpoints $P", stdout: []string{"^there "}},
		{line: "ETCD_ENDPOINTS=$HERE etcdops etcdctl --config-file there.yaml put k v", code: 2},
		{line: "ETCDCTL_ENDPOINTS=$HERE" + defrag, code: 2},
		{line: "ETCDCTL_ENDPOINTS=$THERE" + defrag},
		{line: "ETCDCTL_ENDPOINTS=$P" + defrag},
	})

	// The other etcd's peer URL only leads to the advertised address, at which this machine's etcd answers.
	const byPeerURL = "ETCD_INITIAL_CLUSTER=http://$THERE_PEER "
	refusal := []string{"can't tell the etcd behind http://$THERE_PEER"}
	s.check([]typed{
		{line: byPeerURL + "etcdops backup there.db", code: 2, stderr: refusal},
		{line: byPeerURL + "etcdops etcdctl del k", code: 2, stderr: refusal},
		{line: byPeerURL + "etcdops defrag --allow-downtime --dry-run", code: 2, stderr: refusal},
		{line: "etcdops backup there.db --endpoints $THERE", stdout: []string{"from there"}},
		{line: "etcdops backup there.db", stdout: []string{"from there"}},
		{line: "etcdops backup here.db --endpoints $HERE", stdout: []string{"from here"}},
	})
}

// A cluster may advertise an address at which another one answers. That isn't enough to take them for the same.
func TestReusedAddress(t *testing.T) {
	s := newShell(t)
	s.installEtcdctl()
	s.startMember()
	s.startEtcd("clone", "$CLONE", "$CLONE_PEER", "--advertise-client-urls http://$CLONE,http://$CLIENT")
	s.write("former.env", "ETCD_NAME=former", "ETCD_INITIAL_ADVERTISE_PEER_URLS=http://$DOWN", "ETCD_LISTEN_CLIENT_URLS=http://$CLIENT")
	s.check([]typed{
		{line: "ETCD_ENDPOINTS=$CLONE ETCDCTL_ENDPOINTS=$CLIENT etcdops defrag --dry-run", code: 2, stderr: []string{"which is meant"}},
		{line: "ETCD_ENDPOINTS=$CLONE ETCDCTL_ENDPOINTS=$CLIENT ETCDCTL_PASSWORD=secret etcdops members --user root", code: 2, stderr: []string{"ETCDCTL_PASSWORD ignored"}},
		{line: "ETCDCTL_ENDPOINTS=$CLIENT etcdops etcdctl --config-file former.env put k v", code: 2, stderr: []string{"which is meant"}},
	})
}

func TestEtcdctlsLogin(t *testing.T) {
	if runsInBackground(t) {
		return
	}
	s := newShell(t)
	s.startMember()
	s.startEtcd("other", "$OTHER", "$OTHER_PEER", "")
	s.start("etcdops start --endpoints $CLIENT --data-dir p --listen-client-urls http://$P")
	s.awaitProxy("p")
	const root = "ETCDCTL_USER=root:secret "
	s.check([]typed{{line: root + "etcdops smoke-test", stdout: []string{"!login"}}})

	s.enableAuth()
	for _, endpoints := range []string{"", "$P", "$CLIENT"} {
		variables := root + "ETCDCTL_ENDPOINTS=" + endpoints
		s.check([]typed{
			{line: variables + " etcdops smoke-test", stdout: []string{"^login +ok"}},
			{line: variables + " etcdops members -o json", stdout: []string{`"leader": true`, "!secret"}, stderr: []string{"!ETCDCTL_USER"}},
			{line: variables + " etcdops defrag --allow-downtime -y"},
		})
	}
	isIgnored := []string{"ETCDCTL_USER ignored"}
	s.check([]typed{
		{line: root + "etcdops defrag --allow-downtime -y --endpoints $CLIENT"},
		{line: root + "etcdops promote m2 --stage env -y --dry-run --peer-urls http://$NEW_PEER"},
		{line: root + "etcdops smoke-test --user root:wrong", code: 1},
		{line: root + "ETCDCTL_ENDPOINTS=$OTHER etcdops smoke-test", code: 1, stderr: isIgnored},
		{line: root + "ETCDCTL_ENDPOINTS=$OTHER etcdops defrag --data-dir p", code: console.ExitRefused, stderr: isIgnored},
		{line: "ETCDCTL_USER=root etcdops members --check", stderr: isIgnored},
		{line: "ETCDCTL_USER=root:wrong etcdops members --check"},
		{line: "ETCDCTL_USER=root:wrong etcdops members --check --endpoints $CLIENT", stderr: isIgnored},
	})
}

// Each command that logs in takes the password of --user from etcdctl's variables, unless it belongs to another user or
// another cluster. A refusal says where the password is from.
func TestSourcesOfThePassword(t *testing.T) {
	if runsInBackground(t) {
		return
	}
	s := newShell(t)
	s.startMember()
	s.start("etcdops proxy start --initial-cluster m1=http://$PEER --data-dir p --listen-client-urls http://$P")
	s.await([]typed{{line: "etcdops status --check"}})
	s.enableAuth()
	s.write("right", "secret")
	s.write("outdated", "old")

	for _, command := range []string{
		"members --check", "members --endpoints $CLIENT", "smoke-test", "defrag --allow-downtime -y", "backup b.db",
		"promote m2 --stage env -y --dry-run --peer-urls http://$NEW_PEER",
	} {
		line := " etcdops " + command + " "
		s.await([]typed{
			{line: "ETCDCTL_PASSWORD=secret" + line + "--user root"},
			{line: "ETCDCTL_ENDPOINTS=$CLIENT ETCDCTL_USER=root:secret" + line + "--user root"},
			{line: "ETCDCTL_USER=root" + line + "--password-file right"},
			{line: "ETCDCTL_PASSWORD=old" + line + "--user root:secret"},
		})
		s.check([]typed{
			{line: "ETCDCTL_USER=app ETCDCTL_PASSWORD=secret" + line + "--user root", code: console.ExitUsage},
			{line: "ETCDCTL_ENDPOINTS=$DOWN ETCDCTL_PASSWORD=secret" + line + "--user root", code: console.ExitUsage},
		})
		for refused, source := range map[string]string{
			"ETCDCTL_PASSWORD=old" + line + "--user root":                     "ETCDCTL_PASSWORD",
			"ETCDCTL_USER=root ETCDCTL_PASSWORD=old" + line:                   "ETCDCTL_PASSWORD",
			"ETCDCTL_USER=root:old" + line:                                    "ETCDCTL_USER",
			strings.TrimSpace(line) + " --user root --password-file outdated": "outdated",
		} {
			if got := s.run(refused); !strings.Contains(got.stderr, source) {
				t.Errorf("%s doesn't name %s:\n%s%s", refused, source, got.stdout, got.stderr)
			}
		}
		if got := s.run("ETCDCTL_USER=root:hunter2 ETCDCTL_PASSWORD=secret" + line); strings.Contains(got.stdout+got.stderr, "hunter2") {
			t.Errorf("%s prints a password:\n%s%s", command, got.stdout, got.stderr)
		}
	}
}

// Hints and advice have flags with which the command doesn't refuse.
func TestAdviceNamesTheCluster(t *testing.T) {
	s := startTwoClusters(t)
	s.write("dir.yaml", "data-dir: proxyA")
	s.check([]typed{{line: "ETCD_DATA_DIR=proxyB etcdops etcdctl --config-file dir.yaml defrag", code: 2, stderr: []string{"--endpoints http://$CLIENTA", "!--data-dir"}}})
	s.raiseAlarms()
	for _, variables := range []string{"XDG_RUNTIME_DIR=$PWD/runA", "ETCD_CONFIG_FILE=rootA/etc/etcd.env"} {
		variables += " ETCDCTL_ENDPOINTS=$CLIENTB"
		advice := regexp.MustCompile(`defrag --[^"]*`).FindString(s.run(variables + " etcdops members -o json").stdout)
		if got := s.used(advice+" --dry-run -o json", variables); got != "A" {
			t.Errorf("%s etcdops %s: got %s, want A", variables, advice, got)
		}
	}
}
