package scripttest

import (
	"os"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// timerSlack is how late Linux may fire the timers of the scripts' processes: see PR_SET_TIMERSLACK(2const).
// Whenever a Go program works, a thread of its runtime wakes up every 20 µs. With the default slack, that
// causes half of all context switches.
const timerSlack = 2 * time.Millisecond

// setTimerSlack sets the timer slack of this process and its future children, if the system allows that.
// A thread can only change its own, so the program is executed again from that thread.
func setTimerSlack() {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	program, err := os.Executable()
	if err != nil || hasTimerSlack() {
		return
	}
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0, 0, 0)
	if hasTimerSlack() {
		_ = syscall.Exec(program, os.Args, os.Environ())
	}
}

func hasTimerSlack() bool {
	slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	return err == nil && time.Duration(slack) >= timerSlack
}
