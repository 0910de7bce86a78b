package platform

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/yamlfile"
)

const (
	advertise = "--advertise-client-urls=http://a:1"
	etcdPod   = podOf + "command:\n    - etcd\n    - " + advertise + "\n"
	jsonPod   = `{"kind":"Pod","spec":{"containers":[{"name":"etcd","args":["` + advertise + `"]}]}}`
	aService  = "apiVersion: v1\nkind: Service\n---\n"
	urlInEnv  = "env: [{name: ETCD_ADVERTISE_CLIENT_URLS, value: 'http://a:1'}]"
	unknownIP = podOf + "{name: etcd, env: [{name: IP, valueFrom: {fieldRef: {}}}], args: ['--advertise-client-urls=http://$(IP):1'"
)

var otherPod = strings.ReplaceAll(etcdPod, "//a:", "//b:")

func scriptPod(script string) string {
	return podOf + fmt.Sprintf("{name: db, command: [/bin/bash, -euc, %q], env: [{name: HOST, value: a}]}", script)
}

func named(t *testing.T, text string) *Etcd {
	t.Helper()
	root := newRoot(t)
	write(t, root, "file", text)
	file, err := Named(t.Context(), "", root+"/file")
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// readFiles all describe a member at http://a:1.
var readFiles = map[string]string{
	"after a service":      aService + etcdPod,
	"indented":             "  " + strings.ReplaceAll(etcdPod, "\n", "\n  "),
	"JSON":                 jsonPod,
	"List":                 "{\n\t\"kind\": \"List\",\n\t\"items\": [" + jsonPod + "]\n}",
	"StatefulSet":          "kind: StatefulSet\nspec: {template: " + jsonPod + "}",
	"static pod":           etcdPod + "---\n" + otherPod + "---\n[",
	"pods of one cluster":  aService + etcdPod + "    - --initial-cluster=a=http://a:2\n---\n" + otherPod + "    - --initial-cluster=a=http://a:2",
	"repeated key":         etcdPod + strings.Repeat("    image: etcd\n", 3000),
	"merged keys":          "x: &x {name: etcd, args: ['" + advertise + "']}\n" + podOf + "<<: *x",
	"sidecars":             podOf + "{image: etcd, command: [ls, /var/lib/etcd]}\n  - command: [etcd, grpc-proxy, start]\n  - args: ['" + advertise + "']",
	"variables only":       podOf + "{image: db, " + urlInEnv + "}",
	"wrapper":              podOf + "command: [nice, -n, -19, /bin/etcd, '" + advertise + "']",
	"wrapper with -c":      podOf + "command: [taskset, -c, 0-3, etcd, '" + advertise + "']",
	"wrapper and shell":    podOf + "command: [ionice, -c, 2, sh, -c, 'etcd " + advertise + "']",
	"a value is etcd":      podOf + "{image: 'r:5000/etcd:3', args: ['" + advertise + "', --data-dir, /var/lib/etcd]}",
	"references":           podOf + "{command: [etcd, --advertise-client-urls=$(U)], env: [{name: P, value: 1}, {name: U, value: 'http://a:$(P)'}]}",
	"script":               scriptPod("# it's etcd\nmkdir -p /var/lib/etcd && exec etcd --name $(hostname) \\\n --advertise-client-urls \"http://${HOST}:1\" >>log 2>&1"),
	"script and variables": podOf + "{name: etcd, command: [sh, -ec, '. /x; etcd'], " + urlInEnv + "}",
	"ETCD_OPTS":            "ETCD_OPTS=\"--name 'm 1' \\\n  " + advertise + "\"",
	"single quotes":        "OPTIONS='--name m1 \\\n  " + advertise + "'",
	"flags for a shell":    "ETCD_ADVERTISE_CLIENT_URLS=http://a:1\nETCD_OPTS=--advertise-client-urls=${URL}\nETCD_ARGS=$MORE\nNOTE=\"open",
	"further documents":    "advertise-client-urls: http://a:1\n---\nadvertise-client-urls: http://b:1",
}

func TestFilesAsPeopleHaveThem(t *testing.T) {
	for name, text := range readFiles {
		windows := strings.ReplaceAll(text, "\n", "\r\n")
		utf16 := "\xff\xfe" + strings.Join(strings.Split(windows, ""), "\x00") + "\x00"
		for _, text := range []string{text, "\ufeff" + windows, utf16} {
			if e := named(t, text); !e.IsMember() || e.values["advertise-client-urls"].Text != "http://a:1" {
				t.Errorf("%s: got %v, %v", name, e.values, e.Err)
			}
		}
	}
}

func TestCommentsInLatin1(t *testing.T) {
	for _, text := range []string{etcdPod, "ETCD_ADVERTISE_CLIENT_URLS=http://a:1 # \xfc\nDESC=B\xfcro\n"} {
		if e := named(t, "# K\xf6ln\n"+text); !e.IsMember() || e.values["advertise-client-urls"].Text != "http://a:1" {
			t.Errorf("%q: got %v, %v", text, e.values, e.Err)
		}
	}
}

// refusedFiles are files with a part of their error.
var refusedFiles = [][2]string{
	{aService + etcdPod + "---\n" + otherPod, "several containers that run etcd, on lines 8 and 16"},
	{podOf + "image: etcd\n  - image: etcd", "several containers"},
	{"```yaml\n" + etcdPod, "(line 1: \"```yaml\")"},
	{aService, "without containers (kind: Service)"},
	{podOf + "image: etcd-backup:1", "neither etcd"},
	{"metadata:\n\tname: etcd\n" + etcdPod, "with a tab"},
	{strings.Replace(etcdPod, " ", "\u00a0", 1), `\u00a0`},
	{strings.Replace(etcdPod, "  containers", "\u00a0 containers", 1), `\u00a0 containers`},
	{etcdPod + "    - --name=$(NAME)\n  x", `"  x")`},
	{etcdPod + "    - {{ flags }}", `- {{ flags }}")`},
	{etcdPod + "    - --name: a", "nested value"},
	{podOf + "{name: etcd, command: etcd --name a}", "isn't a list"},
	{podOf + "&a {name: etcd, <<: *a}", "too large"},
	{podOf + "{name: etcd, env: [" + strings.Repeat("{name: A, value: $(A)$(A)},", 99) + "]}", "too large"},
	{podOf + "{name: etcd, envFrom: [{secretRef: {}}]}", "envFrom"},
	{podOf + "{name: etcd, env: [{name: ETCD_INITIAL_CLUSTER, valueFrom: {}}]}", "valueFrom"},
	{podOf + "{name: etcd, command: [/start.sh]}", `script "/start.sh"`},
	{podOf + "{name: etcd, args: [--config-file=ROOT/c/f], volumeMounts: [{name: v, mountPath: ROOT/c}]}", `volume "v" isn't a hostPath`},
	{podOf + "command: [etcd, '--name=a " + advertise + "']", "in one item"},
	{unknownIP + "]}", "isn't expanded"},
	{scriptPod("if x; then etcd " + advertise + "; else etcd; fi"), "shell script"},
	{scriptPod("HOST=b; etcd --advertise-client-urls=http://$HOST:1"), "shell script"},
	{etcdPod + "    - --name=K\xf6ln", `isn't text in UTF-8 (line 8: "    - --name=K\xf6ln")`},
	{etcdPod + "    - --name=a\n    - stray", `(line 9: "    - stray")`},
	{etcdPod + "    - --tls-min-version=TLS9", `(line 8: "    - --tls-min-version=TLS9")`},
	{"# K\xf6ln\nETCD_NAME=a # \xfc\nETCD_OPTS='--a \\\n--name=\xf6'", `isn't text in UTF-8 (line 4: "--name=\xf6'")`},
	{"E\x00T\x00C\x00D\x00_\x00A\x00=\x00", "isn't text in UTF-8 (line 1: "},
	{"ETCD_CLUSTER_ID=1\nETCD_CLUSTER_ID=xy\n#ETCD_CLUSTER_ID=xy", `(line 2: "ETCD_CLUSTER_ID=xy")`},
	{"ETCD_ADVERTISE_CLIENT_URLS='http://a:1/ http://b:1/'", `" " doesn't separate the items of a list (line 1: `},
	{etcdPod + "    - --initial-cluster=a=htp://a:2", `(line 8: "    - --initial-cluster=a=htp://a:2")`},
	{"MY_OPTS=" + advertise, "MY_OPTS in"},
	{"ETCD_NAME=a\nETCD_CERT_FILE=“/a”", `typographic quotes (line 2: "ETCD_CERT_FILE=“/a”")`},
	{"ETCD_OPTS=$MORE", "ETCD_OPTS in"},
	{"ETCD_ADVERTISE_CLIENT_URLS=http://$IP:1", "isn't expanded"},
	{"ETCD_ADVERTISE_CLIENT_URLS=https://a:1\nETCD_TRUSTED_CA_FILE=${PKI}/ca", "isn't expanded"},
	{"ETCD_ADVERTISE_CLIENT_URLS=\"http://a:1\nETCD_NAME=\"a\"", "quote that isn't closed"},
	{"ETCD_OPTS='" + advertise, "quote that isn't closed"},
	{"name: a\n---\nadvertise-client-urls: http://a:1", "only the first document"},
}

func TestCauses(t *testing.T) {
	for _, c := range refusedFiles {
		root := newRoot(t)
		write(t, root, "/etc/etcd/etcd.conf.yaml", c[0])
		_, err := Find(root)[0].Config(t.Context(), nil)
		if err == nil || !strings.Contains(err.Error(), c[1]) || !strings.Contains(err.Error(), root) || console.Hint(err) == "" {
			t.Errorf("%.200q: got %v, want %q", c[0], err, c[1])
		}
	}
}

// Another URL, from the file or from the operator, still leads to the cluster.
func TestUnknownHost(t *testing.T) {
	_, err := named(t, unknownIP+", '--initial-cluster=b=http://b:2']}").Config(t.Context(), nil)
	must(t, err)
	for _, text := range []string{unknownIP + "]}", podOf + "{name: etcd, envFrom: [{secretRef: {}}]}", podOf + "{name: etcd, command: [/start.sh]}", "MY_OPTS=" + advertise} {
		_, err = named(t, text).Config(t.Context(), config.Values{"endpoints": {Text: "http://b:1"}})
		must(t, err)
	}
}

func TestQuoting(t *testing.T) {
	for text, want := range map[string]string{
		`A = a b `:       `a b`,
		`A="a"'b' "c"d`:  `abcd`,
		`A=a"b"`:         `a"b"`,
		`A="a\b\"\\\$"`:  `a\b"\$`,
		`A='a\"'`:        `a\"`,
		`A=a\b\\`:        `ab\`,
		"A=a,\\\nb":      "a,b",
		"A=\\\nb":        "b",
		"A=\"a\nA=b\"":   "a\nA=b",
		"# it's\nA=a#b":  "a#b",
		`A="a #b" # "c"`: "a #b",
		`export A="a";`:  "a",
		"A=a\nA=":        "",
	} {
		if got, unclosed := assignments(text); got["A"] != want || unclosed != nil {
			t.Errorf("%q: got %q, %q, want %q", text, got, unclosed, want)
		}
	}
}

func TestRelativePaths(t *testing.T) {
	const variable = "ETCD_TRUSTED_CA_FILE=pki/ca"
	for _, c := range []struct{ text, dir string }{
		{variable, "etc/default"},
		{variable, "var/lib/etcd"},
		{variable, "current"},
		{"ETCD_CONFIG_FILE=../../conf/etcd.yml", "conf"},
		{podOf + "{name: etcd, workingDir: /in, args: [--trusted-ca-file=pki/ca], volumeMounts: [{name: v, mountPath: /in}]}\n" +
			"  volumes: [{name: v, hostPath: {path: ROOT/host}}]", "host"},
	} {
		root := newRoot(t)
		write(t, root, "etc/default/etcd", c.text)
		write(t, root, "conf/etcd.yml", "client-transport-security: {trusted-ca-file: pki/ca}")
		write(t, root, "current/pki/ca", "")
		write(t, root, c.dir+"/pki/ca", "")
		t.Chdir(root + "/current")
		file, _ := Named(t.Context(), root, root+"/etc/default/etcd")
		got, _ := filepath.Abs(file.values["trusted-ca-file"].Text)
		if got != filepath.Join(root, c.dir, "pki/ca") {
			t.Errorf("%s: got %s", c.dir, got)
		}
		if got := Find(root)[0].values["trusted-ca-file"].Text; !filepath.IsAbs(got) {
			t.Errorf("%s: a file that wasn't named uses the current directory", c.dir)
		}
	}
}

// Each file is read, or gets an error with a hint.
func FuzzFormats(f *testing.F) {
	for _, text := range readFiles {
		f.Add(text[:min(len(text), 1000)])
	}
	for _, c := range refusedFiles {
		f.Add(c[0])
	}
	f.Fuzz(func(t *testing.T, text string) {
		e, file := new(Etcd), yamlfile.Parse("file", []byte(text))
		_, manifestErr := e.parseManifest(file)
		for _, err := range []error{manifestErr, e.parseVariables(file), e.parseConfig(file)} {
			if err != nil && console.Hint(err) == "" {
				t.Fatalf("no hint for %v", err)
			}
		}
	})
}
