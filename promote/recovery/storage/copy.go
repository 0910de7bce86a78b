package storage

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.etcd.io/etcd/server/v3/storage/wal"
)

// copyChunk is how many bytes are copied before an interruption is noticed.
const copyChunk = 64 << 20

// CopyTo makes a data directory with the member's database, snapshots and log, and syncs it to disk.
func (d *Data) CopyTo(ctx context.Context, dataDir string) error {
	return d.copyWith(ctx, dataDir, slices.Compact([]string{d.Database(), d.db.path}))
}

// CopyTo is like Data.CopyTo for files that may be damaged, so it copies all databases.
func (p Paths) CopyTo(ctx context.Context, dataDir string) error {
	return p.copyWith(ctx, dataDir, p.Databases())
}

// Databases returns the files in Snap that may be databases. It ignores errors, which CopyTo reports.
func (p Paths) Databases() []string {
	paths, _ := filesIn(p.Snap(), "db")
	return paths
}

func (p Paths) copyWith(ctx context.Context, dataDir string, databases []string) error {
	to := Paths{DataDir: dataDir}
	snapshots, err := filesIn(p.Snap(), ".snap")
	segments, logErr := filesIn(p.WAL(), ".wal")
	if err = errors.Join(err, logErr); err != nil {
		return err
	}
	if err := copyFiles(ctx, to.Snap(), append(snapshots, databases...)...); err != nil {
		return err
	}
	if err := copyFiles(ctx, to.WAL(), segments...); err != nil {
		return err
	}
	return errors.Join(syncFile(filepath.Dir(to.Snap())), syncFile(dataDir))
}

// Size returns the most bytes that CopyTo writes. It needs no lock.
func (p Paths) Size() int64 { return p.sizeWith(p.Databases()) }

// Size is like Paths.Size, but leaves out unused databases, such as that of an interrupted recovery.
func (d *Data) Size() int64 { return d.sizeWith(slices.Compact([]string{d.Database(), d.db.path})) }

func (p Paths) sizeWith(databases []string) (size int64) {
	snapshots, _ := filesIn(p.Snap(), ".snap")
	segments, _ := filesIn(p.WAL(), ".wal")
	for _, path := range slices.Concat(databases, snapshots, segments) {
		if info, err := os.Stat(path); err == nil {
			size += info.Size()
		}
	}
	return size
}

// SegmentSize returns the bytes that etcd allocates for each file of a log.
func SegmentSize() int64 { return wal.SegmentSizeBytes }

// filesIn returns the paths in a directory that have a suffix, sorted.
func filesIn(dir, suffix string) (paths []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if strings.HasSuffix(entry.Name(), suffix) {
			paths = append(paths, filepath.Join(dir, entry.Name()))
		}
	}
	return paths, err
}

func copyFiles(ctx context.Context, dir string, paths ...string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for _, path := range paths {
		if err := copyFile(ctx, path, filepath.Join(dir, filepath.Base(path))); err != nil {
			return err
		}
	}
	return syncFile(dir)
}

func copyFile(ctx context.Context, from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err = CopyAll(ctx, target, source); err == nil {
		err = target.Sync()
	}
	return errors.Join(err, target.Close())
}

// CopyAll is like io.Copy, but can be interrupted.
func CopyAll(ctx context.Context, to io.Writer, from io.Reader) error {
	for ctx.Err() == nil {
		if _, err := io.CopyN(to, from, copyChunk); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// Move renames a file or a directory so that both it and its new name survive a power cut.
func Move(from, to string) error {
	if err := syncFile(from); err != nil {
		return err
	}
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return syncFile(filepath.Dir(to))
}

func syncFile(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(file.Sync(), file.Close())
}
