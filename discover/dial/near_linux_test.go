package dial

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// silentAddress returns an address at which the kernel drops each SYN, as a machine that is off does.
func silentAddress(t *testing.T) string {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Close(fd) })
	if err := errors.Join(unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}), unix.Listen(fd, 0)); err != nil {
		t.Fatal(err)
	}
	name, _ := unix.Getsockname(fd)
	address := fmt.Sprint("127.0.0.1:", name.(*unix.SockaddrInet4).Port)

	first, err := net.Dial("tcp", address) // it fills the queue
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = first.Close() })
	if _, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 60_000); err != nil && !errors.Is(err, unix.EINTR) {
		t.Fatal(err)
	}
	return address
}

func TestOnlyNearGivesUpASilentMachine(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := Dial(OnlyNear(ctx), "tcp", silentAddress(t), 0); !errors.Is(err, ErrNotNear) {
		t.Errorf("got %v", err)
	}
}

// The limit is about the other machine, so it doesn't matter if this process is held up.
func TestOnlyNearIgnoresOwnDelays(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	Control = func(string, string, syscall.RawConn) error {
		time.Sleep(5 * nearLimit)
		return nil
	}
	defer func() { Control = nil }()

	conn, err := Dial(OnlyNear(t.Context()), "tcp", l.Addr().String(), 0)
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.Close()
}
