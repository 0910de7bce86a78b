package datadir

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"etcdops/scripts/testkit/needs"
)

// TestSocketOwner changes the owner of a socket with CAP_CHOWN, but without CAP_FOWNER, as in many
// containers.
func TestSocketOwner(t *testing.T) {
	needs.Root(t)
	const user, group = 12345, 12345
	path := filepath.Join(t.TempDir(), "socket")
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // only this thread loses capabilities, and it ends with the goroutine
		header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
		var sets [2]unix.CapUserData
		err := unix.Capget(&header, &sets[0])
		sets[0].Effective &^= 1 << unix.CAP_FOWNER
		if err = errors.Join(err, unix.Capset(&header, &sets[0])); err == nil {
			var l net.Listener
			if l, err = ListenSocket(t.Context(), path, Access{0o660, []int{user, group}}); err == nil {
				err = l.Close()
			}
		}
		done <- err
	}()
	must(t, <-done)
	info, err := os.Lstat(path)
	must(t, err)
	if info.Mode().Perm() != 0o660 || int(owner(info)) != user {
		t.Errorf("mode %v, user %d", info.Mode(), owner(info))
	}
}
