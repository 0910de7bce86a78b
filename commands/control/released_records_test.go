package control

import (
	"errors"
	"os"
	"testing"
)

// TestReleasedRecords reads the records that 056e7863 wrote, and writes them again. Nothing may get lost.
func TestReleasedRecords(t *testing.T) {
	const released = "../../testdata/data-dirs/056e7863-failed"
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(released)); err != nil {
		t.Fatal(err)
	}
	failed := ReadFailedMember(dir)
	ports, err := ReadMemberPorts(dir)
	if failed == nil || err != nil {
		t.Fatalf("got %+v, %v", failed, err)
	}
	if err := errors.Join(failed.Write(dir), ports.Write(dir)); err != nil {
		t.Fatal(err)
	}
	for _, path := range []func(string) string{FailedMemberPath, MemberPortsPath} {
		want, wantErr := os.ReadFile(path(released))
		got, gotErr := os.ReadFile(path(dir))
		if err := errors.Join(wantErr, gotErr); err != nil || string(got) != string(want) {
			t.Errorf("got %s, %v, want %s", got, err, want)
		}
	}
}
