package config

import (
	"cmp"
	"slices"
	"strings"

	"etcdops/commands/flagspec"
	"etcdops/discover/access"
)

// FileFlag is the flag for the config file.
const FileFlag = flagspec.ConfigFile

// OpenToFlag is the flag that lets in clients whom the members would refuse.
const OpenToFlag = "open-to"

// tlsVersions are etcd's names (client/pkg/tlsutil/versions.go).
var tlsVersions = []string{"TLS1.2", "TLS1.3"}

// options returns all flags. The first group has no name, and contains the flags that a new user needs.
// Only --help-all shows the others. Flags of etcd's proxy have the same names, defaults and units as in
// etcd: plain numbers are milliseconds (etcd 3.5, server/etcdmain/config.go).
func (c *Config) options() []option {
	d := &c.Sources
	return slices.Concat(
		group("",
			option{name: "discovery", field: &d.DiscoveryURL, usage: "v2 discovery `URL` with its token"},
			option{name: "discovery-token", field: &d.DiscoveryToken, usage: "v3 discovery `TOKEN`, at --discovery-endpoints"},
			option{name: "discovery-srv", field: &d.SRVDomain, usage: "DNS `DOMAIN` with SRV records of the members"},
			option{name: "initial-cluster", field: &d.InitialCluster, kind: kindList, usage: "peer `URLS` of members, with or without NAME="},
			option{name: "endpoints", proxyOnly: true, field: &d.Endpoints, usage: "client `URLS` of members"},
			option{name: "listen-client-urls", field: &c.ListenClientURLs, value: "http://localhost:2379", example: "http://127.0.0.1:2379 or unix:///run/etcd.sock", usage: "listen for clients on these `URLS`: http, https or unix"},
			option{name: "data-dir", field: &c.DataDir, usage: "`DIR` for the proxy's state (default: default.etcd in the current directory; with --name p1, p1.etcd)"},
			option{name: "proxy", field: &c.mode, value: "on", values: []string{"on", "readwrite", "readonly"}, also: []string{"off"}, usage: "`MODE`: readwrite is the same as on; readonly refuses everything that isn't known to be a read"},
			option{name: "cacert", proxyOnly: true, field: &c.CACertFile, usage: "`FILE` with the CA that signed the members' certificates"},
			option{name: "cert", proxyOnly: true, field: new(string), usage: "client certificate `FILE` for the members"},
			option{name: "key", proxyOnly: true, field: new(string), usage: "private key `FILE` for --cert"},
			option{
				name: OpenToFlag, proxyOnly: true, field: &c.Access.OpenTo, value: access.Nobody, values: access.Values,
				usage: "if the members require a certificate, `WHO` gets in without one",
			}),

		// The discovery flags of etcd 3.5 (for a URL) and 3.7 (for a token; server/embed/config.go).
		group("Finding the cluster",
			option{name: "discovery-proxy", field: &d.DiscoveryProxy, usage: "HTTP proxy `URL` for the discovery URL"},
			option{name: "discovery-endpoints", field: &d.DiscoveryEndpoints, usage: "client `URLS` of the etcd cluster that stores --discovery-token"},
			option{name: "discovery-srv-name", field: &d.SRVName, usage: "look up _etcd-server-`NAME`._tcp instead of _etcd-server._tcp"},
			option{name: "strict-sources", proxyOnly: true, field: &d.Strict, usage: "if several flags say where the cluster is and the first one fails, don't try the others"},
			option{name: "cluster-id", proxyOnly: true, field: &c.clusterID, usage: "follow only the cluster with this `ID`, such as cdf818194e3a8c32; \"any\" accepts every cluster"}),

		group("Connections to discovery services",
			option{name: "discovery-dial-timeout", field: &d.DiscoveryClient.DialTimeout, value: "2s", min: 1, usage: "`TIME` limit for connecting"},
			option{name: "discovery-request-timeout", field: &d.DiscoveryRequestTimeout, value: "5s", min: 1, usage: "`TIME` limit for a response"},
			option{name: "discovery-keepalive-time", field: &d.DiscoveryClient.DialKeepAliveTime, value: "2s", min: 1, usage: "send a ping after this `TIME` of silence"},
			option{name: "discovery-keepalive-timeout", field: &d.DiscoveryClient.DialKeepAliveTimeout, value: "6s", min: 1, usage: "`TIME` limit for the response to a ping"},
			option{name: "discovery-insecure-transport", field: &c.DiscoveryInsecureTransport, value: "true", usage: "use http for --discovery-endpoints without a scheme (default true)"},
			option{name: "discovery-insecure-skip-tls-verify", field: &c.DiscoveryInsecureSkipTLS, usage: "don't verify certificates, unless --discovery-cacert is set"},
			option{name: "discovery-cert", field: &c.DiscoveryCertFile, usage: "client certificate `FILE`"},
			option{name: "discovery-key", field: &c.DiscoveryKeyFile, usage: "private key `FILE` for --discovery-cert"},
			option{name: "discovery-cacert", field: &c.DiscoveryCAFile, usage: "`FILE` with the CA that signed the services' certificates"},
			option{name: "discovery-user", field: &d.DiscoveryClient.Login.Name, usage: "`NAME` or NAME:PASSWORD of a user"},
			option{name: "discovery-password", field: &d.DiscoveryClient.Login.Password, usage: "`PASSWORD` of --discovery-user"}),

		group("Connections to members",
			// etcd has these two as well, but would lend this certificate's user to its JSON clients: see promote/gateway.go.
			option{name: "client-cert-file", proxyOnly: true, field: &c.ClientCertFile, usage: "client certificate `FILE`, the same as --cert; if neither is set, --cert-file is used"},
			option{name: "client-key-file", proxyOnly: true, field: &c.ClientKeyFile, usage: "private key `FILE` for --client-cert-file, the same as --key"},
			option{name: "tls-server-name", proxyOnly: true, field: &c.TLSServerNames, usage: "accept these `NAMES` in the members' certificates, instead of the hosts of their URLs"},
			option{name: "allow-client-cert-cn", proxyOnly: true, field: &c.AllowClientCertCN, usage: "with auth enabled, treat clients without a token as the user in the proxy's certificate"},
			option{name: "peer-cert-file", field: &c.PeerCertFile, usage: "certificate `FILE` for peer URLs"},
			option{name: "peer-key-file", field: &c.PeerKeyFile, usage: "private key `FILE` for --peer-cert-file"},
			option{name: "peer-client-cert-file", field: &c.PeerClientCertFile, usage: "client certificate `FILE` for peer URLs (default: --peer-cert-file)"},
			option{name: "peer-client-key-file", field: &c.PeerClientKeyFile, usage: "private key `FILE` for --peer-client-cert-file"},
			option{name: "peer-trusted-ca-file", field: &c.PeerTrustedCAFile, usage: "`FILE` with the CA that signed the members' peer certificates"},
			option{name: "peer-auto-tls", field: &c.PeerAutoTLS, usage: "don't verify peer certificates, because they are self-signed; ignored with --peer-cert-file or --peer-trusted-ca-file"},
			option{name: "peer-tls-server-name", proxyOnly: true, field: &c.PeerTLSServerNames, usage: "accept these `NAMES` in peer certificates, instead of the hosts of the peer URLs"},
			option{name: "prefer", proxyOnly: true, field: &c.Prefer.Names, usage: "use the members with these `NAMES` while one of them is healthy; none: use all alike (default: the one on this machine, then the near ones)"},
			option{name: "skip-leader-check", proxyOnly: true, field: &c.SkipLeaderCheck, usage: "don't make a read before a lone write; writes are quicker, but more of them fail when the leader dies"},
			option{name: "proxy-dial-timeout", field: &c.DialTimeout, value: "1s", usage: "`TIME` limit for connecting to a member; 0: none"},
			option{name: "proxy-write-timeout", field: &c.WriteTimeout, value: "5s", usage: "`TIME` limit for one write to a member; 0: none"},
			option{name: "proxy-read-timeout", field: &c.ReadTimeout, value: "0", usage: "`TIME` limit for one read from a member; 0: none, as watches require"},
			option{name: "proxy-failure-wait", field: &c.FailureWait, value: "5s", usage: "wait this `TIME` before checking a failed member again"},
			option{name: "proxy-refresh-interval", field: &c.RefreshInterval, value: "30s", min: 100, usage: "`TIME` between two refreshes of the member list"}),

		group("Connections from clients",
			option{name: "listen-client-http-urls", field: &c.ListenClientHTTPURLs, example: "http://127.0.0.1:2382", usage: "also listen on these `URLS`; a promoted member serves HTTP only there, and only gRPC at --listen-client-urls"},
			option{name: "cert-file", field: &c.CertFile, usage: "certificate `FILE` for the https listeners"},
			option{name: "key-file", field: &c.KeyFile, usage: "private key `FILE` for --cert-file"},
			option{name: "trusted-ca-file", field: &c.TrustedCAFile, usage: "`FILE` with the CA that signed the clients' certificates; without --cacert, also used for members"},
			option{name: "client-cert-auth", field: &c.ClientCertAuth, usage: "accept only clients with a certificate (default: true if --trusted-ca-file is set)"},
			option{name: "client-cert-allowed-hostname", field: &c.ClientCertAllowedHostnames, usage: "accept only client certificates with one of these `NAMES`"},
			option{name: "client-crl-file", field: &c.ClientCRLFile, usage: "`FILE` with revoked client certificates"},
			option{name: "auto-tls", field: &c.AutoTLS, usage: "create a self-signed certificate for the https listeners"},
			option{name: "self-signed-cert-validity", field: &c.SelfSignedCertYears, value: "1", min: 1, usage: "`YEARS` until the certificate for --auto-tls expires"},
			option{name: "unix-socket-mode", proxyOnly: true, field: &c.socketMode, usage: "`MODE` of unix sockets, as for chmod: 0660"},
			option{name: "unix-socket-owner", proxyOnly: true, field: &c.socketOwner, usage: "`USER:GROUP` of unix sockets, as for chown; :GROUP changes only the group"},
			option{name: "cors", field: &c.CORS, usage: "`ORIGINS` of the web pages that may send requests, * for all"},
			option{name: "max-connections", proxyOnly: true, field: &c.MaxConnections, value: "0", usage: "maximum `NUMBER` of connections; 0: as many as the limit on open files allows"},
			option{name: "max-concurrent-streams", field: &c.MaxStreams, value: "10000", min: 1, usage: "maximum `NUMBER` of open requests on one HTTP/2 connection"},
			option{name: "max-header-bytes", proxyOnly: true, field: &c.MaxHeaderBytes, value: "65536", min: 1 << 10, max: 1 << 20, usage: "maximum number of `BYTES` in a request's header"},
			option{name: "client-header-timeout", proxyOnly: true, field: &c.HeaderTimeout, value: "10s", min: 1, usage: "`TIME` limit for receiving a request's header, and for a TLS handshake"},
			option{name: "client-idle-timeout", proxyOnly: true, field: &c.IdleTimeout, value: "5m", min: 1, usage: "close a connection after this `TIME` without a request"},
			option{name: "drain-timeout", proxyOnly: true, field: &c.DrainTimeout, value: "5s", usage: "`TIME` limit for open requests after SIGTERM"}),

		group("All connections",
			option{name: "tls-min-version", field: &c.TLSMinVersion, value: "TLS1.2", values: tlsVersions, also: []string{""}, usage: "minimum `VERSION` of TLS"},
			option{name: "tls-max-version", field: &c.TLSMaxVersion, values: tlsVersions, also: []string{""}, usage: "maximum `VERSION` of TLS"},
			option{name: "cipher-suites", field: &c.CipherSuites, usage: "`SUITES` of TLS 1.2; if not set, those that Go considers secure. Those of TLS 1.3 are always enabled"}),

		group("Process",
			option{name: FileFlag, field: new(string), usage: "YAML `FILE` with these flags as keys; flags and ETCD_ variables override it. Short form: --config"},
			option{name: "listen-metrics-urls", field: &c.ListenMetricsURLs, example: "http://127.0.0.1:2381", usage: "serve /livez, /readyz, /health and /metrics on these `URLS`: http or https"},
			option{
				name: "log-level", field: &c.LogLevel, value: "info", values: []string{"debug", "info", "warn", "error"},
				also: []string{"dpanic", "panic", "fatal", "DEBUG", "INFO", "WARN", "ERROR"}, usage: "minimum `LEVEL` to log",
			},
			option{name: "log-format", proxyOnly: true, field: &c.LogFormat, value: "text", values: []string{"text", "json"}, also: []string{"console"}, usage: "log as `FORMAT`"},
			option{name: "name", field: &c.Name, value: "default", usage: "`NAME` of this proxy; sets the default --data-dir"},
			option{name: "discard-data", proxyOnly: true, field: &c.DiscardData, usage: "if this machine's member was removed from the cluster, delete its data, and that of earlier members, and start a proxy; after a restore without it, also set --cluster-id"},
			option{name: "wal-dir", field: &c.WALDir, usage: "`DIR` of a member's write-ahead log; if it contains one, the proxy doesn't start"}),

		memberOptions(),
	)
}

func group(name string, options ...option) []option {
	for i := range options {
		options[i].group, options[i].kind = name, cmp.Or(options[i].kind, kindOf(options[i].field))
	}
	return options
}

// memberOptions returns the other flags of etcd 3.0 to 3.7, so that in a unit with "etcd --proxy on …"
// only the command has to be changed. A flag stays here after etcd has removed it.
func memberOptions() []option {
	var list []option
	for k, names := range []string{kindText: memberTexts, kindSwitch: memberSwitches, kindNumber: memberNumbers, kindTime: memberTimes, kindList: memberLists} {
		for name := range strings.FieldsSeq(names) {
			list = append(list, option{name: name, kind: kind(k)})
		}
	}
	return list
}

// memberSwitches are the boolean flags, and those that etcd itself ignores.
const memberSwitches = `
	cluster-active-size cluster-remove-delay cluster-sync-interval config debug enable-distributed-tracing
	enable-grpc-gateway enable-log-rotation enable-pprof enable-v2 experimental-compact-hash-check-enabled
	experimental-enable-distributed-tracing experimental-enable-lease-checkpoint
	experimental-enable-lease-checkpoint-persist experimental-initial-corrupt-check experimental-memory-mlock
	experimental-peer-skip-client-san-verification experimental-stop-grpc-service-on-defrag
	experimental-txn-mode-write-with-shared-buffer force force-new-cluster initial-election-tick-advance
	max-result-buffer max-retry-attempts memory-mlock peer-client-cert-auth peer-election-timeout
	peer-heartbeat-interval peer-skip-client-san-verification pre-vote retry-interval snapshot socket-reuse-address
	socket-reuse-port strict-reconfig-check unsafe-no-fsync v vv`

// memberNumbers are the flags for whole numbers. Three of them are times in a fixed unit:
// auth-token-ttl, election-timeout and heartbeat-interval.
const memberNumbers = `
	auth-token-ttl backend-batch-limit bcrypt-cost bootstrap-defrag-threshold-megabytes compaction-batch-limit
	distributed-tracing-sampling-rate election-timeout experimental-bootstrap-defrag-threshold-megabytes
	experimental-compaction-batch-limit experimental-distributed-tracing-sampling-rate
	experimental-snapshot-catchup-entries heartbeat-interval max-learners max-request-bytes max-snapshots
	max-txn-ops max-wals quota-backend-bytes snapshot-catchup-entries snapshot-count`

// memberTimes are the flags for durations such as 5s.
const memberTimes = `
	backend-batch-interval compact-hash-check-time compaction-sleep-interval corrupt-check-time downgrade-check-time
	experimental-compact-hash-check-time experimental-compaction-sleep-interval experimental-corrupt-check-time
	experimental-downgrade-check-time experimental-warning-apply-duration
	experimental-warning-unary-request-duration experimental-watch-progress-notify-interval grpc-keepalive-interval
	grpc-keepalive-min-time grpc-keepalive-timeout raft-read-timeout raft-write-timeout warning-apply-duration
	warning-unary-request-duration watch-progress-notify-interval`

// memberLists are the flags for lists with commas.
const memberLists = `
	advertise-client-urls host-whitelist initial-advertise-peer-urls listen-peer-urls log-outputs
	peer-cert-allowed-cn peer-cert-allowed-hostname`

// memberTexts are the other flags that need a value.
const memberTexts = `
	auth-token auto-compaction-mode auto-compaction-retention backend-bbolt-freelist-type ca-file discovery-fallback
	distributed-tracing-address distributed-tracing-instance-id distributed-tracing-service-name
	experimental-backend-bbolt-freelist-type experimental-distributed-tracing-address
	experimental-distributed-tracing-instance-id experimental-distributed-tracing-service-name
	experimental-enable-v2v3 feature-gates initial-cluster-state initial-cluster-token log-output log-package-levels
	log-rotation-config-json logger metrics peer-ca-file peer-crl-file v2-deprecation`
