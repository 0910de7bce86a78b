package config

import (
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"
	"go.etcd.io/etcd/server/v3/embed"

	"etcdops/commands/console"
)

type settings struct {
	args    string
	environ map[string]string
	file    string // content of the config file; none if empty
}

func (s settings) read(t *testing.T) (conf *Config, path string, err error) {
	t.Helper()
	getenv := func(name string) string { return s.environ[name] }
	if s.file != "" {
		path = filepath.Join(t.TempDir(), "etcd.yml")
		if err := os.WriteFile(path, []byte(s.file), 0o600); err != nil {
			t.Fatal(err)
		}
		s.args += " --config-file=" + path
	}
	app := &cli.App{Flags: Flags(nil), Action: func(c *cli.Context) error {
		values, err := NewGiven(c, getenv).ReadForStart(c.Context)
		if err == nil {
			conf, err = values.Parse()
		}
		return err
	}}
	err = app.RunContext(t.Context(), append([]string{"etcdops"}, strings.Fields(s.args)...))
	return conf, path, err
}

func TestRead(t *testing.T) {
	name := func(c *Config) any { return &c.Name }
	for _, test := range []struct {
		name     string
		settings settings
		field    func(c *Config) any
		want     string // value of the field
		where    string // FILE stands for the config file
	}{
		{"default", settings{}, name, "default", "--name"},
		{"default with the name", settings{environ: map[string]string{"ETCD_NAME": "p1"}}, func(c *Config) any { return &c.DataDir }, "p1.etcd", "--data-dir"},
		{"flag over variable over file", settings{"--name f", map[string]string{"ETCD_NAME": "e"}, "name: c"}, name, "f", "--name"},
		{"variable over file", settings{environ: map[string]string{"ETCD_NAME": "e"}, file: "name: c"}, name, "e", "ETCD_NAME"},
		{"file over default", settings{file: "name: c"}, name, "c", "name in FILE"},
		{"an empty flag is set", settings{args: "--cluster-id= ", environ: map[string]string{"ETCD_CLUSTER_ID": "1"}}, func(c *Config) any { return &c.clusterID }, "", "--cluster-id"},
		{"an empty variable isn't set", settings{environ: map[string]string{"ETCD_NAME": ""}, file: "name: c"}, name, "c", "name in FILE"},
		{"dashes in a variable", settings{environ: map[string]string{"ETCD_LISTEN_CLIENT_URLS": "http://a:1, ,unix:///s"}}, func(c *Config) any { return &c.ListenClientURLs }, "[http://a:1 unix:///s]", "ETCD_LISTEN_CLIENT_URLS"},
		{"quotes that systemd would have removed", settings{environ: map[string]string{"ETCD_NAME": "\"m1\" \r"}}, name, "m1", "ETCD_NAME"},
		{"a member's mode", settings{environ: map[string]string{"ETCD_PROXY": "off"}}, func(c *Config) any { return &c.mode }, "off", "ETCD_PROXY"},
		{"plain number is milliseconds", settings{file: "proxy-failure-wait: 7000"}, func(c *Config) any { return &c.FailureWait }, "7s", "proxy-failure-wait in FILE"},
		{"duration", settings{args: "--proxy-dial-timeout 1m30s"}, func(c *Config) any { return &c.DialTimeout }, "1m30s", "--proxy-dial-timeout"},
		{"etcd's log level", settings{args: "--log-level fatal"}, func(c *Config) any { return &c.LogLevel }, "ERROR", "--log-level"},
		{"log level in capitals", settings{args: "--log-level WARN"}, func(c *Config) any { return &c.LogLevel }, "WARN", "--log-level"},
		{"etcd's log format", settings{args: "--log-format console"}, func(c *Config) any { return &c.LogFormat }, "console", "--log-format"},
		{"file: YAML 1.1 boolean", settings{file: "auto-tls: on"}, func(c *Config) any { return &c.AutoTLS }, "true", "auto-tls in FILE"},
		{"file: a key of etcd 3.0's sample", settings{file: "peer-transport-security: {peer-trusted-ca-file: /ca}"}, func(c *Config) any { return &c.PeerTrustedCAFile }, "/ca", "peer-trusted-ca-file in FILE"},
		{"file: milliseconds with an exponent", settings{file: "proxy-failure-wait: 7e3"}, func(c *Config) any { return &c.FailureWait }, "7s", "proxy-failure-wait in FILE"},
		{"file: our own numbers aren't octal", settings{file: "drain-timeout: 010"}, func(c *Config) any { return &c.DrainTimeout }, "10ms", "drain-timeout in FILE"},
		{"file: text that looks like a bool", settings{file: "proxy: on"}, func(c *Config) any { return &c.mode }, "on", "proxy in FILE"},
		{"file: text that looks like a number", settings{file: "name: 0123"}, name, "0123", "name in FILE"},
		{"file: text with spaces, a comment and a Windows line end", settings{file: "\ufeffname:  a b  # x\r\n"}, name, "a b", "name in FILE"},
		{"file: hexadecimal number", settings{file: "cluster-id: 0x0123"}, func(c *Config) any { return &c.clusterID }, "0x0123", "cluster-id in FILE"},
		{"file: number with an exponent", settings{file: "cluster-id: 1e10"}, func(c *Config) any { return &c.clusterID }, "1e10", "cluster-id in FILE"},
		{"file: several lines", settings{file: "cors: >\n  http://a,\n  http://b,\n"}, func(c *Config) any { return &c.CORS }, "[http://a http://b]", "cors in FILE"},
		{"file: references", settings{file: "name: &a http://a\ncors: [*a, http://b]"}, func(c *Config) any { return &c.CORS }, "[http://a http://b]", "cors in FILE"},
		{"file: list", settings{file: "cors: [http://a, http://b]"}, func(c *Config) any { return &c.CORS }, "[http://a http://b]", "cors in FILE"},
		{"file: no value", settings{file: "name:"}, name, "default", "--name"},
		{"file: sections", settings{file: "peer-transport-security:\nclient-transport-security: {allowed-hostname: [a, b]}"}, func(c *Config) any { return &c.ClientCertAllowedHostnames }, "[a b]", "client-cert-allowed-hostname in FILE"},
		{"file: keys of members", settings{file: "heartbeat-interval: 100\nsocket-options: {reuse-port: true}\nlog-outputs: [stderr]\nname: c"}, name, "c", "name in FILE"},
		{"file: discovery", settings{file: "discovery-config: {token: T, client: {endpoints: [a:1, b:1], dial-timeout: 3000000000}}"}, func(c *Config) any { return &c.Sources.DiscoveryClient.DialTimeout }, "3s", "discovery-dial-timeout in FILE"},
		{"file: a user with the password", settings{args: "--discovery-user u:p"}, func(c *Config) any { return &c.Sources.DiscoveryClient.Login.Password }, "p", "--discovery-password"},
		{"etcdctl's name", settings{args: "--cert a --key b", environ: map[string]string{"ETCD_CLIENT_CERT_FILE": "c"}}, func(c *Config) any { return &c.ClientCertFile }, "a", "--cert"},
		{"etcdctl's name in a variable, under a flag", settings{args: "--client-key-file a --client-cert-file b", environ: map[string]string{"ETCD_KEY": "c"}}, func(c *Config) any { return &c.ClientKeyFile }, "a", "--client-key-file"},
		{"etcdctl's name in a variable, over the file", settings{environ: map[string]string{"ETCD_CERT": "a", "ETCD_KEY": "b"}, file: "client-cert-file: c\nclient-key-file: d"}, func(c *Config) any { return &c.ClientCertFile }, "a", "ETCD_CERT"},
		{"a flag over the old name in the file", settings{args: "--trusted-ca-file a", file: "client-transport-security: {ca-file: b}"}, func(c *Config) any { return &c.TrustedCAFile }, "a", "--trusted-ca-file"},
		{"endpoints without a scheme", settings{args: "--endpoints A:1"}, func(c *Config) any { return &c.Sources.Endpoints }, "[http://a:1]", "--endpoints"},
		{"endpoints without a scheme, with a CA", settings{file: "endpoints: [a:1, http://b:1/]\ncacert: ca"}, func(c *Config) any { return &c.Sources.Endpoints }, "[https://a:1 http://b:1]", "endpoints in FILE"},
		{"etcd's old switch config", settings{args: "--config", environ: map[string]string{"ETCD_CONFIG": "none.yml"}, file: "config: none.yml"}, name, "default", "--name"},
		{"a peer URL without a name, in a variable", settings{environ: map[string]string{"ETCD_INITIAL_CLUSTER": "http://a:1"}}, func(c *Config) any { return &c.Sources.InitialCluster }, "http://a:1", "ETCD_INITIAL_CLUSTER"},
		{"file: peer URLs with and without a name", settings{file: "initial-cluster: [http://a:1, b=http://b:1]"}, func(c *Config) any { return &c.Sources.InitialCluster }, "http://a:1,b=http://b:1", "initial-cluster in FILE"},
		{"a member's flags and variables", settings{args: "--enable-v2 --heartbeat-interval 100 --name f", environ: map[string]string{"ETCD_ENABLE_V2": "perhaps"}}, name, "f", "--name"},
	} {
		t.Run(test.name, func(t *testing.T) {
			conf, path, err := test.settings.read(t)
			if err != nil {
				t.Fatal(err)
			}
			var got string
			switch field := test.field(conf).(type) {
			case *string:
				got = *field
			case *time.Duration:
				got = field.String()
			case *slog.Level:
				got = field.String()
			case *bool:
				got = fmt.Sprint(*field)
			case *[]string:
				got = fmt.Sprint(*field)
			default:
				var urls []string
				for _, u := range conf.ListenClientURLs {
					urls = append(urls, u.String())
				}
				got = fmt.Sprint(urls)
			}
			where := conf.Where(test.field(conf))
			if path != "" {
				where = strings.ReplaceAll(where, path, "FILE")
			}
			if got != test.want || where != test.where {
				t.Errorf("got %q from %s, want %q from %s", got, where, test.want, test.where)
			}
		})
	}
}

// Every message names the setting, and every hint explains how to correct it.
func TestBadSettings(t *testing.T) {
	for _, test := range []struct {
		name          string
		settings      settings
		message, hint string // FILE stands for the config file
	}{
		{"choice", settings{environ: map[string]string{"ETCD_LOG_FORMAT": "xml"}}, `ETCD_LOG_FORMAT: "xml" is not one of text, json`, "use one of: text, json"},
		{"choice in the file", settings{file: "log-level: loud"}, `log-level in FILE: "loud" is not one of debug, info, warn, error (line 1: "log-level: loud")`, "use one of: debug, info, warn, error"},
		{"duration", settings{args: "--proxy-failure-wait soon"}, `--proxy-failure-wait: "soon" isn't a duration`, "use a time such as 5s"},
		{"two certificates for members", settings{args: "--cert a --client-cert-file b --key k"}, "--client-cert-file and --cert have different values", "remove one of them: they are two names for the same setting"},
		{"an endpoint without a port", settings{args: "--endpoints http://a"}, `--endpoints: "http://a": the URL has no port`, "use client URLs such as http://10.0.0.1:2379, separated by commas"},
		{"negative duration", settings{environ: map[string]string{"ETCD_PROXY_FAILURE_WAIT": "-1"}}, `ETCD_PROXY_FAILURE_WAIT: "-1" isn't a duration`, "use a time such as 5s"},
		{"zero duration", settings{args: "--client-idle-timeout 0s"}, `--client-idle-timeout: must be greater than zero`, "use a time such as 5s"},
		{"bool", settings{environ: map[string]string{"ETCD_CLIENT_CERT_AUTH": "ja"}}, `ETCD_CLIENT_CERT_AUTH: "ja" is neither true nor false`, "use true or false"},
		{"number", settings{args: "--max-connections 1e3"}, `--max-connections: "1e3" isn't a whole number`, "use a number such as 0"},
		{"negative number", settings{args: "--max-connections -1"}, `--max-connections: "-1" isn't a whole number`, "use a number such as 0"},
		{"number too low", settings{args: "--max-concurrent-streams 0"}, `--max-concurrent-streams: must be at least 1`, "use a number such as 10000"},
		{"number too high", settings{args: "--max-header-bytes 1048577"}, `--max-header-bytes: must be at most 1048576`, "use a number such as 65536"},
		{"metrics URL on a socket", settings{args: "--listen-metrics-urls unix:///run/m.sock"}, `--listen-metrics-urls: "unix:///run/m.sock" is neither http nor https`, "use URLs such as http://127.0.0.1:2381"},
		{"metrics URL without a port", settings{args: "--listen-metrics-urls http://127.0.0.1"}, `--listen-metrics-urls: "http://127.0.0.1" has no valid port`, "use URLs such as http://127.0.0.1:2381"},
		{"metrics URL for clients", settings{args: "--listen-client-urls http://127.0.0.1:1 --listen-metrics-urls https://127.0.0.1:1"}, `--listen-metrics-urls: 127.0.0.1:1 is also a client URL`, "use a separate port"},
		{"socket mode without a socket", settings{args: "--unix-socket-mode 0660"}, "--unix-socket-mode: there is no unix socket", "add one to --listen-client-urls, such as unix:///run/etcdops/etcd.sock"},
		{"socket mode", settings{args: "--listen-client-urls unix://s --unix-socket-mode u=rw"}, `--unix-socket-mode: "u=rw" isn't a file mode`, "use an octal number such as 0660"},
		{"socket owner", settings{args: "--listen-client-urls unix://s --unix-socket-owner root:no-such-group"}, `--unix-socket-owner: there is no "no-such-group"`, "use USER:GROUP or :GROUP, with IDs, or with names from /etc/passwd and /etc/group"},
		{"cluster ID in decimal", settings{args: "--cluster-id 14841639068965178418"}, `--cluster-id: "14841639068965178418" is not a cluster ID`, "use hex: the decimal number 14841639068965178418 is cdf818194e3a8c32"},
		{"file: clients that etcd would refuse", settings{file: "client-transport-security: {allowed-cn: ops}"}, "client-transport-security.allowed-cn in FILE: the proxy doesn't check common names and would accept every certificate signed by the CA", "remove this key, or list the clients' hosts in allowed-hostname instead"},
		{"file: unknown key", settings{file: "listen-client-url: http://a:1"}, `listen-client-url in FILE: unknown key (line 1: "listen-client-url: http://a:1")`, "did you mean listen-client-urls?"},
		{"file: unknown key without a similar one", settings{file: "zzzzzzzzz: 1"}, `zzzzzzzzz in FILE: unknown key (line 1: "zzzzzzzzz: ***")`, "remove this key; valid keys are flag names without the leading dashes: see etcdops proxy start --help-all"},
		{"file: unknown key in a section", settings{file: "client-transport-security: {certfile: a}"}, `client-transport-security.certfile in FILE: unknown key (line 1: "client-transport-security: ***")`, "did you mean client-transport-security.cert-file?"},
		{"file: misspelt key of etcd", settings{file: "hearbeat-interval: 200"}, `hearbeat-interval in FILE: unknown key (line 1: "hearbeat-interval: 200")`, "did you mean heartbeat-interval?"},
		{"file: misspelt section", settings{file: "peer-transport-securty: {cert-file: a}"}, `peer-transport-securty.cert-file in FILE: unknown key (line 1: "peer-transport-securty: ***")`, "did you mean peer-transport-security.cert-file?"},
		{"file: config-file isn't a key", settings{file: "config-file: a"}, `config-file in FILE: unknown key (line 1: "config-file: a")`, "remove this key; valid keys are flag names without the leading dashes: see etcdops proxy start --help-all"},
		{"file: missing", settings{args: "--config-file /nowhere/etcd.yml"}, "--config-file: open /nowhere/etcd.yml: no such file or directory", "use a YAML file that this user can read, with etcd's flag names as keys"},
		{"file: not YAML", settings{file: "name: [a"}, `FILE isn't valid YAML: did not find expected ',' or ']' (line 1: "name: [a")`, `check the indentation, quotes and brackets there, and the space after ":"`},
		{"file: a key twice", settings{file: "name: a\nname: b"}, `name in FILE is set twice (line 2: "name: b")`, "remove one of them"},
		{"file: a list", settings{file: "- name"}, `FILE has no keys (line 1: "***")`, `write one "flag-name: value" on each line`},
	} {
		t.Run(test.name, func(t *testing.T) {
			_, path, err := test.settings.read(t)
			var failure *console.Failure
			if !errors.As(err, &failure) {
				t.Fatalf("got %v, want a Failure", err)
			}
			message := failure.Error()
			if path != "" {
				message = strings.ReplaceAll(message, path, "FILE")
			}
			if failure.Code != console.ExitUsage || message != test.message || failure.Hint.String() != test.hint {
				t.Errorf("exit code %d\n got %s\nwant %s\n got %s\nwant %s", failure.Code, message, test.message, failure.Hint, test.hint)
			}
		})
	}
}

func TestOptions(t *testing.T) {
	seen := map[string]bool{}
	for _, o := range new(Config).options() {
		_, isBool := o.field.(*bool)
		switch {
		case seen[o.name]:
			t.Errorf("%s is listed twice", o.name)
		case (o.field == nil) != (o.usage == ""):
			t.Errorf("%s: only ignored flags may have no usage text", o.name)
		case o.field != nil && !isBool && !strings.Contains(o.usage, "`"):
			t.Errorf("%s: the usage text has no placeholder for the value", o.name)
		}
		seen[o.name] = true
	}
	for key, name := range fileKeys {
		if name != "" && !seen[name] {
			t.Errorf("%s is another name of %s, which isn't a flag", key, name)
		}
	}
}

// If this fails after an update of etcd, add the flag to one of the lists in memberOptions.
func TestOptionsHaveEtcdFlags(t *testing.T) {
	takesValue := map[string]bool{}
	for _, f := range Flags(nil) {
		takesValue[f.Names()[0]] = f.(cli.DocGenerationFlag).TakesValue()
	}
	known := flag.NewFlagSet("etcd", flag.ContinueOnError)
	embed.NewConfig().AddFlags(known)
	known.VisitAll(func(f *flag.Flag) {
		value, hasMethod := f.Value.(interface{ IsBoolFlag() bool })
		isBool := hasMethod && value.IsBoolFlag()
		if got, isKnown := takesValue[f.Name]; !isKnown || got == isBool {
			t.Errorf("etcd's --%s is missing or in the wrong list; it takes a value: %v", f.Name, !isBool)
		}
	})
}

// With ca-file, etcd 3.3 required client certificates even if client-cert-auth was false.
func TestOldCAFile(t *testing.T) {
	for _, s := range []settings{
		{args: "--ca-file /ca --client-cert-auth=false"},
		{environ: map[string]string{"ETCD_CA_FILE": "/ca"}},
		{file: "client-transport-security: {ca-file: /ca, client-cert-auth: false, trusted-ca-file: }"},
	} {
		conf, _, err := s.read(t)
		if err != nil || conf.TrustedCAFile != "/ca" || !conf.requiresClientCert() || !strings.Contains(strings.ToLower(conf.Where(&conf.TrustedCAFile)), "ca") {
			t.Errorf("%v: %v, %+v", s, err, conf)
		}
	}
	conf, _, err := settings{args: "--client-cert-auth=false", file: "client-transport-security: {ca-file: /ca}\npeer-transport-security: {ca-file: /peers}"}.read(t)
	if err != nil || conf.PeerTrustedCAFile != "/peers" || conf.requiresClientCert() {
		t.Errorf("a flag didn't override the file: %v, %+v", err, conf)
	}
}

func TestReadEtcd(t *testing.T) {
	for _, test := range []struct {
		name, line  string
		flag, value string // value "-" = not set
		message     string
	}{
		{"after =", "--name=m1 --data-dir d", "name", "m1", ""},
		{"in the next argument", "--data-dir d --name m1", "name", "m1", ""},
		{"one dash", "-name m1", "name", "m1", ""},
		{"the last value wins", "--name m1 --name=m2", "name", "m2", ""},
		{"the word after a bool isn't its value", "--enable-v2 --name m1", "name", "m1", ""},
		{"an unknown bool", "--from-tomorrow --name m1", "name", "m1", ""},
		{"an unknown value", "--from-tomorrow x --name m1", "name", "m1", ""},
		{"a value that looks like a flag", "--name -x --data-dir d", "name", "-x", ""},
		{"not set", "--data-dir d", "name", "-", ""},
		{"a word that isn't a flag", "--name m1 gateway", "name", "m1", `"gateway" isn't a flag of etcd`},
		{"a flag of ours", "--name m1 --etcd embedded", "name", "m1", "--etcd isn't a flag of etcd"},
		{"at the end, without its value", "--name", "name", "", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			values, err := ReadEtcd(strings.Fields(test.line), func(string) string { return "" })
			value, isSet := values[test.flag]
			if !isSet {
				value.Text = "-"
			}
			message := ""
			if err != nil {
				message = err.Error()
			}
			if message != test.message || value.Text != test.value {
				t.Errorf("got %q, %v, want %q", value.Text, err, test.value)
			}
		})
	}
}

// The other values in the file stay the same.
func TestSetFileKey(t *testing.T) {
	path := filepath.Join(t.TempDir(), "etcd.yml")
	for text, want := range map[string]string{
		"enable-v2: on\ndiscovery-fallback: proxy\nname: 0123\n": "enable-v2: on\nname: 0123\ndiscovery-fallback: exit\n",
		"": "discovery-fallback: exit\n",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := SetFileKey(path, "discovery-fallback", "exit"); err != nil || string(got) != want {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
}
