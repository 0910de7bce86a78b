package control

import (
	"errors"
	"os"
	"testing"
)

// TestReleasedRecords reads the records that the releases wrote, and writes them again. Nothing may get lost.
func TestReleasedRecords(t *testing.T) {
	for _, release := range []string{"056e7863", "0f07a4c5"} {
		t.Run(release, func(t *testing.T) { rewriteRecords(t, "../../testdata/data-dirs/"+release+"-failed") })
	}
}

func rewriteRecords(t *testing.T, released string) {
	t.Helper()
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
