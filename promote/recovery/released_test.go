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
	archive, err := zip.OpenReader("../../testdata/data-dirs/0f07a4c5-recovered.zip")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = archive.Close() })
	dir := t.TempDir()
	if err := os.CopyFS(dir, archive); err != nil {
		t.Fatal(err)
	}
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
