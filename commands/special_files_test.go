package commands

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// A huge file, a named pipe or a device in the place of one of etcdops's files is named for what it is, and no command hangs.
func TestSpecialFiles(t *testing.T) {
	for _, kind := range []struct {
		name, cause string
		create      func(path string) error
	}{
		{"huge", "is larger than the limit of 32 MiB", func(path string) error { return errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 2<<30)) }},
		{"pipe", "is not a regular file", func(path string) error { return syscall.Mkfifo(path, 0o600) }},
		{"device", "is a symbolic link", func(path string) error { return os.Symlink("/dev/zero", path) }},
	} {
		t.Run(kind.name, func(t *testing.T) {
			s := newShell(t)
			for _, path := range []string{"p.etcd/proxy/cluster", "p.etcd/etcdops/promotion.journal", "s.etcd/etcdops/staged.json", "run/etcdops/0.json"} {
				s.must(os.MkdirAll(filepath.Dir(path), 0o700))
				s.must(kind.create(path))
			}
			s.check([]typed{
				{line: "etcdops proxy status", code: 8},
				{line: "etcdops proxy status --data-dir p.etcd", code: 8},
				{line: "etcdops proxy promote --abort --data-dir s.etcd", code: 8},
				{line: "etcdops proxy discover --data-dir p.etcd --initial-cluster m1=http://$DOWN -o json", code: 3, stdout: []string{kind.cause}},
			})

			// Without its journal, a member must not start as a proxy.
			s.write("p.etcd/member/wal/0.wal")
			s.check([]typed{{
				line: "etcdops proxy start --data-dir p.etcd --initial-cluster m1=http://$DOWN --listen-client-urls http://$P",
				code: 4, stderr: []string{"promotion.journal: " + kind.cause},
			}})
		})
	}
}
