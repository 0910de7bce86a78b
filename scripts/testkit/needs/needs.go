// Package needs skips a test that needs what this machine lacks, and says why. With the variable NO_SKIPS, which the
// gate sets, such a test fails instead.
package needs

import (
	"net"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// Check ends the test if err isn't nil. what completes the sentence "This test needs …".
func Check(t testing.TB, what string, err error) {
	t.Helper()
	switch {
	case err == nil:
	case os.Getenv("NO_SKIPS") != "":
		t.Fatalf("NO_SKIPS is set, but this test needs %s: %v", what, err)
	default:
		t.Skipf("needs %s: %v", what, err)
	}
}

// Program returns the path of a program in PATH.
func Program(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	Check(t, "the program "+name, err)
	return path
}

// IPv6 requires the address ::1.
func IPv6(t testing.TB) {
	t.Helper()
	l, err := net.Listen("tcp6", "[::1]:0")
	Check(t, "IPv6", err)
	_ = l.Close()
}

// Root requires the permission to become another user, and to handle that user's files and processes.
func Root(t testing.TB) {
	t.Helper()
	Check(t, "root, to act as another user", otherUser())
}

// FullRoot requires a root that may also mount, and look into other users' processes. In a container, it may not.
func FullRoot(t testing.TB) {
	t.Helper()
	Root(t)
	Check(t, "CAP_SYS_ADMIN and CAP_SYS_PTRACE", capable(unix.CAP_SYS_ADMIN, unix.CAP_SYS_PTRACE))
}

var otherUser = sync.OnceValue(func() error {
	if err := capable(unix.CAP_CHOWN, unix.CAP_DAC_OVERRIDE, unix.CAP_FOWNER, unix.CAP_KILL); err != nil {
		return err
	}
	// A user namespace may have all capabilities, but no second user.
	cmd := exec.Command("/bin/sh", "-c", ":")
	cmd.Dir, cmd.SysProcAttr = "/", &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	return cmd.Run()
})

// capable returns an error if this process lacks one of the capabilities.
func capable(capabilities ...int) error {
	var sets [2]unix.CapUserData
	if err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]); err != nil {
		return err
	}
	for _, c := range capabilities {
		if sets[c/32].Effective&(1<<(c%32)) == 0 {
			return unix.EPERM
		}
	}
	return nil
}
