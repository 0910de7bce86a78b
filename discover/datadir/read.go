package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"
)

// FileLimit is the size of the largest file that this package reads, in bytes. A cluster file or a journal
// usually has a few kB.
const FileLimit = 32 << 20

// ErrTooLarge is wrapped by the error for a file that has more than FileLimit bytes.
var ErrTooLarge = fmt.Errorf("is larger than the limit of %d MiB", FileLimit>>20)

var errNotRegular = errors.New("is not a regular file")

// ReadFile reads a regular file. The file may belong to any user, but must have no other hard links.
func (d *Dir) ReadFile(name string) ([]byte, error) {
	file, err := d.openFile(name, os.O_RDONLY, false)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return ReadAll(file)
}

// ReadKernelFile reads a file in /proc or /sys. Unlike Dir.ReadFile, it follows all links.
func ReadKernelFile(path string) ([]byte, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // doesn't block on a named pipe
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return ReadAll(file)
}

// ReadAll reads an open regular file of up to FileLimit bytes.
func ReadAll(file *os.File) ([]byte, error) {
	refuse := func(cause error) ([]byte, error) {
		return nil, &fs.PathError{Op: "read", Path: file.Name(), Err: cause}
	}
	info, err := file.Stat()
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return refuse(errNotRegular)
	case info.Size() > FileLimit:
		return refuse(ErrTooLarge)
	}
	// The file may be growing, and the kernel's files don't report their size.
	content := bytes.NewBuffer(make([]byte, 0, info.Size()+bytes.MinRead))
	if _, err := content.ReadFrom(io.LimitReader(file, FileLimit+1)); err != nil {
		return nil, err
	}
	if content.Len() > FileLimit {
		return refuse(ErrTooLarge)
	}
	return content.Bytes(), nil
}
