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
	progress := console.Progress{Console: c}
	progress.ShowOnTerminal("checking the file")
	snapshot, err := read(ctx, path, storage.VerifySnapshot)
	progress.End()
	if err != nil {
		return err
	}

	if len(snapshot.Alarms) > 0 {
		c.Notef("it was saved during the alarm %s", strings.Join(snapshot.Alarms, " and "))
	}
	line := console.Textf("%s is intact: %s", path, describe(snapshot))
	if snapshot.Version != "" {
		line += console.Textf(", from etcd %s", snapshot.Version)
	}
	return c.Print(format, Checked{path, *snapshot}, console.Page{Verdict: line + "."})
}

// read opens a snapshot file for one of package storage's readers. Its errors have an exit code and a hint.
func read(ctx context.Context, path string, reader func(context.Context, *os.File) (*storage.Snapshot, error)) (*storage.Snapshot, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, console.UsageError("name one snapshot file", "%s isn't a regular file", path)
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, console.UsageError(datadir.Hint(err, path), "%w", err)
	}
	defer file.Close()

	snapshot, err := reader(ctx, file)
	var hint prose.Text = "don't restore it: copy it again from where it was saved, or use another backup"
	switch {
	case err == nil:
		return snapshot, nil
	case !errors.As(err, new(storage.DamagedError)):
		err = &fs.PathError{Op: "read", Path: path, Err: err}
		return nil, console.Fail(console.ExitFailed, err, datadir.Hint(err, path))
	case errors.Is(err, storage.ErrNoSnapshot):
		hint = "if it is compressed or encrypted, unpack it first; otherwise, use another backup"
	case errors.Is(err, storage.ErrNoChecksum):
		hint = "only if it is such a copy, restore it with `etcdops etcdutl snapshot restore --skip-hash-check`; otherwise, use another backup"
	}
	return nil, console.Fail(console.ExitFailed, fmt.Errorf("%s %w", path, err), hint)
}
