package platform

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"etcdops/commands/console"
	"etcdops/scripts/testkit/certs"
)

// write puts a file below root. ROOT in its text stands for that directory.
func write(t *testing.T, root, path, text string) {
	t.Helper()
	path = filepath.Join(root, path)
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(t, os.WriteFile(path, []byte(strings.ReplaceAll(text, "ROOT", root)), 0o600))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newRoot(t *testing.T) string {
	t.Helper()
	root := t.TempDir()
	must(t, os.Chmod(root, 0o700))
	return root
}

const podOf = "apiVersion: v1\nkind: Pod\nspec:\n  containers:\n  - "

func TestFormats(t *testing.T) {
	const peers = "a=http://a:2380,b=http://b:2380"
	for name, text := range map[string]string{
		"variables":       "ETCD_NAME=b\nETCD_INITIAL_CLUSTER=" + peers,
		"quotes":          "[member]\n; it's b\n#ETCD_NAME=a\nexport ETCD_NAME='b'\n ETCD_INITIAL_CLUSTER = \"" + peers + "\" # all\n",
		"Windows":         "\ufeffETCD_NAME=b \r\nETCD_INITIAL_CLUSTER=" + peers + "\r\n",
		"continued lines": "ETCD_NAME=a\nETCD_NAME=b # the last counts\nETCD_INITIAL_CLUSTER=\"a=http://a:2380,\\\nb=http://b:2380\"",
		"Debian's flags":  "DAEMON_ARGS=\"--name b --initial-cluster='" + peers + "'\"",
		"another file":    "ETCD_NAME=a\nETCD_CONFIG_FILE=ROOT/other.yml",
		"YAML":            "name: b\nlisten-peer-urls: http://0.0.0.0:2380\nfrom-a-later-etcd: 1\ninitial-cluster: " + peers,
		"pod":             podOf + "{name: backup}\n  - {command: [/bin/etcd], args: [--name, b, '--initial-cluster=" + peers + "']}",
		"pod's variables": podOf + "{name: etcd, env: [{name: ETCD_NAME, value: b}, {name: ETCD_INITIAL_CLUSTER, value: '" + peers + "'}]}",
		"pod's file": podOf + "{name: etcd, args: [--config-file=/in/other.yml], volumeMounts: [{name: v, mountPath: /in/}]}\n" +
			"  volumes: [{name: v, hostPath: {path: ROOT}}]",
	} {
		root := newRoot(t)
		write(t, root, "/etc/default/etcd", text)
		write(t, root, "/other.yml", "name: b\ninitial-cluster: "+peers)
		e := Find(root)[0]
		conf, err := e.Config(t.Context(), nil)
		if err != nil || conf.Sources.InitialCluster != "http://b:2380,"+peers || !e.NamesOthers() {
			t.Errorf("%s: got %v, %v", name, e.values, err)
		}
	}
}

func TestWhatIsAMember(t *testing.T) {
	for text, want := range map[string][]string{
		"## only comments\n":                                              {"http://localhost:2380"},
		"ETCD_LISTEN_PEER_URLS=https://0.0.0.0:12380":                     {"https://127.0.0.1:12380"},
		"ETCD_PROXY=on\nETCD_INITIAL_CLUSTER=http://a:2380":               nil,
		podOf + "command: [kube-apiserver, --etcd-servers=http://a:2379]": nil,
	} {
		root := newRoot(t)
		write(t, root, "/etc/default/etcd", text)
		e := Find(root)[0]
		if conf, err := e.Config(t.Context(), nil); err != nil || !conf.Sources.NamesCluster() || !slices.Equal(e.PeerURLs(), want) {
			t.Errorf("%q: got %q, %v", text, e.PeerURLs(), err)
		}
	}
}

func TestBadFiles(t *testing.T) {
	for text, want := range map[string]string{
		podOf + "name: nginx": "neither etcd nor kube-apiserver",
		podOf + "{name: etcd, command: [sh, -c, etcd $FLAGS]}": "shell script",
		podOf + "[": "valid YAML",
		podOf + "[" + strings.Repeat("a,", 20_000) + "]": "too large",
		strings.Repeat("#", 2<<20):                       "too large",
		"ETCD_INITIAL_CLUSTER=a=http://${IP}:2380":       "variable or template isn't expanded",
		"ETCD_CONFIG_FILE=ROOT/etcd.pipe":                "not a regular file",
	} {
		root := newRoot(t)
		write(t, root, "/etc/default/etcd", text)
		must(t, syscall.Mkfifo(root+"/etcd.pipe", 0o600))
		_, err := Find(root)[0].Config(t.Context(), nil)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), root) || console.Hint(err) == "" {
			t.Errorf("%.60q: got %v, want %q", text, err, want)
		}
	}
}

// A certificate that has expired, or is only for servers, doesn't keep the next one from being used.
func TestClientCertificate(t *testing.T) {
	root := newRoot(t)
	write(t, root, "/etc/kubernetes/manifests/etcd.yaml", podOf+"command: [etcd, --trusted-ca-file=ROOT/ca.crt, "+
		"--cert-file=ROOT/server.crt, --key-file=ROOT/server.key, --peer-cert-file=ROOT/peer.crt, --peer-key-file=ROOT/peer.key]")
	ca, err := certs.NewAuthority("ca")
	must(t, err)
	must(t, ca.WriteCertificate(root+"/ca.crt"))
	names, expired := []string{"healthcheck-client", "server", "peer"}, certs.Request{End: time.Now().Add(-time.Minute)}
	for _, name := range names {
		must(t, ca.WritePair(filepath.Join(root, name), certs.Request{}))
	}
	for i, flaw := range []certs.Request{expired, {Only: x509.ExtKeyUsageServerAuth}, expired} {
		conf, err := Find(root)[0].Config(t.Context(), nil)
		must(t, err)
		if got := filepath.Base(conf.MemberFiles().Cert); got != names[i]+".crt" {
			t.Errorf("got %s, want %s", got, names[i])
		}
		must(t, ca.WritePair(filepath.Join(root, names[i]), flaw))
	}
	if _, err := Find(root)[0].Config(t.Context(), nil); err == nil || !strings.Contains(string(console.Hint(err)), "before any etcd restarts") {
		t.Errorf("got %v", err)
	}
}

// etcd's trusted-ca-file is for its clients, so another CA may have signed its own certificate.
func TestServerCA(t *testing.T) {
	root := newRoot(t)
	for _, name := range []string{"clients", "peers", "unnamed"} {
		ca, err := certs.NewAuthority(name)
		must(t, err)
		must(t, ca.WriteCertificate(filepath.Join(root, name+"-ca.crt")))
		must(t, ca.WritePair(filepath.Join(root, name), certs.Request{CommonName: "m1"}))
	}
	for served, want := range map[string]string{
		"clients.crt": "clients-ca.crt", "peers.crt": "peers-ca.crt", "unnamed.crt": "clients-ca.crt",
		"unnamed-ca.crt": "unnamed-ca.crt", // self-signed
	} {
		write(t, root, "/etc/default/etcd", "ETCD_CERT_FILE=ROOT/"+served+"\nETCD_TRUSTED_CA_FILE=ROOT/clients-ca.crt\n"+
			"ETCD_PEER_TRUSTED_CA_FILE=ROOT/peers-ca.crt\nETCDCTL_CERT=ROOT/clients.crt\nETCDCTL_KEY=ROOT/clients.key")
		conf, err := Find(root)[0].Config(t.Context(), nil)
		must(t, err)
		if got := filepath.Base(conf.MemberFiles().CA); got != want {
			t.Errorf("%s: got %s, want %s", served, got, want)
		}
	}
}

func TestPageHasAllPlaces(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/lookup.md")
	must(t, err)
	rest := string(page)
	for _, p := range places {
		var found bool
		if _, rest, found = strings.Cut(rest, "`"+p.path+"`"); !found {
			t.Fatalf("docs/reference/lookup.md lacks %s, or has another order", p.path)
		}
	}
}
