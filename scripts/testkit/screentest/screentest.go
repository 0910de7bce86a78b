// Package screentest compares screens with the files in testdata/screens. Call [Compare].
package screentest

import (
	"flag"
	"os"
	"testing"
)

var update = flag.Bool("update", false, "write the screens to testdata/screens")

// Compare fails the test unless the file has this text. With the flag -update, it writes the file first.
func Compare(t *testing.T, file, screens string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, []byte(screens), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || string(want) != screens {
		t.Errorf("%s is out of date (%v): run this test with -update and read the diff", file, err)
	}
}
