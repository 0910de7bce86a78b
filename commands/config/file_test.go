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
	"tabs without a key":          "cors: http://a\n\t\n  \t# comment\r\n\t\r\nproxy: readonly\n\t",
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
	"proxy: on\n---\nproxy: readonly":                                     `proxy in FILE is set again, with another value (line 3: "proxy: readonly")`,
	"cert-file: a\n---\nclient-transport-security: {cert-file: b}":        "cert-file in FILE is set again",
	"honor-proxy-env: true":                                               "honor-proxy-env in FILE: unknown key",
	"name: a\n---\nproxi: readonly":                                       "proxi in FILE: unknown key",
	"[Unit]\nDescription=etcd\n[Service]\nExecStart=/usr/bin/etcd":        `FILE has no keys (line 1: "[Unit]")`,
	"name: a\n---\nreadonly":                                              `FILE has no keys (line 3: "readonly")`,
	"initial-cluster:\n  - m1: http://a:1":                                `initial-cluster in FILE has a nested value (line 2: `,
	"initial-cluster: [[http://a:1]]":                                     "initial-cluster in FILE has a nested value",
	"initial-cluster: {m1=http://a:1}":                                    "initial-cluster in FILE has a nested value",
	"endpoints: [http://a:1, [http://b:1]]":                               "endpoints in FILE has a nested value",
	"ca-file: {a: b}":                                                     "ca-file in FILE has a nested value",
	"client-transport-security: {trusted-ca-file: [[a]]}":                 "trusted-ca-file in FILE has a nested value",
	"client-transport-security: {allowed-cn: {{ cn }}}":                   "client-transport-security.allowed-cn in FILE: the proxy doesn't check",
	"name:\n  proxy: readonly":                                            `name in FILE has a nested value (line 2: `,
	"listen-peer-urls:\n  proxy: readonly":                                "proxy in FILE is indented, so it is a part of listen-peer-urls",
	"socket-options:\n  reuse-port: true\n  proxy: readonly":              "socket-options.proxy in FILE: unknown key",
	"name: a\n  proxy:readonly":                                           `FILE has no space after the colon (line 2: "  proxy:readonly")`,
	"log-outputs:\n  - stderr\n  - proxy: readonly":                       "proxy in FILE is indented",
	"logger:\n  client-transport-security: {client-cert-auth: true}":      "client-transport-security.client-cert-auth in FILE is indented",
	"initial-cluster: http://a:2380m2=http://b:2380":                      "initial-cluster in FILE: one URL contains another",
	"key: |\n  -----BEGIN PRIVATE KEY-----":                               "key in FILE isn't a path, but the content of a file",
	"data-dir: [a, b]":                                                    "data-dir in FILE is a list",
	"{proxy:readonly}":                                                    `FILE has a key without ": " (line 1: `,
	"initial-cluster: {{ peers }}":                                        "initial-cluster in FILE has a template",
	"endpoints: [{{ a }}]":                                                "endpoints in FILE has a template",
	"client-transport-security: {{ tls }}":                                `FILE has a nested key (line 1: `,
	"name: a\n{% if x %}\nproxy: readonly\n{% endif %}":                   `FILE isn't valid YAML: found character that cannot start any token (line 2: "{% if x %}")`,
	"endpoints: {{ host }}:2379":                                          `FILE isn't valid YAML: did not find expected key (line 1: "endpoints: {{ host }}:2379")`,
	`data-dir: "/var/lib/{{ name }}"`:                                     "data-dir in FILE has a template",
	"name: ${HOSTNAME}":                                                   "name in FILE: a variable",
	"cors: <%= @origin %>":                                                "cors in FILE has a template",
	"initial-cluster: m1=http://$(POD_IP):2380":                           "initial-cluster in FILE: a variable",
	"discovery-password: !vault |\n  0123":                                `discovery-password in FILE has a tag, which only another program can resolve (line 1: "discovery-password: ***")`,
	"name: a\npeer-transport-security:\n\tauto-tls: true":                 `FILE is indented with a tab, which YAML doesn't allow (line 3: "\tauto-tls: true")`,
	utf16LE("peer-transport-security:\n\tauto-tls: true"):                 `FILE is indented with a tab, which YAML doesn't allow (line 2: "\tauto-tls: true")`,
	"# a\nproxy:\u00a0readonly":                                           `FILE has no keys (line 2: "proxy:\u00a0readonly")`,
	"name: a\nproxy:\u00a0readonly\ncors: b":                              `FILE isn't valid YAML: could not find expected ':' (line 2: "proxy:\u00a0readonly")`,
	"client-transport-security:\n\u00a0\u00a0client-cert-auth: true":      "\u00a0\u00a0client-cert-auth in FILE: unknown key (line 2: \"\\u00a0\\u00a0",
	"data-dir: /a\u00a0# comment":                                         `data-dir in FILE has an invisible character (line 1: "data-dir: /a\u00a0# comment")`,
	"\u200bproxy: readonly":                                               "\u200bproxy in FILE: unknown key (line 1: \"\\u200bproxy",
	"data-dir: “/a”":                                                      `data-dir in FILE has typographic quotes (line 1: "data-dir: “/a”")`,
	"data-dir: /a\n \u00a0\nproxy: readonly":                              `data-dir in FILE has an invisible character (line 2: " \u00a0")`,
	"data-dir: /k\xf6ln":                                                  `FILE has a byte that isn't text in UTF-8 (line 1: "data-dir: /k\xf6ln")`,
	"ETCD_NAME: a":                                                        `ETCD_NAME in FILE: unknown key (line 1: "ETCD_NAME: a")`,
	"# [member]\nETCD_NAME=\"a\"\nexport ETCD_PROXY=readonly # comment\n": `FILE has no keys (line 2: "ETCD_NAME=`,
	"name = \"a\"":                                                        `FILE has no keys (line 1: "name = `,
	"name: a\nproxy:readonly":                                             `FILE isn't valid YAML: could not find expected ':' (line 2: "proxy:readonly")`,
	"--name=a":                                                            `FILE has no keys (line 1: "--name=a")`,
	"name: a\ndrain-timeout: soon":                                        `drain-timeout in FILE: "soon" isn't a duration (line 2: "drain-timeout: soon")`,
	"endpoints: a:1 b:1":                                                  `endpoints in FILE: " " doesn't separate the items of a list (line 1: `,
	"discovery-password: p\xe4ss":                                         `FILE has a byte that isn't text in UTF-8 (line 1: "discovery-password: ***")`,
	"cors:\n- a\n- b;c":                                                   `cors in FILE: ";" doesn't separate the items of a list (line 3: "- b;c")`,
	"\xff\xfe\x00\x00a\x00\x00\x00":                                       "FILE has a byte that isn't text in UTF-8 (line 1: ",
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
	files["cors: "+strings.Repeat("a,", maxValues+1)] = "cors in FILE: the list is too large"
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
		more := "\ufeff" + userfile.Decode("", []byte(text)).Text + "\n---\nproxy: readonly\n"
		if values, err := parseFile(file, []byte(more), nil, false); err == nil && values["proxy"].Text != "readonly" {
			t.Fatalf("the last document is lost: %v", values)
		}
	})
}
