package backup

import (
	"context"
	"os"

	"etcdops/commands/console"
	"etcdops/commands/lookup"
	"etcdops/commands/lookup/ask"
	"etcdops/promote/recovery/storage"
)

// ReadCluster saves a snapshot in a temporary file, and calls read with it. It chooses the member as a backup does, and
// tries the next one if read finds damage.
func ReadCluster(ctx context.Context, c *console.Console, target *lookup.Target, answer *ask.Members, read Reader) (*Result, error) {
	to := &temporary{Console: c}
	r := &run{Console: c, to: to, read: read, answer: answer}
	err := r.saveCluster(ctx, target)
	return to.result, err
}

// temporary is the receiver for a snapshot that is deleted once it has been read.
type temporary struct {
	*console.Console
	result *Result
}

func (t *temporary) create(int64) (*draft, error) { return newTemporary(t.Console) }

func (t *temporary) finish(_ context.Context, _ *draft, result *Result, _ newBackup, _ string) error {
	t.result = result
	return nil
}

// ReadFile calls read with a file, or with a temporary copy of a pipe. Its errors are those of Verify.
func ReadFile(ctx context.Context, c *console.Console, path string, read Reader) (snapshot *storage.Snapshot, err error) {
	var file *os.File
	if IsPipe(path) {
		file, snapshot, err = readPipe(ctx, c, path, read)
	} else {
		defer c.Await("checking the file")()
		file, snapshot, err = open(ctx, path, read)
	}
	_ = file.Close() // it may be nil
	return snapshot, err
}
