package commands

import (
	"fmt"
	"strings"
	"testing"

	"etcdops/commands/console"
	"etcdops/scripts/testkit/screentest"
)

// mistakes are command lines that people type out of habit. Their password is hunter2.
const mistakes = `proxy members --json
proxy status --check --json
proxy start --json
proxy members --write-out=fields
proxy members --user root --password hunter2
proxy members --password=hunter2
proxy members --user root:hunter2 --json
proxy members --endpoints http://root:hunter2@10.0.0.1:2379 --json
proxy members --discovery-password hunter2 --json
proxy promote m4 --json -- --discovery-password=hunter2
proxy members --insecure-skip-tls-verify
proxy members --dial-timeout 2s --command-timeout=5s --cluster
proxy start --listen-addr 127.0.0.1:23790
proxy start --advertise-client-url 127.0.0.1:23790
proxy start --retry-delay 1m
proxy start --max-send-bytes 4000000
proxy start --namespace app/
member recover --config-file missing.yaml
--cacert ca.crt demote
--endpoints=http://10.0.0.1:2379 --user root:hunter2 member list --json
--endpoints http://10.0.0.1:2379 --password hunter2 endpoint health
--endpoints http://10.0.0.1:2379 endpoint status --cluster
--endpoints http://10.0.0.1:2379 get foo
--endpoints http://10.0.0.1:2379 status
--endpoints http://10.0.0.1:2379
proxy stop
split
backup
backup x.db --keep 7
backup . --keep 0
backup missing/x.db
backup /dev/null
backup check x.db
backup --check /dev/null
backup - --keep 7
backup x.db --max-age 26h
backup --check x.db --max-age 2d
backup --check - --max-age 26h
backup s3://bucket/etcd.db
backup gs://bucket/
backup nas:/backups
backup --check s3://bucket/etcd.db
backup --check nas:/backups/etcd.db
member recover --snapshot - --dry-run
restore x.db
compact
help topics
--proxy on --initial-cluster m1=http://10.0.0.1:2380
etcd --proxy on --initial-cluster m1=http://10.0.0.1:2380
etcd --name p1 -proxy=readonly
etcd --name m1 --proxy off
proxy on
proxy readonly --initial-cluster m1=http://10.0.0.1:2380
start proxy --initial-cluster m1=http://10.0.0.1:2380
proxy status --endpoints http://10.0.0.1:2379 --cacert ca.crt
proxy status --password hunter2
proxy status --cluster
proxy status http://10.0.0.1:2379
proxy status /var/lib/etcdops
proxy status --may-stop m2
proxy members http://10.0.0.1:2379
proxy members 10.0.0.1:2379
proxy members http://[::1]:2380
proxy members http://10.0.0.1:2379 http://10.0.0.2:2379
proxy members m1
proxy start m1=http://10.0.0.1:2380
proxy start --user root:hunter2
proxy requests /jobs/7
proxy requests --prefix
proxy requests --prefix /jobs/
proxy requests --prefix=/jobs/ --writes
proxy requests --key /jobs/ --prefix
proxy requests -f
proxy requests --endpoints http://10.0.0.1:2379
proxy clients --failed --json
proxy requests /jobs/7 --faild
proxy demote m3
proxy demote m3 --yes
proxy demote --endpoints http://10.0.0.3:2379 -y
member remove 8e9e05c52164694d
defrag --cluster --command-timeout 10m
defrag --force
defrag m2
proxy defrag
proxy promote --name m4 --learner --peer-urls=http://10.0.0.4:2380 -y -- --log-level=warn
proxy promote m4 --peer-cert-file peer.crt
proxy promote m4 --user root hunter2 --json
proxy promote m4 --check
proxy promote m4 --voter
proxy start --self-signed-cert-validity 0
proxy promote m5 --replace m3 --replace m4
proxy promote m5 --replace m3,m4
proxy promote m5 --replace=
`

// TestScreensOfMistakes compares the hints with testdata/screens. None may repeat a password.
func TestScreensOfMistakes(t *testing.T) {
	var screens strings.Builder
	for line := range strings.Lines(mistakes) {
		got := run(t, strings.Fields(line)...)
		if got.code != console.ExitUsage || strings.Count(got.stderr, "\n") != 2 || strings.Contains(got.stderr, "hunter2") {
			t.Errorf("%s: got %+v", line, got)
		}
		fmt.Fprintf(&screens, "$ etcdops %s%s\n", line, got.stderr)
	}
	screentest.Compare(t, "../testdata/screens/mistakes.txt", screens.String())
}

// A command that changes the cluster says which flags it ignores.
func TestRepeatedFlags(t *testing.T) {
	for line, isNoted := range map[string]bool{
		"proxy demote --data-dir /dev/null/a --data-dir /dev/null/b": true,
		"proxy demote --data-dir /dev/null/a --data-dir /dev/null/a": false,
		"proxy promote m4 --etcd a --etcd embedded":                  true,
		"proxy promote m4 --dry-run --dry-run=false":                 true,
	} {
		if got := run(t, strings.Fields(line)...); strings.HasPrefix(got.stderr, "note: ") != isNoted {
			t.Errorf("%s: got %+v", line, got)
		}
	}
}

func TestClientsAndRequestsRefuse(t *testing.T) {
	const both = "clients requests"
	s := newShell(t)
	for _, c := range []struct {
		commands, flags string
		code            int
		message         string
	}{
		{both, "", 8, "no proxy is running on this machine"},
		{both, "--for 0s", 2, "--for must be greater than zero"},
		{both, "--key=", 2, "--key must not be empty"},
		{both, `--key /jobs\q`, 2, "--key: invalid escape sequence"},
		{both, "/jobs/7", 2, `unexpected argument "/jobs/7"`},
		{both, "-o yaml", 2, "yaml"},
		{"clients", "--by user", 2, "--by"},
		{"clients", "--for 1s --watch", 2, "--for can't be used with --watch"},
		{"requests", "--slower 0s", 2, "--slower must be greater than zero"},
		{"requests", "--slower 100", 2, "--slower"},
		{"requests", "--client=", 2, "--client must not be empty"},
	} {
		for command := range strings.FieldsSeq(c.commands) {
			s.check([]typed{{line: "etcdops proxy " + command + " " + c.flags, code: c.code, stderr: []string{"^etcdops: .*" + c.message + `.*\nhint: `}}})
		}
	}
}

// What people type out of habit runs, if it can mean only one thing.
func TestShortForms(t *testing.T) {
	s := newShell(t)
	s.startMember()
	s.start("etcdops start --endpoints $CLIENT --data-dir p --listen-client-urls http://$P")
	s.start("etcdops start --endpoints $DOWN --data-dir q --listen-client-urls http://$Q")
	s.await([]typed{
		{line: "etcdops status --data-dir p --wait 1m"},
		{line: "etcdops status --data-dir q"},
		{line: "etcdops status --data-dir q --wait 1ms", code: 1},
		{line: "etcdops members --data-dir p --wait 1m"},
		{line: "etcdops --endpoints $CLIENT member list -w table", stdout: []string{`^m1 +healthy`}},
		{line: "etcdops defrag --data-dir p --compact --allow-downtime -y -o json", stdout: []string{`"state": "done"`}},
	})
	for _, command := range newProxyCommand(nil).Subcommands {
		s.check([]typed{{line: "etcdops " + command.Name + " --help", stdout: []string{"etcdops proxy " + command.Name}}})
	}
}
