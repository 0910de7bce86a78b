package ports

import (
	"context"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"etcdops/discover/datadir"
)

// A unix socket has the configured mode and group, even after etcd has taken over its path.
func TestSocketAccess(t *testing.T) {
	dir := t.TempDir()
	groups, err := os.Getgroups()
	if err != nil {
		t.Fatal(err)
	}
	group := append(groups, os.Getgid())[0]
	l := &Listener{path: filepath.Join(dir, "p.sock")}
	check := func() {
		t.Helper()
		info, err := os.Lstat(l.path)
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode().Perm() != 0o620 || int(info.Sys().(*syscall.Stat_t).Gid) != group {
			t.Errorf("%v %+v", info.Mode(), info.Sys())
		}
		l.socket = info
	}
	s := &Group{access: datadir.Access{Mode: 0o620, Owner: []int{-1, group}}}
	if l.Listener, err = s.listenUnix(t.Context(), l.path); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	check()
	etcd, err := net.Listen("unix", l.path+".etcd")
	if err != nil {
		t.Fatal(err)
	}
	defer etcd.Close()
	if err := l.givePath(s.access); err != nil {
		t.Fatal(err)
	}
	check()
}

// A socket is never open to more users than configured, regardless of the umask.
func TestSocketIsNeverOpen(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0))
	path := filepath.Join(t.TempDir(), "p.sock")
	ctx, cancel := context.WithCancel(t.Context())
	seen := make(chan fs.FileMode)
	go func() {
		var all fs.FileMode
		for ctx.Err() == nil {
			if info, err := os.Lstat(path); err == nil {
				all |= info.Mode().Perm()
			}
		}
		seen <- all
	}()
	s := &Group{access: datadir.Access{Mode: 0o600}}
	for range 300 {
		l, err := s.listenUnix(t.Context(), path)
		if err != nil {
			t.Fatal(err)
		}
		_ = l.Close()
	}
	cancel()
	if all := <-seen; all&0o077 != 0 {
		t.Errorf("the socket had the mode %o", all)
	}
}

// A later socket at the same path may get the same inode number. The hard link has that effect on any file system.
func TestSecondCloseDeletesNothing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	p := start(t, false, "unix://"+path)
	if err := os.Link(path, path+".next"); err != nil {
		t.Fatal(err)
	}
	p.Close()
	if err := os.Rename(path+".next", path); err != nil {
		t.Fatal(err)
	}

	p.Close()
	if _, err := os.Lstat(path); err != nil {
		t.Error(err)
	}
}

// A start only deletes a socket on which nobody listens.
func TestListenKeepsWhatIsInUse(t *testing.T) {
	dir := t.TempDir()
	socket, file := filepath.Join(dir, "socket"), filepath.Join(dir, "file")
	unixEtcd(t, socket)
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	for _, path := range []string{socket, file} {
		if l, err := new(Group).listenUnix(t.Context(), path); err == nil {
			_ = l.Close()
			t.Errorf("%s was replaced", path)
		}
	}
}

// Once another process has put its socket at the path, the proxy neither replaces nor deletes that.
func TestAnotherSocketAtOurPathStays(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	p := start(t, false, "unix://"+path)
	unixEtcd(t, path+datadir.EtcdSuffix)
	unixEtcd(t, path+".other")
	if err := os.Rename(path+".other", path); err != nil {
		t.Fatal(err)
	}

	if p.Listeners[0].givePath(datadir.Access{}) == nil {
		t.Error("the path was given to etcd")
	}

	p.Close()
	if !datadir.Exists(path) {
		t.Error("the socket was deleted")
	}
}
