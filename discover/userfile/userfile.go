// Package userfile reads the files that users name in settings: config files, passwords, certificates and keys.
// Call [Read], and then [Decode] or [PEM], which accept the forms in which editors and other programs save them.
// End each error about the content with [File.Cite].
package userfile

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"
	"syscall"

	"etcdops/discover/prose"
	"etcdops/discover/quote"
)

// Limit is the largest size of a kind of file, in bytes.
type Limit int64

// The limits. docs/reference/files.md states them.
const (
	TextLimit Limit = 1 << 20  // a config file or a password file
	TLSLimit  Limit = 16 << 20 // certificates, a key or revocation lists
)

// badContent returns the error for a file that was complete when it was read, and can't be used as it is. Other errors
// of this package aren't a *prose.Problem.
func badContent(path, problem string, hint prose.Text) error {
	return &prose.Problem{Message: path + " " + problem, Hint: hint}
}

// pipes maps the path of each pipe to its last content, because a pipe can be read only once.
var pipes sync.Map

// Read returns the content of a file. It waits for the writer of a pipe until ctx is done. If a pipe is read
// again and has no new writer, Read returns the same content. A file beyond the limit is a *prose.Problem.
func Read(ctx context.Context, path string, limit Limit) ([]byte, error) {
	type result struct {
		content []byte
		err     error
	}
	done := make(chan result, 1)
	go func() { // it may outlive ctx, because open(2) can't be cancelled
		content, err := read(path, limit)
		done <- result{content, err}
	}()
	select {
	case r := <-done:
		return r.content, r.err
	case <-ctx.Done():
		return nil, &fs.PathError{Op: "waiting for", Path: path, Err: ctx.Err()}
	}
}

// ReadStored is like Read, for a file that is checked for changes, or that etcd reads too. It refuses a pipe, and so
// doesn't wait.
func ReadStored(path string, limit Limit) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && info.Mode().Type() == fs.ModeNamedPipe {
		return nil, badContent(path, "is a pipe, which can be read only once", "save its content in a file, and use that")
	}
	return read(path, limit)
}

func read(path string, limit Limit) ([]byte, error) {
	mode := os.O_RDONLY
	last, wasPipe := pipes.Load(path)
	if wasPipe {
		mode |= syscall.O_NONBLOCK
	}
	file, err := os.OpenFile(path, mode, 0) //nolint:forbidigo // it only reads
	if err != nil {
		return nil, err
	}
	defer file.Close()

	info, statErr := file.Stat()
	content, err := ReadOpen(file, path, limit)
	switch err = cmp.Or(err, statErr); {
	case err != nil:
		return nil, err
	case info.Mode().Type() != fs.ModeNamedPipe: // only a pipe's content has to be remembered
	case wasPipe && len(content) == 0:
		return last.([]byte), nil
	default:
		pipes.Store(path, content)
	}
	return content, nil
}

// ReadOpen is like Read, for a file that is already open.
func ReadOpen(file io.Reader, path string, limit Limit) ([]byte, error) {
	content, err := io.ReadAll(io.LimitReader(file, int64(limit)+1))
	if len(content) > int(limit) {
		return nil, badContent(path, fmt.Sprintf("is too large: the size limit is %d MiB", limit>>20), prose.F("check that this is the right file: `ls -lL %s`", quote.Shell(path)))
	}
	return content, err
}
