package backup

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"etcdops/commands/builtin"
	"etcdops/discover/datadir"
	"etcdops/promote/recovery/storage"
)

// CheckForEtcdutl returns an error if a call would get a damaged file. etcdutl crashes on some of those, and its status
// ignores the checksum. Other errors are left to etcdutl.
func CheckForEtcdutl(ctx context.Context, call *builtin.SnapshotCall) error {
	reader := storage.VerifySnapshot
	if call.SkipsHashCheck {
		reader = storage.ReadSnapshot
	}
	file, _, err := open(ctx, call.File, reader)
	_ = file.Close() // nil is allowed

	mayBeCopy := errors.Is(err, storage.ErrNoChecksum) && !call.Restores()
	if errors.As(err, new(storage.DamagedError)) && !mayBeCopy {
		return err
	}
	return ctx.Err()
}

// UndoFor returns a function that deletes what a restore has created since this call. A half-written directory looks
// like a member's.
func UndoFor(call *builtin.SnapshotCall) (undo func()) {
	outputs := []string{filepath.Join(call.DataDir, datadir.MemberDir)}
	if call.WALDir != "" {
		outputs = append(outputs, filepath.Clean(call.WALDir), filepath.Clean(call.WALDir)+".tmp") // etcd creates a log under that name
	}

	var trees, parents []string
	for _, output := range outputs {
		if isMissing(output) {
			trees = append(trees, output)
		}
		for parent := filepath.Dir(output); isMissing(parent); parent = filepath.Dir(parent) {
			parents = append(parents, parent)
		}
	}

	// Another restore may use the same parents, so they are only deleted if they are empty.
	return func() {
		for _, tree := range trees {
			_ = datadir.DeleteDir(tree)
		}
		for _, parent := range parents {
			_ = datadir.Delete(parent)
		}
	}
}

func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, os.ErrNotExist)
}
