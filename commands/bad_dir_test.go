package commands

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// makeBadDir creates, in the working directory, the files that the tests' command lines use.
func makeBadDir(t *testing.T) {
	t.Helper()
	for path, text := range map[string]string{
		"file": "", "empty": "\n", "password": "secret\n", "garbage": "no: PEM: nor YAML\n",
		"was-proxy/proxy/cluster": "{}", "cn.yml": "data-dir: was-proxy\ndiscovery-config: {token: T, client: {endpoints: [http://127.0.0.1:1]}}\nclient-transport-security: {allowed-cn: ops}\n",
		"unknown.yml": "data-dri: p.etcd\n", "wrong.yml": "proxy-failure-wait: soon\n",
		"member/member/wal/0000000000000000-0000000000000000.wal": "log",
		"torn/etcdops/promotion.journal":                          "{no plan\n",
	} {
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func listDir(t *testing.T) string {
	t.Helper()
	var text strings.Builder
	err := filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			fmt.Fprintln(&text, path, info.Mode(), info.Size(), info.ModTime().UnixNano())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return text.String()
}
