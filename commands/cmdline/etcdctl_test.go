package cmdline

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseEtcdctl(t *testing.T) {
	for _, c := range []struct{ args, environ, want string }{
		{"get a --cert=c --key k", "ETCDCTL_KEY=x ETCDCTL_CACERT=ca", "[get a --cert=c --key k] [ETCDCTL_CACERT=ca] map[cacert:ca cert:c key:k] true"},
		{"-dexample.org get a", "ETCDCTL_ENDPOINTS=x", "[-dexample.org get a] [] map[discovery-srv:example.org] true"},
		{"lock a -- curl --cert c -h", "ETCDCTL_CERT=", "[lock a -- curl --cert c -h] [] map[] true"},
		{"--config-file f get version", "", "[get version] [] map[config-file:f] true"},
		{"-w table snapshot status f", "", "[-w table snapshot status f] [] map[write-out:table] false"},
		{"member list --help", "", "[member list --help] [] map[] false"},
		{"--endpoints", "", "[--endpoints] [] map[] false"},
	} {
		l := ParseEtcdctl(strings.Fields(c.args), strings.Fields(c.environ))
		if got := fmt.Sprint(l.Args, l.Environ, l.Given, l.NeedsCluster()); got != c.want {
			t.Errorf("%s: got %s, want %s", c.args, got, c.want)
		}
	}
}

func TestNeedsAllVoters(t *testing.T) {
	for args, want := range map[string]bool{
		"lock l -- job": true, "-w json --debug watch k": true, "--ttl 5 lock l": true, "lease --max-recv-bytes 9 keep 1": true, "make-mirror b": true,
		"--user u lock l": true, "--user u watch k": false,
		"get lock": false, "--user watch defrag": false, "lease grant 5": false, "lease": false, "endpoint status": false,
	} {
		if got := ParseEtcdctl(strings.Fields(args), nil).NeedsAllVoters(); got != want {
			t.Errorf("%s: got %v, want %v", args, got, want)
		}
	}
}

func TestPrefersLocal(t *testing.T) {
	for args, want := range map[string]bool{
		"lock l -- job": true, "lo l": true, "lock --ttl 29 l": true, "lock l -- job --ttl 60": true, "ETCDCTL_TTL=60 lock l": true,
		"--user u lock --ttl 60 l": true, "--user u elect e p": true, "ETCDCTL_USER=u:p elect e p": true,
		"lock --ttl=30 l": false, "lock --ttl 0 l": false, "elect e p": false,
		"--user u watch k": false, "--user u lease keep-alive 1": false, "--user u get lock": false,
	} {
		words := strings.Fields(args)
		variables := strings.Count(args, "ETCDCTL_")
		if got := ParseEtcdctl(words[variables:], words[:variables]).PrefersLocal(); got != want {
			t.Errorf("%s: got %v, want %v", args, got, want)
		}
	}
}
