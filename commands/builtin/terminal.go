package builtin

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// releaseTerminal closes the terminal that etcdctl's progress bar opens while it is initialized. Otherwise, an ssh
// session in which a proxy was started couldn't end. That library keeps the descriptor, so it becomes /dev/null.
func releaseTerminal() {
	null, err := os.Open(os.DevNull)
	if err != nil {
		return
	}
	defer null.Close()
	open, _ := os.ReadDir("/dev/fd")
	for _, entry := range open {
		fd, _ := strconv.Atoi(entry.Name())
		path, _ := os.Readlink("/dev/fd/" + entry.Name())
		flags, _ := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0)
		if path == "/dev/tty" && flags&unix.FD_CLOEXEC != 0 { // an inherited one can't have this flag
			_ = unix.Dup2(int(null.Fd()), fd)
			unix.CloseOnExec(fd)
		}
	}
}
