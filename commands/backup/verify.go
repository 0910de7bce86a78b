package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/discover/prose"
	"etcdops/promote/recovery/storage"
)

// Checked is what "backup --check" prints as JSON.
type Checked struct {
	File string `json:"file"`
	storage.Snapshot
}

// Check verifies a snapshot file, and prints the result in a format.
func Check(ctx context.Context, c *console.Console, path, format string) error {
	file, snapshot, err := Verify(ctx, c, path)
	if err != nil {
		return err
	}
	defer file.Close()

	if len(snapshot.Alarms) > 0 {
		c.Notef("it was saved during the alarm %s", strings.Join(snapshot.Alarms, " and "))
	}
	line := console.Textf("%s is intact: %s", path, describe(snapshot))
	if snapshot.Version != "" {
		line += console.Textf(", from etcd %s", snapshot.Version)
	}
	return c.Print(format, Checked{path, *snapshot}, console.Page{Verdict: line + "."})
}

// Verify returns an open snapshot file, if it is intact. Its errors have an exit code and a hint, and may wrap a storage.DamagedError.
func Verify(ctx context.Context, c *console.Console, path string) (*os.File, *storage.Snapshot, error) {
	defer c.Await("checking the file")()
	return open(ctx, path, storage.VerifySnapshot)
}

// VerifyDatabase is like Verify for a member's own database, which has no checksum.
func VerifyDatabase(ctx context.Context, c *console.Console, path string) (*os.File, *storage.Snapshot, error) {
	defer c.Await("checking the file")()
	return open(ctx, path, storage.ReadSnapshot)
}

// open is Verify with any of package storage's readers.
func open(ctx context.Context, path string, read func(context.Context, *os.File) (*storage.Snapshot, error)) (*os.File, *storage.Snapshot, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, nil, console.UsageError("name one snapshot file", "%s isn't a regular file", path)
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, nil, console.UsageError(datadir.Hint(err, path), "%w", err)
	}
	snapshot, err := read(ctx, file)
	if err != nil {
		_ = file.Close()
		return nil, nil, readFailure(path, err)
	}
	return file, snapshot, nil
}

func readFailure(path string, err error) error {
	var hint prose.Text = "don't restore it: copy it again from where it was saved, or use another backup"
	switch {
	case errors.Is(err, storage.ErrInUse):
		return console.UsageError("to save that member, use `etcdops backup FILE`", "%s: %w", path, err)
	case !errors.As(err, new(storage.DamagedError)):
		err = &fs.PathError{Op: "read", Path: path, Err: err}
		return console.Fail(console.ExitFailed, err, datadir.Hint(err, path))
	case errors.Is(err, storage.ErrNoSnapshot):
		hint = "if it is compressed or encrypted, unpack it first; otherwise, use another backup"
	case errors.Is(err, storage.ErrNoChecksum):
		hint = "only if it is such a copy, restore it with `etcdops etcdutl snapshot restore --skip-hash-check`; otherwise, use another backup"
	}
	return console.Fail(console.ExitFailed, fmt.Errorf("%s %w", path, err), hint)
}
