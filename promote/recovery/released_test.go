package recovery

import (
	"archive/zip"
	"os"
	"path/filepath"
	"testing"

	"etcdops/promote/recovery/storage"
)

// TestReleasedRecovery opens the data of one of two members after 0.5.0 has recovered it, and its backup.
func TestReleasedRecovery(t *testing.T) {
	dir := unpackReleased(t)
	for subdir, members := range map[string]int{".": 1, "backup": 2} {
		data, err := storage.Read(storage.Paths{DataDir: filepath.Join(dir, subdir)})
		if err != nil || len(data.Members) != members || data.ClusterID != 0x1c45a069f3a1d796 {
			t.Errorf("%s: got %+v, %v, want %d members", subdir, data, err, members)
		}
	}
	if got := BackupName(dir); got != "backup2" {
		t.Errorf("the next backup is %s", got)
	}
}

// unpackReleased returns the data directory of a recovered member, with its backup.
func unpackReleased(t *testing.T) string {
	t.Helper()
	archive, err := zip.OpenReader("../../testdata/data-dirs/0f07a4c5-recovered.zip")
	must(t, err)
	defer archive.Close()

	dir := t.TempDir()
	must(t, os.CopyFS(dir, archive))
	return dir
}
