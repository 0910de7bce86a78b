package backup

import (
	"bytes"
	"encoding/binary"
	"errors"
	"testing"

	"etcdops/commands/console"
)

func TestPipeHasALimit(t *testing.T) {
	const limit = 1 << 20
	for size, isRefused := range map[int]bool{limit: false, limit + 1: true} {
		d, err := newTemporary(&console.Console{Environ: []string{"TMPDIR=" + t.TempDir()}})
		if err != nil {
			t.Fatal(err)
		}
		defer d.discard()
		if info, _ := d.file.Stat(); info.Mode() != 0o600 {
			t.Errorf("the temporary file has mode %v", info.Mode())
		}

		content := make([]byte, size)
		binary.NativeEndian.PutUint32(content[16:], 0xED0CDAED)
		failure, _ := errors.AsType[*console.Failure](fill(d, bytes.NewReader(content), limit))
		if (failure != nil) != isRefused || (isRefused && failure.Code != console.ExitUsage) {
			t.Errorf("%d bytes: got %v", size, failure)
		}
	}
}
