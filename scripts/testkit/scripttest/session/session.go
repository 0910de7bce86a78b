// Package session moves a program that a script runs with "exec" into a session of its own.
//
// Linux divides the CPU equally between sessions: sched(7), autogroup. Each member and proxy has its
// own. In the session of the tests, the commands of all scripts together would get as much as one member.
//
// A short command spends most of its time on initializing packages. This package is among the first,
// because it imports so little.
package session

import (
	"strconv"
	"syscall"
)

// Variable is the environment variable with the ID of the session that programs leave.
const Variable = "TESTS_SESSION"

func init() {
	if id, _ := syscall.Getenv(Variable); id == ID() {
		_, _ = syscall.Setsid() // the leader of a process group has to stay
	}
}

// ID returns the ID of this process's session.
func ID() string {
	id, _, _ := syscall.RawSyscall(syscall.SYS_GETSID, 0, 0, 0)
	return strconv.Itoa(int(id))
}
