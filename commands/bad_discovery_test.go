package commands

import (
	"testing"

	"etcdops/commands/console"
)

func TestBadDiscovery(t *testing.T) { refuseBadInput(t, badDiscovery) }

const (
	discoveryURLHint = "use http://host:2379/v2/keys/_etcd/registry/TOKEN, or the URL that your discovery service gave you"
	endpointHint     = "use client URLs such as http://10.0.0.1:2379, separated by commas"
	domainHint       = "use a DNS domain such as example.org; its _etcd-server._tcp records must name the peers"
)

var badDiscovery = map[string]badInput{
	"url without scheme": {
		`proxy start --discovery discovery.example.org/T`, nil, console.ExitUsage,
		`--discovery: "discovery.example.org/T": it is not an http or https URL`, discoveryURLHint,
	},
	"url without token": {
		`proxy discover --discovery https://discovery.example.org/`, nil, console.ExitUsage,
		`--discovery: "https://discovery.example.org/": it has no token after the host`, discoveryURLHint,
	},
	"url with a query, by variable": {
		`proxy members`,
		[]string{"ETCD_DISCOVERY=http://127.0.0.1:2379/T?size=3"},
		console.ExitUsage,
		`ETCD_DISCOVERY: "http://127.0.0.1:2379/T?size=3": it must end with the token`, discoveryURLHint,
	},
	"url with a password, which is not shown": {
		`proxy start --discovery ftp://user:secret@127.0.0.1/T`, nil, console.ExitUsage,
		`--discovery: "…@127.0.0.1/T": it is not an http or https URL`, discoveryURLHint,
	},
	"proxy without a host": {
		`proxy start --discovery http://127.0.0.1:2379/T --discovery-proxy http://`, nil, console.ExitUsage,
		`--discovery-proxy: "http://": it is not the URL of an HTTP proxy`, "for example: http://host:3128",
	},
	"token without endpoints": {
		`proxy start --discovery-token T`, nil, console.ExitUsage,
		"--discovery-token requires --discovery-endpoints", "add --discovery-endpoints",
	},
	"endpoints without a token": {
		`proxy discover`,
		[]string{"ETCD_DISCOVERY_ENDPOINTS=http://127.0.0.1:2379"},
		console.ExitUsage,
		"ETCD_DISCOVERY_ENDPOINTS requires --discovery-token", "add --discovery-token",
	},
	"endpoint without a port": {
		`proxy start --discovery-token T --discovery-endpoints http://127.0.0.1:2379,http://127.0.0.1`, nil, console.ExitUsage,
		`--discovery-endpoints: "http://127.0.0.1": the URL has no port`, endpointHint,
	},
	"endpoint with a user": {
		`proxy start --discovery-token T --discovery-endpoints http://root:secret@127.0.0.1:2379`, nil, console.ExitUsage,
		`--discovery-endpoints: "…@127.0.0.1:2379": it has a user name`, "remove the user name; for --discovery-endpoints, use --discovery-user",
	},
	"timeout of nothing": {
		`proxy start --discovery-token T --discovery-endpoints http://127.0.0.1:2379 --discovery-request-timeout 0`, nil, console.ExitUsage,
		"--discovery-request-timeout: must be greater than zero", durationHint,
	},
	"timeout is a word": {
		`proxy discover --discovery-dial-timeout soon`, nil, console.ExitUsage,
		`--discovery-dial-timeout: "soon" isn't a duration`, durationHint,
	},
	"switch is a word": {
		`proxy start`,
		[]string{"ETCD_DISCOVERY_INSECURE_TRANSPORT=perhaps"},
		console.ExitUsage,
		`ETCD_DISCOVERY_INSECURE_TRANSPORT: "perhaps" is neither true nor false`, "use true or false",
	},
	"strict is a word": {
		`proxy start`,
		[]string{"ETCD_STRICT_SOURCES=perhaps"},
		console.ExitUsage,
		`ETCD_STRICT_SOURCES: "perhaps" is neither true nor false`, "use true or false",
	},
	"certificate without its key": {
		`proxy start --discovery-token T --discovery-endpoints https://127.0.0.1:2379 --discovery-cert good.pem`, nil, console.ExitUsage,
		"--discovery-cert requires --discovery-key", "add --discovery-key",
	},
	"ca is no certificate": {
		`proxy discover --discovery-cacert garbage`, nil, console.ExitUsage,
		"--discovery-cacert: there is no PEM certificate in garbage", "check with: openssl storeutl -noout garbage",
	},
	"domain is a url": {
		`proxy start --discovery-srv http://example.org`, nil, console.ExitUsage,
		`--discovery-srv: "http://example.org": it is a URL, not a domain`, domainHint,
	},
	"domain with an empty part": {
		`proxy start --discovery-srv example..org`, nil, console.ExitUsage,
		`--discovery-srv: "example..org": "" is not a valid part of a domain name`, domainHint,
	},
	"domain with the service": {
		`proxy discover --discovery-srv _etcd-server._tcp.example.org`, nil, console.ExitUsage,
		`--discovery-srv: "_etcd-server._tcp.example.org": it includes the service name`, "leave out the parts that begin with _: --discovery-srv example.org",
	},
	"domain is an address": {
		`proxy start --discovery-srv 127.0.0.1`, nil, console.ExitUsage,
		`--discovery-srv: "127.0.0.1": it is an address, not a domain`, domainHint,
	},
	"name without a domain": {
		`proxy start --discovery-srv-name east`, nil, console.ExitUsage,
		"--discovery-srv-name requires --discovery-srv", "add --discovery-srv",
	},
	"token is a key": {
		`proxy start --discovery-token /_etcd/registry/T --discovery-endpoints http://127.0.0.1:2379`, nil, console.ExitUsage,
		`--discovery-token: "/_etcd/registry/T" is a key, not a token`, "use only the TOKEN of the key /_etcd/registry/TOKEN",
	},
	"name with a dot": {
		`proxy start --discovery-srv example.org --discovery-srv-name a.b`, nil, console.ExitUsage,
		`--discovery-srv-name: "a.b" can't be part of a DNS name`, "use only the NAME of records such as _etcd-server-NAME._tcp",
	},
	"member without --": {
		`member start --name m1`, nil, console.ExitUsage,
		"unknown flag --name for etcdops member start", "put etcd's own flags after --, for example: etcdops member start -- --name m1",
	},
	"member with another fallback": {
		`member start --discovery-fallback never -- --name m1`, nil, console.ExitUsage,
		`--discovery-fallback: "never" is not one of proxy, exit`, "use one of: proxy, exit",
	},
	"member with another fallback of etcd's": {
		`member start -- --name m1 --discovery-fallback never --discovery-token T`, nil, console.ExitUsage,
		`--discovery-fallback: "never" is neither proxy nor exit`, "use one of: proxy, exit",
	},
	"member that is a proxy": {
		`member start -- --name m1`,
		[]string{"ETCD_PROXY=readonly"},
		console.ExitUsage,
		"ETCD_PROXY: this command starts a member, not a proxy", "remove this setting, or run etcdops proxy start with these flags",
	},
	"member whose config file is not there": {
		`member start -- --config-file none.yml`, nil, console.ExitUsage,
		"--config-file: open none.yml: no such file or directory", "use a YAML file that this user can read, with etcd's flag names as keys",
	},
	"member that would let in everybody as a proxy": {
		`member start -- --config-file cn.yml`, nil, console.ExitUsage,
		"client-transport-security.allowed-cn in cn.yml: the proxy doesn't check common names and would accept every certificate signed by the CA",
		"remove this key, or list the clients' hosts in allowed-hostname instead",
	},
	"member whose etcd is not there": {
		`member start --etcd ./none -- --name m1`, nil, console.ExitRefused,
		`no program ./none: no such file or directory`, "add --etcd PATH, or --etcd embedded for the etcd that is built into etcdops",
	},
}
