package ports

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"etcdops/discover/datadir"
)

// During a hand-over, there are additional files next to a unix socket, with these suffixes.
const (
	proxySuffix = ".etcdops" // another link to our own socket
	newSuffix   = ".new"     // a link that is about to replace the socket
)

// Beside etcd, listenUnix replaces the socket of another process, which keeps its
// connections.
func (g *Group) listenUnix(ctx context.Context, path string) (net.Listener, error) {
	if err := datadir.Delete(path + proxySuffix); err != nil { // left by a killed proxy
		return nil, err
	}
	bindPath := path
	switch err := removeStale(ctx, path); {
	case g.Shared() && errors.Is(err, unix.EADDRINUSE):
		bindPath = path + newSuffix
		if err := removeStale(ctx, bindPath); err != nil {
			return nil, err
		}
	case err != nil:
		return nil, err
	}
	user, group := -1, -1
	if owner := g.options.SocketOwner; owner != nil {
		user, group = owner[0], owner[1]
	}
	l, err := datadir.ListenSocket(ctx, bindPath, user, group, g.options.SocketMode)
	if err != nil || bindPath == path {
		return l, err
	}
	if err := datadir.Replace(bindPath, path); err != nil {
		return nil, errors.Join(err, l.Close(), datadir.Delete(bindPath))
	}
	return l, nil
}

// IsOpen reports whether every user of this machine can connect. For a unix socket, see unix(7).
func (l *Listener) IsOpen() bool {
	if l.path == "" {
		return true
	}
	path, err := filepath.Abs(l.path)
	for needed := fs.FileMode(0o002); err == nil; needed = 0o001 {
		var info fs.FileInfo
		if info, err = os.Stat(path); err != nil || info.Mode()&needed == 0 {
			return false
		}
		if path == "/" {
			return true
		}
		path = filepath.Dir(path)
	}
	return false
}

// givePath atomically replaces our path with a link to etcd's unix socket. Another link keeps our
// own socket for takePath.
func (l *Listener) givePath(etcdPath string) error {
	theirs, err := os.Lstat(etcdPath)
	if err != nil {
		return err
	}
	if at, err := os.Lstat(l.path); err == nil && os.SameFile(at, theirs) {
		return nil
	}
	if !l.isOurs(l.path) {
		return fmt.Errorf("%s is no longer this proxy's socket", l.path)
	}
	backup, next := l.path+proxySuffix, l.path+newSuffix
	for _, name := range []string{backup, next} {
		if err := datadir.Delete(name); err != nil {
			return err
		}
	}
	// etcd created its socket with a mode that depends on the umask.
	owner := l.socket.Sys().(*syscall.Stat_t)
	if err := datadir.SetAccess(etcdPath, int(owner.Uid), int(owner.Gid), l.socket.Mode().Perm()); err != nil {
		return err
	}
	if err := datadir.Link(l.path, backup); err != nil {
		return err
	}
	if err := datadir.Link(etcdPath, next); err != nil {
		return err
	}
	return datadir.Replace(next, l.path)
}

func (l *Listener) takePath() error {
	if l.isOurs(l.path) {
		return nil
	}
	return datadir.Replace(l.path+proxySuffix, l.path)
}

func (l *Listener) isOurs(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && os.SameFile(info, l.socket)
}

// Close stops listening, and deletes all links to our own unix socket.
func (l *Listener) Close() error {
	if l.path != "" {
		for _, name := range []string{l.path, l.path + proxySuffix} {
			if l.isOurs(name) {
				_ = datadir.Delete(name) // if this fails, the next start deletes the file
			}
		}
	}
	return l.Listener.Close()
}

// removeStale deletes a unix socket, or returns EADDRINUSE if a process listens on it. A socket of
// another user is deleted, too, because a killed proxy may have given it to that user.
func removeStale(ctx context.Context, path string) error {
	c, err := datadir.DialSocket(ctx, path)
	switch {
	case err == nil:
		_ = c.Close()
		return syscall.EADDRINUSE
	case errors.Is(err, os.ErrNotExist):
		return nil
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.EACCES):
		return datadir.Delete(path)
	}
	return err
}
