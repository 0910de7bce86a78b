package backup

import (
	"archive/zip"
	"os"
	"slices"
	"testing"

	"etcdops/promote/recovery/storage"
)

// The backups of 2.0.0 are intact, and --keep understands their names, with each mark.
func TestReleasedBackups(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	archive, err := zip.OpenReader("../../testdata/data-dirs/3b823699-backups.zip")
	check(err)
	defer archive.Close()
	dir := t.TempDir()
	check(os.CopyFS(dir, archive))

	d, err := openDirectory(nil, dir, 1)
	check(err)
	defer d.Close()

	var marks []string
	for _, b := range d.standard {
		file, snapshot, err := open(t.Context(), d.path(b.name), storage.VerifySnapshot)
		check(err)
		check(file.Close())
		if b.cluster != "1db4f01a12991892" || b.revision != snapshot.Revision {
			t.Errorf("got %+v for a snapshot at revision %d", b, snapshot.Revision)
		}
		marks = append(marks, b.mark)
	}
	slices.Sort(marks)
	if want := []string{"", behind, doubtful}; !slices.Equal(marks, want) {
		t.Errorf("got the marks %q, want %q", marks, want)
	}
}
