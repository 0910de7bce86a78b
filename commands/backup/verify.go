package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/discover/prose"
	"etcdops/promote/recovery/storage"
)

// Reader checks or reads a snapshot, as storage.VerifySnapshot does. It returns the errors of that package.
type Reader func(context.Context, *os.File) (*storage.Snapshot, error)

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

// open is Verify with any Reader.
func open(ctx context.Context, path string, read Reader) (*os.File, *storage.Snapshot, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, nil, console.UsageError("name one snapshot file", "%s isn't a regular file", path)
	}
	file, err := os.Open(path)
	if _, remote := remoteHints(path); err != nil && (remote != "" || path == stdio) {
		return nil, nil, console.UsageError("save the snapshot to a local file, and name that", "%s isn't a file on this machine", path)
	} else if err != nil {
		return nil, nil, console.UsageError(datadir.Hint(err, path), "%w", err)
	}
	return readOrClose(ctx, path, file, read)
}

func nameOfInput(path string) string {
	if path == stdio {
		return "standard input"
	}
	return path
}

func readOrClose(ctx context.Context, path string, file *os.File, read Reader) (*os.File, *storage.Snapshot, error) {
	snapshot, err := read(ctx, file)
	if err != nil {
		defer file.Close()
		return nil, nil, readFailure(path, file, err)
	}
	return file, snapshot, nil
}

func readFailure(path string, file *os.File, err error) error {
	var hint prose.Text = "don't restore it: if it is a copy, copy it again; otherwise, use another backup"
	switch {
	case errors.Is(err, storage.ErrInUse):
		return console.UsageError("to save that member, use `etcdops backup FILE`", "%s: %w", path, err)
	case isUnsupported(err) && file.Name() == path:
		return console.Fail(console.ExitFailed, fmt.Errorf("%s can't be verified on its mount: %w", path, err),
			prose.F("copy it to a local disk for a restore; to check it: `%s`", checkPipeline("cat", path)))
	case !errors.As(err, new(storage.DamagedError)):
		err = &fs.PathError{Op: "read", Path: path, Err: err}
		return console.Fail(console.ExitFailed, err, datadir.Hint(err, path))
	case errors.Is(err, storage.ErrBadSource):
		hint = "use an earlier backup, or one of another member"
	case errors.Is(err, storage.ErrNoSnapshot):
		hint = unpackHint(path, file)
	case errors.Is(err, storage.ErrNoChecksum):
		hint = "if it is a member's own database, see `etcdops member recover --help`; only if it is a whole copy of one, `etcdops etcdutl snapshot restore --skip-hash-check` takes it; otherwise, use another backup"
	}
	return console.Fail(console.ExitFailed, fmt.Errorf("%s %w", path, err), hint)
}
