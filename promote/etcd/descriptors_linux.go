package etcd

import (
	"errors"
	"fmt"
	"os"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// filterVariable is set by a service whose system call filter allows pidfd_getfd, or refuses it with an error. Any
// other filter may kill the process.
const filterVariable = "ETCDOPS_PIDFD_GETFD"

// eachDescriptor calls visit with a copy of each of etcd's file descriptors, which is closed when visit returns.
func (p *Process) eachDescriptor(visit func(fd int)) error {
	if mode, err := unix.PrctlRetInt(unix.PR_GET_SECCOMP, 0, 0, 0, 0); (mode != 0 || err != nil) && os.Getenv(filterVariable) == "" {
		return errors.New("this process has a system call filter, and " + filterVariable + " isn't set")
	}
	numbers, err := descriptors(p.Pid())
	if err != nil {
		return err
	}

	var failed error
	err = p.cmd.Process.WithHandle(func(pidfd uintptr) {
		for _, number := range numbers {
			fd, err := unix.PidfdGetfd(int(pidfd), int(number), 0)
			if errors.Is(err, unix.EBADF) { // etcd has just closed the descriptor
				continue
			} else if err != nil {
				failed = fmt.Errorf("pidfd_getfd: %w", err)
				return
			}
			visit(fd)
			_ = unix.Close(fd)
		}
	})
	return errors.Join(err, failed)
}

// descriptors returns the numbers of a process's open files.
func descriptors(pid int) ([]uintptr, error) {
	process, err := procfs.NewProc(pid)
	if err != nil {
		return nil, err
	}
	return process.FileDescriptors()
}
