package lookup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/urfave/cli/v2"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup/local"
	"etcdops/discover"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/proxy/admin"
	"etcdops/scripts/testkit/wait"
)

// precedence is the order in docs/reference/lookup.md. See machineWith for the words that describe a machine.
var precedence = []struct{ line, machine, want string }{
	// Flags, and --config-file.
	{"members --endpoints a:1 --data-dir p", "p", "flags"},
	{"members --initial-cluster http://a:1", "p", "flags"},
	{"members --initial-cluster http://a:1 --config-file proxy.yaml", "p", "flags"},
	{"members --config-file proxy.yaml --data-dir p", "p", "config file"},
	{"defrag --config-file proxy.yaml --data-dir p", "p", "config file"},
	{"ETCD_INITIAL_CLUSTER=http://b:1 members --config-file proxy.yaml", "p", "config file"},
	{"ETCD_INITIAL_CLUSTER=http://b:1 members --config-file quiet.yaml", "p", "variables"},
	{"ETCD_INITIAL_CLUSTER=http://b:1 discover --config-file proxy.yaml", "p", "all settings"},
	{"members --config-file member.env", "p", "member.env"},
	{"members --config-file quiet.yaml", "p", "proxy p"},
	{"members --data-dir q", "p q", "proxy q"},
	{"members --data-dir stopped", "p", "cluster file stopped"},
	{"ETCD_INITIAL_CLUSTER=http://a:1 members --data-dir p", "p", "proxy p"},
	{"ETCD_ENDPOINTS=a:1 members --data-dir p --config-file quiet.yaml", "p", "proxy p"},
	{"ETCDCTL_CACERT=ca members --endpoints a:1", "p", "flags with ca"},
	{"ETCDCTL_CACERT=ca members --endpoints http://a:1", "p", "flags"},
	{"ETCDCTL_CACERT=ca members --endpoints a:1 --trusted-ca-file own", "p", "flags with own"},

	// A config file that may be a proxy's or a member's. Only a member has its own name in its initial-cluster.
	{"members --config-file both.yaml", "", "config file"},
	{"members --config-file listed.yaml", "", "listed.yaml"},
	{"members --config-file listed.yaml --data-dir p", "p", "config file"},
	{"ETCD_ENDPOINTS=a:1 members --config-file alone.yaml", "p", "alone.yaml"},
	{"members --config-file typo.yaml", "", "typo.yaml"},
	{"discover --config-file typo.yaml", "", "exit 2"},
	{"discover --config-file member.env", "", "member.env"},

	// The demo, and variables.
	{"ETCD_ENDPOINTS=a:1 DEMO=q members", "p q", "proxy q"},
	{"DEMO=q members --data-dir p", "p q", "proxy p"},
	{"DEMO=q ETCD_INITIAL_CLUSTER=http://a:1 members", "p q", "variables"},
	{"ETCD_INITIAL_CLUSTER=http://a:1 ETCD_DATA_DIR=p members", "p", "variables"},
	{"ETCD_CONFIG_FILE=proxy.yaml members", "p", "config file"},
	{"ETCD_CONFIG_FILE=proxy.yaml ETCD_ENDPOINTS=b:1 members", "p", "config file"},
	{"ETCD_CONFIG_FILE=proxy.yaml ETCD_DISCOVERY_SRV=example.org members", "p", "variables"},
	{"ETCD_ENDPOINTS=a:1 members", "p", "variables"},
	{"ETCD_ENDPOINTS=a:1 discover", "p", "all settings"},
	{"ETCD_ENDPOINTS=a:1 members --initial-cluster http://a:1", "p", "flags"},
	{"ETCD_DATA_DIR=q members", "p q", "proxy q"},
	{"ETCD_DATA_DIR=of-etcd members", "p", "proxy p"},

	// This machine's proxy, and etcdctl's variables.
	{"members", "p kubeadm kubeadm-data", "proxy p"},
	{"members", "p q", "exit 2"},
	{"ETCDCTL_ENDPOINTS=a:1 members", "p", "proxy p"},
	{"ETCDCTL_ENDPOINTS=a:1 members", "kubeadm kubeadm-data", "etcdctl's variables"},
	{"ETCDCTL_DISCOVERY_SRV=example.org members", "kubeadm kubeadm-data", "etcdctl's variables"},
	{"members", "failed kubeadm kubeadm-data", "cluster file service"},

	// A platform's file that names a cluster.
	{"members", "kubeadm kubeadm-data comments debian-data apiserver", "etcd.yaml"},
	{"members", "kubeadm other-ports other-data", "etcd.conf"},
	{"members", "kubeadm apiserver", "kube-apiserver.yaml"},
	{"members", "unreadable apiserver", "kube-apiserver.yaml"},
	{"members", "comments debian-data apiserver", "kube-apiserver.yaml"},
	{"members", "data-in-unit comments debian-data", "etcd.conf"},
	{"members", "data-in-unit debian-member debian-data apiserver", "etcd"},

	// Guesses. Only plain "members" tries the default URLs after a file.
	{"members", "", "default URLs"},
	{"members", "comments", "default URLs"},
	{"members", "comments debian-data", "etcd"},
	{"members", "kubeadm comments debian-data", "etcd.yaml, or else default URLs"},
	{"check", "kubeadm comments debian-data", "etcd.yaml"},
	{"defrag", "kubeadm comments debian-data", "etcd.yaml"},
	{"check", "kubeadm debian-logging debian-data", "etcd.yaml"},
	{"check", "debian-logging debian-data", "etcd"},
	{"members", "debian-member", "etcd, or else default URLs"},
	{"check", "other-ports comments", "etcd.conf"},
	{"check", "kubeadm local-apiserver", "etcd.yaml"},
	{"check", "local-apiserver", "kube-apiserver.yaml"},
	{"check", "unreadable", "default URLs"},

	// A service that can't start.
	{"members", "blocked", "exit 8"},
	{"members", "blocked apiserver", "exit 8"},
	{"members", "blocked comments debian-data", "etcd"},
	{"members", "blocked data-in-unit", "etcd.conf"},
	{"members", "blocked kubeadm kubeadm-data", "etcd.yaml"},
	{"members", "blocked promoted kubeadm kubeadm-data", "exit 8"},
	{"ETCDCTL_ENDPOINTS=a:1 members", "blocked kubeadm kubeadm-data", "exit 8"},

	// A running proxy can't try other settings.
	{"discover", "p", "proxy p"},
	{"discover --strict-sources", "p", "all settings"},
	{"discover --data-dir p", "p", "proxy p"},
	{"discover", "failed", "default URLs"},

	// Commands that need a proxy.
	{"ETCD_ENDPOINTS=a:1 status", "p", "proxy p"},
	{"ETCD_DATA_DIR=q status", "p q", "proxy q"},
	{"status", "p q", "exit 2"},
	{"status", "promoted", "cluster file service"},
	{"status", "kubeadm kubeadm-data", "exit 8"},
	{"status", "blocked kubeadm kubeadm-data", "exit 8"},
	{"ETCD_ENDPOINTS=a:1 smoke-test", "p", "http://a:1"},
	{"ETCD_ENDPOINTS=a:1 smoke-test --data-dir p", "p", "http://p:1"},
	{"ETCD_CONFIG_FILE=proxy.yaml smoke-test", "p", "http://p:1"},
}

func TestPrecedence(t *testing.T) {
	for n, test := range precedence {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			f := Finder{Console: &console.Console{Stderr: io.Discard}, Machine: machineWith(t, test.machine)}
			words := strings.Fields(test.line)
			for ; strings.Contains(words[0], "="); words = words[1:] {
				if dir, found := strings.CutPrefix(words[0], "DEMO="); found {
					words[0] = DemoEntry(f.Environ, dir)
				}
				f.Environ = append(f.Environ, words[0])
			}
			app := cli.App{Flags: config.Flags(nil), Action: func(c *cli.Context) error {
				synctest.Test(t, func(t *testing.T) { // so that no agent counts as silent on a slow machine
					if got := chosen(t, f, c, words[0]); got != test.want {
						t.Errorf("%s, with %q: got %q, want %q", test.line, test.machine, got, test.want)
					}
				})
				return nil
			}}
			must(t, app.Run(words))
		})
	}
}

// Guesses, files that may be a proxy's or a member's, and etcdctl's TLS files are all settled without a connection.
func TestChoosingAsksNoCluster(t *testing.T) {
	var connections atomic.Int32
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ConnState = func(net.Conn, http.ConnState) { connections.Add(1) }
	server.Start()
	defer server.Close()

	f := Finder{Console: &console.Console{Stderr: io.Discard, Environ: []string{"ETCDCTL_CACERT=ca"}}, Machine: machineWith(t, "comments debian-data")}
	must(t, os.WriteFile("etc/etcd.env", []byte("ETCD_DATA_DIR=gone\nETCD_INITIAL_ADVERTISE_PEER_URLS="+server.URL), 0o600))
	must(t, os.WriteFile("either.yaml", []byte("advertise-client-urls: "+server.URL+"\ninitial-cluster: "+server.URL), 0o600))
	for name, text := range map[string]string{"": "", config.FileFlag: "either.yaml", "endpoints": server.Listener.Addr().String()} {
		for purpose := range Delete + 1 {
			given := config.Given{Flags: config.Values{}, Variables: config.Values{}}
			if name != "" {
				given.AddFlag(name, text)
			}
			_, err := f.ForCluster(t.Context(), purpose, given, remote.Credentials{})
			must(t, err)
		}
	}
	if connections.Load() > 0 {
		t.Error("a cluster was asked")
	}
}

// chosen describes the target of a command. "check" stands for "members --check".
func chosen(t *testing.T, f Finder, c *cli.Context, command string) string {
	t.Helper()
	var target *Target
	var err error
	switch command {
	case "status":
		target, err = f.ForStatus(t.Context(), c)
	case "smoke-test":
		client, err := f.ForClient(t.Context(), c, remote.Credentials{})
		must(t, err)
		return client.URLs[0]
	default:
		purposes := map[string]Purpose{"members": Show, "check": Check, "defrag": Maintain, "discover": Discover}
		target, err = f.ForCluster(t.Context(), purposes[command], config.NewGiven(c, f.Getenv), remote.Credentials{})
	}
	if failure, ok := errors.AsType[*console.Failure](err); ok {
		return fmt.Sprint("exit ", failure.Code)
	}
	must(t, err)

	text := describeTarget(t, target)
	if target.cluster != nil && target.conf.MemberFiles().CA != "" {
		text += " with " + filepath.Base(target.conf.MemberFiles().CA)
	}
	if target.defaults != nil {
		text += ", or else default URLs"
	}
	return text
}

func describeTarget(t *testing.T, target *Target) string {
	switch a := target.agent; {
	case a != nil && a.Client().IsListening(t.Context()):
		return "proxy " + filepath.Base(a.DataDir)
	case a != nil:
		return "cluster file " + a.NamedDir
	case target.cluster.File != nil:
		return filepath.Base(target.cluster.File.Path)
	case target.cluster.IsDefault:
		return "default URLs"
	case target.isEtcdctls:
		return "etcdctl's variables"
	}
	return map[discover.SetBy]string{anyWay: "all settings", discover.SetByFlag: "flags", discover.SetByVariable: "variables", discover.SetByFile: "config file"}[target.setBy]
}

const memberVariables = "ETCD_NAME=m1\nETCD_INITIAL_CLUSTER=m1=http://127.0.0.11:2380,m2=http://127.0.0.12:2380\n"

// testFiles exist on the machines that have their word, or on all.
var testFiles = []struct{ word, path, text string }{
	{"", "proxy.yaml", "initial-cluster: http://a:1"},
	{"", "quiet.yaml", "log-level: warn"},
	{"", "member.env", memberVariables + "ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.11:2379"},
	{"", "stopped/proxy/cluster", "{}"},
	{"kubeadm", "etc/kubernetes/manifests/etcd.yaml", "kind: Pod\nspec: {containers: [{command: [etcd, --data-dir=$ROOT/kubeadm, '--initial-advertise-peer-urls=http://127.0.0.11:2380']}]}"},
	{"", "alone.yaml", "advertise-client-urls: http://127.0.0.11:2379"},
	{"", "both.yaml", "advertise-client-urls: http://127.0.0.11:2379\ninitial-cluster: http://a:1"},
	{"", "listed.yaml", "advertise-client-urls: http://127.0.0.11:2379\nname: m1\ninitial-cluster: m1=http://a:1"},
	{"", "typo.yaml", "advertise-client-urls: http://127.0.0.11:2379\ndata-dir: p\ncacrt: ca"},
	{"apiserver", "etc/kubernetes/manifests/kube-apiserver.yaml", "kind: Pod\nspec: {containers: [{command: [kube-apiserver, '--etcd-servers=http://127.0.0.11:2379']}]}"},
	{"comments", "etc/default/etcd", "# ETCD_NAME=m1"},
	{"other-ports", "etc/etcd/etcd.conf", memberVariables + "ETCD_LISTEN_CLIENT_URLS=http://127.0.0.11:2379\nETCD_DATA_DIR=other"},
	{"local-apiserver", "etc/kubernetes/manifests/kube-apiserver.yaml", "kind: Pod\nspec: {containers: [{command: [kube-apiserver, '--etcd-servers=http://127.0.0.1:2379']}]}"},
	{"data-in-unit", "etc/etcd/etcd.conf", memberVariables},
	{"debian-logging", "etc/default/etcd", "ETCD_LOG_LEVEL=warn"},
	{"debian-member", "etc/default/etcd", memberVariables},
	{"kubeadm-data", "kubeadm/member/wal/0.wal", ""},
	{"debian-data", "var/lib/etcd/default/member/wal/0.wal", ""},
	{"other-data", "var/lib/etcd/other/member/wal/0.wal", ""},
	{"unreadable", "etc/etcd.env", "ETCD_CONFIG_FILE=missing"},
	{"promoted", "service/member/wal/0.wal", ""},
	{"failed", control.FailedMemberPath("service"), "{}"},
}

// machineWith changes to a new directory with testFiles. The words p and q stand for proxies in these data directories,
// and "blocked" for one that can't start.
func machineWith(t *testing.T, description string) local.Machine {
	t.Helper()
	root, words := t.TempDir(), strings.Fields(description)
	must(t, os.Chmod(root, 0o700))
	t.Chdir(root)
	for _, file := range testFiles {
		if file.word == "" || slices.Contains(words, file.word) {
			must(t, os.MkdirAll(filepath.Dir(file.path), 0o700))
			must(t, os.WriteFile(file.path, []byte(strings.ReplaceAll(file.text, "$ROOT", root)), 0o600))
		}
	}
	for _, dir := range words {
		if dir == "p" || dir == "q" {
			startAgent(t, dir)
		}
	}
	machine := local.Machine{RunDirs: []string{"run"}, ServiceDataDir: "service", Root: root}
	if slices.Contains(words, "blocked") {
		machine.ProcDir = startBlocked(t)
	}
	return machine
}

// startBlocked returns a process table with only a process that looks like a proxy which hasn't started.
func startBlocked(t *testing.T) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh")
	cmd.Args = []string{"etcdops", "-c", "read line", "proxy", "start"}
	_, err := cmd.StdinPipe()
	must(t, errors.Join(err, cmd.Start()))
	t.Cleanup(func() { _ = cmd.Wait() })
	pid := fmt.Sprint(cmd.Process.Pid)
	wait.Until(t, "the process has its arguments", func() bool {
		line, _ := os.ReadFile("/proc/" + pid + "/cmdline")
		return strings.HasSuffix(string(line), "start\x00")
	})
	must(t, errors.Join(os.Mkdir("proc", 0o700), os.Symlink("/proc/"+pid, "proc/"+pid), os.Symlink("/proc/self", "proc/1")))
	return "proc"
}

func startAgent(t *testing.T, dir string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(control.Socket(dir)), 0o700))
	listener, err := control.Listen(t.Context(), dir, slog.New(slog.DiscardHandler))
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	status, mux := admin.Status{DataDir: dir, ListenClientURLs: []string{"http://" + dir + ":1"}}, http.NewServeMux()
	control.ReportRoute.Handle(mux, func(context.Context, struct{}) (admin.Report, error) { return admin.Report{Status: status}, nil })
	go func() { _ = http.Serve(listener, mux) }()
	unregister, err := control.Register("run", status, func() member.ClusterID { return 0 })
	must(t, err)
	t.Cleanup(unregister)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
