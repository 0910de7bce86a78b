package etcd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFindHint(t *testing.T) {
	for output, want := range map[string]string{
		`etcd on unsupported platform without ETCD_UNSUPPORTED_ARCH=arm64 set`:                                                           "ETCD_UNSUPPORTED_ARCH=arm64 ",
		`{"level":"error","msg":"Refusing to run etcd on unsupported architecture since ETCD_UNSUPPORTED_ARCH is not set","arch":"386"}`: "ETCD_UNSUPPORTED_ARCH=386 ",
		`Segmentation fault`: "choose another",
	} {
		path := filepath.Join(t.TempDir(), "etcd")
		if err := os.WriteFile(path, []byte("#!/bin/sh\necho '"+output+"'\nexit 1\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		_, err := Find(t.Context(), path)
		if hint := FindHint(err, "choose another"); err == nil || !strings.Contains(hint.String(), want) {
			t.Errorf("%s: got %v, with the hint %q", output, err, hint)
		}
	}
}
