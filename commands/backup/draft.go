package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"golang.org/x/sys/unix"

	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/discover/prose"
)

// The reserve is the space that a snapshot leaves to etcd, which exits if it can't allocate the next file of its log.
const (
	maxReserve    = 256 << 20
	reserveShare  = 10      // it is at most a tenth of the disk
	checkInterval = 1 << 20 // the free space is read again after this many bytes, because others write too
)

// draft is a file for a snapshot that isn't verified yet. It refuses writes that would use up the disk's reserve.
type draft struct {
	file      *os.File
	dir       string     // where it is, for people
	elsewhere prose.Text // how to use another place
	name      string     // "" if it is temporary, and has none
	discard   func()     // closes the file, and deletes it unless it has got its final name

	unchecked int // the bytes that have been written since checkRoom
}

// newTemporary returns a draft without a name. A snapshot has all secrets, and may be too large for /tmp, which is often memory.
func newTemporary(c *console.Console) (*draft, error) {
	d := &draft{dir: cmp.Or(c.Getenv("TMPDIR"), "/var/tmp"), elsewhere: "set TMPDIR to a directory on a local disk that has room for the snapshot"}
	var err error
	if d.file, err = datadir.UnnamedIn(d.dir, nil); err != nil {
		return nil, d.failure(err)
	}
	d.discard = func() { _ = d.file.Close() }
	return d, nil
}

func (d *draft) Write(p []byte) (int, error) {
	if d.unchecked += len(p); d.unchecked >= checkInterval {
		d.unchecked = 0
		if err := d.checkRoom(checkInterval); err != nil && d.hasReserve() {
			return 0, &fs.PathError{Op: "write to", Path: d.dir, Err: err}
		}
	}
	return d.file.Write(p)
}

// checkRoom returns an error unless the disk has room for size more bytes, and for its reserve.
func (d *draft) checkRoom(size int64) error {
	var disk unix.Statfs_t
	if unix.Fstatfs(int(d.file.Fd()), &disk) != nil || disk.Blocks == 0 { // some file systems report no size
		return nil
	}
	free, needed := disk.Bavail*uint64(disk.Bsize), uint64(max(size, 0))
	reserve := min(maxReserve, disk.Blocks*uint64(disk.Bsize)/reserveShare)

	switch {
	case free < needed+reserve && d.hasReserve():
		return prose.AlsoWrap(fmt.Errorf("the snapshot needs another %s, but %s are free, and %s must stay free for etcd",
			humanize.IBytes(needed), humanize.IBytes(free), humanize.IBytes(reserve)), unix.ENOSPC)
	case free < needed:
		return fmt.Errorf("the backup needs %s, and %s are free: %w", humanize.Bytes(needed), humanize.Bytes(free), unix.ENOSPC)
	}
	return nil
}

// hasReserve reports whether etcd may need the draft's disk. That takes a moment, so it is only called if room is short.
func (d *draft) hasReserve() bool { return d.name == "" || isOnMembersDisk(d.file) }

// sync writes the draft to the disk, unless it is temporary.
func (d *draft) sync() error {
	if d.name == "" {
		return nil
	}
	return d.file.Sync()
}

// failure adds an exit code and a hint to an error of the draft's disk.
func (d *draft) failure(err error) error {
	if d.name == "" {
		return console.Fail(console.ExitFailed, fmt.Errorf("can't use a temporary file in %s: %w", d.dir, err), d.elsewhere)
	}
	return console.Fail(console.ExitFailed, fmt.Errorf("nothing was saved: %w", err), cmp.Or(datadir.Hint(err, d.dir), "run this command again"))
}

// isUnsupported reports whether an error says that a mount can't map, lock or read a file as bbolt needs it.
func isUnsupported(err error) bool {
	errno, _ := errors.AsType[unix.Errno](err)
	return slices.Contains([]unix.Errno{unix.ENODEV, unix.ENOLCK, unix.ENOSYS, unix.EOPNOTSUPP, unix.EINVAL, unix.ESPIPE, unix.EPERM}, errno)
}

// writeLock matches a lock on a whole file, and captures its kind, its process and its device (proc_locks(5)).
var writeLock = regexp.MustCompile(`(FLOCK|OFDLCK) +ADVISORY +WRITE +(-?\d+) +(\w+:\w+):\d+ 0 EOF`)

// isOnMembersDisk reports whether a running etcd has its log or its database on the file system of a file that this
// process has locked. The kernel's list of locks shows that without any settings, and for etcd's log also to another
// user or container. Its device numbers differ from those of stat on btrfs.
func isOnMembersDisk(locked *os.File) bool {
	read := func(path string) string {
		content, _ := os.ReadFile(path) // only Linux has these files
		return string(content)
	}
	own := writeLock.FindStringSubmatch(read(fmt.Sprint("/proc/self/fdinfo/", locked.Fd())))
	for _, lock := range writeLock.FindAllStringSubmatch(read("/proc/locks"), -1) {
		kind, pid, device := lock[1], lock[2], lock[3]
		if own == nil || device != own[3] {
			continue
		}

		// etcd locks its log with F_OFD_SETLK, which few other programs use. bbolt uses flock.
		if kind == "OFDLCK" || strings.Contains(read("/proc/"+pid+"/maps"), "/member/snap/db") {
			return true
		}
	}
	return false
}
