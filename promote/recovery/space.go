package recovery

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/dustin/go-humanize"
	"golang.org/x/sys/unix"

	"etcdops/promote/recovery/storage"
)

// checkSpace refuses unless there is room for the copies, the draft, and the files that the logs allocate. Each may be
// on another disk. What an interrupted recovery has left counts as free.
func (r *Recovery) checkSpace(copies, draft int64) error {
	parts := []struct {
		dir   string
		bytes int64
	}{{existing(r.DataDir), copies}, {existing(r.Snap()), draft + storage.SegmentSize()}, {existing(r.WAL()), 2 * storage.SegmentSize()}}

	for _, part := range parts {
		var disk unix.Statfs_t
		if err := unix.Statfs(part.dir, &disk); err != nil {
			return &fs.PathError{Op: "statfs", Path: part.dir, Err: err}
		}

		free, needed := disk.Bavail*uint64(disk.Bsize), uint64(0)
		for _, other := range parts {
			if onSameDisk(part.dir, other.dir) {
				needed += uint64(other.bytes)
			}
		}
		for _, temp := range append(r.TempPaths(), filepath.Join(r.DataDir, tempBackup)) {
			if onSameDisk(part.dir, temp) {
				free += sizeOf(temp)
			}
		}

		if free < needed && disk.Blocks > 0 { // some file systems report no size
			return refuse(NoSpace, "free some space there, and run this command again", "%s has %s of free space, but the recovery needs %s",
				strings.Replace(part.dir, r.DataDir, r.Shown, 1), humanize.Bytes(free), humanize.Bytes(needed))
		}
	}
	return nil
}

// existing returns an absolute path or, if that is missing, the directory in which it would be created.
func existing(path string) string {
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return existing(filepath.Dir(path))
	}
	return path
}

func onSameDisk(path, other string) bool {
	var a, b unix.Stat_t
	return errors.Join(unix.Stat(path, &a), unix.Stat(other, &b)) == nil && a.Dev == b.Dev
}

// sizeOf returns the bytes in a file or directory, as far as it can be read.
func sizeOf(path string) (size uint64) {
	_ = filepath.Walk(path, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			size += uint64(info.Size())
		}
		return err
	})
	return size
}
