package preflight

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"etcdops/discover/datadir"
	"etcdops/discover/prose"
	"etcdops/promote/etcd"
)

const (
	// spaceFactor is the disk space that the new member needs, as a multiple of the database size: one
	// part for the received snapshot, and one for growth.
	spaceFactor = 2
	// logSpace is the size of the log files that etcd allocates, in bytes (SegmentSizeBytes in
	// server/storage/wal/wal.go).
	logSpace = 64 << 20
	// reservedFiles is the number of open files that etcd reserves for itself
	// (reservedInternalFDNum in server/embed/etcd.go).
	reservedFiles = 150
	// File systems in memory: tmpfs and ramfs (statfs(2)).
	tmpfsMagic, ramfsMagic = 0x01021994, 0x858458f6
)

// dataDir checks that there is enough space for the member's data, that the data will last,
// and that no other data is overwritten.
func (c *check) dataDir() {
	dir, wal := c.Plan.DataDir, c.Plan.WALDir
	if found, err := etcd.HasLog(dir, wal); err != nil || found {
		c.refuse("use an etcdops proxy with another --data-dir", "%s contains the data of a member", dir)
	}
	if entries, err := os.ReadDir(wal); wal != "" && err == nil && len(entries) > 0 {
		c.refuse("move those files aside, or start the proxy with another --wal-dir", "etcd would delete the files in --wal-dir %s", wal)
	}

	if opened, err := datadir.Open(dir); err == nil {
		defer opened.Close()
		if other := opened.Other; other != 0 && os.Geteuid() == 0 {
			c.refuse("run the proxy as that user, or use a --data-dir that only root can replace",
				"etcd would run as root in %s, and user %d could make it overwrite any file", dir, other)
		}
	}

	c.space("the member", spaceFactor*c.database()+logSpace, "free some space")
	c.dirLasts("--data-dir", dir)
	c.dirLasts("--wal-dir", wal)
	c.survivesReboot(c.Plan.Binary.Path, "copy it to /usr/local/bin, for example")
}

// spaceForLog checks that a demotion can move the log from --wal-dir to the data directory.
func (c *check) spaceForLog() {
	const otherwise = "; or, to delete the member's data, add --discard-data"
	var size int64
	err := etcd.EachLogFile(c.Plan.WALDir, func(_ *datadir.Dir, file *os.File) error {
		length, err := file.Seek(0, io.SeekEnd)
		size += length
		return err
	})
	if err != nil {
		c.refuse(cmp.Or(datadir.Hint(err, c.Plan.WALDir), "check that file")+otherwise, "the member's log can't be kept: %v", err)
	}
	if datadir.AreOnDifferentMounts(c.Plan.WALDir, c.Plan.DataDir) { // otherwise, the files are renamed
		c.space("keeping the log from --wal-dir", size, "free some space"+otherwise)
	}
}

// space checks that the data directory's disk has need bytes free. purpose says for what.
func (c *check) space(purpose string, need int64, hint prose.Text) {
	dir := c.Plan.DataDir
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		c.refuse(prose.F("check it with: df %s", dir), "%s: %v", dir, err)
	} else if free := disk.Bavail * uint64(disk.Bsize); free < uint64(need) {
		c.refuse(hint, "%s has %s of free space, but %s needs %s", dir, humanize.IBytes(free), purpose, humanize.IBytes(uint64(need)))
	}
}

// dirLasts checks that the directory of a flag, which may be empty, survives a reboot, and outlasts a container.
func (c *check) dirLasts(flag, dir string) {
	if dir != "" && temporary(dir) == "" && readContainer().losesDir(realPath(dir)) {
		c.refuseLoss(prose.F("start the proxy with its %s on a named volume or a volume claim: see docs/containers.md", flag),
			dir, "not on a persistent volume, so re-creating this container would lose the member")
	}
	c.survivesReboot(dir, prose.F("start the proxy with a %s on a disk", flag))
}

// survivesReboot checks that a path, which may be empty, survives a reboot.
func (c *check) survivesReboot(path string, hint prose.Text) {
	if problem := temporary(path); path != "" && problem != "" {
		c.refuseLoss(hint, path, problem)
	}
}

// refuseLoss refuses a path that will be lost, except in a test.
func (c *check) refuseLoss(hint prose.Text, path, problem string) {
	if !etcd.IsOn(c.settings["unsafe-no-fsync"]) { // with this flag, the data doesn't survive a crash anyway
		c.refuse(hint+"; for a test, add: -- --unsafe-no-fsync", "%s is %s", path, problem)
	}
}

// realPath returns the part of an absolute path that exists, without links.
func realPath(path string) string {
	real, err := filepath.EvalSymlinks(path)
	for errors.Is(err, fs.ErrNotExist) { // etcd creates --wal-dir
		path = filepath.Dir(path)
		real, err = filepath.EvalSymlinks(path)
	}
	return real
}

// temporary returns why the system may delete a file or directory, or "".
func temporary(path string) string {
	real := realPath(path)
	// The system deletes old files in these directories, and all files of a service with PrivateTmp=
	// when it stops (tmpfiles.d(5), systemd.exec(5)).
	for _, temp := range []string{"/tmp", "/var/tmp"} {
		if strings.HasPrefix(real+"/", temp+"/") {
			return "in " + temp + ", where the system deletes files"
		}
	}
	if info, err := os.Stat(real); err == nil && !info.IsDir() {
		return "" // a program may be in memory, for example if the machine boots from the network
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(real, &disk); err == nil && (uint32(disk.Type) == tmpfsMagic || uint32(disk.Type) == ramfsMagic) {
		return "in memory and would be lost at the next reboot"
	}
	return ""
}

func (c *check) database() int64 {
	size := int64(0)
	for _, m := range c.members {
		size = max(size, m.DBSize)
	}
	return size
}

// limits checks the limits of this process. They were set for a proxy, but will apply to etcd.
func (c *check) limits() {
	var files unix.Rlimit
	// Only the hard limit matters, because Go programs raise the soft limit to it.
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &files); err == nil {
		if open := c.proxy.Connections(); files.Max < uint64(open+reservedFiles) {
			c.refuse(prose.F("raise LimitNOFILE= or ulimit -Hn to more than %d and restart the proxy", open+reservedFiles),
				"etcd may open %d files, but needs %d for itself and %d for the connections that are open now", files.Max, reservedFiles, open)
		}
	}
	// etcd needs memory for its database's pages and for an index of the keys.
	need := uint64(c.database() + logSpace)
	if limit := memoryLimit("/sys/fs/cgroup", controlGroups()); limit < need {
		c.refuse("raise MemoryMax= or MemoryHigh= and restart the proxy", "this process may use %s of memory, but the member needs %s", humanize.IBytes(limit), humanize.IBytes(need))
	}
}

// memoryLimit returns the lowest memory limit of the control groups and their parents, in bytes
// (cgroups(7)).
func memoryLimit(root string, groups []procfs.Cgroup) uint64 {
	lowest := uint64(math.MaxUint64)
	for _, group := range groups {
		dir := root
		if slices.Contains(group.Controllers, "memory") { // cgroup v1
			dir = filepath.Join(root, "memory")
		}
		for path := filepath.Join("/", group.Path); ; path = filepath.Dir(path) {
			for _, file := range []string{"memory.max", "memory.high", "memory.limit_in_bytes"} {
				text, _ := datadir.ReadKernelFile(filepath.Join(dir, path, file))
				if limit, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil {
					lowest = min(lowest, limit)
				}
			}
			if path == "/" {
				break
			}
		}
	}
	return lowest
}

// controlGroups returns the control groups of this process, such as /system.slice/etcd.service.
func controlGroups() []procfs.Cgroup {
	self, err := procfs.Self()
	if err != nil {
		return nil
	}
	groups, _ := self.Cgroups()
	return groups
}

func serviceUnit() string {
	for _, group := range controlGroups() {
		isSystemd := group.HierarchyID == 0 || slices.Contains(group.Controllers, "name=systemd") // cgroup v2 or v1
		if unit := filepath.Base(group.Path); isSystemd && strings.HasSuffix(unit, ".service") {
			return unit
		}
	}
	return ""
}
