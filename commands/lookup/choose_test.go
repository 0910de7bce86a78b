package lookup

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/proxy/admin"
)

// precedence is the order in docs/reference/lookup.md. See machineWith for the words that describe a machine.
var precedence = []struct{ line, machine, want string }{
	// Flags.
	{"members --endpoints a:1 --data-dir p", "p", "settings"},
	{"members --initial-cluster http://a:1", "p", "settings"},
	{"members --config-file proxy.yaml --data-dir p", "p", "settings"},
	{"members --config-file member.env", "p", "member.env"},
	{"members --config-file quiet.yaml", "p", "proxy p"},
	{"members --data-dir q", "p q", "proxy q"},
	{"members --data-dir stopped", "p", "saved list stopped"},
	{"ETCD_INITIAL_CLUSTER=http://a:1 members --data-dir p", "p", "proxy p"},
	{"ETCDCTL_CACERT=ca members --endpoints a:1", "p", "settings, etcdctl's files"},

	// A config file that may be a proxy's or a member's.
	{"members --config-file both.yaml", "", "settings, both.yaml?"},
	{"members --config-file both.yaml --data-dir p", "p", "settings"},
	{"ETCD_ENDPOINTS=a:1 check --config-file alone.yaml", "p", "alone.yaml"},
	{"members --config-file typo.yaml", "", "typo.yaml"},
	{"discover --config-file typo.yaml", "", "typo.yaml?, exit 2"},
	{"discover --config-file typo.yaml", "p", "exit 2"},
	{"discover --config-file member.env", "", "member.env"},

	// The demo, and variables.
	{"ETCD_ENDPOINTS=a:1 DEMO=q members", "p q", "proxy q"},
	{"DEMO=q members --data-dir p", "p q", "proxy p"},
	{"DEMO=q ETCD_INITIAL_CLUSTER=http://a:1 members", "p q", "settings"},
	{"ETCD_INITIAL_CLUSTER=http://a:1 ETCD_DATA_DIR=p members", "p", "settings"},
	{"ETCD_CONFIG_FILE=proxy.yaml members", "p", "settings"},
	{"ETCD_ENDPOINTS=a:1 members", "p", "settings, local proxy"},
	{"ETCD_ENDPOINTS=a:1 discover", "p", "settings"},
	{"ETCD_ENDPOINTS=a:1 check --initial-cluster http://a:1", "p", "settings"},
	{"ETCD_DATA_DIR=q members", "p q", "proxy q"},
	{"ETCD_DATA_DIR=of-etcd members", "p", "proxy p"},

	// This machine's proxy, and etcdctl's variables.
	{"members", "p kubeadm", "proxy p"},
	{"members", "p q", "exit 2"},
	{"ETCDCTL_ENDPOINTS=a:1 members", "p", "proxy p"},
	{"ETCDCTL_ENDPOINTS=a:1 members", "kubeadm", "etcdctl's variables"},
	{"members", "failed kubeadm", "saved list service"},

	// This machine's etcd.
	{"members", "", "defaults, default port"},
	{"members", "comments", "etcd?, defaults, default port"},
	{"members", "kubeadm comments apiserver", "etcd.yaml, etcd?, defaults, kube-apiserver.yaml"},
	{"members", "other-ports comments", "defaults, etcd.conf, etcd?"},
	{"members", "unreadable apiserver", "defaults, kube-apiserver.yaml, etcd.env"},

	// A service that can't start.
	{"members", "blocked", "exit 8"},
	{"members", "blocked kubeadm", "etcd.yaml?, exit 8"},
	{"members", "blocked promoted kubeadm", "exit 8"},
	{"ETCDCTL_ENDPOINTS=a:1 members", "blocked kubeadm", "exit 8"},

	// A running proxy can't try other settings.
	{"discover", "p", "proxy p"},
	{"discover --strict-sources", "p", "settings"},
	{"discover --data-dir p", "p", "proxy p"},
	{"discover", "failed kubeadm", "defaults"},

	// Commands that need a proxy.
	{"ETCD_ENDPOINTS=a:1 status", "p", "proxy p"},
	{"ETCD_DATA_DIR=q status", "p q", "proxy q"},
	{"status", "p q", "exit 2"},
	{"status", "promoted", "saved list service"},
	{"status", "kubeadm", "no proxy is running"},
	{"status", "blocked kubeadm", "exit 8"},
	{"ETCD_ENDPOINTS=a:1 smoke-test", "p", "settings"},
	{"ETCD_ENDPOINTS=a:1 smoke-test --data-dir p", "p", "proxy p"},
	{"ETCD_CONFIG_FILE=proxy.yaml smoke-test", "p", "proxy p"},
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
				if got := chosen(t, f, c, words[0]); got != test.want {
					t.Errorf("%s, with %q: got %q, want %q", test.line, test.machine, got, test.want)
				}
				return nil
			}}
			must(t, app.Run(words))
		})
	}
}

// chosen describes the candidates of a command. A question mark follows one that needs its member to be listed.
func chosen(t *testing.T, f Finder, c *cli.Context, command string) string {
	t.Helper()
	purposes := map[string]Purpose{"members": ToShow, "check": ToCheck, "discover": toDiscover, "status": toControl, "smoke-test": toConnect}
	k, err := f.readSettings(t.Context(), purposes[command], config.NewGiven(c, f.Getenv))
	must(t, err)
	f.addEtcdctl(k)
	f.addMachine(t.Context(), k)
	if datadir.Exists("blocked") {
		k.agents.others = []foundAgent{{control.Named("service"), notStarted}}
		k.othersErr = skippedFailure(k.agents.others)
	}
	var all []string
	result := choose(k)
	for _, c := range result.candidates {
		text := map[reason]string{
			bySettings: "settings", byEtcdctlFiles: "etcdctl's files", byLocalProxy: "local proxy",
			byEtcdctl: "etcdctl's variables", byDefaults: "defaults", byDefaultPort: "default port",
		}[c.reason]
		switch {
		case c.agent != nil && c.agent.Client().IsListening(t.Context()):
			text = "proxy " + filepath.Base(c.agent.DataDir)
		case c.agent != nil:
			text = "saved list " + c.dataDir
		case c.needsMember:
			text = filepath.Base(c.file.Path) + "?"
		case c.file != nil:
			text = filepath.Base(c.file.Path)
		}
		all = append(all, text)
	}
	if failure, ok := errors.AsType[*console.Failure](result.otherwise); ok {
		all = append(all, fmt.Sprint("exit ", failure.Code))
	} else if result.otherwise != nil {
		all = append(all, result.otherwise.Error())
	}
	return strings.Join(all, ", ")
}

const memberVariables = "ETCD_NAME=m1\nETCD_INITIAL_CLUSTER=m1=http://127.0.0.11:2380,m2=http://127.0.0.12:2380\n"

// testFiles exist on the machines that have their word, or on all.
var testFiles = []struct{ word, path, text string }{
	{"", "proxy.yaml", "initial-cluster: http://a:1"},
	{"", "quiet.yaml", "log-level: warn"},
	{"", "member.env", memberVariables + "ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.11:2379"},
	{"", "stopped/proxy/cluster", "{}"},
	{"kubeadm", "etc/kubernetes/manifests/etcd.yaml", "kind: Pod\nspec: {containers: [{command: [etcd, '--initial-advertise-peer-urls=http://127.0.0.11:2380']}]}"},
	{"", "alone.yaml", "advertise-client-urls: http://127.0.0.11:2379"},
	{"", "both.yaml", "advertise-client-urls: http://127.0.0.11:2379\ninitial-cluster: http://a:1"},
	{"", "typo.yaml", "advertise-client-urls: http://127.0.0.11:2379\ndata-dir: p\ncacrt: ca"},
	{"apiserver", "etc/kubernetes/manifests/kube-apiserver.yaml", "kind: Pod\nspec: {containers: [{command: [kube-apiserver, '--etcd-servers=http://127.0.0.11:2379']}]}"},
	{"comments", "etc/default/etcd", "# ETCD_NAME=m1"},
	{"other-ports", "etc/etcd/etcd.conf", memberVariables + "ETCD_LISTEN_CLIENT_URLS=http://127.0.0.11:2379"},
	{"unreadable", "etc/etcd.env", "ETCD_CONFIG_FILE=missing"},
	{"blocked", "blocked", ""},
	{"promoted", "service/member/wal/0.wal", ""},
	{"failed", control.FailedMemberPath("service"), "{}"},
}

// machineWith changes to a new directory with testFiles. The words p and q stand for proxies in these data directories.
func machineWith(t *testing.T, description string) Machine {
	t.Helper()
	root, words := t.TempDir(), strings.Fields(description)
	must(t, os.Chmod(root, 0o700))
	t.Chdir(root)
	for _, file := range testFiles {
		if file.word == "" || slices.Contains(words, file.word) {
			must(t, os.MkdirAll(filepath.Dir(file.path), 0o700))
			must(t, os.WriteFile(file.path, []byte(file.text), 0o600))
		}
	}
	for _, dir := range words {
		if dir == "p" || dir == "q" {
			startAgent(t, dir)
		}
	}
	return Machine{RunDirs: []string{"run"}, ServiceDataDir: "service", Root: root}
}

func startAgent(t *testing.T, dir string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(control.Socket(dir)), 0o700))
	listener, err := control.Listen(t.Context(), dir, slog.New(slog.DiscardHandler))
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() { _ = http.Serve(listener, http.NotFoundHandler()) }()
	unregister, err := control.Register("run", admin.Status{DataDir: dir}, func() member.ClusterID { return 0 })
	must(t, err)
	t.Cleanup(unregister)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
