package datadir

import (
	"errors"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"etcdops/discover/prose"
	"etcdops/discover/quote"
)

// Hint returns what an operator can do about an error from a file operation, or "" if err has another
// cause. The hint is about the path in err, or about path if err has none or only the name of an entry.
func Hint(err error, path string) prose.Text {
	failed, hasPath := errors.AsType[*fs.PathError](err)
	if hasPath && strings.Contains(failed.Path, "/") {
		path = failed.Path
	}
	path, _ = filepath.Abs(path) // a service may have another working directory than the user's shell
	found := existing(path)

	switch {
	case errors.Is(err, syscall.ENOSPC) && lacksInodes(found):
		return prose.F("the file system has no free inodes: delete some files; check with: `df -i %s`", quote.Shell(found))
	case errors.Is(err, syscall.ENOSPC):
		return prose.F("the disk is full: free some space; check with: `df -h %s`", quote.Shell(found))
	case errors.Is(err, syscall.EDQUOT):
		return prose.F("the disk quota is used up: delete files of user %d on the file system of %s, or raise the quota", os.Geteuid(), found)
	case errors.Is(err, syscall.EROFS):
		return prose.F("%s is on a read-only file system: use another path, mount it read-write, or add it to the unit's ReadWritePaths=", found)
	case errors.Is(err, syscall.ENOTDIR):
		return prose.F("%s must be a directory: move that file away, or use another path", found)
	case errors.Is(err, ErrTooLarge):
		return prose.F("etcdops writes no file of this size: restore it, or move it away; check with: `ls -l %s`", quote.Shell(found))
	case errors.Is(err, syscall.EIO):
		return prose.F("the disk of %s may be failing; see the kernel's log with: `journalctl -k`", found)
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return "raise the limit on open files: ulimit -n, or LimitNOFILE= in the unit"
	case errors.Is(err, fs.ErrPermission) && isOwnedBy(found, 0) && isOwnedBy(filepath.Dir(found), os.Geteuid()) && os.Geteuid() != 0:
		return prose.F("root has created %s, perhaps by starting a proxy by hand; give it back with: `chown -R %s: %s`", found, UserName(os.Geteuid()), quote.Shell(filepath.Dir(found)))
	case errors.Is(err, fs.ErrPermission):
		return prose.F("user %s needs access; check the owner and the permissions with: `ls -ld %s`", UserName(os.Geteuid()), quote.Shell(found))
	case hasPath:
		return prose.F("check the path with: `ls -ld %s`", quote.Shell(found))
	}
	return ""
}

// UserName returns the name of a user, or else its number.
func UserName(uid int) string {
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return u.Username
	}
	return strconv.Itoa(uid)
}

func isOwnedBy(path string, uid int) bool {
	info, err := os.Lstat(path)
	return err == nil && int(owner(info)) == uid
}

// DiskError returns the error of a full, read-only or failing disk that a text mentions, such as a line
// in etcd's log, or nil.
func DiskError(text string) error {
	for _, err := range []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS, syscall.EIO} {
		if strings.Contains(text, err.Error()) {
			return err
		}
	}
	return nil
}

// existing returns the longest part of an absolute path that this process can see.
func existing(path string) string {
	for {
		if _, err := os.Lstat(path); err == nil || path == filepath.Dir(path) {
			return path
		}
		path = filepath.Dir(path)
	}
}

// lacksInodes reports whether a file system has space, but can't create another file.
func lacksInodes(path string) bool {
	var stat unix.Statfs_t
	return unix.Statfs(path, &stat) == nil && stat.Files > 0 && stat.Ffree == 0 && stat.Bavail > 0
}
