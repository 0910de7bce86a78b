package access

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestForbidden(t *testing.T) {
	for _, test := range []struct {
		url     string
		policy  Policy
		allowed string // the least --open-to with which the URL serves
	}{
		{"http://localhost:2379", Policy{}, Local},
		{"http://127.0.1.1:2379", Policy{ChecksCertificates: true}, Local},
		{"http://[::1]:2379", Policy{}, Local},
		{"https://127.0.0.1:2379", Policy{}, Local},
		{"https://127.0.0.1:2379", Policy{ChecksCertificates: true}, Nobody},
		{"https://0.0.0.0:2379", Policy{ChecksCertificates: true}, Nobody},
		{"https://10.0.0.1:2379", Policy{}, Anyone},
		{"http://0.0.0.0:2379", Policy{}, Anyone},
		{"http://:2379", Policy{}, Anyone},
		{"http://localhost.example:2379", Policy{}, Anyone},
		{"unix:///missing/etcd.sock", Policy{SocketMode: 0o660}, Nobody},
		{"unix:///missing/etcd.sock", Policy{SocketMode: 0o666}, Local},
		{"unixs:///missing/etcd.sock", Policy{SocketMode: 0o666}, Local},
		{"unixs:///missing/etcd.sock", Policy{SocketMode: 0o666, ChecksCertificates: true}, Nobody},
	} {
		isAllowed := false
		for _, test.policy.OpenTo = range Values {
			isAllowed = isAllowed || test.policy.OpenTo == test.allowed
			if got := test.policy.Forbidden(test.url); (len(got) == 0) != isAllowed {
				t.Errorf("%s with %+v: forbidden are %q", test.url, test.policy, got)
			}
		}
		if hint := Hint(test.url).String(); test.allowed != Nobody && !strings.Contains(hint, "--open-to "+test.allowed) {
			t.Errorf("%s: %s", test.url, hint)
		}
	}
}

// A socket is open if all users may write to it, and search the directories in which it really is.
func TestOpenSocket(t *testing.T) {
	dir, err := os.MkdirTemp("/tmp", "") //nolint:usetesting // all users must be able to search its parents
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	defer func(before fs.FileMode) { umask = before }(umask)

	for _, test := range []struct {
		dir, socket, umask fs.FileMode
		isOpen             bool
	}{{0o755, 0o666, 0o077, true}, {0o755, 0o660, 0, false}, {0o750, 0o666, 0, false}, {0o755, 0, 0, true}, {0o755, 0, 0o002, false}} {
		if err := os.Chmod(dir, test.dir); err != nil {
			t.Fatal(err)
		}
		umask = test.umask
		for _, path := range []string{dir, link} {
			if open := (Policy{SocketMode: test.socket}).Open("unix://" + path + "/s"); (len(open) > 0) != test.isOpen {
				t.Errorf("%o with umask %o in %s with %o: open are %q", test.socket, test.umask, path, test.dir, open)
			}
		}
	}
}
