package backup

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/dustin/go-humanize"
	"golang.org/x/sys/unix"

	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/discover/prose"
	"etcdops/promote/recovery/storage"
)

// tempPrefix begins the name of a backup until it is verified. The process that writes such a file holds a lock on it.
const tempPrefix = ".etcdops-unfinished-"

// Destination is where a backup goes.
type Destination struct {
	place
	dir       *datadir.Dir
	shown     string   // the directory, as the operator has typed it
	leftovers []string // the temporary files of other backups, which may still run
}

// Open checks the path of a backup, which is a file or a directory, and --keep, which may be 0. It changes nothing.
func Open(path string, keep int) (*Destination, error) {
	d := &Destination{shown: path, place: place{keep: keep}}
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		d.shown, d.file = filepath.Split(path)
	}
	if info, err := os.Lstat(path); path == "-" || (err == nil && d.file != "" && !info.Mode().IsRegular()) {
		return nil, console.UsageError("name a file or a directory, because the backup is checked before it gets its name", "%s isn't a regular file", path)
	}
	if d.file != "" && keep > 0 {
		return nil, console.UsageError(prose.F("leave --keep out, or name a directory; to create it: `mkdir -p %s`", console.Quote(path)),
			"--keep needs a directory, and %s isn't one", path)
	}

	var err error
	if d.dir, err = datadir.Open(d.shown); errors.Is(err, fs.ErrNotExist) { // perhaps a disk isn't mounted
		return nil, console.UsageError(prose.F("to create it: `mkdir -p %s`", console.Quote(d.shown)), "the directory %s doesn't exist", d.shown)
	}
	if err == nil {
		err = cmp.Or(datadir.CheckWritable(d.dir.Path(".")), d.list())
	}
	if err != nil {
		return nil, console.UsageError(datadir.Hint(err, path), "%w", err)
	}
	return d, nil
}

// list reads the directory. That comes before the member is asked, because a backup that ends later may well have a higher revision.
func (d *Destination) list() error {
	names, err := d.dir.Names()
	for _, name := range names {
		info, statErr := d.dir.Lstat(name)
		if statErr != nil || !info.Mode().IsRegular() {
			continue
		}

		if b, isStandard := parseName(name, info.ModTime()); isStandard {
			d.standard = append(d.standard, b)
		}
		switch {
		case strings.HasPrefix(name, tempPrefix):
			d.leftovers = append(d.leftovers, name)
		case name == d.file:
			d.existing = []oldBackup{{name: name, written: info.ModTime()}}
			d.existing[0].revision, err = revisionOf(d.dir.Path(name))
		}
	}
	return err
}

// revisionOf returns oldBackup.revision. It fails if the file can't be read, because that may be the better backup.
func revisionOf(path string) (int64, error) {
	//nolint:forbidigo // it only reads; package datadir refuses files with hard links, which tools that rotate backups make
	file, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return 0, err
	}
	defer file.Close()

	revision, err := storage.SnapshotRevision(file)
	switch {
	case errors.Is(err, storage.ErrNoSnapshot):
		return notSnapshot, nil
	case err != nil && !errors.As(err, new(storage.DamagedError)):
		return 0, &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return revision, nil
}

// Close closes the directory.
func (d *Destination) Close() error { return d.dir.Close() }

// path returns the path of a file for people.
func (d *Destination) path(name string) string { return filepath.Join(d.shown, name) }

// create returns a temporary file, if there is room for about size bytes. etcd may use the same disk, and exits if that fills up.
func (d *Destination) create(size int64) (*os.File, error) {
	for _, name := range d.leftovers {
		if file, err := d.dir.Lock(name); err == nil { // its backup was killed
			d.discard(file)
		} else {
			_ = file.Close() // nil is allowed
		}
	}

	var disk unix.Statfs_t
	if unix.Statfs(d.dir.Path("."), &disk) == nil && disk.Blocks > 0 { // some file systems report no size
		if free := disk.Bavail * uint64(disk.Bsize); size > 0 && free < uint64(size) {
			return nil, fmt.Errorf("the backup needs %s, and %s are free: %w", humanize.Bytes(uint64(size)), humanize.Bytes(free), unix.ENOSPC)
		}
	}
	return d.dir.Lock(tempPrefix + rand.Text())
}

// discard closes a temporary file, and deletes it unless it has got its name.
func (d *Destination) discard(temp *os.File) {
	_, _ = d.dir.Remove(filepath.Base(temp.Name())), temp.Close() // otherwise, the next backup deletes it
}

// name renames a temporary file, so that the name survives a power cut.
func (d *Destination) name(temp *os.File, name string) error {
	if err := datadir.Replace(d.dir.Path(filepath.Base(temp.Name())), name); err != nil {
		return err
	}
	return d.dir.Sync()
}
