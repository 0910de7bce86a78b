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
	"etcdops/commands/lookup/choose"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/proxy/admin"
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
	{"ETCDCTL_CACERT=ca members --endpoints a:1", "p", "flags, flags with etcdctl's files"},

	// A config file that may be a proxy's or a member's.
	{"members --config-file both.yaml", "", "config file, both.yaml?"},
	{"members --config-file both.yaml --data-dir p", "p", "config file"},
	{"ETCD_ENDPOINTS=a:1 members --config-file alone.yaml", "p", "alone.yaml"},
	{"members --config-file typo.yaml", "", "typo.yaml"},
	{"discover --config-file typo.yaml", "", "typo.yaml?"},
	{"discover --config-file typo.yaml", "p", "exit 2"},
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
	{"members", "failed kubeadm kubeadm-data", "cluster file service"},

	// A platform's file that names a cluster.
	{"members", "kubeadm kubeadm-data comments debian-data apiserver", "etcd.yaml"},
	{"members", "kubeadm other-ports other-data", "etcd.conf"},
	{"members", "kubeadm apiserver", "kube-apiserver.yaml"},
	{"members", "unreadable apiserver", "kube-apiserver.yaml"},
	{"members", "comments debian-data apiserver", "kube-apiserver.yaml"},
	{"members", "data-in-unit comments debian-data", "etcd.conf"},
	{"members", "data-in-unit debian-member debian-data apiserver", "etcd"},

	// Guesses.
	{"members", "", "default peer URLs, default client URL"},
	{"members", "comments", "etcd?, default peer URLs, default client URL"},
	{"members", "kubeadm comments debian-data", "etcd.yaml, etcd, default peer URLs, default client URL"},
	{"members", "debian-member", "etcd, default peer URLs, default client URL"},
	{"members", "other-ports comments", "etcd.conf, etcd?, default peer URLs, default client URL"},
	{"members", "kubeadm local-apiserver", "etcd.yaml, kube-apiserver.yaml, default peer URLs"},
	{"members", "unreadable", "etcd.env, default peer URLs"},
	{"ETCDCTL_CACERT=ca members", "unreadable", "etcd.env, default peer URLs, default client URL"},

	// A service that can't start.
	{"members", "blocked", "exit 8"},
	{"members", "blocked apiserver", "exit 8"},
	{"members", "blocked comments debian-data", "etcd, default peer URLs, default client URL"},
	{"members", "blocked data-in-unit", "etcd.conf"},
	{"members", "blocked kubeadm kubeadm-data", "etcd.yaml"},
	{"members", "blocked promoted kubeadm kubeadm-data", "exit 8"},
	{"ETCDCTL_ENDPOINTS=a:1 members", "blocked kubeadm kubeadm-data", "exit 8"},

	// A running proxy can't try other settings.
	{"discover", "p", "proxy p"},
	{"discover --strict-sources", "p", "all settings"},
	{"discover --data-dir p", "p", "proxy p"},
	{"discover", "failed kubeadm", "default peer URLs"},

	// Commands that need a proxy.
	{"ETCD_ENDPOINTS=a:1 status", "p", "proxy p"},
	{"ETCD_DATA_DIR=q status", "p q", "proxy q"},
	{"status", "p q", "exit 2"},
	{"status", "promoted", "cluster file service"},
	{"status", "kubeadm kubeadm-data", "exit 8"},
	{"status", "blocked kubeadm kubeadm-data", "exit 8"},
	{"ETCD_ENDPOINTS=a:1 smoke-test", "p", "variables"},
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

// chosen describes the ways of a command. A question mark follows one that needs its member to be listed.
func chosen(t *testing.T, f Finder, c *cli.Context, command string) string {
	t.Helper()
	k, err := factsOf(t, f, c, command)
	var ways []choose.Way
	if err == nil {
		ways, err = choose.Ways(k.Facts)
		err = f.refusal(t.Context(), k, err)
	}
	if failure, ok := errors.AsType[*console.Failure](err); ok {
		return fmt.Sprint("exit ", failure.Code)
	}
	must(t, err)

	var all []string
	for _, way := range ways {
		all = append(all, describeWay(t, f, k, way))
	}
	return strings.Join(all, ", ")
}

func factsOf(t *testing.T, f Finder, c *cli.Context, command string) (k *facts, err error) {
	if command == "status" {
		dir, _ := f.NamedDir(c)
		k = inDir(dir)
	} else {
		commands := map[string]choose.Command{"members": choose.Members, "defrag": choose.Defrag, "discover": choose.Discover, "smoke-test": choose.SmokeTest}
		if k, err = f.readSettings(t.Context(), commands[command], config.NewGiven(c, f.Getenv)); err != nil {
			return nil, err
		}
	}

	f.addMachine(t.Context(), k)
	if datadir.Exists("blocked") {
		k.agents.others, k.IsProxyBlocked = []foundAgent{{control.Named("service"), notStarted}}, true
	}
	return k, nil
}

func describeWay(t *testing.T, f Finder, k *facts, way choose.Way) (text string) {
	switch a := f.agentAt(k, way.Place); {
	case a != nil && a.Client().IsListening(t.Context()):
		text = "proxy " + filepath.Base(a.DataDir)
	case a != nil:
		text = "cluster file " + a.NamedDir
	case way.Place == choose.Sources:
		text = []string{choose.AllLevels: "all settings", choose.OnlyFlags: "flags", choose.OnlyVariables: "variables", choose.OnlyConfig: "config file"}[way.Level]
	case way.Place == choose.EtcdConfig:
		text = k.file.Path
	case way.Place == choose.PlatformFile:
		text = filepath.Base(way.File.Path)
	default:
		text = map[choose.Place]string{
			choose.EtcdctlVariables: "etcdctl's variables", choose.DefaultPeerURLs: "default peer URLs", choose.DefaultClientURL: "default client URL",
		}[way.Place]
	}

	if way.WithEtcdctlFiles {
		text += " with etcdctl's files"
	}
	if way.NeedsMember {
		text += "?"
	}
	return text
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
	{"", "typo.yaml", "advertise-client-urls: http://127.0.0.11:2379\ndata-dir: p\ncacrt: ca"},
	{"apiserver", "etc/kubernetes/manifests/kube-apiserver.yaml", "kind: Pod\nspec: {containers: [{command: [kube-apiserver, '--etcd-servers=http://127.0.0.11:2379']}]}"},
	{"comments", "etc/default/etcd", "# ETCD_NAME=m1"},
	{"other-ports", "etc/etcd/etcd.conf", memberVariables + "ETCD_LISTEN_CLIENT_URLS=http://127.0.0.11:2379\nETCD_DATA_DIR=other"},
	{"local-apiserver", "etc/kubernetes/manifests/kube-apiserver.yaml", "kind: Pod\nspec: {containers: [{command: [kube-apiserver, '--etcd-servers=http://127.0.0.1:2379']}]}"},
	{"data-in-unit", "etc/etcd/etcd.conf", memberVariables},
	{"debian-member", "etc/default/etcd", memberVariables},
	{"kubeadm-data", "kubeadm/member/wal/0.wal", ""},
	{"debian-data", "var/lib/etcd/default/member/wal/0.wal", ""},
	{"other-data", "var/lib/etcd/other/member/wal/0.wal", ""},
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
			must(t, os.WriteFile(file.path, []byte(strings.ReplaceAll(file.text, "$ROOT", root)), 0o600))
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
