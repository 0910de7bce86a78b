package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestSplitList(t *testing.T) {
	for _, want := range [][]string{
		{"http://a:1", "https://b:2/", "http://[::1]:3"},
		{"a:1", "[::1]:2", "10.0.0.1:3"},
		{"http://a:1/", "m2=http://b:1/", "http://c:1"},
		{"my name=http://a:1", "m2;$(x) | y = http://b:1"},
		{"unix:///run/my dir/a;b", "unixs://b:1", "http://c:1", "unix://d"},
	} {
		forms := []string{`["` + strings.Join(want, `", "`) + `"]`, "[" + strings.Join(want, ",") + "]"}
		for _, separator := range []string{",", ", ", " , ", ",\n  "} {
			forms = append(forms, strings.Join(want, separator), separator+strings.Join(want, separator)+separator)
		}
		for _, text := range forms {
			if got, err := SplitList(text), CheckList("list", text); !slices.Equal(got, want) || err != nil {
				t.Errorf("%q: got %q, %v", text, got, err)
			}
		}
	}
}

func TestOtherSeparatorsAreNamed(t *testing.T) {
	for variable, items := range map[string][]string{
		"ETCD_ENDPOINTS": {"http://a:1/", "http://b:1/"}, "ETCD_INITIAL_CLUSTER": {"a:1", "m2=http://b:1"}, "ETCD_CORS": {"http://a", "http://b"},
		"ETCD_LISTEN_CLIENT_URLS": {"unix:///a", "unix:///b"}, "ETCD_PREFER": {"a", "b"}, "ETCD_HOST_WHITELIST": {"a", "b"},
	} {
		for _, separator := range []string{" ", ";", "\n", "\t", "|", "\u00a0", "，"} {
			_, _, err := settings{environ: map[string]string{variable: strings.Join(items, separator)}}.read(t)
			if err == nil || !strings.HasPrefix(err.Error(), fmt.Sprintf("%s: %q ", variable, separator)) {
				t.Errorf("%s with %q: got %v", variable, separator, err)
			}
		}
	}
	if CheckList("list", "#old=http://b:1, m=http://a:1") == nil {
		t.Error("a comment passes as a member")
	}
}

func TestEachListIsSplit(t *testing.T) {
	const urls = "http://a:1/, http://b:1/"
	conf, _, err := settings{environ: map[string]string{
		"ETCD_INITIAL_CLUSTER": "http://a:1, m2=http://b:1", "ETCD_DISCOVERY_ENDPOINTS": `["a:1", "b:1"]`, "ETCD_DISCOVERY_TOKEN": "t", "ETCD_LISTEN_CLIENT_URLS": "unix:///a, unix:///b",
		"ETCD_CORS": "http://a, http://b", "ETCD_TLS_SERVER_NAME": "a,b,", "ETCD_ADVERTISE_CLIENT_URLS": urls, "ETCD_PEER_CERT_ALLOWED_CN": "a b, c",
	}, file: "endpoints: |\n  a:1,\n  b:1\n"}.read(t)
	if err != nil {
		t.Fatal(err)
	}
	ofEtcd, _ := conf.EtcdSettings()
	d := conf.Sources
	got := fmt.Sprintf("%q", []any{d.InitialCluster, d.DiscoveryEndpoints, d.Endpoints, conf.CORS, conf.TLSServerNames, ofEtcd["listen-client-urls"], ofEtcd["advertise-client-urls"], ofEtcd["peer-cert-allowed-cn"]})
	if want := `["http://a:1,m2=http://b:1" ["a:1" "b:1"] ["http://a:1" "http://b:1"] ["http://a" "http://b"] ["a" "b"] "unix:///a,unix:///b" "http://a:1/,http://b:1/" "a b,c"]`; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// The path of a URL is ignored, and must not hide another one.
func TestURLInURL(t *testing.T) {
	for _, args := range []string{"--endpoints http://a:1/+http://b:1", "--discovery http://a/t,http://b/t", "--listen-client-urls unix:///a+unix:///b"} {
		if _, _, err := (settings{args: args}).read(t); err == nil || !strings.Contains(err.Error(), "contains another") {
			t.Errorf("%s: got %v", args, err)
		}
	}
}
