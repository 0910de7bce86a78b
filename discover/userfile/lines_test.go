package userfile

import (
	"strings"
	"testing"
)

// Each case cites its last line.
func TestCite(t *testing.T) {
	long := "initial-cluster: " + strings.Repeat("m=http://a:1,", 100)
	for text, want := range map[string]string{
		"proxy:\u00a0on":                        `"proxy:\u00a0on"`,
		"name: K\xf6ln":                         `"name: K\xf6ln"`,
		"discovery-password: a\nname: b\n\tfoo": `"\tfoo"`,
		"discovery-password: a\nname: b":        `"name: b"`,
		"cacert: /home/a/ca.pem":                `"cacert: /home/a/ca.pem"`,
		long:                                    `"` + long[:80] + `…"`,
		long + "\u200b":                         `"…` + long[len(long)-40:] + `\u200b"`,

		"\tdiscovery-password: hunter2":             `"\tdiscovery-password: ***"`,
		"discovery-pasword: h\xfcnter2":             `"discovery-pasword: ***"`,
		"discovery-password:hunter2":                `"discovery-password:***"`,
		"name: a\ndiscovery-password hunter2":       `"***"`,
		"discovery-password: |\n  a\n\thunter2":     `"\t***"`,
		`{"name": "a", "password": "hunter2"}`:      `"{\"name\": \"a\", \"password\": ***"`,
		"discovery: https://a/hunter2":              `"discovery: ***"`,
		"discovery-proxy: http://me:hunter2@a:1":    `"discovery-proxy: ***@a:1"`,
		"export ETCDCTL_USER=root:hunter2":          `"export ETCDCTL_USER=***"`,
		"- --initial-cluster-token\n- hunter2":      `"***"`,
		"- name: ROOT_PASSWORD\n  value: hunter2":   `"  value: ***"`,
		"kind: Secret\nstringData:\n root: hunter2": `"***"`,
		"tls.key: " + strings.Repeat("LS0t", 20):    `"tls.key: ***"`,
		"key: |\n -----BEGIN PRIVATE KEY-----\n aA": `"***"`,
		"0\x02\x01\x01\nab: hunter2":                `"***"`,
		"endpoints: root:hunter2@a:1":               `"endpoints: ***@a:1"`,
		"discovry: https://a/hunter2":               `"discovry: ***"`,
		"name: a\napi-key:\n  hunter2":              `"***"`,
		"etcd-admin:hunter2":                        `"etcd-admin:***"`,
		"ENCRYPTION_KEY=h\xfcnter2":                 `"ENCRYPTION_KEY=***"`,
		"root:hunter2":                              `"***"`,
		strings.Repeat("a\x00", 10_000):             `"***\x00***\x00***\x00"`,
	} {
		if got := (File{Text: text}).Cite(1 + strings.Count(text, "\n")); !strings.HasSuffix(got, ": "+want+")") {
			t.Errorf("%.80q: got %s, want %s", text, got, want)
		}
	}
}
