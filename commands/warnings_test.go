package commands

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/scripts/testkit/certs"
)

// checkWarning expects that a command's check only fails with --fail-on-warning, and that the error names the cause.
func (s *shell) checkWarning(command, cause string) {
	s.t.Helper()
	check, failure := "etcdops "+command+" --check", "a warning fails the check: .*"+cause
	s.await([]typed{{line: check}})
	s.check([]typed{
		{line: check + " --fail-on-warning", code: 1, stderr: []string{"^etcdops: " + failure, "^hint: "}},
		{line: check + " --fail-on-warning -o json", code: 1, stdout: []string{`"warning": true`}, stderr: []string{failure, "check_failed"}},
		{line: check + " --fail-on-warning --wait 10ms", code: 1, stderr: []string{failure}},
		{line: check + " --fail-on-warning=false"},
	})
}

// startProxy starts a proxy in the directory p, and waits until it is ready.
func (s *shell) startProxy(flags string) {
	s.start("etcdops start --data-dir p " + flags)
	s.awaitProxy("p")
}

// makeCertificates writes the directory tls, whose certificates have four days left.
func (s *shell) makeCertificates() {
	host, _, _ := strings.Cut(s.expand("$CLIENT"), ":")
	s.must(certs.MakeUntil("tls", time.Now().Add(4*24*time.Hour+time.Hour), host))
}

func TestFailOnWarningForDatabase(t *testing.T) {
	if runsInBackground(t) {
		return
	}
	s := newShell(t)
	stop := s.startEtcd("m1", "$CLIENT", "$PEER", "--backend-batch-limit 1")
	s.startProxy("--endpoints $CLIENT --listen-client-urls http://$P")
	c, err := clientv3.NewFromURL(s.expand("$CLIENT"))
	s.must(err)
	defer c.Close()
	for n := range 20 {
		_, err := c.Put(t.Context(), fmt.Sprint(n), strings.Repeat("v", 200_000))
		s.must(err)
	}
	s.check([]typed{{line: "etcdops members --check --fail-on-warning"}, {line: "etcdops status --check --fail-on-warning"}})

	quota := s.memberInJSON().DBSize * 1000 / 921
	stop(os.Kill)
	stop = s.startEtcd("m1", "$CLIENT", "$PEER", fmt.Sprint("--quota-backend-bytes ", quota))
	for _, command := range []string{"members", "members --endpoints $CLIENT", "status"} {
		s.checkWarning(command, `database of m1 is 9\d% full`)
	}

	// --wait, which implies --check, ends when the warning does.
	waited := make(chan result)
	go func() { waited <- s.run("etcdops status --fail-on-warning --wait 1m") }()
	stop(os.Kill)
	s.startMember()
	s.compare(<-waited, typed{line: "status --wait"})

	// With auth, the size is in the member's metrics.
	s.enableAuth()
	s.check([]typed{
		{line: "etcdops status --check --fail-on-warning"},
		{line: "etcdops members --check --fail-on-warning"},
		{line: "ETCDCTL_USER=root:secret etcdops members --check --fail-on-warning"},
	})
}

func TestFailOnWarningForCertificates(t *testing.T) {
	const etcd = "etcdops etcd --name m1 --log-level fatal --unsafe-no-fsync --heartbeat-interval 20 --election-timeout 100 "
	const plainClients = " --listen-client-urls http://$CLIENT --advertise-client-urls http://$CLIENT "

	t.Run("a member's for clients", func(t *testing.T) {
		s := newShell(t)
		s.makeCertificates()
		s.start(etcd + `--listen-client-urls https://$CLIENT --advertise-client-urls https://$CLIENT --cert-file tls/server.pem --key-file tls/server-key.pem
			--listen-peer-urls http://$PEER --initial-advertise-peer-urls http://$PEER`)
		s.startProxy("--endpoints https://$CLIENT --cacert tls/ca.pem --listen-client-urls http://$P")
		s.checkWarning("members", "certificate of m1 expires in 4 days")
		s.checkWarning("status", "certificate of m1 expires in 4 days")
	})

	t.Run("a member's for peers", func(t *testing.T) {
		s := newShell(t)
		s.makeCertificates()
		s.start(etcd + plainClients + "--listen-peer-urls https://$PEER --initial-advertise-peer-urls https://$PEER --peer-cert-file tls/server.pem --peer-key-file tls/server-key.pem")
		s.startProxy("--endpoints $CLIENT --listen-client-urls http://$P")
		s.checkWarning("status", "peer certificate of m1 expires in 4 days")
		s.checkWarning("members", "peer certificate of m1 expires in 4 days")
	})

	t.Run("the proxy's", func(t *testing.T) {
		s := newShell(t)
		s.makeCertificates()
		s.startMember()
		s.startProxy("--endpoints http://$CLIENT --listen-client-urls https://$P --cert-file tls/server.pem --key-file tls/server-key.pem")
		s.checkWarning("status", `tls/server\.pem`)
	})
}

// The proxy's clients don't miss a member that is down yet.
func TestFailOnWarningForAbsentMember(t *testing.T) {
	s := newShell(t)
	s.startMember()
	s.addMember("$PEER2", true)
	s.startProxy("--endpoints $CLIENT --listen-client-urls http://$P")
	s.check([]typed{{line: "etcdops status --check --fail-on-warning", code: 1, stderr: []string{"^etcdops: .*never started"}}})
}
