package etcd

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestEndlessVersion(t *testing.T) {
	for _, script := range []string{"exec yes", "yes >&2; exec sleep 600"} {
		err := Binary{Path: "/bin/sh", Args: []string{"-c", script}}.CheckFlags(t.Context(), nil)
		if err == nil || !strings.Contains(err.Error(), "its output is larger than the limit of 4.0 MiB") {
			t.Errorf("%s: %v", script, err)
		}
	}
}

func TestLargeFirstRecord(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "0.wal")
	if err := errors.Join(os.WriteFile(path, binary.LittleEndian.AppendUint64(nil, 1<<30), 0o600), os.Truncate(path, 2<<30)); err != nil {
		t.Fatal(err)
	}
	if _, _, err := ReadIDs("", dir); err == nil || !strings.Contains(err.Error(), "larger than the limit of 64 KiB") {
		t.Errorf("got %v", err)
	}
}
