package etcd

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"

	"etcdops/discover/datadir"
)

// MemberDir is the directory in the data directory where etcd keeps a member's data.
const MemberDir = datadir.MemberDir

// Database is the file in the data directory that a running etcd holds a lock on.
const Database = MemberDir + "/snap/db"

// LockHolder returns the ID of the process that holds a lock on a file, or 0 if that is unknown (fdinfo in proc(5)).
func LockHolder(path string) (pid int) {
	file, _ := os.Stat(path)
	processes, _ := procfs.AllProcs()
	for _, process := range processes {
		for link, target := range datadir.OpenFiles(procfs.DefaultMountPoint, process.PID) {
			if filepath.Base(target) != filepath.Base(path) {
				continue
			}
			open, _ := os.Stat(link)
			info, _ := datadir.ReadKernelFile(strings.Replace(link, "/fd/", "/fdinfo/", 1))
			if os.SameFile(file, open) && strings.Contains(string(info), "lock:") {
				pid = process.PID
			}
		}
	}
	return pid
}

// AutoTLSFiles returns the paths of the certificate and the key for etcd's --auto-tls
// (server/embed/config.go; SelfCert in client/pkg/transport). etcd uses these files if they exist.
func AutoTLSFiles(dataDir string) (cert, key string) {
	dir := filepath.Join(dataDir, "fixtures/client")
	return filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
}

// HasLog reports whether a data directory or walDir, which may be empty, contains a member's log. Other
// files don't prove that there is a member, because a failed join may leave them behind.
func HasLog(dataDir, walDir string) (bool, error) {
	for _, dir := range []string{filepath.Join(dataDir, MemberDir, "wal"), walDir} {
		entries, err := os.ReadDir(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
		if slices.ContainsFunc(entries, func(entry fs.DirEntry) bool { return IsLog(entry.Name()) }) {
			return true, nil
		}
	}
	return false, nil
}

// FindLog returns nil if there is a member's log where etcd looks for it: in walDir, or in the data
// directory if walDir is empty. If there is none, the error is fs.ErrNotExist.
func FindLog(dataDir, walDir string) error {
	entries, err := os.ReadDir(cmp.Or(walDir, filepath.Join(dataDir, MemberDir, "wal")))
	if err == nil && !slices.ContainsFunc(entries, func(entry fs.DirEntry) bool { return IsLog(entry.Name()) }) {
		return fs.ErrNotExist
	}
	return err
}

// IsLog reports whether a file is part of a member's log (Exist in
// server/storage/wal/util.go).
func IsLog(name string) bool { return strings.HasSuffix(name, ".wal") }

// EachLogFile opens each file of the log in a directory, and calls use with the directory and the file, until there is an error.
func EachLogFile(walDir string, use func(*datadir.Dir, *os.File) error) error {
	dir, err := datadir.Open(walDir)
	if err != nil {
		return err
	}
	defer dir.Close()
	names, err := dir.Names()
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return !IsLog(name) }) {
		file, err := dir.OpenFile(name, os.O_RDONLY)
		if errors.Is(err, fs.ErrNotExist) { // a running etcd deletes old files
			continue
		}
		if err == nil {
			err = errors.Join(use(dir, file), file.Close())
		}
		if err != nil {
			return err
		}
	}
	return err
}

// SetAsideFailedStart renames the directory that etcd left behind in a data directory after it failed to
// join a cluster. It returns the new path, or "" if there was no such directory.
func SetAsideFailedStart(dataDir string) (string, error) {
	dir, err := datadir.Open(dataDir)
	if err != nil {
		return "", err
	}
	defer dir.Close()
	if _, err := dir.Lstat(MemberDir); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	aside := MemberDir + "." + Stamp()
	return dir.Path(aside), dir.Rename(MemberDir, aside)
}

// Stamp returns the current time in the format for the names of renamed directories.
func Stamp() string { return time.Now().UTC().Format("20060102T150405Z") }
