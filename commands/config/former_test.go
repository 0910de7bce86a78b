package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestFormerSettings(t *testing.T) {
	const cluster = "--initial-cluster m=http://m:2380 "
	others := map[string]string{"ETCD_ENDPOINTS": "a:1", "ETCD_CACERT": "ca", "ETCD_CERT": "c", "ETCD_KEY": "k"}
	const allOthers = "ETCD_CACERT, ETCD_CERT, ETCD_ENDPOINTS, ETCD_KEY"
	access := func(c *Config) any {
		return fmt.Sprint(c.Sources.Endpoints, c.CACertFile+c.ClientCertFile+c.ClientKeyFile, c.Sources.IgnoresEndpoints)
	}
	interval := func(c *Config) any { return c.RefreshInterval }
	for _, test := range []struct {
		name     string
		settings settings
		field    func(c *Config) any // may be nil
		want     string              // value of the field
		noted    string              // what the only note is about; FILE stands for the config file
	}{
		{"variables of other programs", settings{args: cluster, environ: others}, access, "[]true", allOthers},
		{"beside a source in the file", settings{environ: others, file: "discovery-srv: a.test\nclient-cert-file: x\nclient-key-file: y"}, access, "[]xytrue", allOthers},
		{"half a pair", settings{environ: map[string]string{"ETCD_DISCOVERY": "http://a/t", "ETCD_KEY": "k"}}, access, "[]false", "ETCD_KEY"},
		{"without another source, they count", settings{environ: others}, access, "[https://a:1]cackfalse", ""},
		{"if the other source is cleared", settings{args: "--initial-cluster=", environ: others, file: "initial-cluster: m=http://m:2380"}, access, "[https://a:1]cackfalse", ""},
		{"with --endpoints, they count", settings{args: cluster + "--endpoints b:1", environ: others}, access, "[https://b:1]cackfalse", ""},
		{"with the key endpoints, too", settings{args: cluster, environ: others, file: "endpoints: b:1"}, access, "[https://a:1]cackfalse", ""},
		{"honor-proxy-env as a variable", settings{environ: map[string]string{"ETCD_HONOR_PROXY_ENV": "1"}}, nil, "", "ETCD_HONOR_PROXY_ENV"},
		{"as a key", settings{file: "honor-proxy-env: yes"}, nil, "", "honor-proxy-env in FILE"},
		{"switched off", settings{environ: map[string]string{"ETCD_HONOR_PROXY_ENV": "false"}, file: "honor-proxy-env: true"}, nil, "", ""},
		{"an unknown socket option", settings{file: "socket-options: {reuse-port: true, other: 1}"}, nil, "", "socket-options.other in FILE"},
		{"keys below a member's flag", settings{file: `log-rotation-config-json: {"maxsize": 100}`}, nil, "", ""},
		{"a short interval", settings{args: "--proxy-refresh-interval 50"}, interval, "100ms", "--proxy-refresh-interval"},
		{"the shortest interval", settings{args: "--proxy-refresh-interval 100"}, interval, "100ms", ""},
		{"no validity", settings{args: "--self-signed-cert-validity 0"}, func(c *Config) any { return c.SelfSignedCertYears }, "1", "--self-signed-cert-validity"},
		{"an invalid HTTP URL", settings{args: "--listen-client-http-urls http://a"}, func(c *Config) any { return c.ListenClientHTTPURLs }, "[]", "--listen-client-http-urls"},
	} {
		t.Run(test.name, func(t *testing.T) {
			conf, path, err := test.settings.read(t)
			if err != nil {
				t.Fatal(err)
			}
			var noted []string
			for _, note := range conf.Notes {
				noted = append(noted, note.Where)
			}
			if got, want := strings.Join(noted, "\n"), strings.ReplaceAll(test.noted, "FILE", path); got != want {
				t.Errorf("notes about %q, want %q", got, want)
			}
			if test.field != nil && fmt.Sprint(test.field(conf)) != test.want {
				t.Errorf("got %v, want %s", test.field(conf), test.want)
			}
		})
	}
}

func TestMemberStartLeavesVariablesToOthers(t *testing.T) {
	values, err := ReadEtcd([]string{"--discovery=http://a/t"}, func(name string) string { return map[string]string{"ETCD_CACERT": "ca"}[name] })
	if err != nil {
		t.Fatal(err)
	}
	if conf, err := values.Parse(); err != nil || conf.CACertFile != "" || len(conf.Notes) != 1 {
		t.Errorf("got %+v, %v", conf, err)
	}
}
