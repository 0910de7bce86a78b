package config

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"etcdops/commands/console"
	"etcdops/discover/userfile"
)

// utf16LE returns a text as PowerShell saves it.
func utf16LE(text string) string {
	var content []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"))) {
		content = append(content, byte(unit), byte(unit>>8))
	}
	return string(content)
}

// readOnlyFiles all set the same two values.
var readOnlyFiles = map[string]string{
	"plain":                       "cors: http://a\nproxy: readonly\n",
	"two documents":               "---\ncors: http://a\n---\nproxy: readonly\n",
	"empty documents":             "---\n# none\n---\ncors: http://a\n...\n---\nproxy: readonly\n---\n",
	"the same value twice":        "proxy: readonly\ncors: [http://a]\nproxy: readonly\n---\ncors: http://a\nproxy:\n",
	"an empty text in a document": "cors: ''\nproxy: readonly\n---\ncors: http://a\n---\ncors: ''",
	"a member's keys differ":      "cors: http://a\nmax-wals: 1\n---\nmax-wals: 2\nproxy: readonly",
	"a member's keys are nested":  "cors: http://a\nproxy: readonly\nadvertise-client-urls: {{ urls }}\nlisten-peer-urls: [[a]]\nlogger: ${L}\npeer-transport-security: {allowed-cn: {{ cn }}}",
	"empty keys":                  "cors: http://a\nproxy: readonly\nunknown:\nname: {}\nendpoints: []\ninitial-cluster:\n  -\n",
	"the same in other words":     "cors: http://a\nendpoints: [a:1, b:1]\ndrain-timeout: 1000\n---\nendpoints: a:1, b:1\ndrain-timeout: 1s\nproxy: readonly",
	"a merge after the key":       "proxy: readonly\n<<: {proxy: on, cors: http://a}",
	"merges within merges":        "<<: [{<<: {proxy: readonly}}, {proxy: on, cors: http://a}]",
	"UTF-16":                      utf16LE("cors: http://a\n---\nproxy: readonly\n"),
	"joined files with marks":     "\ufeffcors: http://a\r\n\ufeffproxy: readonly\r\n",
	"a comment in Latin-1":        "# K\xf6ln\ncors: http://a\nproxy: readonly # \xfc\n",
	"tabs without a key":          "cors: http://a\n\t\n\t# comment\n\u00a0\nproxy: readonly\n",
	"JSON with tabs":              "{\n\t\"cors\": [\"http://a\"],\n\t\"proxy\": \"readonly\"\n}\n",
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	for name, text := range readOnlyFiles {
		if conf, _, err := (settings{file: text}).read(t); err != nil || !conf.ReadOnly || fmt.Sprint(conf.CORS) != "[http://a]" {
			t.Errorf("%s: got %+v, %v", name, conf, err)
		}
	}
	for _, text := range []string{"\n", "# only a comment", "---\n# a comment\n", "\ufeff", utf16LE("# a comment\n"), "{}", "---\n...\n"} {
		if conf, _, err := (settings{file: text}).read(t); err != nil || len(conf.values) != 1 {
			t.Errorf("%q: got %+v, %v", text, conf, err)
		}
	}
}

// refusedFiles maps config files to the beginning of their error.
var refusedFiles = map[string]string{
	"proxy: on\n---\nproxy: readonly":                                     "proxy in FILE is set again, with another value, in the document on line 3",
	"cert-file: a\n---\nclient-transport-security: {cert-file: b}":        "cert-file in FILE is set again",
	"name: a\n---\nproxi: readonly":                                       "proxi in FILE: unknown key",
	"[Unit]\nDescription=etcd\n[Service]\nExecStart=/usr/bin/etcd":        "line 1 of FILE begins a systemd unit",
	"name: a\n---\nreadonly":                                              "FILE has no keys on line 3",
	"initial-cluster:\n  - m1: http://a:1":                                "initial-cluster in FILE has a nested value on line 2",
	"initial-cluster: [[http://a:1]]":                                     "initial-cluster in FILE has a nested value",
	"initial-cluster: {m1=http://a:1}":                                    "initial-cluster in FILE has a nested value",
	"endpoints: [http://a:1, [http://b:1]]":                               "endpoints in FILE has a nested value",
	"ca-file: {a: b}":                                                     "ca-file in FILE has a nested value",
	"client-transport-security: {trusted-ca-file: [[a]]}":                 "trusted-ca-file in FILE has a nested value",
	"client-transport-security: {allowed-cn: {{ cn }}}":                   "client-transport-security.allowed-cn in FILE: the proxy doesn't check",
	"name:\n  proxy: readonly":                                            "name in FILE has a nested value on line 2",
	"listen-peer-urls:\n  proxy: readonly":                                "proxy in FILE is indented, so it is a part of listen-peer-urls",
	"socket-options:\n  reuse-port: true\n  proxy: readonly":              "proxy in FILE is indented",
	"name: a\n  proxy:readonly":                                           "line 2 of FILE has no space after the colon",
	"log-outputs:\n  - stderr\n  - proxy: readonly":                       "proxy in FILE is indented",
	"logger:\n  client-transport-security: {client-cert-auth: true}":      "client-transport-security.client-cert-auth in FILE is indented",
	"initial-cluster: http://a:2380m2=http://b:2380":                      "initial-cluster in FILE: one URL contains another",
	"key: |\n  -----BEGIN PRIVATE KEY-----":                               "key in FILE isn't a path, but the content of a file",
	"data-dir: [a, b]":                                                    "data-dir in FILE is a list",
	"{proxy:readonly}":                                                    "proxy:readonly in FILE: unknown key",
	"initial-cluster: {{ peers }}":                                        "initial-cluster in FILE has a template",
	"endpoints: [{{ a }}]":                                                "endpoints in FILE has a template",
	"client-transport-security: {{ tls }}":                                "line 1 of FILE has a template",
	"name: a\n{% if x %}\nproxy: readonly\n{% endif %}":                   "line 2 of FILE has a template",
	"endpoints: {{ host }}:2379":                                          "line 1 of FILE has a template",
	`data-dir: "/var/lib/{{ name }}"`:                                     "data-dir in FILE has a template",
	"name: ${HOSTNAME}":                                                   "name in FILE: a variable",
	"cors: <%= @origin %>":                                                "cors in FILE has a template",
	"initial-cluster: m1=http://$(POD_IP):2380":                           "initial-cluster in FILE: a variable",
	"discovery-password: !vault |\n  0123":                                "discovery-password in FILE has the tag !vault",
	"name: a\npeer-transport-security:\n\tauto-tls: true":                 "line 3 of FILE is indented with a tab",
	utf16LE("peer-transport-security:\n\tauto-tls: true"):                 "line 2 of FILE is indented with a tab",
	"# a\nproxy:\u00a0readonly":                                           "line 2 of FILE has a no-break space",
	"name: a\nproxy:\u00a0readonly\ncors: b":                              "line 2 of FILE has a no-break space",
	"client-transport-security:\n\u00a0\u00a0client-cert-auth: true":      "line 2 of FILE has a no-break space",
	"data-dir: /a\u00a0# comment":                                         "data-dir in FILE has a no-break space",
	"\u200bproxy: readonly":                                               "line 1 of FILE has an invisible character",
	"data-dir: “/a”":                                                      "data-dir in FILE has typographic quotes",
	"data-dir: /k\xf6ln":                                                  "data-dir in FILE isn't in UTF-8",
	"ETCD_NAME: a":                                                        "line 1 of FILE sets an environment variable",
	"# [member]\nETCD_NAME=\"a\"\nexport ETCD_PROXY=readonly # comment\n": "line 2 of FILE sets an environment variable",
	"name = \"a\"":                                                        `line 1 of FILE has "=" instead of ": "`,
	"name: a\nproxy:readonly":                                             "line 2 of FILE has no space after the colon",
	"--name=a":                                                            "line 1 of FILE has a flag",
	"name: &a {b: *a}":                                                    "FILE is too large",
	"&a {*a : b}":                                                         "FILE is too large",
	"discovery: http://u:p@$HOST/token":                                   "discovery in FILE: a variable",
	"discovery-token: '{{ token }}'":                                      "discovery-token in FILE has a template",
	"name: {b: c}":                                                        "name in FILE has a nested value",
	"&a {<<: *a}":                                                         "FILE is too large",
	"&a {k0: *a, k1: *a, k2: *a}":                                         "FILE is too large",
}

func TestRefusedFiles(t *testing.T) {
	files := maps.Clone(refusedFiles)
	files["name: &a "+strings.Repeat("x", 100_000)+"\ncors: ["+strings.Repeat("*a,", 5_000)+"]"] = "FILE is too large: the limit is 10,000 values"
	files["{"+strings.Repeat("a,", 500_000)+"}"] = "FILE is too large: the limit is 10,000 values"
	files["cors: "+strings.Repeat("a ", maxValues+1)] = "cors in FILE: the list is too large"
	files["#"+strings.Repeat("x", int(userfile.TextLimit))] = "--config-file: FILE is too large: the size limit is 1 MiB"
	for text, want := range files {
		_, path, err := settings{file: text}.read(t)
		failure, ok := errors.AsType[*console.Failure](err)
		if !ok || failure.Code != console.ExitUsage || failure.Retryable || failure.Hint == "" || !strings.HasPrefix(failure.Message.String(), strings.ReplaceAll(want, "FILE", path)) {
			t.Errorf("%.80q: got %v, want %s", text, err, want)
		}
	}
}

// A proxy that has worked with such a value keeps working.
func TestHarmlessFlaws(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.MkdirAll(filepath.Join("${HOST}.etcd", "etcdops"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, s := range []settings{
		{file: "initial-cluster: {{ peers }}", args: "--initial-cluster http://a:1"},
		{file: "initial-cluster: ${NAME}=http://a:1,m2;$(x)=http://b:1"},
		{file: "name: ${HOST}"},
		{file: "data-dir: ${HOST}.etcd"},
		{file: "discovery-password: a${b}"},
		{file: "discovery: http://user:pa$SWord@a:1/k7$QXa\ndiscovery-proxy: http://user:p@,$(a@b:1"},
		{file: "discovery-token: k7$QX${a\ndiscovery-endpoints: http://a:1"},
	} {
		if _, _, err := s.read(t); err != nil {
			t.Errorf("%+v: %v", s, err)
		}
	}
}

// etcd itself reads the file of "member start".
func TestFurtherDocumentsOfEtcd(t *testing.T) {
	path := filepath.Join(t.TempDir(), "etcd.yml")
	for text, isRefused := range map[string]bool{"data-dir: a\n---\n": false, "data-dir: a\n---\ndata-dir: a": false, "data-dir: a\n---\ndata-dir: b": true, "data-dir: a\n---\nname: b": true} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		values, err := ReadEtcd([]string{"--config-file", path}, func(string) string { return "" })
		if errors.Is(err, ErrFurtherDocuments) != isRefused || values.DataDir() != "a" || values["name"].Text != "" {
			t.Errorf("%q: got %v, %v", text, values, err)
		}
	}
}

// Each file is read or gets a usage error, and a document that follows it isn't lost.
func FuzzFile(f *testing.F) {
	for _, text := range readOnlyFiles {
		f.Add(text)
	}
	for text := range refusedFiles {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		file := Value{Text: "c.yaml", Where: "--config-file"}
		for _, isMember := range []bool{true, false} {
			values, err := parseFile(file, []byte(text), nil, isMember)
			if err == nil {
				_, err = values.Parse()
			}
			if failure, ok := errors.AsType[*console.Failure](err); err != nil && (!ok || failure.Code != console.ExitUsage || failure.Hint == "") {
				t.Fatalf("got %v, want a usage error with a hint", err)
			}
		}
		more := "\ufeff" + userfile.Text([]byte(text)) + "\n---\nproxy: readonly\n"
		if values, err := parseFile(file, []byte(more), nil, false); err == nil && values["proxy"].Text != "readonly" {
			t.Fatalf("the last document is lost: %v", values)
		}
	})
}
