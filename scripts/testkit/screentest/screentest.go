// Package screentest compares output with a stored file, such as those in testdata/screens. Call [Compare].
package screentest

import (
	"flag"
	"os"
	"testing"

	"github.com/rogpeppe/go-internal/diff"
)

var update = flag.Bool("update", false, "write the output to the files that it is compared with")

// Compare fails the test unless the file has this text, and shows the difference.
// With the flag -update, it writes the file first.
func Compare(t *testing.T, file, screens string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, []byte(screens), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatalf("%v; to create the file, run this test with -update", err)
	}
	if difference := diff.Diff(file, want, "got", []byte(screens)); difference != nil {
		t.Errorf("the output has changed; if that is intended, run this test with -update:\n%s", difference)
	}
}
