package scripttest

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"etcdops/scripts/testkit/certs"
	"etcdops/scripts/testkit/peers"
)

type member struct {
	name, ip string
	memberOptions
	network *peers.Network // nil if the cluster isn't partitionable
	machine *machine       // nil if the script has no machines
}

// memberOptions are [plain|kubeadm] [etcd=PATH] [tls=DIR] [FLAG...].
type memberOptions struct {
	etcd  string   // path of the program; "etcd" = the etcd in the test binary
	tls   string   // directory created by the certs program; "" = no TLS
	flags []string // etcd's flags

	kubeadm bool // the member uses the TLS files of its machine
}

func parseOptions(ts *testscript.TestScript, args []string) memberOptions {
	o := memberOptions{etcd: "etcd"}
	for i, arg := range args {
		switch name, value, _ := strings.Cut(arg, "="); name {
		case "plain", "kubeadm":
			o.kubeadm = name == "kubeadm"
		case "etcd":
			o.etcd = value
		case "tls":
			o.tls = ts.MkAbs(value)
		default:
			o.flags = args[i:]
			return o
		}
	}
	return o
}

func (o memberOptions) scheme() string {
	if o.tls != "" || o.kubeadm {
		return "https"
	}
	return "http"
}

// newMember returns a member. If the script has machines, it runs on the one whose $IP is ip.
func newMember(ts *testscript.TestScript, name, ip string, options []string) *member {
	m := &member{name: name, ip: ip, memberOptions: parseOptions(ts, options)}
	if len(processesOf(ts).machines) > 0 {
		check(ts, m.tls == "", "on machines, use kubeadm instead of tls=DIR")
		m.machine = machineAt(ts, strings.TrimPrefix(ip, subnet))
	}
	return m
}

func (m *member) url(port int) string { return fmt.Sprintf("%s://%s:%d", m.scheme(), m.ip, port) }

func (m *member) file(name string) string { return filepath.Join(m.tls, name) }

// flag returns the last value that the script has given one of etcd's flags, or otherwise.
func (m *member) flag(name, otherwise string) string {
	value := otherwise
	for i, arg := range m.flags {
		if rest, ok := strings.CutPrefix(arg, name+"="); ok {
			value = rest
		} else if i > 0 && m.flags[i-1] == name {
			value = arg
		}
	}
	return value
}

// peerTLS returns the directory with the TLS files for the member's peer URL.
func (m *member) peerTLS(ts *testscript.TestScript) string {
	return filepath.Dir(ts.MkAbs(m.flag("--peer-trusted-ca-file", m.file("ca.pem"))))
}

func cluster(ts *testscript.TestScript, neg bool, args []string) {
	const usage = "cluster N [partitionable] [leader=NAME] [plain|kubeadm] [etcd=PATH] [tls=DIR] [FLAG...]"
	check(ts, !neg && len(args) >= 1, usage)
	var n int
	_, err := fmt.Sscan(args[0], &n)
	check(ts, err == nil && n >= 1 && n <= 9, usage)
	options := args[1:]
	partitionable := len(options) > 0 && options[0] == "partitionable"
	if partitionable {
		options = options[1:]
	}
	candidate := fmt.Sprintf("m%d", 1+rand.N(n))
	if len(options) > 0 && strings.HasPrefix(options[0], "leader=") {
		check(ts, len(processesOf(ts).machines) == 0, "on machines, use etcdctl move-leader instead of leader=NAME")
		candidate, options = strings.TrimPrefix(options[0], "leader="), options[1:]
	}
	var members []*member
	var initial, endpoints []string
	for i := 1; i <= n; i++ {
		m := newMember(ts, fmt.Sprintf("m%d", i), ts.Getenv(fmt.Sprintf("IP%d", i)), options)
		members = append(members, m)
		initial, endpoints = append(initial, m.name+"="+m.url(2380)), append(endpoints, m.url(2379))
	}
	ts.Setenv("CLUSTER", strings.Join(initial, ","))
	ts.Setenv("MEMBERS", strings.Join(endpoints, ","))
	first := members[0]
	export(ts, "SCHEME", first.scheme())
	if partitionable {
		addNetwork(ts, members)
	}
	if first.kubeadm {
		equipLikeKubeadm(ts)
	}
	for _, m := range members {
		m.start(ts, ts.Getenv("CLUSTER"), "new")
	}
	if first.machine == nil { // this process can't reach a machine
		electFirstLeader(ts, members, find(ts, candidate).member)
	}
	// After the first round, all members have published their client URLs. After the linearizable
	// reads of the second round, each member also knows the URLs of the others.
	for range 2 {
		for _, m := range members {
			m.awaitHealthy(ts)
		}
	}
	if first.kubeadm {
		enableLogin(ts, first.url(2379))
	}
}

func (m *member) start(ts *testscript.TestScript, initialCluster, state string) {
	line := []string{
		m.etcd, "--name", m.name, "--data-dir", m.name,
		"--listen-client-urls", m.url(2379), "--advertise-client-urls", m.url(2379),
		"--listen-peer-urls", m.url(2380), "--initial-advertise-peer-urls", m.url(2380),
		"--initial-cluster", initialCluster, "--initial-cluster-state", state, "--initial-cluster-token", ts.Name(),
		"--log-level", "warn", "--bcrypt-cost", "4",
		// On a busy machine, heartbeats may be late. The default would then cause elections, and
		// requests would fail.
		"--election-timeout", "5000",
	}
	if !strings.Contains(m.etcd, "/3.4/") {
		line = append(line, "--unsafe-no-fsync")
	}
	if m.tls != "" {
		line = append(line, "--trusted-ca-file", m.file("ca.pem"), "--cert-file", m.file("server.pem"), "--key-file", m.file("server-key.pem"),
			"--peer-trusted-ca-file", m.file("ca.pem"), "--peer-cert-file", m.file("server.pem"), "--peer-key-file", m.file("server-key.pem"))
	}
	if m.machine != nil {
		line = append(m.machine.on(line...), "@member", "--listen-client-urls", m.scheme()+"://127.0.0.1:2379,"+m.url(2379)) // the last value of a flag is used
	}
	run(ts, m.name, append(line, m.flags...), m)
}

func healthy(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) > 0, "healthy NAME...")
	for _, name := range args {
		find(ts, name).member.awaitHealthy(ts)
	}
}

func (m *member) awaitHealthy(ts *testscript.TestScript) {
	p, healthy := find(ts, m.name), false
	eventually(func() bool {
		healthy = strings.Contains(m.health(ts), `"true"`)
		return healthy || p.ended()
	})
	if !healthy {
		ts.Fatalf("%s is not healthy after %v: %v\n%s", m.name, timeout, p.cmd.ProcessState, p.output())
	}
}

// health returns the member's answer to GET /health, or "" if there is none.
func (m *member) health(ts *testscript.TestScript) string {
	url := m.url(2379) + "/health"
	if m.machine != nil {
		stdout, _, _ := output(ts, m.machine.on("http", "@client", "GET", url))
		return stdout
	}
	res, err := m.httpClient(ts, m.tls).Get(url)
	if err != nil {
		return ""
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	return string(body)
}

// httpClient returns a client for the member. If that has TLS, the client uses the files in tlsDir.
func (m *member) httpClient(ts *testscript.TestScript, tlsDir string) *http.Client {
	transport := &http.Transport{DisableKeepAlives: true}
	if m.tls != "" {
		conf, err := certs.Client(filepath.Join(tlsDir, "ca.pem"), filepath.Join(tlsDir, "client.pem"), filepath.Join(tlsDir, "client-key.pem"))
		ts.Check(err)
		transport.TLSClientConfig = conf
	}
	return &http.Client{Timeout: timeout, Transport: transport}
}

func advertise(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) == 2, "advertise NAME URL,...")
	old := find(ts, args[0])
	select {
	case <-old.done: // it is only started
	default:
		signal(ts, false, []string{args[0], "KILL"})
	}
	run(ts, args[0], append(slices.Clone(old.line), "--advertise-client-urls", args[1]), old.member) // the last value of a flag is used
}

// etcdctl runs etcdctl, with TLS if tlsDir isn't empty. If the script has machines, it runs on
// machine 0, with the certificate and the user that the cluster requires.
func etcdctl(ts *testscript.TestScript, endpoints, tlsDir string, args ...string) (stdout, stderr string, err error) {
	line := []string{"etcdctl", "--endpoints", endpoints}
	if machines := processesOf(ts).machines; len(machines) > 0 {
		line = append(machines[0].on(line...), "@client", "@user")
	}
	if tlsDir != "" {
		line = append(line, "--cacert", filepath.Join(tlsDir, "ca.pem"), "--cert", filepath.Join(tlsDir, "client.pem"), "--key", filepath.Join(tlsDir, "client-key.pem"))
	}
	return output(ts, append(line, args...))
}

var printedCluster = regexp.MustCompile(`ETCD_INITIAL_CLUSTER="([^"]*)"`)

func join(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) >= 3, "join NAME IP ENDPOINT [plain|kubeadm] [etcd=PATH] [tls=DIR] [FLAG...]")
	m := newMember(ts, args[0], args[1], args[3:])
	var stdout, stderr string
	var err error
	retry(func() bool {
		stdout, stderr, err = etcdctl(ts, args[2], m.tls, "member", "add", m.name, "--peer-urls", m.url(2380))
		return !strings.Contains(stderr, "unhealthy cluster") // etcd refuses changes until all members have been connected for 5 s
	})
	if err != nil {
		ts.Fatalf("member add %s: %v %s", m.name, err, stderr)
	}
	cluster := printedCluster.FindStringSubmatch(stdout)[1]
	if strings.Count(cluster, "=") > 2 { // with fewer members, there is no quorum until the new member is running
		// A new member exits if the first member that it asks doesn't know it yet. After
		// linearizable reads, all members know it.
		if _, stderr, err := etcdctl(ts, args[2], m.tls, "endpoint", "health", "--cluster"); err != nil {
			ts.Fatalf("endpoint health: %v %s", err, stderr)
		}
	}
	m.start(ts, cluster, "existing")
	m.awaitHealthy(ts)
}

func leader(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) == 2, "leader VAR FOLLOWER")
	stdout, stderr, err := etcdctl(ts, ts.Getenv("MEMBERS"), find(ts, "m1").member.tls, "endpoint", "status")
	ts.Setenv(args[0], "")
	for i, line := range strings.Split(strings.TrimSpace(stdout), "\n") {
		role := args[1]
		if strings.Contains(line, ", true, false, ") { // "is leader" and "is learner"
			role = args[0]
		}
		ts.Setenv(role, fmt.Sprintf("m%d", i+1))
	}
	if err != nil || ts.Getenv(args[0]) == "" {
		ts.Fatalf("endpoint status: %v %s%s", err, stdout, stderr)
	}
}

func auth(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) >= 1, "auth ENDPOINT [tls=DIR]")
	for _, words := range []string{"user add root:secret", "role add root", "user grant-role root root", "auth enable"} {
		if _, stderr, err := etcdctl(ts, args[0], parseOptions(ts, args[1:]).tls, strings.Fields(words)...); err != nil {
			ts.Fatalf("%s: %v %s", words, err, stderr)
		}
	}
}

// addNetwork makes each member listen on a different peer port from the one that it advertises. The
// two ports are connected by a network that can partition the members.
func addNetwork(ts *testscript.TestScript, members []*member) {
	check(ts, members[0].machine == nil, "on machines, use firewall instead of partitionable")
	targets := map[string]string{}
	for _, m := range members {
		targets[m.url(2380)] = m.ip + ":12380"
		m.flags = append(slices.Clone(m.flags), "--listen-peer-urls", m.url(12380)) // the last value of a flag is used
	}
	ctx, cancel := context.WithCancel(context.Background())
	ts.Defer(cancel)
	network, err := peers.NewNetwork(ctx, targets)
	ts.Check(err)
	for _, m := range members {
		m.network = network
	}
}

func partition(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) == 1, "partition NAME")
	m := find(ts, args[0]).member
	m.network.Partition(m.url(2380))
}

func heal(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) == 1, "heal NAME")
	m := find(ts, args[0]).member
	m.network.Heal(m.url(2380))
}
