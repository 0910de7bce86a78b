package demo

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"etcdops/discover/datadir"
)

// A new demo deletes what a killed one has left, but neither a running demo's directory nor another program's.
func TestOnlyDeadDemosAreDeleted(t *testing.T) {
	temp := t.TempDir()
	t.Setenv("TMPDIR", temp)
	start := func() *demo {
		d := new(demo)
		if err := d.makeDir(t.Context()); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = d.lock.Close(), d.dir.Close() })
		return d
	}

	other := filepath.Join(temp, "another-program")
	running, killed := start(), start()
	if err := errors.Join(killed.lock.Close(), os.Mkdir(other, 0o700), os.WriteFile(filepath.Join(other, lockFile), nil, 0o600)); err != nil {
		t.Fatal(err)
	}

	start()
	for path, want := range map[string]bool{running.dir.Path(""): true, killed.dir.Path(""): false, other: true} {
		if datadir.Exists(path) != want {
			t.Errorf("%s: exists is %v, want %v", path, !want, want)
		}
	}
}
