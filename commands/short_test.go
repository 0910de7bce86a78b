package commands

import (
	"flag"
	"testing"
)

// This test changes a global flag, so it must not be parallel.
func TestShortStartsNoEtcd(t *testing.T) {
	short := flag.Lookup("test.short").Value
	before := short.String()
	t.Cleanup(func() { _ = short.Set(before) })
	if err := short.Set("true"); err != nil {
		t.Fatal(err)
	}

	t.Run("the shell skips", func(t *testing.T) {
		newShell(t).startMember()
		t.Error("etcd was started in spite of -short")
	})
}
