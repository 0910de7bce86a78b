package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestIgnoredSettings(t *testing.T) {
	const certificates = "--trusted-ca-file ca --listen-client-urls "
	urls := func(c *Config) any {
		var texts []string
		for _, u := range c.ClientURLs() {
			texts = append(texts, u.String())
		}
		return texts
	}
	interval := func(c *Config) any { return c.RefreshInterval }
	for _, test := range []struct {
		name     string
		settings settings
		field    func(c *Config) any // may be nil
		want     string              // value of the field
		noted    string              // what the only note is about; FILE stands for the config file
	}{
		{"keys below a member's flag", settings{file: `log-rotation-config-json: {"maxsize": 100}`}, nil, "", ""},
		{"the shortest interval", settings{args: "--proxy-refresh-interval 100"}, interval, "100ms", ""},
		{"an HTTP URL beside certificates", settings{args: certificates + "https://a:1 --listen-client-http-urls http://a:2,https://a:3"}, urls, "[https://a:1 https://a:3]", "http://a:2 in --listen-client-http-urls"},
		{"a socket beside certificates", settings{args: certificates + "unixs://s --listen-client-http-urls unix://t"}, urls, "[unixs://s]", "unix://t in --listen-client-http-urls"},
		{"one client URL is open", settings{args: certificates + "https://a:1,http://a:2 --listen-client-http-urls http://a:3"}, urls, "[https://a:1 http://a:2 http://a:3]", ""},
		{"the CA is only for members", settings{args: certificates + "https://a:1 --client-cert-auth=false --listen-client-http-urls http://a:2"}, urls, "[https://a:1 http://a:2]", ""},
		{"two keys for one setting", settings{file: "auto-tls: true\nclient-transport-security: {auto-tls: false}"}, func(c *Config) any { return c.AutoTLS }, "false", "auto-tls in FILE"},
		{"two keys that agree", settings{file: "auto-tls: yes\nclient-transport-security: {auto-tls: true}"}, nil, "", ""},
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
