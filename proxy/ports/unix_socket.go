package ports

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"etcdops/discover/datadir"
)

// Beside etcd, listenUnix replaces the socket of another process, which keeps its
// connections.
func (g *Group) listenUnix(ctx context.Context, path string) (net.Listener, error) {
	if err := datadir.Delete(path + datadir.ProxySuffix); err != nil { // left by a killed proxy
		return nil, err
	}
	bindPath := path
	switch err := removeStale(ctx, path); {
	case g.Shared() && errors.Is(err, unix.EADDRINUSE):
		bindPath = path + datadir.NewSuffix
		if err := removeStale(ctx, bindPath); err != nil {
			return nil, err
		}
	case err != nil:
		return nil, err
	}
	l, err := datadir.ListenSocket(ctx, bindPath, g.access)
	if err != nil || bindPath == path {
		return l, err
	}
	if err := datadir.Replace(bindPath, path); err != nil {
		return nil, errors.Join(err, l.Close(), datadir.Delete(bindPath))
	}
	return l, nil
}

// givePath replaces our path with a link to etcd's unix socket. Another link keeps our own socket for takePath.
func (l *Listener) givePath(access datadir.Access) error {
	backup := l.path + datadir.ProxySuffix
	if l.isOurs(l.path) {
		if err := errors.Join(datadir.Delete(backup), datadir.Link(l.path, backup)); err != nil {
			return err
		}
	} else if !l.isOurs(backup) {
		return fmt.Errorf("%s is no longer this proxy's socket", l.path)
	}
	return datadir.LinkEtcdSocket(l.path, access)
}

func (l *Listener) takePath() error {
	if l.isOurs(l.path) {
		return nil
	}
	return datadir.Replace(l.path+datadir.ProxySuffix, l.path)
}

func (l *Listener) isOurs(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && os.SameFile(info, l.socket)
}

// Close stops listening, and deletes all links to our own unix socket. Only the first call deletes any: after it,
// another socket may have our inode number.
func (l *Listener) Close() error {
	l.unlink.Do(func() {
		for _, name := range []string{l.path, l.path + datadir.ProxySuffix} {
			if l.path != "" && l.isOurs(name) {
				_ = datadir.Delete(name) // if this fails, the next start deletes the file
			}
		}
	})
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
