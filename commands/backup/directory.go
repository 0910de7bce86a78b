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
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/promote/recovery/storage"
)

// tempPrefix begins the name of a backup until it is verified. The process that writes such a file holds a lock on it.
const tempPrefix = ".etcdops-unfinished-"

// Destination is where a backup goes.
type Destination struct {
	dir   *datadir.Dir
	shown string // the directory, as the operator has typed it
	file  string // the name that the operator has chosen; "" if the path is a directory
	keep  int    // see decide
}

// Open checks the path of a backup, which is a file or a directory, and --keep, which may be 0. It changes nothing.
func Open(path string, keep int) (*Destination, error) {
	d := &Destination{shown: path, keep: keep}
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

	dir, err := datadir.Open(d.shown)
	if errors.Is(err, fs.ErrNotExist) { // perhaps a disk isn't mounted
		return nil, console.UsageError(prose.F("to create it: `mkdir -p %s`", console.Quote(d.shown)), "the directory %s doesn't exist", d.shown)
	}
	if err = cmp.Or(err, datadir.CheckWritable(cmp.Or(d.shown, "."))); err != nil {
		return nil, console.UsageError(datadir.Hint(err, path), "%w", err)
	}
	d.dir = dir
	return d, nil
}

// Close closes the directory.
func (d *Destination) Close() error { return d.dir.Close() }

// path returns the path of a file for people.
func (d *Destination) path(name string) string { return filepath.Join(d.shown, name) }

// create returns a temporary file, if there is room for about size bytes. etcd may use the same disk, and exits if that fills up.
func (d *Destination) create(size int64) (*os.File, error) {
	names, err := d.dir.Names()
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if strings.HasPrefix(name, tempPrefix) {
			d.discardIfAbandoned(name)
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

// discardIfAbandoned deletes the temporary file of a backup that was killed.
func (d *Destination) discardIfAbandoned(name string) {
	file, err := d.dir.Lock(name)
	if err == nil {
		d.discard(file)
	} else {
		_ = file.Close() // nil is allowed
	}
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

// older returns the file that the operator has named, if it exists, or else a cluster's backups in the directory.
func (d *Destination) older(cluster member.ClusterID) (backups []oldBackup, _ error) {
	if d.file != "" {
		return d.olderFile()
	}
	names, err := d.dir.Names()
	for _, name := range names {
		b, isOurs := parseName(name, cluster)
		if info, err := d.dir.Lstat(name); isOurs && err == nil && info.Mode().IsRegular() {
			backups = append(backups, b)
		}
	}
	return backups, err
}

// olderFile fails if the file can't be read, because it may be the better backup.
func (d *Destination) olderFile() ([]oldBackup, error) {
	//nolint:forbidigo // it only reads; package datadir refuses files with hard links, which tools that rotate backups make
	file, err := os.OpenFile(d.dir.Path(d.file), os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer file.Close()

	revision, err := storage.SnapshotRevision(file)
	if err != nil && !errors.As(err, new(storage.DamagedError)) {
		return nil, &fs.PathError{Op: "read", Path: file.Name(), Err: err}
	}
	return []oldBackup{{name: d.file, revision: revision}}, nil
}
