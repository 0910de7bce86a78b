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
		{"get a", "etcdctl_endpoints=x ETCDCTL-USER=u", "[get a] [etcdctl_endpoints=x ETCDCTL-USER=u] map[] true"},
		{"--endpoints", "", "[--endpoints] [] map[] false"},
	} {
		l := ParseEtcdctl(strings.Fields(c.args), strings.Fields(c.environ))
		if got := fmt.Sprint(l.Args, l.Environ, l.Given, l.NeedsCluster()); got != c.want {
			t.Errorf("%s: got %s, want %s", c.args, got, c.want)
		}
	}
}

func TestCheckFlags(t *testing.T) {
	for args, isRefused := range map[string]bool{
		"get k --user u --password-file f": true, "lock l --password-file=f job": true, "member list -o json": true, "--output=json get k": true,
		"put k -- --password-file": false, "watch k -- sort -o f": false, "user add u --new-user-password -oX1": false, "get k --of-a-later-version": false,
	} {
		if err := ParseEtcdctl(strings.Fields(args), nil).CheckFlags(); (err != nil) != isRefused {
			t.Errorf("%s: got %v", args, err)
		}
	}
	if err := ParseEtcdctl([]string{"-o", "json", "ls"}, []string{"ETCDCTL_API=2"}).CheckFlags(); err != nil {
		t.Errorf("with the v2 API: got %v", err)
	}
}

func TestNeedsAllVoters(t *testing.T) {
	for args, want := range map[string]bool{
		"lock l -- job": true, "-w json --debug watch k": true, "--ttl 5 lock l": true, "lease --max-recv-bytes 9 keep 1": true, "make-mirror b": true,
		"--user u lock l": true, "--user u watch k": false, "--user u move-leader 4f285d21": true,
		"get lock": false, "--user watch defrag": false, "lease grant 5": false, "lease": false, "endpoint status": false,
	} {
		if got := ParseEtcdctl(strings.Fields(args), nil).NeedsAllVoters(); got != want {
			t.Errorf("%s: got %v, want %v", args, got, want)
		}
	}
}

func TestEndpointsOfLocks(t *testing.T) {
	type wish struct{ proxy, ownMember, safeTTL bool }
	plain, local, allVoters := wish{proxy: true, safeTTL: true}, wish{proxy: true, ownMember: true}, wish{}
	for args, want := range map[string]wish{
		"lock l -- job": plain, "lo l": plain, "lock l -- job --ttl 60": plain, "ETCDCTL_TTL=60 lock l": plain,
		"lock --ttl 29 l": local, "lock --ttl=10 l": local, "--user u lock l": local, "ETCDCTL_USER=u:p lock l": local,
		"--user u lock --ttl 60 l": local, "--user u elect e p": local, "ETCDCTL_USER=u:p elect e p": local,
		"lock --ttl=30 l": allVoters, "lock --ttl 0 l": allVoters, "elect e p": allVoters,
		"--user u watch k": {}, "--user u lease keep-alive 1": {}, "--user u get lock": {}, "get lock": {},
	} {
		words := strings.Fields(args)
		variables := strings.Count(args, "ETCDCTL_")
		l := ParseEtcdctl(words[variables:], words[:variables])
		if got := (wish{l.PrefersProxy(), l.PrefersOwnMember(), l.TakesSafeTTL()}); got != want {
			t.Errorf("%s: got %+v, want %+v", args, got, want)
		}
	}
}

func TestSavesSnapshotOfSeveral(t *testing.T) {
	for _, c := range []struct {
		args, endpoints string
		want            bool
	}{
		{"snapshot save f", "a,b", true},
		{"--user root snap save f", "a,b", true},
		{"snapshot save f", "a", false},
		{"snapshot save f --endpoints a", "a,b", false},
		{"snapshot save f --endpoints a,b", "", false},
		{"snapshot save --help", "a,b", false},
		{"get snapshot", "a,b", false},
	} {
		if got := ParseEtcdctl(strings.Fields(c.args), []string{"ETCDCTL_ENDPOINTS=" + c.endpoints}).SavesSnapshotOfSeveral(); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestHidePassword(t *testing.T) {
	for args, want := range map[string]string{
		"--user root:root snapshot save f":            "--user root:PASSWORD snapshot save f",
		"--user=root:db snapshot save f.db":           "--user=root:PASSWORD snapshot save f.db",
		"snapshot save f --user root --password=a:b":  "snapshot save f --user root --password=PASSWORD",
		"--password root --user root snapshot save f": "--password PASSWORD --user root snapshot save f",
		"--user root snapshot save f":                 "--user root snapshot save f",
	} {
		if got := strings.Join(HidePassword(strings.Fields(args)), " "); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
