package commands

import (
	"os"
	"strings"
	"testing"

	"etcdops/commands/console"
)

type badInput struct {
	line    string   // $DIR stands for the directory
	environ []string // NAME=value
	code    int
	message string
	hint    string
}

// TestBadInput runs each line in a directory that makeBadDir has filled.
func TestBadInput(t *testing.T) { refuseBadInput(t, badInputs) }

func refuseBadInput(t *testing.T, inputs map[string]badInput) {
	t.Helper()
	for name, test := range inputs {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			makeBadDir(t)
			dir, err := os.Getwd()
			if err != nil {
				t.Fatal(err)
			}
			fill := strings.NewReplacer("$DIR", dir).Replace
			before := listDir(t)
			env, stdout, stderr := testEnv(append([]string{"XDG_RUNTIME_DIR=" + dir}, test.environ...)...)
			code := Run(t.Context(), env, append([]string{programName}, strings.Fields(fill(test.line))...))
			want := fill("etcdops: " + test.message + "\nhint: " + test.hint + "\n")
			if code != test.code || stderr.String() != want {
				t.Errorf("exit code %d, stderr\n%swant %d and\n%s", code, stderr, test.code, want)
			}
			if stdout.Len() > 0 {
				t.Errorf("stdout: %s", stdout)
			}
			if after := listDir(t); after != before {
				t.Errorf("the directory was\n%sand is\n%s", before, after)
			}
		})
	}
}

const (
	memberHint   = "use scheme, host and port, such as http://10.0.0.4:2380"
	urlHint      = "use URLs such as http://127.0.0.1:2379 or unix:///run/etcd.sock"
	clusterForm  = "use the form http://host:2380 or name=http://host:2380"
	startHint    = "run etcdops proxy start --help for its flags and examples"
	durationHint = "use a time such as 5s"
)

// badInputs contains invalid command lines. The last two are only noticed when the proxy starts.
var badInputs = map[string]badInput{
	"wait for nothing": {
		line: "proxy members --wait 1m --watch", code: console.ExitUsage,
		message: "--watch can't be used with --wait", hint: "remove one of them",
	},
	"negative wait": {
		line: "proxy status --check --wait -1s", code: console.ExitUsage, message: "--wait must not be negative", hint: "for example: --wait 5m",
	},
	"watch a check": {
		line: "proxy status --watch --check", code: console.ExitUsage, message: "--check can't be used with --watch", hint: "remove one of them",
	},
	"warnings without a check": {
		line: "members --fail-on-warning", code: console.ExitUsage, message: "--fail-on-warning requires --check", hint: "add --check, or remove --fail-on-warning",
	},
	"warnings without a check of the status": {
		line: "status --check=false --fail-on-warning", code: console.ExitUsage, message: "--fail-on-warning requires --check", hint: "add --check, or remove --fail-on-warning",
	},
	"warnings for a stop": {
		line: "members --may-stop m1 --wait 1m --fail-on-warning", code: console.ExitUsage, message: "--fail-on-warning requires --check", hint: "add --check, or remove --fail-on-warning",
	},
	"measure a stop": {
		line: "proxy members --may-stop m1 --measure 10s", code: console.ExitUsage, message: "--may-stop can't be used with --measure", hint: "remove one of them",
	},
	"stop nobody": {
		line: "proxy members --may-stop=", code: console.ExitUsage, message: "--may-stop requires the name of one member", hint: "see the names with: etcdops proxy members",
	},
	"stop two": {
		line: "proxy members --may-stop m1 --may-stop m2", code: console.ExitUsage,
		message: "--may-stop requires the name of one member", hint: "see the names with: etcdops proxy members",
	},
	"url without scheme": {
		`proxy start --listen-client-urls localhost:2379`, nil, console.ExitUsage,
		`--listen-client-urls: "localhost:2379" has no scheme`, urlHint,
	},
	"url with another scheme": {
		`proxy start --listen-client-urls ftp://127.0.0.1:2379`, nil, console.ExitUsage,
		`--listen-client-urls: the scheme of "ftp://127.0.0.1:2379" isn't http, https or unix`, urlHint,
	},
	"url without port": {
		`proxy start --listen-client-urls http://127.0.0.1`, nil, console.ExitUsage,
		`--listen-client-urls: "http://127.0.0.1" has no valid port`, urlHint,
	},
	"url with a path": {
		`proxy start --listen-client-urls http://127.0.0.1:2379/v3`, nil, console.ExitUsage,
		`--listen-client-urls: "http://127.0.0.1:2379/v3" has a path`, urlHint,
	},
	"socket without a name": {
		`proxy start --listen-client-urls unix://`, nil, console.ExitUsage,
		`--listen-client-urls: "unix://" doesn't name a socket`, urlHint,
	},
	"no url": {
		`proxy start --listen-client-urls ,`, nil, console.ExitUsage,
		"--listen-client-urls: there is no URL to listen on", urlHint,
	},
	"url in the environment": {
		`proxy start`,
		[]string{"ETCD_LISTEN_CLIENT_URLS=127.0.0.1"},
		console.ExitUsage,
		`ETCD_LISTEN_CLIENT_URLS: "127.0.0.1" has no scheme`, urlHint,
	},
	"data directory is a file": {
		`proxy start --data-dir file`, nil, console.ExitUsage,
		"--data-dir: file isn't a directory", "choose a directory, or a path that doesn't exist yet",
	},
	"data directory below a file": {
		`proxy discover --data-dir file/p.etcd`, nil, console.ExitUsage,
		"--data-dir: stat file/p.etcd: not a directory", "$DIR/file must be a directory: move that file away, or use another path",
	},
	"data directory is a file, discover": {
		`proxy discover --data-dir file`, nil, console.ExitUsage,
		"--data-dir: file isn't a directory", "choose a directory, or a path that doesn't exist yet",
	},
	"unknown flag": {
		`proxy start --data-dri p.etcd`, nil, console.ExitUsage,
		"unknown flag --data-dri for etcdops proxy start", "did you mean --data-dir?",
	},
	"unknown flag before the command": {
		`proxy --dry-run start`, nil, console.ExitUsage,
		"unknown flag --dry-run for etcdops proxy start", "--dry-run is a flag of etcdops proxy promote, etcdops proxy demote, etcdops defrag, etcdops undelete and etcdops member recover",
	},
	"unknown flag behind an argument": {
		`proxy start on --nonsense`, nil, console.ExitUsage,
		"unknown flag --nonsense for etcdops proxy start", startHint,
	},
	"a word too many": {
		`proxy start on`, nil, console.ExitUsage,
		`unexpected argument "on"`, startHint,
	},
	"a word too many, members": {
		`proxy members m1`, nil, console.ExitUsage,
		`unexpected argument "m1"`, "etcdops proxy members shows all members; to ask whether one may stop, add --may-stop NAME",
	},
	"https without certificate": {
		`proxy start --listen-client-urls https://127.0.0.1:2379`, nil, console.ExitUsage,
		"--listen-client-urls: https needs a certificate", "add --cert-file and --key-file, or --auto-tls",
	},
	"client-cert-auth without ca": {
		`proxy start --client-cert-auth`, nil, console.ExitUsage,
		"--client-cert-auth requires --trusted-ca-file", "add --trusted-ca-file",
	},
	"members, certificate without key": {
		`proxy members --cert good.pem --endpoints http://127.0.0.1:2379`, nil, console.ExitUsage,
		"--cert requires --key", "add --key",
	},
	"wrong duration": {
		`proxy start --proxy-failure-wait soon`, nil, console.ExitUsage,
		`--proxy-failure-wait: "soon" isn't a duration`, durationHint,
	},
	"negative duration": {
		`proxy start --proxy-dial-timeout -5`, nil, console.ExitUsage,
		`--proxy-dial-timeout: "-5" isn't a duration`, durationHint,
	},
	"wrong duration in the environment": {
		`proxy start`,
		[]string{"ETCD_PROXY_READ_TIMEOUT=5 s"},
		console.ExitUsage,
		`ETCD_PROXY_READ_TIMEOUT: "5 s" isn't a duration`, durationHint,
	},
	"short interval": {
		`proxy start --proxy-refresh-interval 50`, nil, console.ExitUsage,
		"--proxy-refresh-interval: 50ms is shorter than 100ms", durationHint,
	},
	"zero interval": {
		`proxy start --proxy-refresh-interval 0`, nil, console.ExitUsage,
		"--proxy-refresh-interval: must be greater than zero", durationHint,
	},
	"wrong drain time": {
		`proxy start --drain-timeout 5sec`, nil, console.ExitUsage,
		`--drain-timeout: "5sec" isn't a duration`, durationHint,
	},
	"unknown proxy mode": {
		`proxy start --proxy yes`, nil, console.ExitUsage,
		`--proxy: "yes" is not one of on, readwrite, readonly`, "use one of: on, readwrite, readonly",
	},
	"proxy mode, nearly": {
		`proxy start --proxy readnoly`, nil, console.ExitUsage,
		`--proxy: "readnoly" is not one of on, readwrite, readonly`, "did you mean readonly? use one of: on, readwrite, readonly",
	},
	"proxy mode in the environment": {
		`proxy start`,
		[]string{"ETCD_PROXY=yes"},
		console.ExitUsage,
		`ETCD_PROXY: "yes" is not one of on, readwrite, readonly`, "use one of: on, readwrite, readonly",
	},
	"log level": {
		`proxy start --log-level loud`, nil, console.ExitUsage,
		`--log-level: "loud" is not one of debug, info, warn, error`, "use one of: debug, info, warn, error",
	},
	"initial cluster of a member without names": {
		`member start -- --name m1 --initial-cluster m1=http://127.0.0.1:2380,http://127.0.0.2:2380`, nil, console.ExitUsage,
		"--initial-cluster: http://127.0.0.2:2380 has no name, and a member needs the names", "put each member's --name before its URL: NAME=http://127.0.0.2:2380",
	},
	"--config for a member": {
		`member start -- --config none.yml`, nil, console.ExitUsage,
		"etcd's --config takes no file", "did you mean --config-file?",
	},
	"--config without a file": {
		`proxy members --config`, nil, console.ExitUsage,
		"--config-file needs a value", "use --config-file VALUE",
	},
	"initial cluster without scheme": {
		`proxy start --initial-cluster m1=127.0.0.1:2380`, nil, console.ExitUsage,
		`--initial-cluster: bad entry "m1=127.0.0.1:2380": the URL has no scheme: http:// or https:// is missing`, clusterForm,
	},
	"initial cluster without port": {
		`proxy start --initial-cluster m1=http://127.0.0.1`, nil, console.ExitUsage,
		`--initial-cluster: bad entry "m1=http://127.0.0.1": the URL has no port`, clusterForm,
	},
	"initial cluster with a path": {
		`proxy discover --initial-cluster m1=http://127.0.0.1:2380/members`, nil, console.ExitUsage,
		`--initial-cluster: bad entry "m1=http://127.0.0.1:2380/members": the URL must end after the port`, clusterForm,
	},
	"initial cluster in the environment": {
		`proxy members`,
		[]string{"ETCD_INITIAL_CLUSTER=m1"},
		console.ExitUsage,
		`ETCD_INITIAL_CLUSTER: bad entry "m1": the URL has no scheme: http:// or https:// is missing`, clusterForm,
	},
	"config file that is not there": {
		`proxy discover --config-file none.yml`, nil, console.ExitUsage,
		"--config-file: open none.yml: no such file or directory", "use a YAML file that this user can read, with etcd's flag names as keys",
	},
	"config file that is no yaml": {
		`proxy start --config-file garbage`, nil, console.ExitUsage,
		`garbage isn't valid YAML: mapping values are not allowed in this context (line 1: "no: ***")`,
		`check the indentation, quotes and brackets there, and the space after ":"`,
	},
	"config file with an unknown key": {
		`proxy start --config-file unknown.yml`, nil, console.ExitUsage,
		`data-dri in unknown.yml: unknown key (line 1: "data-dri: ***")`, "did you mean data-dir?",
	},
	"config file with a wrong value": {
		`proxy start`,
		[]string{"ETCD_CONFIG_FILE=wrong.yml"},
		console.ExitUsage,
		`proxy-failure-wait in wrong.yml: "soon" isn't a duration (line 1: "proxy-failure-wait: soon")`, durationHint,
	},
	"output format": {
		`proxy members -o yaml`, nil, console.ExitUsage,
		`-o: "yaml" is not one of wide, json, simple`, "use one of: wide, json, simple",
	},
	"output format, discover": {
		`proxy discover -o xml`, nil, console.ExitUsage,
		`-o: "xml" is not one of wide, json, simple`, "use one of: wide, json, simple",
	},
	"password without user": {
		`proxy members --password-file password`, nil, console.ExitUsage,
		"--password-file requires --user", "add --user NAME",
	},
	"password file that is not there": {
		`proxy members --user root --password-file none`, nil, console.ExitUsage,
		"--password-file: open none: no such file or directory", "check the path and the permissions with: ls -l none",
	},
	"password file without password": {
		`proxy members --user root --password-file empty`, nil, console.ExitUsage,
		"no password in --password-file empty", "write the password on the first line of that file",
	},
	"user without password": {
		`proxy members --user root`, nil, console.ExitUsage,
		"--user requires a password, and there is no terminal to ask for it", "add --password-file FILE, or export ETCDCTL_USER=NAME:PASSWORD",
	},
	"promote, no proxy": {
		`proxy promote m4 --initial-advertise-peer-urls http://127.0.0.1:2380`, nil, console.ExitNoProxy,
		"no proxy is running on this machine", "start one with: etcdops proxy start (if one has run here before, with the same flags); if it is a service, see: systemctl status etcdops",
	},
	"promote, no proxy there": {
		`proxy promote m4 --data-dir $DIR/p.etcd --initial-advertise-peer-urls http://127.0.0.1:2380`, nil, console.ExitNoProxy,
		"no proxy is running in $DIR/p.etcd", "add the --data-dir of a running proxy, or restart the proxy with the same flags as before",
	},
	"promote, two names": {
		`proxy promote m4 m5`, nil, console.ExitUsage,
		`unexpected argument "m5"`, "use one name for the member, and put etcd's own flags after --",
	},
	"promote, bad name": {
		`proxy promote m=4`, nil, console.ExitUsage,
		`"m=4" isn't a valid member name`, "use letters, digits, dots and dashes",
	},
	"promote, continue and abort": {
		`proxy promote --continue --abort`, nil, console.ExitUsage,
		"--continue and --abort contradict each other", "use one of them",
	},
	"promote, abort without doing it": {
		`proxy promote --abort --dry-run`, nil, console.ExitUsage,
		"--abort and --dry-run contradict each other", "use one of them",
	},
	"promote, a negative time to wait": {
		`proxy promote m4 --wait=-1s`, nil, console.ExitUsage,
		"--wait must not be negative", "for example: --wait 5m",
	},
	"promote, no time": {
		`proxy promote m4 --stall-timeout -1m`, nil, console.ExitUsage,
		"--stall-timeout must be greater than zero", "for example: --stall-timeout=10m",
	},
	"promote, etcd without a path": {
		`proxy promote m4 --etcd etcd`, nil, console.ExitUsage,
		`--etcd: "etcd" isn't a path`, "use a path such as /usr/bin/etcd, or --etcd embedded for the built-in etcd",
	},
	"promote, peer url without scheme": {
		`proxy promote m4 --initial-advertise-peer-urls 10.0.0.4:2380`, nil, console.ExitUsage,
		`--peer-urls: "10.0.0.4:2380" isn't a valid URL for etcd`, memberHint,
	},
	"promote, peer url on a socket": {
		`proxy promote m4 --listen-peer-urls unix:///run/peer.sock`, nil, console.ExitUsage,
		`--listen-peer-urls: "unix:///run/peer.sock" isn't a valid URL for etcd`, memberHint,
	},
	"promote, url without port": {
		`proxy promote m4 --advertise-client-urls http://10.0.0.4`, nil, console.ExitUsage,
		`--advertise-client-urls: "http://10.0.0.4" isn't a valid URL for etcd`, memberHint,
	},
	"promote, url with a path": {
		`proxy promote m4 --advertise-client-urls http://10.0.0.4:2379/v3`, nil, console.ExitUsage,
		`--advertise-client-urls: "http://10.0.0.4:2379/v3" isn't a valid URL for etcd`, memberHint,
	},
	"promote, stage": {
		`proxy promote m4 --stage all`, nil, console.ExitUsage,
		`--stage: "all" is not one of env`, "use one of: env",
	},
	"members, key without certificate": {
		`proxy members --key good-key.pem`, nil, console.ExitUsage,
		"--key requires --cert", "add --cert",
	},
	"too many members": {
		`demo --members 10`, nil, console.ExitUsage,
		"--members: 10 isn't between 1 and 9", "use --members=3, or another number from 1 to 9",
	},
	"no members": {
		`demo --members 0`, nil, console.ExitUsage,
		"--members: 0 isn't between 1 and 9", "use --members=3, or another number from 1 to 9",
	},
	"members not a number": {
		`demo --members three`, nil, console.ExitUsage,
		`--members: "three" isn't a whole number`, "for example: --members=3",
	},
	"smoke test without a prefix": {
		`proxy smoke-test --prefix=`, nil, console.ExitUsage,
		"--prefix is empty", "give it a value, or leave it out",
	},
	"smoke test without endpoints": {
		`proxy smoke-test --endpoints=`, nil, console.ExitUsage,
		"--endpoints is empty", "give it a value, or leave it out",
	},
	"smoke test of two targets": {
		`proxy smoke-test --endpoints 127.0.0.1:1 --data-dir p`, nil, console.ExitUsage,
		"--endpoints can't be used with --data-dir", "remove one of them",
	},
	"smoke test with a negative wait": {
		`proxy smoke-test --wait=-1s`, nil, console.ExitUsage,
		"--wait must not be negative", "for example: --wait 5m",
	},
	"demo with a missing etcd": {
		`demo --etcd ./none`, nil, console.ExitUsage,
		"--etcd: no program ./none: no such file or directory", "use the path of an etcd 3.4 or later, or leave out --etcd for the built-in one",
	},
	"leader of two members": {
		`demo --members 2 --kill-leader-every 10s`, nil, console.ExitUsage,
		"--kill-leader-every: a cluster of 2 loses its quorum without the leader", "use --members=3 or more",
	},
	"demo with an unknown program": {
		`demo -- no-such-program`, nil, console.ExitUsage,
		"can't run no-such-program: executable file not found in $PATH", "put the program and its arguments after --",
	},
	"directory to keep is not empty": {
		`demo --keep member`, nil, console.ExitUsage,
		"--keep: member is not empty", "choose an empty directory, or one that doesn't exist yet",
	},
	"directory to keep is a file": {
		`demo --keep file`, nil, console.ExitUsage,
		"--keep: file: not a directory", "choose a directory that you can write to",
	},
	"demo url without scheme": {
		`demo --listen-client-urls localhost:2379`, nil, console.ExitUsage,
		`--listen-client-urls: "localhost:2379" has no scheme`, urlHint,
	},
	"demo url with a port that is none": {
		`demo --listen-client-urls http://127.0.0.1:70000`, nil, console.ExitUsage,
		`--listen-client-urls: "http://127.0.0.1:70000" has no valid port`, urlHint,
	},
	"demo url with https": {
		`demo --listen-client-urls https://127.0.0.1:2379`, nil, console.ExitUsage,
		"--listen-client-urls: the demo has no certificate for https://127.0.0.1:2379",
		"use http:// or unix://; for a proxy with TLS, see: etcdops proxy start --help-all",
	},
	"data directory of a member": {
		`proxy start --data-dir member --listen-client-urls http://127.0.0.1:0`, nil, console.ExitRefused,
		"an etcd member that etcdops didn't promote has its data in member", "start etcd with that data directory, or use another --data-dir for the proxy; if the member was removed from the cluster, add --discard-data to delete its data; after a restore, see docs/restore.md",
	},
	"wal of a member elsewhere": {
		`proxy start --data-dir p.etcd --wal-dir member/member/wal --listen-client-urls http://127.0.0.1:0`, nil, console.ExitRefused,
		"an etcd member that etcdops didn't promote has its data in member/member/wal", "start etcd with that data directory, or use another --data-dir for the proxy; if the member was removed from the cluster, add --discard-data to delete its data; after a restore, see docs/restore.md",
	},
}
