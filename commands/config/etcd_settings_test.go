package config

import (
	"crypto/tls"
	"flag"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/tlsutil"
	"go.etcd.io/etcd/server/v3/embed"
)

func TestEtcdSettings(t *testing.T) {
	type want = map[string]string
	for name, test := range map[string]struct {
		settings settings
		want     want
	}{
		"only what etcd has": {
			settings{args: "--max-connections 9 --cert-file /c --key-file /k --quota-backend-bytes 5", environ: map[string]string{"ETCD_NAME": "p"}},
			want{"cert-file": "/c", "key-file": "/k", "quota-backend-bytes": "5", "name": "p"},
		},
		"not the proxy's client certificate": {settings{args: "--cert /c --client-key-file /k"}, want{}},
		"as the proxy understood it": {
			settings{args: "--max-concurrent-streams 010 --listen-metrics-urls http://a:1/, --discovery-dial-timeout 500", environ: map[string]string{"ETCD_CORS": "http://a:1, http://b:1", "ETCD_AUTO_TLS": "0"}},
			want{"max-concurrent-streams": "10", "listen-metrics-urls": "http://a:1", "discovery-dial-timeout": "500ms", "cors": "http://a:1,http://b:1", "auto-tls": "false"},
		},
		"keys of etcd 3.5 and 3.6": {
			settings{file: "enable-v2: on\nexperimental-corrupt-check-time: 6e10\nexperimental-snapshot-catch-up-entries: 1e4"},
			want{"enable-v2": "true", "experimental-corrupt-check-time": "60000000000ns", "experimental-snapshot-catchup-entries": "10000"},
		},
		"texts that look like other values": {
			settings{file: "auto-compaction-retention: 010\ninitial-cluster-token: no\nname: 1e3"},
			want{"auto-compaction-retention": "010", "initial-cluster-token": "no", "name": "1e3"},
		},
		"forms that etcd only takes in a flag": {
			settings{file: "grpc-keepalive-timeout: 20s\nlog-outputs: stderr, stdout"},
			want{"grpc-keepalive-timeout": "20s", "log-outputs": "stderr,stdout"},
		},
		"mistakes that don't matter to a proxy": {
			settings{file: "pre-vote: perhaps\nquota-backend-bytes: 8GB\ncorrupt-check-time: 1.5\nmax-wals: .inf"},
			want{"pre-vote": "perhaps", "quota-backend-bytes": "8GB", "corrupt-check-time": "1.5", "max-wals": ".inf"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := test.settings.forEtcd(t)
			if delete(got, FileFlag); !maps.Equal(got, test.want) {
				t.Errorf("got %v, want %v", got, test.want)
			}
		})
	}
}

// forEtcd returns the result of EtcdSettings.
func (s settings) forEtcd(t *testing.T) map[string]string {
	t.Helper()
	conf, _, err := s.read(t)
	if err != nil {
		t.Fatal(err)
	}
	got, err := conf.EtcdSettings()
	if err != nil {
		t.Fatal(err)
	}
	return got
}

// fileForEtcd is like forEtcd for a file alone. It doesn't parse a command line, which takes most of the time.
func fileForEtcd(t *testing.T, text string) (passed map[string]string, path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "etcd.yml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	values, err := Given{Flags: Values{FileFlag: flagValue(FileFlag, path)}}.ReadForStart(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	conf, err := values.Parse()
	if err != nil {
		t.Fatal(err)
	}
	if passed, err = conf.EtcdSettings(); err != nil {
		t.Fatal(err)
	}
	return passed, path
}

// samples are the values to try for each type of field in embed.Config.
var samples = map[reflect.Type][]string{
	reflect.TypeFor[bool]():          {"true", "Yes", "on", "y", "FALSE", "no", "Off", "n"},
	reflect.TypeFor[time.Duration](): {"5000000000", "5e9", "5_000_000_000", "0x12a05f200"},
	reflect.TypeFor[string]():        {"/text"},
	reflect.TypeFor[[]string]():      {"[a, b]"},
}

// numbers are the samples for integers.
var numbers = []string{"200", "2e2", "+2_00", "0xc8", "0310", "200.0"}

// ownSamples are for keys that need certain values, and for keys that etcd reads into private structs.
// Keys without samples aren't passed on.
var ownSamples = map[string][]string{
	"log-format":                     nil, // etcdops reads etcd's log, which must be JSON
	"grpc-additional-server-options": nil, // only for Go programs
	"discovery-config":               nil, // a promoted member doesn't discover its cluster

	"election-timeout":            {"2000", "2e3"},
	"quota-backend-bytes":         {"8e9", "8.5e+9", "8_000_000_000", "0x200000000"},
	"self-signed-cert-validity":   {"0", "1e1"},
	"auto-compaction-mode":        {"revision"},
	"auto-compaction-retention":   {`"010"`, "30m"},
	"initial-cluster":             {"a=http://a:1,b=http://b:1"},
	"initial-cluster-state":       {"existing"},
	"discovery-srv":               {"a.test\ninitial-cluster: ''"},
	"discovery-srv-name":          {"a\ndiscovery-srv: a.test\ninitial-cluster: ''"},
	"enable-log-rotation":         {"no"},
	"logger":                      {"zap"},
	"log-level":                   {"warn", "ERROR"},
	"log-outputs":                 {"[stderr, stdout]"},
	"tls-min-version":             {"TLS1.3"},
	"tls-max-version":             {"TLS1.2"},
	"cipher-suites":               {"[TLS_AES_128_GCM_SHA256, TLS_RSA_WITH_RC4_128_SHA]"},
	"feature-gates":               {"InitialCorruptCheck=true,StopGRPCServiceOnDefrag=true"},
	"cors":                        {"'*'", "http://a:1,http://b:1"},
	"host-whitelist":              {"a,b"},
	"listen-peer-urls":            {"http://127.0.0.1:1, http://127.0.0.1:2"},
	"listen-client-urls":          {"http://127.0.0.1:1, unix:///s\nadvertise-client-urls: http://a:1"},
	"listen-client-http-urls":     {"http://127.0.0.1:1, http://127.0.0.1:2"},
	"listen-metrics-urls":         {"http://127.0.0.1:1, http://127.0.0.1:2"},
	"initial-advertise-peer-urls": {"http://a:1\ninitial-cluster: a=http://a:1"},
	"socket-options":              {"{reuse-port: yes}", "{reuse-address: on}"},
	"peer-transport-security":     {"{" + security + ", allowed-cn: [a b, c], skip-client-san-verification: yes}"},
	"client-transport-security": {
		"{" + security + "}",
		"&a {" + security + "}\npeer-transport-security: {<<: *a, auto-tls: no}",
		"{<<: [{trusted-ca-file: /a}, {trusted-ca-file: /b, auto-tls: on}]}",
	},
}

const security = "cert-file: /a, key-file: /b, client-cert-file: /c, client-key-file: /d, trusted-ca-file: /e, client-cert-auth: yes, auto-tls: on, allowed-hostname: [a, b]"

// Each key of the linked etcd's config file configures a promoted member as the file itself would. If
// this fails after an update of etcd, correct the lists in memberOptions, or fileKeys.
func TestFileMeansTheSameToEtcd(t *testing.T) {
	keys := maps.Clone(ownSamples)
	for field := range reflect.TypeFor[embed.Config]().Fields() {
		key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if _, isOwn := keys[key]; isOwn || key == "" || key == "-" {
			continue
		}
		switch {
		case samples[field.Type] != nil:
			keys[key] = samples[field.Type]
		case field.Type.Kind() == reflect.String:
			keys[key] = []string{"text"}
		default:
			keys[key] = numbers
		}
	}
	tried := map[string]bool{"log-format": true, "client-crl-file": true, "peer-crl-file": true, "raft-read-timeout": true, "raft-write-timeout": true} // the last four have no key
	tried["client-cert-file"], tried["client-key-file"] = true, true
	for key, values := range keys {
		for _, value := range values {
			t.Run(key+": "+value, func(t *testing.T) {
				passed, path := fileForEtcd(t, key+": "+value)
				delete(passed, FileFlag)
				want, err := embed.ConfigFromFile(path)
				if err != nil {
					t.Fatal(err)
				}
				want.ClientTLSInfo.ClientCertFile, want.ClientTLSInfo.ClientKeyFile = "", "" // these are only the proxy's
				for name := range passed {
					tried[name] = true
				}
				got, wanted := describe(fromFlags(t, passed)), describe(want)
				for name := range wanted {
					if got[name] != wanted[name] {
						t.Errorf("with %v, %s is %s, want %s", passed, name, got[name], wanted[name])
					}
				}
			})
		}
	}
	etcdFlags(embed.NewConfig()).VisitAll(func(f *flag.Flag) {
		if !tried[f.Name] && !strings.HasPrefix(f.Name, "discovery-") {
			t.Errorf("no key sets --%s: add it to ownSamples", f.Name)
		}
	})
}

// A promoted member inherits each setting of the proxy that isn't proxyOnly, so etcd must know it.
func TestOwnOptionsAreProxyOnly(t *testing.T) {
	// etcd 3.5 has these flags (server/etcdmain/config.go), but the linked etcd no longer does.
	removed := strings.Fields(`discovery discovery-proxy proxy proxy-dial-timeout proxy-failure-wait
		proxy-read-timeout proxy-refresh-interval proxy-write-timeout`)
	linked := etcdFlags(embed.NewConfig())
	for _, o := range new(Config).options() {
		inEtcd := linked.Lookup(o.name) != nil || o.name == FileFlag || slices.Contains(removed, o.name)
		if o.field != nil && !o.proxyOnly && !inEtcd { // those without a field are memberOptions
			t.Errorf("etcd has no --%s: set proxyOnly in options.go, or list it here if an older etcd has it", o.name)
		}
	}
}

// etcdFlags returns etcd's flags, with the two that server/etcdmain/config.go adds.
func etcdFlags(conf *embed.Config) *flag.FlagSet {
	set := flag.NewFlagSet("etcd", flag.ContinueOnError)
	conf.AddFlags(set)
	set.StringVar(&conf.ClusterState, "initial-cluster-state", conf.ClusterState, "")
	if field := reflect.ValueOf(conf).Elem().FieldByName("V2Deprecation"); field.IsValid() { // up to etcd 3.7
		set.Func("v2-deprecation", "", func(value string) error { field.SetString(value); return nil })
	}
	return set
}

// fromFlags configures etcd as configFromCmdLine in server/etcdmain/config.go does.
func fromFlags(t *testing.T, values map[string]string) *embed.Config {
	t.Helper()
	conf := embed.NewConfig()
	set := etcdFlags(conf)
	lists := map[string]any{
		"listen-peer-urls": &conf.ListenPeerUrls, "initial-advertise-peer-urls": &conf.AdvertisePeerUrls,
		"listen-client-urls": &conf.ListenClientUrls, "advertise-client-urls": &conf.AdvertiseClientUrls,
		"listen-client-http-urls": &conf.ListenClientHttpUrls, "listen-metrics-urls": &conf.ListenMetricsUrls,
		"cors": &conf.CORS, "host-whitelist": &conf.HostWhitelist, "cipher-suites": &conf.CipherSuites,
		"log-outputs": &conf.LogOutputs, "client-cert-allowed-hostname": &conf.ClientTLSInfo.AllowedHostnames,
		"peer-cert-allowed-cn": &conf.PeerTLSInfo.AllowedCNs, "peer-cert-allowed-hostname": &conf.PeerTLSInfo.AllowedHostnames,
	}
	for name, value := range values {
		if err := set.Set(name, value); err != nil {
			t.Fatalf("--%s=%s: %v", name, value, err)
		}
		parts := strings.Split(set.Lookup(name).Value.String(), ",")
		switch field := lists[name].(type) {
		case *[]string:
			*field = parts
		case *[]url.URL:
			*field = nil
			for _, part := range parts {
				u, _ := url.Parse(part)
				*field = append(*field, *u)
			}
		case *map[string]struct{}:
			clear(*field)
			for _, part := range parts {
				(*field)[part] = struct{}{}
			}
		}
	}
	if _, err := fmt.Sscan(set.Lookup("max-concurrent-streams").Value.String(), &conf.MaxConcurrentStreams); err != nil {
		t.Fatal(err)
	}
	return conf
}

// describe maps the names of the fields that hold settings to their values.
func describe(conf *embed.Config) map[string]string {
	fields := map[string]string{}
	for field, value := range reflect.ValueOf(*conf).Fields() {
		if field.IsExported() && !slices.Contains([]string{"DiscoveryCfg", "ZapLoggerBuilder", "FlagsExplicitlySet", "ListenMetricsUrlsJSON"}, field.Name) {
			fields[field.Name] = fmt.Sprintf("%+v", value)
		}
	}
	// Only ConfigFromFile has set up the logging, which adds functions to these.
	for name, info := range map[string]any{"ClientTLSInfo": conf.ClientTLSInfo, "PeerTLSInfo": conf.PeerTLSInfo} {
		fields[name] = ""
		for field, value := range reflect.ValueOf(info).Fields() {
			if field.IsExported() && field.Type.Kind() != reflect.Func {
				fields[name+"."+field.Name] = fmt.Sprint(value)
			}
		}
	}
	return fields
}

func TestCipherSuitesOfEtcd(t *testing.T) {
	names := []string{"TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305", "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305"}
	for _, suite := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		names = append(names, suite.Name)
	}
	want, err := tlsutil.GetCipherSuites(names)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := (&Config{CipherSuites: names}).protocols(); err != nil || !slices.Equal(got.CipherSuites, want) {
		t.Errorf("got %v, %v, want the suites %v", got, err, want)
	}
}
