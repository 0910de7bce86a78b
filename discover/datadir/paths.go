package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Delete deletes a file or an empty directory. A missing one is not an error.
func Delete(path string) error { return orMissing(inDir(path, (*os.Root).Remove)) }

// DeleteDir deletes a directory and everything in it. A missing directory is not an error.
func DeleteDir(path string) error { return orMissing(inDir(path, (*os.Root).RemoveAll)) }

func orMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Link creates a hard link to a file in the same directory.
func Link(path, next string) error {
	return inDir(path, func(dir *os.Root, name string) error { return dir.Link(name, filepath.Base(next)) })
}

// Replace renames a file within its directory. If a file with the new name exists, it is replaced.
func Replace(path, next string) error {
	return inDir(path, func(dir *os.Root, name string) error { return dir.Rename(name, filepath.Base(next)) })
}

func inDir(path string, do func(dir *os.Root, name string) error) error {
	dir, err := Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	return do(dir.root, filepath.Base(path))
}

// Names in an etcd data directory.
const (
	StateDir    = "etcdops" // our directory; etcd only warns about a directory that it doesn't know
	MemberDir   = "member"  // etcd's data
	ProxyDir    = "proxy"   // the proxy's directory; etcd 3.6 and later refuse to start if it exists
	ClusterFile = "cluster" // in ProxyDir, the last known member list
)

// DoneJournals returns the names of the files in StateDir that release 0.1.0 left after each
// promotion, the oldest first.
func DoneJournals(dataDir string) []string {
	names, _ := fs.Glob(os.DirFS(filepath.Join(dataDir, StateDir)), "promotion-done-*.journal")
	return names
}

// MaxSocketPath is the maximum length of a unix socket's path on all platforms, in bytes
// (sun_path with the final zero has 104 on darwin and 108 on Linux).
const MaxSocketPath = 103

// Temp creates a temporary directory that only the user of this process can read, and returns its
// path.
func Temp(prefix string) (string, error) { return os.MkdirTemp("", prefix) }

// Unnamed returns a file with the given content but without a name. The kernel deletes the file
// when it is closed, even if the process is killed.
func Unnamed(content []byte) (*os.File, error) { return UnnamedIn("", content) }

// UnnamedIn is like Unnamed, on the disk of a directory.
func UnnamedIn(dir string, content []byte) (*os.File, error) {
	file, err := os.CreateTemp(dir, "etcdops-")
	if err != nil {
		return nil, err
	}
	removeErr := os.Remove(file.Name())
	_, err = file.WriteAt(content, 0)
	if err = errors.Join(removeErr, err); err != nil {
		_ = file.Close()
		return nil, err
	}
	return file, nil
}

// LockedError means that another process is using the data directory.
type LockedError struct {
	DataDir string
	PID     int // 0 if unknown
}

func (e *LockedError) Error() string {
	if e.PID > 0 {
		return fmt.Sprintf("data directory %s is in use by process %d", e.DataDir, e.PID)
	}
	return fmt.Sprintf("data directory %s is in use by another process", e.DataDir)
}

// Lock locks a data directory until the returned file is closed, and creates the directory if
// necessary. If another process holds the lock, the error is a *LockedError. Don't delete the file:
// two processes could then lock different files with the same name.
func Lock(dataDir string) (*os.File, error) {
	dir, err := Make(filepath.Join(dataDir, StateDir), 0o700)
	if err != nil {
		return nil, fmt.Errorf("lock the data directory: %w", err)
	}
	defer dir.Close()
	file, err := dir.Lock(lockName)
	if errors.Is(err, ErrLocked) {
		defer file.Close()
		text, _ := io.ReadAll(io.LimitReader(file, 32))
		pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		return nil, &LockedError{dataDir, pid}
	}
	if err != nil {
		return nil, fmt.Errorf("lock the data directory: %w", err)
	}
	// The process ID is only for LockedError, so a full disk doesn't prevent the lock.
	if file.Truncate(0) == nil {
		_, _ = fmt.Fprintln(file, os.Getpid())
	}
	return file, nil
}

// lockName is the file in StateDir that Lock locks.
const lockName = "lock"

// CheckLock returns an error if this user couldn't create, lock or write to a data directory. It changes nothing, and
// ignores who holds the lock now.
func CheckLock(dataDir string) error {
	state := filepath.Join(dataDir, StateDir)
	if err := cmp.Or(CheckWritable(existing(dataDir)), CheckWritable(existing(state))); err != nil {
		return err
	}
	dir, err := Open(state)
	if err != nil {
		return orMissing(err)
	}
	defer dir.Close()
	file, err := dir.OpenFile(lockName, os.O_RDWR)
	if err != nil {
		return orMissing(err)
	}
	return file.Close()
}

// CheckWritable returns an error if this user couldn't create a file in a directory.
func CheckWritable(path string) error {
	dir, err := Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	return CheckAccess(path)
}

// CheckAccess is like CheckWritable, but only looks at the permissions. It is for a directory from OpenShared.
func CheckAccess(path string) error {
	if err := unix.Access(path, unix.W_OK|unix.X_OK); err != nil {
		return &fs.PathError{Op: "write to", Path: path, Err: err}
	}
	return nil
}

// Exists reports whether this user can see something at a path, which may be a broken link.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
