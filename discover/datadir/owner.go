package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
)

// WorkingDir is the path of a data directory whose owner may not enter the directory above, as with systemd's DynamicUser=.
const WorkingDir = "/proc/self/cwd"

// BecomeOwner makes a process of root run as the user and the group of a data directory's agent, until it
// exits. It returns an absolute path by which the process can then reach the directory.
func BecomeOwner(dataDir string) (path string, err error) {
	if path, err = filepath.Abs(dataDir); err != nil {
		return "", err
	}
	info, err := os.Stat(filepath.Join(path, StateDir))
	if err != nil {
		return path, err
	}
	return ownerOf(info).Become(path)
}

// AsOwner is like BecomeOwner, but only while read runs, and it keeps the working directory. The whole process is
// that user meanwhile. If no agent has used the directory, the user stays the same.
func AsOwner(dataDir string, read func(path string) error) (err error) {
	path, _ := filepath.Abs(dataDir)
	info, err := os.Stat(filepath.Join(path, StateDir))
	if err != nil || os.Geteuid() != 0 || owner(info) == 0 {
		return read(path)
	}

	dir, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer dir.Close()

	groups, _ := os.Getgroups()
	o, gid := ownerOf(info), os.Getegid()
	defer func() {
		failed := errors.Join(syscall.Seteuid(0), syscall.Setegid(gid), syscall.Setgroups(groups))
		if err == nil {
			err = failed
		}
	}()
	if err := errors.Join(syscall.Setgroups(nil), syscall.Setegid(o.gid), syscall.Seteuid(o.UID)); err != nil {
		return fmt.Errorf("become user %s: %w", UserName(o.UID), err)
	}

	if _, hidden := os.Stat(path); hidden != nil { // see WorkingDir
		path = fmt.Sprint("/proc/self/fd/", dir.Fd())
	}
	return read(path)
}

// Owner is the user whose data a command works on.
type Owner struct {
	UID    int
	gid    int
	groups []int
}

func ownerOf(info fs.FileInfo) Owner {
	return Owner{UID: int(owner(info)), gid: int(info.Sys().(*syscall.Stat_t).Gid)}
}

// OwnerOf returns the owner of a file, with that user's groups.
func OwnerOf(path string) (Owner, error) {
	info, err := os.Stat(path)
	if err != nil {
		return Owner{}, err
	}
	o := ownerOf(info)
	if found, err := user.LookupId(strconv.Itoa(o.UID)); err == nil {
		o.gid, _ = strconv.Atoi(found.Gid)
		ids, _ := found.GroupIds()
		for _, id := range ids {
			if gid, err := strconv.Atoi(id); err == nil {
				o.groups = append(o.groups, gid)
			}
		}
	} else if o.gid == 0 { // chown has left the group as root's, but that isn't this user's group
		o.gid = o.UID
	}
	return o, nil
}

// CheckPath returns an error if a part of an absolute path belongs to a third user, who could lead root to the owner's
// other files. Missing parts are accepted.
func (o Owner) CheckPath(path string) error { return o.checkPath(path, new(int)) }

func (o Owner) checkPath(path string, links *int) error {
	for ; path != "/"; path = filepath.Dir(path) {
		if info, err := os.Lstat(path); err == nil && owner(info) != 0 && int(owner(info)) != o.UID {
			return fmt.Errorf("the data belongs to user %s, but %s to user %s", UserName(o.UID), path, UserName(int(owner(info))))
		}
		target, err := os.Readlink(path)
		if err != nil {
			continue
		}
		dir, err := filepath.EvalSymlinks(filepath.Dir(path))
		if *links++; err != nil || *links > maxLinks {
			return &fs.PathError{Op: "open", Path: path, Err: syscall.ELOOP}
		}
		if !filepath.IsAbs(target) {
			target = filepath.Join(dir, target)
		}
		if err := o.checkPath(filepath.Clean(target), links); err != nil {
			return err
		}
	}
	return nil
}

// Become is like BecomeOwner for this user. dataDir must be absolute.
func (o Owner) Become(dataDir string) (path string, err error) {
	if os.Geteuid() != 0 || o.UID == 0 {
		return dataDir, nil
	}
	err = errors.Join(os.Chdir(dataDir), syscall.Setgroups(o.groups), syscall.Setgid(o.gid), syscall.Setuid(o.UID))
	if _, hidden := os.Stat(dataDir); hidden != nil {
		return WorkingDir, err
	}
	return dataDir, err
}
