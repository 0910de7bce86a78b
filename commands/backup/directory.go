package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/discover/prose"
	"etcdops/promote/recovery/storage"
)

// draftPrefix begins the name of a backup until it is verified. The process that writes such a file holds a lock on it.
const draftPrefix = ".etcdops-unfinished-"

// leftoverAge is how long a draft must have been unchanged before it is deleted. On some shares, other machines don't see a lock.
const leftoverAge = time.Hour

// directory is the Destination for a file or a directory. It may belong to another user, who could replace any entry
// with a link. So it is opened once, and only its own entries are created, renamed and deleted.
type directory struct {
	*console.Console
	place
	root   *os.Root
	shown  string   // the directory, as the operator has typed it
	drafts []string // those of other backups, which may still run
}

func openDirectory(c *console.Console, path string, keep int) (*directory, error) {
	if hint, _ := remoteHints(path); hint != "" {
		return nil, console.UsageError(hint, "%s isn't a path on this machine", path)
	}
	d := &directory{Console: c, shown: path, place: place{keep: keep}}
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		d.shown, d.file = filepath.Split(path)
	}
	if info, err := os.Lstat(path); err == nil && d.file != "" && !info.Mode().IsRegular() {
		return nil, console.UsageError("name a file or a directory, or - for standard output", "%s isn't a regular file", path)
	}
	if d.file != "" && keep > 0 {
		return nil, console.UsageError(prose.F("leave --keep out, or name a directory; to create it: `mkdir -p %s`", console.Quote(path)),
			"--keep needs a directory, and %s isn't one", path)
	}

	var err error
	if d.root, err = datadir.OpenShared(d.shown); errors.Is(err, fs.ErrNotExist) { // perhaps a disk isn't mounted
		return nil, console.UsageError(prose.F("if it is on a share, mount that; otherwise, create it: `mkdir -p %s`", console.Quote(d.shown)), "the directory %s doesn't exist", d.shown)
	}
	if err == nil {
		err = datadir.CheckAccess(d.root.Name())
	}
	if err != nil {
		return nil, console.UsageError(datadir.Hint(err, path), "%w", err)
	}
	if err := d.list(); isUnsupported(err) {
		return nil, console.UsageError(mountHint(d.path("etcd")), "%w", err)
	} else if err != nil {
		return nil, console.UsageError(datadir.Hint(err, path), "%w", err)
	}
	return d, nil
}

// list reads the directory. That comes before the member is asked, because a backup that ends later may well have a higher revision.
func (d *directory) list() error {
	entries, err := fs.ReadDir(d.root.FS(), ".")
	for _, entry := range entries {
		name := entry.Name()
		info, statErr := d.root.Lstat(name)
		if statErr != nil || !info.Mode().IsRegular() {
			continue
		}

		if b, isStandard := parseName(name, info.ModTime()); isStandard {
			d.standard = append(d.standard, b)
		}
		switch {
		case strings.HasPrefix(name, draftPrefix):
			d.drafts = append(d.drafts, name)
		case name == d.file:
			d.existing = []oldBackup{{name: name, written: info.ModTime()}}
			d.existing[0].revision, err = d.revisionOf(name)
		}
	}
	return err
}

// revisionOf returns oldBackup.revision. It fails if the file can't be read, because that may be the better backup.
func (d *directory) revisionOf(name string) (revision int64, err error) {
	file, err := d.root.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err == nil {
		defer file.Close()
		revision, err = storage.SnapshotRevision(file)
	}
	switch {
	case errors.Is(err, storage.ErrNoSnapshot):
		return notSnapshot, nil
	case err != nil && !errors.As(err, new(storage.DamagedError)):
		return 0, &fs.PathError{Op: "read", Path: d.path(name), Err: cmp.Or(errors.Unwrap(err), err)}
	}
	return revision, nil
}

// Close implements Destination.
func (d *directory) Close() error { return d.root.Close() }

// path returns the path of a file for people.
func (d *directory) path(name string) string { return filepath.Join(d.shown, name) }

func (d *directory) create(size int64) (*draft, error) {
	next := &draft{dir: d.path("."), name: draftPrefix + rand.Text(), elsewhere: mountHint(d.path("etcd"))}
	var err error
	if next.file, err = d.root.OpenFile(next.name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600); err != nil {
		return nil, next.failure(err)
	}
	next.discard = func() { _, _ = d.root.Remove(next.name), next.file.Close() } // otherwise, a later backup deletes it
	_ = lock(next.file)                                                          // without locks, the file can't be verified

	// The new file's time is that of the share's own clock, which may differ from this machine's.
	if info, err := next.file.Stat(); err == nil {
		d.deleteLeftovers(info.ModTime().Add(-leftoverAge))
	}
	if next.checkRoom(size) != nil {
		d.deleteLeftovers(time.Time{})
	}
	return next, nil
}

// deleteLeftovers deletes the drafts that nobody has locked or written since a time. If that is zero, only the locks count.
func (d *directory) deleteLeftovers(since time.Time) {
	for _, name := range d.drafts {
		file, err := d.root.OpenFile(name, os.O_RDWR|unix.O_NONBLOCK, 0)
		if err != nil {
			continue
		}
		if info, err := file.Stat(); err == nil && (since.IsZero() || info.ModTime().Before(since)) && lock(file) == nil {
			_ = d.root.Remove(name)
		}
		_ = file.Close()
	}
}

func lock(file *os.File) error { return unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB) }

// finish gives a verified file its name, and deletes the backups that it replaces.
func (d *directory) finish(_ context.Context, verified *draft, result *Result, saved newBackup, format string) error {
	outcome := decide(saved, d.place)
	result.File = d.path(outcome.name)
	result.Owner, result.Mode = changedAccess(verified.file)
	if err := d.rename(verified.name, outcome.name); err != nil {
		return verified.failure(err)
	}

	var problem error
	if outcome.objection != "" {
		problem = console.Fail(console.ExitFailed, errors.New(outcome.objection), outcome.hint)
	}
	for _, name := range outcome.expired {
		if err := d.root.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			problem = cmp.Or(problem, console.Fail(console.ExitFailed, fmt.Errorf("an older backup wasn't deleted: %w", err), datadir.Hint(err, d.shown)))
			continue
		}
		result.Deleted = append(result.Deleted, d.path(name))
	}

	if saved.doubt != "" {
		d.Notef("%s; it replaces no good backup", saved.doubt)
	}
	return cmp.Or(d.Print(format, result, result.page(result.File)), problem)
}

// rename renames a draft, so that the name survives a power cut.
func (d *directory) rename(draft, name string) error {
	if err := d.root.Rename(draft, name); err != nil {
		return err
	}
	dir, err := d.root.Open(".")
	if err != nil {
		return err
	}
	defer dir.Close()
	return syncIfPossible(dir)
}

// syncIfPossible syncs a file, unless it is a pipe, or a directory on a share that can't do that.
func syncIfPossible(file *os.File) error {
	if err := file.Sync(); !errors.Is(err, unix.EINVAL) && !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	return nil
}

// changedAccess returns the owner and the mode of a new file, if its mount lets others read it.
func changedAccess(file *os.File) (owner, mode string) {
	info, err := file.Stat()
	if err != nil {
		return "", ""
	}
	uid, permissions := int(info.Sys().(*syscall.Stat_t).Uid), info.Mode().Perm()
	if uid == os.Geteuid() && permissions&0o077 == 0 {
		return "", ""
	}
	return datadir.UserName(uid), fmt.Sprintf("%04o", uint32(permissions))
}
