package backup

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"syscall"

	"github.com/dustin/go-humanize"

	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/promote/recovery/storage"
)

// stdio is the path that stands for standard output, or with --check for standard input.
const stdio = "-"

// maxPiped is the size of the largest snapshot that is read from a pipe.
const maxPiped = 128 << 30

// pipe is the Destination for standard output. It gets no byte before the snapshot is verified.
type pipe struct{ *console.Console }

func openPipe(c *console.Console, keep int) (*pipe, error) {
	out, _ := console.File(c.Stdout)
	info, err := out.Stat()
	isDiscarded := err == nil && info.Mode()&fs.ModeCharDevice != 0 // such as /dev/null

	switch {
	case keep > 0:
		return nil, console.UsageError("leave --keep out, or name a directory", "--keep needs a directory, and - is standard output")
	case c.StdoutWidth > 0:
		return nil, console.UsageError("name a file, or add a pipe: see `etcdops help backup`", "standard output is a terminal")
	case c.IsMerged && !isDiscarded:
		return nil, console.UsageError("leave 2>&1 out, or name a file", "standard error goes to the same place, so messages would damage the snapshot")
	}
	return &pipe{c}, nil
}

// checkForPipe returns an error if there is a doubt about a backup. In a pipe, it would have no name that shows this.
func checkForPipe(doubt string) error {
	if doubt == "" {
		return nil
	}
	return console.Fail(console.ExitFailed, fmt.Errorf("nothing was written: %s", doubt), "to save it anyway, name a file instead of -")
}

// Close implements Destination.
func (p *pipe) Close() error { return nil }

func (p *pipe) create(int64) (*draft, error) { return newTemporary(p.Console) }

func (p *pipe) finish(ctx context.Context, verified *draft, result *Result, saved newBackup, format string) error {
	if err := checkForPipe(saved.doubt); err != nil {
		return err
	}

	signal.Ignore(syscall.SIGPIPE) // a closed pipe is a failure like any other
	err := untilCancelled(ctx, func() error {
		_, err := io.Copy(p.Stdout, io.NewSectionReader(verified.file, 0, result.Size))
		if file, isFile := console.File(p.Stdout); isFile && err == nil {
			return syncIfPossible(file)
		}
		return err
	})
	if err != nil {
		return console.Fail(console.ExitFailed, fmt.Errorf("the backup is incomplete: %w", err), "delete what was written, see why the reader or its disk has failed, and run this command again")
	}

	result.File = stdio
	return p.ToStderr().Print(format, result, result.page("to standard output"))
}

// IsPipe reports whether a path is a named pipe, or "-".
func IsPipe(path string) bool {
	info, err := os.Stat(path)
	return path == stdio || (err == nil && info.Mode().Type() == fs.ModeNamedPipe)
}

// readPipe is like open for a path that IsPipe. It returns a temporary file.
func readPipe(ctx context.Context, c *console.Console, path string, read Reader) (*os.File, *storage.Snapshot, error) {
	d, err := newTemporary(c)
	if err != nil {
		return nil, nil, err
	}
	err = untilCancelled(ctx, func() error {
		if path == stdio {
			return fill(d, c.Stdin, maxPiped)
		}
		source, err := os.Open(path)
		if err != nil {
			return console.UsageError(datadir.Hint(err, path), "%w", err)
		}
		defer source.Close()
		return fill(d, source, maxPiped)
	})
	if err != nil {
		d.discard()
		return nil, nil, err
	}

	defer c.Await("checking the file")()
	return readOrClose(ctx, nameOfInput(path), d.file, read)
}

// fill copies a snapshot into a draft. Of anything else, it only copies the beginning, which is enough to refuse it.
func fill(d *draft, source io.Reader, limit int64) error {
	limited := &io.LimitedReader{R: source, N: limit + 1}
	head, err := io.ReadAll(io.LimitReader(limited, storage.HeadSize))
	if err != nil {
		return console.UsageError("name a file, or add a pipe", "%w", err)
	}
	var content io.Reader = bytes.NewReader(head)
	if storage.MayBeDatabase(head) {
		content = io.MultiReader(content, limited)
	}

	switch _, err := io.Copy(d, content); {
	case err != nil:
		return d.failure(err)
	case limited.N == 0:
		return console.UsageError("save it to a file, and name that", "the pipe has more than %s", humanize.IBytes(uint64(limit)))
	}
	return nil
}

// untilCancelled returns when work has ended or ctx is done. A signal doesn't interrupt a call that waits for a pipe.
func untilCancelled(ctx context.Context, work func() error) error {
	done := make(chan error, 1)
	go func() { done <- work() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
