// Package datadir creates, changes and deletes files safely, even for root in a directory that
// another user controls: it doesn't follow that user's links.
//
// Start with Open, or with Make if the directory may be missing.
package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// Dir is an open directory. Its methods take names of entries, not paths.
type Dir struct {
	root *os.Root
	path string
	// Other is another user who owns this directory or one above it, and can therefore replace the
	// files in it. Root doesn't count. 0 means none or unknown.
	Other uint32
}

const maxLinks = 40 // maximum number of symbolic links in a path, as in Linux

var (
	errLink     = errors.New("is a symbolic link") // where a file or a directory is expected
	errHardLink = errors.New("has another hard link")
)

// Open opens a directory. Symbolic links in the path are only followed if they belong to root or to
// the user of this process. A directory whose parent is writable by every user must also belong to
// one of these two. For an ordinary user, this rule only applies if the parent has the sticky bit,
// like /tmp.
func Open(path string) (*Dir, error) { return Make(path, 0) }

// Make opens a directory like Open, and creates missing directories of the path with the given
// mode.
func Make(path string, mode fs.FileMode) (*Dir, error) { return (&walk{mode: mode}).start(path) }

// OpenShared is like Open, but the directories may belong to anybody, as on a network share. So may the entries: don't
// trust their content, and only create, rename and delete them by their names.
func OpenShared(path string) (*os.Root, error) {
	d, err := (&walk{isShared: true}).start(path)
	if err != nil {
		return nil, err
	}
	return d.root, nil
}

// walk opens the directories of a path.
type walk struct {
	mode     fs.FileMode // for missing directories; 0 = they aren't created
	isShared bool        // see OpenShared
	links    int         // the symbolic links that it has followed
}

func (w *walk) start(path string) (*Dir, error) {
	abs, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	d, err := w.open(abs)
	if !errors.Is(err, syscall.EACCES) || os.Geteuid() == 0 {
		return d, err
	}

	// An ordinary user may have access to a directory without being able to read its parent. In
	// that case, the path can't be checked.
	if w.mode != 0 {
		if err := os.MkdirAll(abs, w.mode); err != nil {
			return nil, err
		}
	}
	root, err := os.OpenRoot(abs)
	if err != nil {
		return nil, err
	}
	return &Dir{root: root, path: abs}, nil
}

// open opens each directory in the path relative to its parent.
func (w *walk) open(path string) (*Dir, error) {
	if path == "/" {
		root, err := os.OpenRoot(path)
		return &Dir{root: root, path: path}, err
	}

	parent, err := w.open(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	defer parent.Close()
	name := filepath.Base(path)
	info, err := parent.Lstat(name)
	if err != nil || info.Mode().Type() != fs.ModeSymlink {
		return parent.dir(name, w)
	}

	target, err := parent.root.Readlink(name)
	switch w.links++; {
	case !Trusted(info):
		err = fmt.Errorf("%w of user %d", errLink, owner(info))
	case w.links > maxLinks:
		err = syscall.ELOOP
	}
	if parent.wrapOpenError(name, &err); err != nil {
		return nil, err
	}
	if !filepath.IsAbs(target) {
		target = parent.Path(target)
	}
	return w.open(filepath.Clean(target))
}

// dir opens a subdirectory, which must not be a symbolic link.
func (d *Dir) dir(name string, w *walk) (dir *Dir, err error) {
	defer d.wrapOpenError(name, &err)
	if w.mode != 0 {
		if err := d.root.Mkdir(name, w.mode); err != nil && !errors.Is(err, fs.ErrExist) {
			return nil, err
		}
	}

	before, err := d.Lstat(name)
	other := d.Other
	switch {
	case err != nil:
		return nil, err
	case before.Mode().Type() == fs.ModeSymlink:
		return nil, errLink
	case !before.IsDir():
		return nil, syscall.ENOTDIR
	case !Trusted(before) && !w.isShared:
		// If every user can write to the parent, another user may have created this directory to
		// trick us. An ordinary user only checks this if the parent has the sticky bit, like /tmp.
		if parent, err := d.Lstat("."); err != nil || (parent.Mode()&0o002 != 0 && (os.Geteuid() == 0 || parent.Mode()&fs.ModeSticky != 0)) {
			return nil, fmt.Errorf("belongs to user %d, and every user can create directories in %s: %w", owner(before), d.path, errors.Join(err, os.ErrPermission))
		}
		other = owner(before)
	}

	root, err := d.root.OpenRoot(name)
	if err != nil {
		return nil, err
	}
	// The directory may have been replaced with a link in the meantime.
	if now, err := root.Stat("."); err != nil || !os.SameFile(before, now) {
		_ = root.Close()
		return nil, errors.Join(err, errLink)
	}
	return &Dir{root, d.Path(name), other}, nil
}

// wrapOpenError replaces the relative path in an error with the full path.
func (d *Dir) wrapOpenError(name string, err *error) {
	if relative, ok := errors.AsType[*fs.PathError](*err); ok {
		*err = relative.Err
	}
	if *err != nil {
		*err = &fs.PathError{Op: "open", Path: d.Path(name), Err: *err}
	}
}

// Path returns the path of an entry, without symbolic links.
func (d *Dir) Path(name string) string { return filepath.Join(d.path, name) }

// Close closes the directory.
func (d *Dir) Close() error { return d.root.Close() }

// Lstat returns information about an entry, without following a symbolic link.
func (d *Dir) Lstat(name string) (fs.FileInfo, error) { return d.root.Lstat(name) }

// Names returns the names of all entries, sorted.
func (d *Dir) Names() ([]string, error) {
	entries, err := fs.ReadDir(d.root.FS(), ".")
	names := make([]string, len(entries))
	for i, entry := range entries {
		names[i] = entry.Name()
	}
	return names, err
}

// OpenFile opens a regular file. The file must have no other hard links, belong to root or the user
// of this process, and not be writable by others, except as isSharedByFSGroup allows. The flag must be os.O_RDONLY or
// os.O_RDWR. With os.O_CREATE, a missing file is created, with access only for its owner.
func (d *Dir) OpenFile(name string, flag int) (*os.File, error) {
	return d.openFile(name, flag, true)
}

func (d *Dir) openFile(name string, flag int, mustOwn bool) (file *os.File, err error) {
	defer d.wrapOpenError(name, &err)
	before, err := d.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) && flag&os.O_CREATE != 0 {
		return d.root.OpenFile(name, flag|os.O_EXCL, 0o600)
	}
	if err == nil {
		err = d.checkFile(before, mustOwn)
	}
	if err != nil {
		return nil, err
	}

	file, err = d.root.OpenFile(name, flag&^os.O_CREATE|syscall.O_NONBLOCK, 0) // doesn't block on a named pipe
	if err != nil {
		return nil, err
	}
	if now, err := file.Stat(); err != nil || !os.SameFile(before, now) {
		_ = file.Close()
		return nil, errors.Join(err, errLink)
	}
	return file, nil
}

// checkFile returns an error if another user may have put a link to a different file here. With
// mustOwn, it also returns an error if another user may have written the file.
func (d *Dir) checkFile(info fs.FileInfo, mustOwn bool) error {
	switch {
	case info.Mode().Type() == fs.ModeSymlink:
		return errLink
	case !info.Mode().IsRegular():
		return errNotRegular
	case info.Sys().(*syscall.Stat_t).Nlink != 1:
		return errHardLink
	case mustOwn && !Trusted(info):
		return fmt.Errorf("belongs to user %d", owner(info))
	case mustOwn && info.Mode().Perm()&0o022 != 0 && !d.isSharedByFSGroup(info):
		return errors.New("can be written by other users")
	}
	return nil
}

// isSharedByFSGroup reports whether a file is as Kubernetes leaves it on a volume with fsGroup: only this user and one of
// its groups can write it, and the directory has the setgid bit. For root, it reports false, also within AsOwner.
func (d *Dir) isSharedByFSGroup(file fs.FileInfo) bool {
	dir, err := d.Lstat(".")
	groups, _ := os.Getgroups()
	o := ownerOf(file)
	isOwn := o.UID != 0 && o.UID == os.Getuid() && slices.Contains(append(groups, os.Getegid()), o.gid)
	return err == nil && isOwn && dir.Mode()&fs.ModeSetgid != 0 && file.Mode()&0o002 == 0
}

// TempSuffix ends the name of a file that WriteFile is still writing, or has left in a crash.
const TempSuffix = ".new"

// WriteFile replaces a file atomically: after a crash, the file holds either all of the old content
// or all of the new content.
func (d *Dir) WriteFile(name string, body []byte, mode fs.FileMode) error {
	return d.WriteFrom(name, bytes.NewReader(body), mode)
}

// WriteFrom is like WriteFile, for content that may be too large for memory.
func (d *Dir) WriteFrom(name string, content io.Reader, mode fs.FileMode) error {
	temp := name + TempSuffix
	if err := d.Remove(temp); err != nil {
		return err
	}

	file, err := d.root.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if d.wrapOpenError(temp, &err); err != nil {
		return err
	}
	_, err = io.Copy(file, content)
	if err = errors.Join(err, file.Sync(), file.Close()); err == nil {
		err = d.root.Rename(temp, name)
	}
	if err != nil {
		return errors.Join(err, d.Remove(temp))
	}
	return d.Sync()
}

// Rename renames an entry that isn't a symbolic link. A missing entry is not an error. The new name
// must not exist.
func (d *Dir) Rename(name, next string) error {
	info, err := d.root.Lstat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode().Type() == fs.ModeSymlink:
		return &fs.PathError{Op: "rename", Path: d.Path(name), Err: errLink}
	}
	if _, err := d.root.Lstat(next); err == nil {
		return &fs.PathError{Op: "rename", Path: d.Path(name), Err: fmt.Errorf("%s exists", d.Path(next))}
	}
	if err := d.root.Rename(name, next); err != nil {
		return err
	}
	return d.Sync()
}

// MoveTo moves an entry to another directory, where it replaces a file with its name. If the directories are on different
// mounts, the error is syscall.EXDEV.
func (d *Dir) MoveTo(target *Dir, name string) error {
	from, fromErr := d.root.Open(".")
	to, toErr := target.root.Open(".")
	defer from.Close() // nil is allowed
	defer to.Close()
	if err := errors.Join(fromErr, toErr); err != nil {
		return err
	}
	if err := unix.Renameat(int(from.Fd()), name, int(to.Fd()), name); err != nil {
		return &fs.PathError{Op: "rename", Path: d.Path(name), Err: err}
	}
	return errors.Join(to.Sync(), from.Sync())
}

// AreOnDifferentMounts reports whether files can't be renamed from one directory to the other. Device numbers don't show
// that, because a unit's sandbox mounts each writable directory separately. Linux never renames ".", but it
// compares the mounts first (do_renameat2 in fs/namei.c).
func AreOnDifferentMounts(a, b string) bool {
	return errors.Is(unix.Rename(a+"/.", b+"/."), unix.EXDEV)
}

// Remove deletes an entry and everything in it. A missing entry is not an error.
func (d *Dir) Remove(name string) error { return d.root.RemoveAll(name) }

// Sync writes changes to the directory's entries to disk.
func (d *Dir) Sync() error {
	dir, err := d.root.Open(".")
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}

// ErrLocked is returned by Lock if another process holds the lock.
var ErrLocked = errors.New("locked by another process")

// Lock locks a file until the file is closed, and creates it if necessary. If another process holds
// the lock, Lock returns the file and ErrLocked.
func (d *Dir) Lock(name string) (*os.File, error) {
	file, err := d.OpenFile(name, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return nil, err
	}
	switch err := unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB); {
	case errors.Is(err, unix.EWOULDBLOCK):
		return file, ErrLocked
	case err != nil:
		_ = file.Close()
		return nil, &fs.PathError{Op: "lock", Path: d.Path(name), Err: err}
	}
	return file, nil
}

// Trusted reports whether root or the user of this process owns a file.
func Trusted(info fs.FileInfo) bool {
	uid := owner(info)
	return uid == 0 || int(uid) == os.Geteuid()
}

func owner(info fs.FileInfo) uint32 { return info.Sys().(*syscall.Stat_t).Uid }
