package datadir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// oPath is O_PATH of Linux (open(2)): the descriptor refers to the file without opening it.
const oPath = 0x200000

// While etcd runs, there are more files beside the socket of a client URL, with these suffixes.
const (
	// EtcdSuffix is for etcd's own socket. etcd deletes any file at its path (client/pkg/transport/unix_listener.go).
	EtcdSuffix  = ".etcd"
	ProxySuffix = ".etcdops" // another link to the proxy's socket
	NewSuffix   = ".new"     // a link that is about to replace the socket
)

// DialSocket connects to a unix socket. On Linux, its path may be longer than MaxSocketPath.
func DialSocket(ctx context.Context, path string) (conn net.Conn, err error) {
	err = withSocket(path, func(short string) error {
		conn, err = new(net.Dialer).DialContext(ctx, "unix", short)
		if failed, ok := errors.AsType[*net.OpError](err); ok {
			failed.Addr = &net.UnixAddr{Name: path, Net: "unix"}
		}
		return err
	})
	return conn, err
}

// Access says who may connect to a unix socket. The zero value leaves that to the umask.
type Access struct {
	Mode  fs.FileMode
	Owner []int // nil, or the user ID and the group ID; -1 leaves an ID unchanged
}

// ErrSocketPath is wrapped by the error of ListenSocket if this system can't create a socket with so long a path.
var ErrSocketPath = errors.New("that path is too long for a socket")

// ListenSocket listens on a unix socket. Like DialSocket, it accepts long paths. Close doesn't delete the socket.
func ListenSocket(ctx context.Context, path string, access Access) (l net.Listener, err error) {
	err = inDir(path, func(dir *os.Root, name string) error {
		short := path
		if len(path) > MaxSocketPath && runtime.GOOS == "linux" {
			dir, err := dir.Open(".")
			if err != nil {
				return err
			}
			defer dir.Close()
			short = fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), name)
		}
		if len(short) >= len(unix.RawSockaddrUnix{}.Path) {
			return fmt.Errorf("%s has %d bytes: %w", path, len(path), ErrSocketPath)
		}

		lc := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
			if access.Mode == 0 {
				return nil
			}
			// Nobody else may connect until the owner and the mode are set. Only Linux supports
			// this (unix(7)).
			return c.Control(func(fd uintptr) { _ = unix.Fchmod(int(fd), 0o600) })
		}}
		l, err = lc.Listen(ctx, "unix", short)
		return err
	})
	if err != nil {
		return nil, err
	}
	l.(*net.UnixListener).SetUnlinkOnClose(false) // the path may no longer be valid
	if err := setAccess(path, access); err != nil {
		return nil, errors.Join(err, l.Close(), Delete(path))
	}
	return l, nil
}

// LinkEtcdSocket atomically replaces a path with a link to etcd's socket beside it, unless the path already is such a
// link.
func LinkEtcdSocket(path string, access Access) error {
	theirs, err := os.Lstat(path + EtcdSuffix)
	if at, _ := os.Lstat(path); err != nil || os.SameFile(at, theirs) {
		return err
	}
	if err := errors.Join(Delete(path+NewSuffix), setAccess(path+EtcdSuffix, access)); err != nil {
		return err
	}
	if err := Link(path+EtcdSuffix, path+NewSuffix); err != nil {
		return err
	}
	return Replace(path+NewSuffix, path)
}

func setAccess(path string, access Access) error {
	user, group, mode := -1, -1, access.Mode
	if access.Owner != nil {
		user, group = access.Owner[0], access.Owner[1]
	}
	return withSocket(path, func(path string) error {
		info, err := os.Stat(path)
		if err != nil {
			return err
		}

		now := info.Sys().(*syscall.Stat_t)
		if now.Nlink != 1 {
			return errHardLink
		}

		// Some sandboxes forbid chown, so chown is only called if something changes. The user is
		// changed last, because after that only CAP_FOWNER allows chmod.
		if group != -1 && group != int(now.Gid) {
			err = os.Chown(path, -1, group)
		}
		if err == nil && mode != 0 {
			err = os.Chmod(path, mode)
		}
		if err == nil && user != -1 && user != int(now.Uid) {
			err = os.Chown(path, user, -1)
		}
		return err
	})
}

// withSocket gives the callback a short path to a unix socket. With /proc on Linux, this path refers
// to the same socket even if another user replaces the file in the meantime.
func withSocket(path string, use func(short string) error) error {
	return inDir(path, func(dir *os.Root, name string) error {
		info, err := dir.Lstat(name)
		short := path
		if _, noProc := os.Stat("/proc/self/fd"); err == nil && noProc == nil { // a chroot may have no /proc
			var socket *os.File
			if socket, err = dir.OpenFile(name, oPath, 0); err != nil {
				return err
			}
			defer socket.Close()
			short = fmt.Sprintf("/proc/self/fd/%d", socket.Fd())
			info, err = socket.Stat()
		}
		if err == nil && info.Mode().Type() != fs.ModeSocket {
			err = fmt.Errorf("%s is not a socket", path)
		}
		if err != nil {
			return err
		}
		return use(short)
	})
}
