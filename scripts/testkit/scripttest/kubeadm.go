package scripttest

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"etcdops/scripts/testkit/certs"
)

// clientName is the name of the files with a machine's client certificate.
const clientName = "apiserver-etcd-client"

// equipLikeKubeadm gives each machine the files that kubeadm makes, and the flags to use them.
func equipLikeKubeadm(ts *testscript.TestScript) {
	all := processesOf(ts)
	if len(all.machines) == 0 {
		ts.Fatalf("a cluster like kubeadm's needs machines")
	}
	ca := authority(ts)
	for _, m := range all.machines {
		file := func(name string) string { return filepath.Join(m.dir, name) }
		name := "m" + m.name
		own := certs.Request{CommonName: name, Hosts: []string{name, ts.Getenv("IP" + m.name), "localhost", "127.0.0.1", "::1"}}
		ts.Check(ca.WriteCertificate(file("ca.crt")))
		ts.Check(ca.WritePair(file("server"), own))
		ts.Check(ca.WritePair(file("peer"), own))
		ts.Check(ca.WritePair(file(clientName), certs.Request{CommonName: "kube-" + clientName, Only: x509.ExtKeyUsageClientAuth}))
		m.setFlags(ts, "client", "--cacert", file("ca.crt"), "--cert", file(clientName+".crt"), "--key", file(clientName+".key"))
		m.setFlags(ts, "member",
			"--cert-file="+file("server.crt"), "--key-file="+file("server.key"), "--client-cert-auth=true", "--trusted-ca-file="+file("ca.crt"),
			"--peer-cert-file="+file("peer.crt"), "--peer-key-file="+file("peer.key"), "--peer-client-cert-auth=true", "--peer-trusted-ca-file="+file("ca.crt"))
	}
}

// enableLogin enables auth in a cluster on machines, and gives each machine root's password.
func enableLogin(ts *testscript.TestScript, endpoint string) {
	auth(ts, false, []string{endpoint})
	for _, m := range processesOf(ts).machines {
		password := filepath.Join(m.dir, "password")
		ts.Check(os.WriteFile(password, []byte("secret\n"), 0o600))
		m.setFlags(ts, "login", "--user", "root", "--password-file", password)
		m.setFlags(ts, "user", "--user", "root:secret")
	}
}

// newCA replaces the script's CA: new-ca FILE [LEFT]. LEFT is the time until it expires.
func newCA(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && (len(args) == 1 || len(args) == 2), "new-ca FILE [LEFT]")
	left, err := time.ParseDuration(append(args, "8000h")[1])
	ts.Check(err)
	ca, err := certs.NewOldAuthority(filepath.Base(args[0]), time.Now().Add(left))
	ts.Check(err)
	ts.Check(ca.WriteCertificate(ts.MkAbs(args[0])))
	processesOf(ts).ca = ca
}

// authority returns the CA of the script's cluster.
func authority(ts *testscript.TestScript) *certs.Authority {
	all := processesOf(ts)
	if all.ca == nil {
		var err error
		all.ca, err = certs.NewAuthority("etcd-ca")
		ts.Check(err)
	}
	return all.ca
}

func certificate(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) >= 1, "certificate PATH [server-only|client-only] [other-ca] [expired|future] [cn=NAME] [HOST...]")
	ca := authority(ts)
	var request certs.Request
	for _, arg := range args[1:] {
		switch word, value, _ := strings.Cut(arg, "="); word {
		case "server-only":
			request.Only = x509.ExtKeyUsageServerAuth
		case "client-only":
			request.Only = x509.ExtKeyUsageClientAuth
		case "other-ca":
			var err error
			ca, err = certs.NewAuthority("other-ca")
			ts.Check(err)
		case "expired":
			request.End = time.Now().Add(-time.Hour)
		case "future":
			request.End = time.Now().Add(25 * time.Hour) // a day after its beginning
		case "cn":
			request.CommonName = value
		default:
			request.Hosts = append(request.Hosts, arg)
		}
	}
	ts.Check(ca.WritePair(ts.MkAbs(args[0]), request))
}
