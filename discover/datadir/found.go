package datadir

import (
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
)

// Found is an open file whose path the operator hasn't named.
type Found struct {
	*os.File

	// Other is another user who can change or replace the file, as in Dir. 0 means none.
	Other uint32
	// InOthersDir means that the path may lead to another file when it is opened again.
	InOthersDir bool

	path []fs.FileInfo // the file, and then each directory above it
}

// OpenFound opens a regular file for reading. Like Open, it follows no links of other users.
func OpenFound(path string) (*Found, error) {
	for range maxLinks {
		dir, err := Open(filepath.Dir(path))
		if err != nil {
			return nil, err
		}
		found, target, err := dir.openFound(filepath.Base(path))
		_ = dir.Close()
		if target == "" {
			return found, err
		}
		path = target
	}
	return nil, &fs.PathError{Op: "open", Path: path, Err: syscall.ELOOP}
}

// openFound returns a file, or else the target of a link that can be trusted.
func (d *Dir) openFound(name string) (_ *Found, target string, err error) {
	if info, err := d.Lstat(name); err == nil && info.Mode().Type() == fs.ModeSymlink && Trusted(info) && d.Other == 0 {
		if target, err = d.root.Readlink(name); err != nil || filepath.IsAbs(target) {
			return nil, target, err
		}
		return nil, d.Path(target), nil
	}
	file, err := d.openFile(name, os.O_RDONLY, false)
	if err != nil {
		return nil, "", err
	}
	f := &Found{File: file, Other: d.Other, InOthersDir: d.Other != 0}
	info, err := file.Stat()
	for path := d.Path(name); err == nil; info, err = os.Stat(path) {
		f.path = append(f.path, info)
		if f.Other == 0 && !Trusted(info) {
			f.Other = owner(info)
		}
		if path == "/" {
			return f, "", nil
		}
		path = filepath.Dir(path)
	}
	_ = file.Close()
	return nil, "", err
}

// IsShared reports whether still more users than Other may be able to change or replace the file.
func (f *Found) IsShared() bool {
	ownGroups := []string{"0", strconv.Itoa(os.Getegid())}
	if other, err := user.LookupId(fmt.Sprint(f.Other)); err == nil {
		ownGroups = append(ownGroups, other.Gid)
	}
	return slices.ContainsFunc(f.path, func(info fs.FileInfo) bool {
		mode := info.Mode()
		isWritable := mode&0o002 != 0 || (mode&0o020 != 0 && !slices.Contains(ownGroups, group(info)))
		isProtected := info.IsDir() && mode&fs.ModeSticky != 0
		return (isWritable && !isProtected) || (!Trusted(info) && owner(info) != f.Other)
	})
}

// IsSwappable reports whether another user can make the path lead to another file.
func (f *Found) IsSwappable() bool { return f.InOthersDir || f.IsShared() }

// OpenNamedBy is like OpenFound, for a secret whose path another user has chosen. That user must own the file, or be
// able to read it. With uid 0, there is no such condition.
func OpenNamedBy(path string, uid uint32) (*Found, error) {
	f, err := OpenFound(path)
	if err != nil || uid == 0 || owner(f.path[0]) == uid || f.isReadableBy(uid) {
		return f, err
	}
	_ = f.Close()
	return nil, &fs.PathError{Op: "open", Path: path, Err: fmt.Errorf("user %s has named this file, but may not read it", UserName(int(uid)))}
}

func (f *Found) isReadableBy(uid uint32) bool {
	var groups []string
	if found, err := user.LookupId(fmt.Sprint(uid)); err == nil {
		groups, _ = found.GroupIds()
	}
	return !slices.ContainsFunc(f.path, func(info fs.FileInfo) bool {
		needed := fs.FileMode(0o004)
		if info.IsDir() {
			needed = 0o001
		}
		if slices.Contains(groups, group(info)) {
			needed <<= 3
		}
		return owner(info) != uid && info.Mode()&needed == 0
	})
}

func group(info fs.FileInfo) string { return fmt.Sprint(info.Sys().(*syscall.Stat_t).Gid) }
