package commands

import (
	"context"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Flags override variables, and variables override the config file. The names and values are the same as etcd's.
func TestSettingsOfAProxy(t *testing.T) {
	s := newShell(t)
	s.startMember()
	s.write("etcd.yml", sampleFile)
	for _, c := range []struct {
		line, dataDir string
		serves        []string
	}{
		{
			// docker --env-file doesn't remove the quotes in a member's file.
			`ETCD_PROXY="off" ETCD_INITIAL_CLUSTER="m1=http://$PEER" ETCD_LISTEN_CLIENT_URLS="http://$P" ETCD_DATA_DIR=p1.etcd
			ETCD_PROXY_REFRESH_INTERVAL=250 ETCD_PROXY_DIAL_TIMEOUT=900 etcdops proxy start`,
			"p1.etcd",
			[]string{"$P"},
		},
		{"etcdops proxy start --config-file etcd.yml", "p2.etcd", []string{"$IN_FILE"}},
		{"ETCD_CONFIG_FILE=etcd.yml etcdops proxy start", "p2.etcd", []string{"$IN_FILE"}},
		{"etcdops proxy start " + etcdProxyFlags, "infra0.etcd", []string{"$P", "$Q"}},
	} {
		stop := s.start(c.line)
		s.awaitProxy(c.dataDir)
		for _, address := range c.serves {
			s.must(s.put(address))
		}
		stop(syscall.SIGTERM)
	}

	// The mode is set by a flag, the address by a variable, and the data directory by the config file.
	s.start("ETCD_PROXY=on ETCD_LISTEN_CLIENT_URLS=http://$P etcdops proxy start --config-file etcd.yml -proxy readonly")
	s.await([]typed{
		{line: "etcdops status --check --data-dir p2.etcd"},
		{line: "etcdops members --check --data-dir p2.etcd", stdout: []string{`^m1 +healthy `}},
	})
	if err := s.put("$P"); !strings.Contains(fmt.Sprint(err), "read-only") {
		t.Errorf("a write has ended with %v", err)
	}
	if c, err := net.Dial("tcp", s.expand("$IN_FILE")); err == nil {
		c.Close()
		t.Error("the proxy also listens at the file's URL")
	}

	// Other commands find the file's relative paths from any directory.
	t.Chdir(t.TempDir())
	s.await([]typed{{line: "etcdops proxy discover --config $PWD/etcd.yml", stdout: []string{`^cluster file +used`}}})
}

// put writes a key through the endpoint at an address.
func (s *shell) put(address string) error {
	c, err := clientv3.NewFromURL(s.expand(address))
	s.must(err)
	defer c.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	_, err = c.Put(ctx, "foo", "bar")
	return err
}

// etcdProxyFlags is a command line of "etcd --proxy on", with flags that only apply to members.
const etcdProxyFlags = `-proxy on -name infra0 -initial-advertise-peer-urls http://$UNUSED -listen-peer-urls http://$UNUSED
	-listen-client-urls http://$P,http://$Q -advertise-client-urls http://$P
	-initial-cluster-token tkn -initial-cluster m1=http://$PEER -initial-cluster-state new
	-heartbeat-interval 100 -election-timeout=1000 -snapshot-count 10000 -enable-v2 -enable-pprof=false
	-logger zap -log-outputs stderr -auto-compaction-retention=1 -quota-backend-bytes 8589934592
	-proxy-failure-wait 5000 -proxy-refresh-interval 30000 -proxy-dial-timeout 1000
	-proxy-write-timeout 5000 -proxy-read-timeout 0`

// sampleFile has all keys in the sample files of etcd 3.0 to 3.7.
const sampleFile = `name: 'p2'
data-dir: p2.etcd
wal-dir:
snapshot-count: 10000
heartbeat-interval: 100
election-timeout: 1000
quota-backend-bytes: 0
listen-peer-urls: http://localhost:2380
listen-client-urls: http://$IN_FILE
max-snapshots: 5
max-wals: 5
cors: '*'
initial-advertise-peer-urls: http://localhost:2380
advertise-client-urls: http://localhost:2379
discovery:
discovery-fallback: 'proxy'
discovery-proxy:
discovery-srv:
initial-cluster: "m1=http://$PEER"
initial-cluster-token: 'etcd-cluster'
initial-cluster-state: 'new'
strict-reconfig-check: false
enable-v2: true
enable-pprof: true
proxy: on
proxy-failure-wait: 5000
proxy-refresh-interval: 30000
proxy-dial-timeout: 1000
proxy-write-timeout: 5000
proxy-read-timeout: 0
client-transport-security:
  ca-file:
  cert-file:
  key-file:
  client-cert-auth: false
  trusted-ca-file:
  auto-tls: false
peer-transport-security:
  ca-file:
  cert-file:
  key-file:
  peer-client-cert-auth: false
  client-cert-auth: false
  trusted-ca-file:
  auto-tls: false
  allowed-cn:
  allowed-hostname:
self-signed-cert-validity: 1
debug: false
log-level: debug
log-package-levels: etcdmain=CRITICAL,etcdserver=DEBUG
logger: zap
log-output: default
log-outputs: [stderr]
force-new-cluster: false
auto-compaction-mode: periodic
auto-compaction-retention: "1"
cipher-suites: [
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
]
tls-min-version: 'TLS1.2'
tls-max-version: 'TLS1.3'
feature-gates: StopGRPCServiceOnDefrag=true
max-learners: 2`
