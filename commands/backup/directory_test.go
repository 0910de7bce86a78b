package backup

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// On some shares, only its time shows that another machine still writes a draft. The directory may have been listed long
// ago, before a member that has then failed.
func TestDraftWrittenSinceTheListingStays(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	running, killed := filepath.Join(dir, draftPrefix+"RUNNING"), filepath.Join(dir, draftPrefix+"KILLED")
	for _, path := range []string{running, killed} {
		check(os.WriteFile(path, nil, 0o600))
		info, err := os.Stat(path)
		check(err)
		check(os.Chtimes(path, time.Time{}, info.ModTime().Add(-2*leftoverAge)))
	}
	d, err := openDirectory(nil, dir, 0)
	check(err)
	defer d.Close()

	check(os.WriteFile(running, []byte("more"), 0o600))
	next, err := d.create(0)
	check(err)
	defer next.discard()
	if isMissing(running) || !isMissing(killed) {
		t.Errorf("the running draft is deleted: %t; the killed one: %t", isMissing(running), isMissing(killed))
	}
}
