package storage

import (
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"time"
	"unsafe"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"golang.org/x/sys/unix"
)

// viewSnapshot calls read in a transaction. size is that of the file.
func viewSnapshot(file *os.File, read func(tx *bolt.Tx, size int64) error) error {
	tx, size, err := openSnapshot(file)
	if err != nil {
		return err
	}
	defer closeSnapshot(tx)
	return catchDamage(func() error { return read(tx, size) })
}

// catchDamage calls read. bbolt reports most damage with a panic, which becomes a DamagedError.
func catchDamage(read func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if recover() != nil {
			err = errUnreadable
		}
	}()
	return read()
}

// openSnapshot begins a transaction, which closeSnapshot ends. size is that of the file.
func openSnapshot(file *os.File) (tx *bolt.Tx, size int64, _ error) {
	info, err := file.Stat()
	if err != nil {
		return nil, 0, err
	}
	if info.Size() == 0 {
		return nil, 0, DamagedError("is empty")
	}

	// bbolt closes the file that it gets. This process may no longer be allowed to open the path.
	duplicate := func(string, int, os.FileMode) (*os.File, error) {
		fd, err := unix.FcntlInt(file.Fd(), unix.F_DUPFD_CLOEXEC, 0)
		return os.NewFile(uintptr(fd), file.Name()), err
	}
	err = catchDamage(func() error {
		db, err := bolt.Open(file.Name(), 0, &bolt.Options{ReadOnly: true, Timeout: time.Second, OpenFile: duplicate})
		if err == nil {
			tx, err = db.Begin(false)
		}
		return err
	})

	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, 0, ErrInUse
	case errors.As(err, new(unix.Errno)), errors.Is(err, errUnreadable):
		return nil, 0, err
	case err != nil:
		return nil, 0, ErrNoSnapshot
	case tx.Size() > info.Size():
		defer closeSnapshot(tx)
		return nil, 0, DamagedError(fmt.Sprintf("is cut short: it has %d of at least %d bytes", info.Size(), tx.Size()))
	}
	enableReadAhead(tx)
	return tx, info.Size(), nil
}

// enableReadAhead undoes bbolt's MADV_RANDOM, with which a file that isn't cached takes one read for each page.
func enableReadAhead(tx *bolt.Tx) {
	_ = unix.Madvise(mappedFile(tx), unix.MADV_NORMAL) // it only affects the speed
}

// mappedFile returns the memory in which bbolt has a transaction's pages.
func mappedFile(tx *bolt.Tx) []byte {
	return unsafe.Slice((*byte)(unsafe.Add(nil, tx.DB().Info().Data)), tx.Size())
}

func closeSnapshot(tx *bolt.Tx) {
	db := tx.DB()
	_, _ = tx.Rollback(), db.Close() // nothing was written
}
